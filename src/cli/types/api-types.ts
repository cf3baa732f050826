// The event types in OpenAPI and AsyncAPI documents.
import type { EventTypeFields, JsonSchema } from '../../base/api/event-type.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { firstNames } from '../../base/errors/text.ts'
import { unionOf, withoutDiscriminators } from './discriminators.ts'
import {
  chainOf,
  fieldOf,
  listedIn,
  ownSchema,
  partOf,
  partsOf,
  resolved,
  valuesOf,
  type Part,
} from './references.ts'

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
  /** Only in Millrace's own document. */
  stream?: string | undefined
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
    throw invalidInput(
      'the document',
      `has the types of several streams (${firstNames(streams, 10)}), but none of ${stream}: name one of them, or, to copy a stream's types, fetch the document with a key that can only read that stream`,
    )
  return all.filter((one) => streams.length < 2 || (one.stream ?? stream) === stream)
}

function webhookOf(document: Part, name: string, item: Part): Message {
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
  const choices = new Set(listedIn(shared))
  for (const one of choices) for (const inner of listedIn(partsOf(document, one))) choices.add(inner)
  const isSplit = [...choices].some((one) => fieldOf(partsOf(document, one), 'data').length > 0)
  const bodies = isSplit ? alternativesOf(document, shared) : [shared]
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
  // Millrace's own document shows stored schemas, in which a discriminator has no effect
  const schemaOf = (given: unknown): JsonSchema =>
    ownSchema(document, given, (one, isRoot) =>
      message.stream === undefined ? withoutDiscriminators(document, one, isRoot) : one,
    )
  if (body === 'data' || message.schema === undefined) {
    const [schema, [example = null]] = [schemaOf(message.schema), examplesOf(shared)]
    return [{ ...common, type: message.name, schema, example }]
  }
  return bodies.flatMap((parts) => {
    const data = fieldOf(parts, 'data')
    if (data.length === 0)
      throw invalidInput(`the body of ${message.name}`, 'is no envelope: it has no `data`')
    const schema = schemaOf(data.length === 1 ? data[0] : { allOf: data })
    const names = (valuesOf(document, parts, 'type') as string[] | undefined) ?? [message.name]
    return (names.includes(message.name) && !isSplit ? [message.name] : names).map((type) => {
      const whole = examplesOf(parts).find((one) => (partOf(one).type ?? type) === type)
      return { ...common, type, schema, example: partOf(whole).data ?? null }
    })
  })
}

/**
 * The bodies that the alternatives stand for. A discriminator narrows its property in each of them.
 *
 * @param unions those of the shared parts whose alternatives are meant
 */
function alternativesOf(document: Part, shared: Part[], unions = shared): Part[][] {
  function bodiesOf(schema: unknown, narrowing: Part[]): Part[][] {
    const parts = partsOf(document, schema)
    const body = [...narrowing, ...parts, ...shared]
    const own = parts.filter((one) => !shared.includes(one))
    const inner = fieldOf(parts, 'data').length > 0 ? [] : alternativesOf(document, body, own)
    const types = inner.flatMap((one) => valuesOf(document, one, 'type') ?? [null])
    // alternatives with the same type only refine the shared `data`, and would name that type twice
    if (fieldOf(body, 'data').length > 0 && new Set(types).size < types.length) return [body]
    return inner.some((one) => fieldOf(one, 'data').length > fieldOf(body, 'data').length) ? inner : [body]
  }
  return unions.flatMap((part) => {
    const union = unionOf(document, part)
    if (union === undefined) return listedIn([part]).flatMap((one) => bodiesOf(one, []))
    return union.choices.flatMap(({ schema, values }) =>
      bodiesOf(schema, [{ properties: { [union.property]: { enum: values } } }]),
    )
  })
}
