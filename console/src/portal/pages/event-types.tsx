import { useState } from 'react'
import type { EventType } from '../api.ts'
import { Button } from '../parts/button.tsx'
import fields from '../parts/fields.module.css'
import list from '../parts/list.module.css'
import { Page } from '../parts/page.tsx'
import { Answer, Empty, Found } from '../parts/states.tsx'
import { useDeveloperTexts } from '../texts/developer-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { downloadJson } from './download-json.ts'
import { TypeDetails } from './type-details.tsx'
import { useEventTypes } from './types-field.tsx'

/** Everything that can happen, with the fields and an example request of each. */
export function EventTypesPage() {
  const t = useTexts()
  const types = useEventTypes()
  const [wanted, setWanted] = useState('')
  const word = wanted.trim().toLowerCase()
  const found = (types.data ?? []).filter(({ type, description }) =>
    `${type} ${description}`.toLowerCase().includes(word),
  )
  const { downloadAll } = useDeveloperTexts()
  const schemas = (types.data ?? []).flatMap(({ type, schema }) => (schema === null ? [] : [[type, schema]]))
  const download = schemas.length > 0 && (
    <Button onClick={() => downloadJson('schemas.json', Object.fromEntries(schemas))}>{downloadAll}</Button>
  )
  return (
    <Page title={t.eventTypes} actions={download}>
      <Answer query={types}>
        {(all) =>
          all.length === 0 ? (
            <div className={list.list}>
              <Empty title={t.noCatalogue}>{t.noCatalogueHelp}</Empty>
            </div>
          ) : (
            <>
              <input
                className={fields.input}
                type="search"
                value={wanted}
                onChange={(event) => setWanted(event.target.value)}
                placeholder={t.findType}
                aria-label={t.findType}
              />
              <Found count={word === '' ? undefined : found.length} />
              <Types types={found} />
            </>
          )
        }
      </Answer>
    </Page>
  )
}

function Types({ types }: { types: EventType[] }) {
  const t = useTexts()
  if (types.length === 0) return <p className={fields.help}>{t.noTypes}</p>
  return (
    <div className={list.list}>
      {types.map((one) => (
        <Type key={one.type} {...one} />
      ))}
    </div>
  )
}

/** Only opens if there is an example or a schema to show. */
function Type({ type, description, deprecated, example, schema }: EventType) {
  const t = useTexts()
  const [isOpen, setOpen] = useState(false)
  const summary = (
    <>
      <span className={list.mono}>{type}</span>
      <span className={list.quiet}>{deprecated && t.deprecated}</span>
      <span className={list.quiet}>{description}</span>
    </>
  )
  if (example === null && schema === null) return <div className={list.row}>{summary}</div>
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary className={list.row}>{summary}</summary>
      {isOpen && <TypeDetails type={type} example={example} schema={schema} />}
    </details>
  )
}
