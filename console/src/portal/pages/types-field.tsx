import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { Json } from '../../parts/json.tsx'
import { useAccess, type EventType } from '../api.ts'
import { TextField } from '../parts/fields.tsx'
import { Found, Loading } from '../parts/states.tsx'
import fields from '../parts/fields.module.css'
import list from '../parts/list.module.css'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import css from './types-field.module.css'

/** Below this many, a search is one thing more to read. */
const searchFrom = 9

/** The types that the operator has described. */
export function useEventTypes() {
  const { client, stream } = useAccess()
  return useQuery({
    queryKey: ['types', stream],
    queryFn: ({ signal }) => client.eventTypes.list(stream, { signal }),
    refetchInterval: false,
  })
}

/** What a form's {@link TypesField} has; null: all. An empty list is none yet. */
export function typesIn(given: FormData): string[] | null {
  return JSON.parse(String(given.get('types')))
}

/** Which events an endpoint gets. */
export function TypesField(props: { defaultValue: string[] | null; problem: string | undefined }) {
  const { defaultValue, problem } = props
  const [value, onChange] = useState(defaultValue)
  const t = useTexts()
  const words = useEndpointTexts()
  const { data, errorUpdateCount } = useEventTypes()
  // another failure or attempt must not replace a field that has input
  const catalogue = data ?? (errorUpdateCount > 0 ? [] : undefined)
  return (
    <fieldset className={css.field}>
      <legend>{t.events}</legend>
      <input type="hidden" name="types" value={JSON.stringify(value)} />
      <label className={css.choice}>
        <input type="radio" name="which" checked={value === null} onChange={() => onChange(null)} />
        {words.everything}
      </label>
      <label className={css.choice}>
        <input type="radio" name="which" checked={value !== null} onChange={() => onChange(value ?? [])} />
        {words.chosen}
      </label>
      {value !== null &&
        (catalogue === undefined ? (
          <Loading />
        ) : catalogue.length > 0 ? (
          <Choose value={value} onChange={onChange} catalogue={catalogue} />
        ) : (
          <TextField
            label={t.eventTypes}
            rows={3}
            defaultValue={value.join('\n')}
            onChange={({ target }) => onChange(target.value.split(/[\s,;]+/).filter(Boolean))}
            help={words.typesHelp}
          />
        ))}
      {problem !== undefined && (
        <p className={fields.problem} role="alert">
          {problem}
        </p>
      )}
    </fieldset>
  )
}

type Choice = Pick<EventType, 'type' | 'description' | 'deprecated' | 'example'>

function Choose(props: { value: string[]; onChange: (value: string[]) => void; catalogue: Choice[] }) {
  const { value, onChange, catalogue } = props
  const t = useTexts()
  // chosen types that aren't in the catalogue, such as order.*, can be removed here
  const [others] = useState(() =>
    value
      .filter((type) => !catalogue.some((known) => known.type === type))
      .map((type) => ({ type, description: '', deprecated: false, example: null })),
  )
  const from = [...others, ...catalogue]
  const [wanted, setWanted] = useState('')
  const word = wanted.trim().toLowerCase()
  const found = from.filter(({ type, description }) => `${type} ${description}`.toLowerCase().includes(word))
  return (
    <>
      {from.length >= searchFrom && (
        <input
          className={fields.input}
          type="search"
          value={wanted}
          onChange={(event) => setWanted(event.target.value)}
          placeholder={t.findType}
          aria-label={t.findType}
        />
      )}
      <Found count={word === '' ? undefined : found.length} />
      {found.length === 0 ? (
        <p className={fields.help}>{t.noTypes}</p>
      ) : (
        <ul className={css.types}>
          {found.map((choice) => (
            <TypeChoice
              key={choice.type}
              choice={choice}
              isChosen={value.includes(choice.type)}
              choose={(isChosen) =>
                onChange(isChosen ? [...value, choice.type] : value.filter((one) => one !== choice.type))
              }
            />
          ))}
        </ul>
      )}
    </>
  )
}

function TypeChoice(props: { choice: Choice; isChosen: boolean; choose: (isChosen: boolean) => void }) {
  const { choice, isChosen, choose } = props
  const { type, description, deprecated, example } = choice
  const t = useTexts()
  const [isOpen, setOpen] = useState(false)
  return (
    <li>
      <label>
        <input type="checkbox" checked={isChosen} onChange={(event) => choose(event.target.checked)} />
        <span className={list.mono}>{type}</span>
        <span className={list.quiet}>
          {deprecated && `${t.deprecated}. `}
          {description}
        </span>
      </label>
      {example !== null && (
        <button
          type="button"
          aria-expanded={isOpen}
          aria-label={`${t.example}: ${type}`}
          onClick={() => setOpen(!isOpen)}
        >
          {t.example}
        </button>
      )}
      {isOpen && (
        <div>
          <p className={list.quiet}>{t.data}</p>
          <Json text={JSON.stringify(example)} />
        </div>
      )}
    </li>
  )
}
