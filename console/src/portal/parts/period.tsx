import { useState, type ReactNode } from 'react'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { Select, TextField } from './fields.tsx'

/** The time in which events were published. */
export interface Period {
  since?: Date | undefined
  until?: Date | undefined
}

const presetHours = [1, 24, 7 * 24, 30 * 24]

/** The beginning of the last so many hours. */
export function hoursAgo(hours: number): Date {
  return new Date(Date.now() - hours * 3_600_000)
}

/**
 * Chooses a preset, or exact times.
 *
 * @param isFilter it may have an end, or no limit at all. Otherwise it needs a beginning, and starts with the last hour.
 */
export function PeriodFields(props: {
  value: Period
  /** @param hours of a preset */
  onChange: (period: Period, hours?: number) => void
  isFilter?: boolean
}): ReactNode {
  const { value, onChange, isFilter = false } = props
  const t = useTexts()
  const words = useEndpointTexts()
  const [choice, setChoice] = useState(isFilter ? '' : '1')
  const exact = (name: keyof Period): ReactNode => (
    <TextField
      label={t[name]}
      type="datetime-local"
      required={!isFilter}
      // while a year is typed, it has too few digits
      min="2000-01-01T00:00"
      max="9999-01-01T00:00"
      onChange={({ target }) =>
        onChange({
          ...value,
          [name]: target.value && target.validity.valid ? new Date(target.value) : undefined,
        })
      }
    />
  )
  return (
    <>
      <Select
        label={t.period}
        value={choice}
        onChange={(chosen) => {
          setChoice(chosen)
          const hours = Number(chosen)
          if (hours > 0) onChange({ since: hoursAgo(hours) }, hours)
          else onChange({})
        }}
      >
        {isFilter && <option value="">{t.anyTime}</option>}
        {presetHours.map((hours, at) => (
          <option key={hours} value={hours}>
            {words.presets[at]}
          </option>
        ))}
        <option value="exact">{t.exactTime}</option>
      </Select>
      {choice === 'exact' && exact('since')}
      {choice === 'exact' && isFilter && exact('until')}
    </>
  )
}
