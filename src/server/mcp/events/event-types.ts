import type { EventFilter, FilterPattern } from '../../../base/api/event-filter.ts'
import {
  anyJson,
  anyObject,
  body,
  integer,
  list,
  object,
  orNull,
  text,
  type Schema,
} from '../../../base/api/json-schema.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import { withoutNullable } from '../../../base/json/without-nullable.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import { assertFilter, smallFilterBytes } from '../../../events/streams/event-filter.ts'
import { assertTypes } from '../../../events/streams/type-filter.ts'
import { genericEvent } from '../../../webhooks/sending/formats/format.ts'
import type { Call } from '../call.ts'
import { openStreams } from '../open-streams.ts'
import { RpcError } from '../rpc-error.ts'
import { resultText } from '../rpc.ts'
import { describedEvents, type DescribedEvent } from './catalogue.ts'

/** The events that a subscription or a poll asks for. */
export interface WantedEvents {
  /** The name and the arguments from the agent. */
  name: string
  arguments: object
  stream: string
  types: string[] | null
  filter: EventFilter | null
}

const narrowing = {
  'key?': {
    ...text,
    description: 'only events with this key, such as the id of an order',
  },
  'filter?': {
    ...(anyObject as Schema<FilterPattern>),
    description:
      'only events whose data matches, such as {"status":["paid","shipped"],"total":[{"numeric":[">",1000]}]}',
  },
}

const genericArguments = body({
  stream: { ...text, description: 'the stream to follow' },
  'types?': { ...list(text), description: 'only these event types, such as order.created or order.*' },
  ...narrowing,
})

const describedArguments = body(narrowing)

/** A schema has up to 64 KiB. */
const pageEvents = 50
/** The number of streams that the generic event's description names. The tool list_streams lists all. */
const namedStreams = 50

/**
 * `events/list`: what the caller may subscribe to. First the generic event for everything published, then the types
 * that the operator has described.
 */
export async function listEvents(call: Call): Promise<string> {
  const { cursor = '' } = call.params
  if (typeof cursor !== 'string') throw new RpcError('InvalidParams', { detail: 'cursor must be a string' })
  const streams = cursor === '' ? await openStreams(call, { limit: namedStreams }) : []
  const found = await describedEvents(call, { after: cursor, limit: pageEvents + 1 })
  const { page, next } = pageOf(found, pageEvents, ({ name }) => name)
  const events = [...(streams.length > 0 ? [describeAny(streams)] : []), ...page.map(describeOne)]
  // without a sender, the host can't verify an endpoint
  const delivery = call.options.delivery === undefined ? ['poll'] : ['webhook', 'poll']
  return resultText({
    events: events.map((event) => ({ ...event, delivery })),
    ...(next !== null && { nextCursor: next }),
  })
}

function describeAny(streams: readonly string[]): object {
  return {
    name: genericEvent,
    description: `Something was published to a stream. The streams: ${streams.join(', ')}${streams.length < namedStreams ? '' : ', …'}`,
    inputSchema: genericArguments,
    payloadSchema: payloadOf(anyJson),
  }
}

function describeOne({ name, stream, type, description, deprecated, schema }: DescribedEvent): object {
  // with an `$id` of its own, the schema's references still work inside the other schema
  const own =
    schema === null
      ? anyJson
      : { $id: `urn:millrace:${encodeURIComponent(name)}`, ...withoutNullable(schema) }
  return {
    name,
    description: `${description || type}${deprecated ? ' (deprecated)' : ''} Published to the stream ${stream}.`,
    inputSchema: describedArguments,
    payloadSchema: payloadOf(own as Schema),
  }
}

/** The data may be left out if it is too large. */
function payloadOf(data: Schema): Schema {
  return object({
    stream: text,
    offset: integer,
    type: text,
    key: orNull(text),
    'tenant?': text,
    'data?': data,
  })
}

/**
 * The events that a call asks for with its name and arguments. Doesn't check whether the caller can read the stream.
 *
 * @throws RpcError; INVALID_INPUT for invalid arguments
 */
export async function wantedEvents(call: Call): Promise<WantedEvents> {
  const { name, arguments: given = {} } = call.params
  if (typeof name !== 'string') throw new RpcError('InvalidParams', { detail: 'name is missing' })
  if (name !== genericEvent) return describedWanted(call, name, given)
  const { stream, types = null, ...rest } = parseBody(genericArguments, given)
  if (types !== null) assertTypes(types)
  return { name, arguments: given as object, stream, types, filter: filterOf(rest) }
}

async function describedWanted(call: Call, name: string, given: unknown): Promise<WantedEvents> {
  const [event] = await describedEvents(call, { name, limit: 1 })
  if (event === undefined) throw new RpcError('NotFound', { kind: 'event' })
  const filter = filterOf(parseBody(describedArguments, given))
  return { name, arguments: given as object, stream: event.stream, types: [event.type], filter }
}

function filterOf({ key, filter }: { key?: string; filter?: FilterPattern }): EventFilter | null {
  if (key === undefined && filter === undefined) return null
  const whole = { ...(key !== undefined && { key: [key] }), ...(filter !== undefined && { data: filter }) }
  assertFilter(whole, smallFilterBytes)
  return whole
}
