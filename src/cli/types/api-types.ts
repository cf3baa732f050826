// The event types in OpenAPI and AsyncAPI documents.
import type { EventTypeFields } from '../../base/api/event-type.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { firstNames } from '../../base/errors/text.ts'
import { chainOf, ownSchema, partOf, resolved, type Part } from './references.ts'

/** What `--body` says about the bodies of a document. */
export type BodyKind = 'data' | 'envelope'

/** An event type from another system's file. Such a file can't give all fields. */
export interface ForeignType extends Partial<EventTypeFields> {
  type: string
  /** How its body was read. */
  body?: BodyKind
}

/** A webhook of OpenAPI, or a message of AsyncAPI. Its schema and examples are those of the whole body. */
interface Message {
  name: string
  description: unknown
  deprecated: unknown
  schema: unknown
  examples: unknown[]
}

/** The fields of the format `standard`. */
const envelopeFields = new Set(['type', 'timestamp', 'tenant', 'data'])

/** @throws INVALID_INPUT */
export function apiTypes(document: Part, stream: string, kind: BodyKind | undefined): ForeignType[] {
  const messages = 'asyncapi' in document ? messagesOf(document) : webhooksOf(document, stream)
  if (messages.length === 0)
    throw invalidInput('the document', 'has no event types in `webhooks`, `x-webhooks` or `channels`')
  return messages.flatMap((message) => typesOf(document, message, kind))
}

function webhooksOf(document: Part, stream: string): Message[] {
  const items = Object.entries({ ...partOf(document['x-webhooks']), ...partOf(document.webhooks) })
  const all = items.map(([name, item]) => webhookOf(document, name, resolved(document, item)))
  const streams = [...new Set(all.flatMap((one) => one.stream ?? []))]
  if (streams.length > 1 && !streams.includes(stream))
    throw invalidInput('the document', `has the types of several other streams: ${firstNames(streams, 10)}`)
  return all.filter((one) => streams.length < 2 || (one.stream ?? stream) === stream)
}

function webhookOf(document: Part, name: string, item: Part): Message & { stream: string | undefined } {
  const operation = item.post ?? item.put ?? item.patch
  const { summary, description, deprecated, tags, requestBody } = partOf(operation)
  const body = resolved(document, requestBody)
  const json = Object.entries(partOf(body.content)).find(([type]) => /json|\*/i.test(type))
  if (operation === undefined || (requestBody !== undefined && json === undefined))
    throw invalidInput(`the webhook ${name}`, 'must be a POST, PUT or PATCH with a JSON body')
  const { schema, example, examples } = resolved(document, json?.[1])
  // Millrace's own document has the types of all streams, each under `stream/type`
  const stream = Array.isArray(tags) && name === `${tags[0]}/${summary}` ? String(tags[0]) : undefined
  return {
    name,
    stream,
    description:
      description ?? item.description ?? (stream ? '' : summary) ?? item.summary ?? body.description,
    deprecated,
    schema,
    examples: [example, ...Object.values(partOf(examples)).map((one) => resolved(document, one).value)],
  }
}

/** A channel has `messages` in version 3, and two operations in version 2. */
function messagesOf(document: Part): Message[] {
  const listed = Object.entries(partOf(document.channels)).flatMap(([address, channel]) => {
    const { messages, subscribe, publish } = resolved(document, channel)
    const older = [subscribe, publish].flatMap((one) => partOf(one).message ?? [])
    const choices = older.flatMap((one) => resolved(document, one).oneOf ?? one)
    return [...Object.entries(partOf(messages)), ...choices.map((one) => [address, one] as const)]
  })
  const once = new Map(listed.map((entry) => [chainOf(document, entry[1]).at(-1), entry]))
  return [...once.values()].map(([key, given]) => {
    const { name = key, description, summary, deprecated, examples, ...message } = resolved(document, given)
    const wrapped = resolved(document, message.payload)
    const format = String(wrapped.schemaFormat ?? message.schemaFormat ?? 'asyncapi')
    if (!/asyncapi|openapi|\/schema\+/.test(format))
      throw invalidInput(`the message ${name}`, `needs a JSON Schema, but has ${format}`)
    return {
      name: String(name),
      description: description ?? summary,
      deprecated,
      schema: wrapped.schema ?? message.payload,
      examples: [examples].flat().map((one) => partOf(one).payload),
    }
  })
}

/** The catalogue describes an event's data, and a body can be that or an envelope around it. It can also stand for several types. */
function typesOf(document: Part, message: Message, kind: BodyKind | undefined): ForeignType[] {
  const shared = partsOf(document, message.schema)
  const choices = shared.flatMap(({ oneOf, anyOf }) => oneOf ?? anyOf ?? [])
  const isSplit = choices.some((one) => fieldOf(partsOf(document, one), 'data').length > 0)
  const bodies = isSplit ? choices.map((one) => [...partsOf(document, one), ...shared]) : [shared]
  const fields = new Set(bodies.flat().flatMap(({ properties }) => Object.keys(partOf(properties))))
  const isStandard = fields.has('type') && [...fields].every((name) => envelopeFields.has(name))
  if (kind === undefined && fields.has('data') && !isStandard)
    throw invalidInput(
      `the body of ${message.name}`,
      `has the fields ${firstNames([...fields], 10)}: pass --body data if you publish all of it, or --body envelope if you only publish its \`data\``,
    )
  const body = kind ?? (fields.has('data') ? 'envelope' : 'data')
  const common = {
    body,
    description: String(message.description ?? ''),
    deprecated: (message.deprecated ?? false) as boolean,
  }
  const examplesOf = (parts: Part[]): unknown[] =>
    [...message.examples, ...parts.flatMap(({ example, examples }) => examples ?? [example])].filter(
      (one) => one !== undefined,
    )
  if (body === 'data' || message.schema === undefined) {
    const [schema, [example = null]] = [ownSchema(document, message.schema), examplesOf(shared)]
    return [{ ...common, type: message.name, schema, example }]
  }
  return bodies.flatMap((parts) => {
    const data = fieldOf(parts, 'data')
    if (data.length === 0)
      throw invalidInput(`the body of ${message.name}`, 'is no envelope: it has no `data`')
    const schema = ownSchema(document, data.length === 1 ? data[0] : { allOf: data })
    const names = namesOf(document, parts) ?? [message.name]
    return (names.includes(message.name) && !isSplit ? [message.name] : names).map((type) => {
      const whole = examplesOf(parts).find((one) => (partOf(one).type ?? type) === type)
      return { ...common, type, schema, example: partOf(whole).data ?? null }
    })
  })
}

/** The schemas that all apply to one value. */
function partsOf(document: Part, schema: unknown): Part[] {
  const parts = new Set(chainOf(document, schema))
  for (const { allOf = [] } of parts)
    for (const part of [allOf].flat().flatMap((one) => chainOf(document, one))) parts.add(part)
  return [...parts]
}

function fieldOf(parts: Part[], name: string): unknown[] {
  return parts.flatMap(({ properties }) => partOf(properties)[name] ?? [])
}

/** The values that an envelope allows for its `type`; undefined: any. A shared envelope may list more than the webhook's own part. */
function namesOf(document: Part, parts: Part[]): string[] | undefined {
  return fieldOf(parts, 'type')
    .flatMap((one) => partsOf(document, one))
    .map((one) => ('const' in one ? [one.const] : one.enum))
    .filter((values) => Array.isArray(values))
    .toSorted((a, b) => a.length - b.length)[0]
}
