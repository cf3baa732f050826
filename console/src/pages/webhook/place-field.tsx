import { SegmentedControl, TextInput } from '@mantine/core'
import { useDebouncedValue } from '@mantine/hooks'
import { useState, type ReactNode } from 'react'
import type { Place } from '../../parts/use-skip.ts'

type By = 'now' | 'time' | 'offset'

interface PlaceField {
  field: ReactNode
  by: By
  /** Undefined: there is no field, or it is empty, can't be read, or is still being typed. */
  place: Place | undefined
}

const choices = { now: 'All so far', time: 'By time', offset: 'By offset' }

const inputs = {
  time: { type: 'datetime-local', step: 1 },
  offset: { inputMode: 'numeric', pattern: '\\d+' },
} as const

/** Asks for a place in a webhook's stream. @param offered the first is the default */
export function usePlaceField(offered: By[], labels: Record<'time' | 'offset', string>): PlaceField {
  const [by, setBy] = useState(offered[0]!)
  const [text, setText] = useState('')
  const [settled] = useDebouncedValue(text, 300)
  const field = (
    <>
      <SegmentedControl
        value={by}
        onChange={(next) => {
          setBy(next as By)
          setText('')
        }}
        data={offered.map((value) => ({ value, label: choices[value] }))}
      />
      {by !== 'now' && (
        <TextInput
          key={by}
          label={labels[by]}
          {...inputs[by]}
          onChange={(event) => setText(event.currentTarget.value)}
          required
        />
      )}
    </>
  )
  return { field, by, place: text === settled ? placeOf(by, text) : undefined }
}

function placeOf(by: By, text: string): Place | undefined {
  if (by === 'offset') return /^\d+$/.test(text) ? { offset: Number(text) } : undefined
  const time = new Date(text)
  return Number.isNaN(time.getTime()) ? undefined : { time }
}
