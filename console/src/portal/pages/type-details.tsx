import { useMemo, useState, type ReactNode } from 'react'
import { Json } from '../../parts/json.tsx'
import { linesOf } from '../../parts/json-text.ts'
import { useAccess, type EventType } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Select } from '../parts/fields.tsx'
import list from '../parts/list.module.css'
import { useDeveloperTexts } from '../texts/developer-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { ExampleAsCurl } from './copy-as-curl.tsx'
import { downloadJson } from './download-json.ts'
import { exampleRequest } from './example-request.ts'
import { nameOf } from './format-field.tsx'
import { hasFields, shapeOf, type Shape } from './schema-shape.ts'
import css from './type-details.module.css'

/** The manual of one event type: its fields, an example request, and its schema. */
export function TypeDetails({
  type,
  example,
  schema,
}: Pick<EventType, 'type' | 'example' | 'schema'>): ReactNode {
  const t = useTexts()
  const { download } = useDeveloperTexts()
  const shape = useMemo(() => shapeOf(schema ?? {}), [schema])
  const isDescribed = shape.types.length > 0
  const data = example ?? shape.sample
  return (
    <div className={list.open}>
      {isDescribed && (
        <section className={css.fields}>
          <h2>{t.fields}</h2>
          {(shape.types.join() !== 'object' || !hasFields(shape)) && <TypeName shape={shape} />}
          <About shape={shape} />
        </section>
      )}
      {data !== undefined && <Example type={type} data={data} isMadeUp={example === null} />}
      {example !== null && <ExampleAsCurl type={type} />}
      {schema !== null && (
        <section>
          <details className={css.schema} open={!isDescribed}>
            <summary>{t.schema}</summary>
            <Json text={linesOf(schema)} exact />
            <Button onClick={() => downloadJson(`${type}.schema.json`, schema)}>{download}</Button>
          </details>
        </section>
      )}
    </div>
  )
}

function TypeName({ shape }: { shape: Shape }): ReactNode {
  return <code className={css.type}>{shape.types.join(' | ') || 'any'}</code>
}

function About({ shape }: { shape: Shape }): ReactNode {
  const t = useTexts()
  const { description, values, fields, variants, isPartial } = shape
  const rows = [
    ...fields.map((field, index) => ({
      // a name can come twice, from an object and from its variant
      key: `field ${index}`,
      title: field.name === null ? <i>{t.otherNames}</i> : <code className={css.name}>{field.name}</code>,
      note: field.isRequired ? t.required : t.optional,
      inner: field,
    })),
    ...variants.map((inner, index) => ({
      key: `variant ${index}`,
      title: <i>{t.variant(index + 1)}</i>,
      note: '',
      inner,
    })),
  ]
  return (
    <>
      {description && <p className={css.description}>{description}</p>}
      {values.length > 0 && (
        <p className={list.quiet}>
          {t.values} <code>{values.join(', ')}</code>
        </p>
      )}
      {isPartial && <p className={list.quiet}>{t.seeSchema}</p>}
      {rows.length > 0 && (
        <ul>
          {rows.map(({ key, title, note, inner }) => (
            <li key={key}>
              <p className={css.title}>
                {title} <TypeName shape={inner} /> <small>{note}</small>{' '}
                {inner.isDeprecated && <small>{t.deprecated}</small>}
              </p>
              <About shape={inner} />
            </li>
          ))}
        </ul>
      )}
    </>
  )
}

/** A request in one of the link's formats. Nobody writes a receiver for a chat. */
function Example({ type, data, isMadeUp }: { type: string; data: unknown; isMadeUp: boolean }): ReactNode {
  const t = useTexts()
  const { stream, formats } = useAccess()
  const offered = formats.filter(({ chat }) => chat === undefined)
  const [chosen, choose] = useState<string>()
  const format = offered.find(({ name }) => name === chosen) ??
    offered[0] ??
    formats[0] ?? { name: 'standard' }
  const request = exampleRequest(format.name, { stream, type, data })
  const headers = Object.entries(request?.headers ?? {}).map(([name, value]) => `${name}: ${value}`)
  return (
    <section>
      <h2>{request ? t.exampleRequest : t.exampleData}</h2>
      <div className={css.example}>
        {offered.length > 1 ? (
          <Select label={t.format} value={format.name} onChange={choose}>
            {offered.map((one) => (
              <option key={one.name} value={one.name}>
                {nameOf(t, one)}
              </option>
            ))}
          </Select>
        ) : (
          <p className={list.quiet}>{t.inFormat(nameOf(t, format))}</p>
        )}
        {request ? (
          <pre className={css.head} role="group" aria-label={t.sent.headers}>
            {['POST /webhooks HTTP/1.1', ...headers].join('\n')}
          </pre>
        ) : (
          <p className={list.quiet}>{t.ownRequest}</p>
        )}
        <Json text={JSON.stringify(request ? request.body : data, null, 2)} exact />
        {isMadeUp && <p className={list.quiet}>{t.placeholders}</p>}
      </div>
    </section>
  )
}
