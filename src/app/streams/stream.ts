import { assertFields } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertEventType } from '../../events/event-types/event-types-handle.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isStandardSchema } from '../../base/json/standard-schema.ts'
import { assertSharedName } from '../../base/names/names.ts'
import type { PlainCalls } from '../../postgres/db/held-call.ts'
import type { PublishOptions } from '../../events/streams/append-events.ts'
import { jsonCodec } from '../../events/streams/codec.ts'
import { assertRetention } from '../../events/streams/configure-stream.ts'
import { assertEvents } from '../../events/streams/publish-events.ts'
import { alreadyChecked, eventInvalid } from '../../events/streams/publish-matching.ts'
import {
  encodeEvent,
  type ConsumerHandle,
  type EventMap,
  type EventOf,
  type StreamHandle,
} from '../../events/streams/stream-handle.ts'
import { assertTypes, typeMatcher } from '../../events/streams/type-filter.ts'
import { assertEvent } from '../../events/streams/validate-event.ts'
import { previewWebhook } from '../../webhooks/registry/preview-webhook.ts'
import { withAlertMark } from '../jobs/alert-mark.ts'
import { checkWritten } from '../jobs/check-data.ts'
import { unknownType, type DeclaredStream, type StreamForm } from '../lifecycle/declared.ts'
import { readFormats } from './formats.ts'
import { streamToken } from './links.ts'
import { keptHandle } from '../lifecycle/kept-handle.ts'
import { publishingByHand } from './publish-by-hand.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import type {
  AppStream,
  DescribedEvent,
  EventSchemas,
  EventSelection,
  FormatOptions,
  StreamOptions,
} from './stream-types.ts'

/**
 * Declares a stream, and returns its handle. Reads no setting.
 *
 * @throws INVALID_NAME; INVALID_INPUT
 */
export function declareStream<Written extends EventMap, Read extends EventMap = Written>(
  runtime: Runtime,
  name: string,
  options: StreamOptions & FormatOptions = {},
  form: StreamForm = {},
): AppStream<Written, Read> {
  assertSharedName('stream', name)
  if (!isObject(options as unknown)) throw invalidInput('options', 'must be an object')
  assertFields(options, { events: true, retention: true, formats: true })
  const { events, retention } = options
  if (retention !== undefined) assertRetention(retention)
  const schemas = events === undefined ? undefined : readEventSchemas(events)
  const formats = options.formats === undefined ? undefined : readFormats(options.formats)
  const declared = {
    name,
    retention,
    formats,
    events: schemas,
    types: schemas && [...schemas.keys()],
    ...form,
  }
  runtime.declared.streams.add(name, declared)
  return createStream(runtime, declared) as unknown as AppStream<Written, Read>
}

function readEventSchemas(events: EventSchemas): Map<string, DescribedEvent> {
  if (!isObject(events) || isStandardSchema(events))
    throw invalidInput('events', "must have a schema for each type: `{ 'order.placed': Order }`")
  return new Map(
    Object.entries(events).map(([type, given]) => {
      const described = isStandardSchema(given) ? { schema: given } : given
      if (!isStandardSchema(described?.schema))
        throw invalidInput(
          `events.${type}`,
          'must be a Standard Schema, such as one of Zod, Valibot or ArkType',
        )
      assertEventType(type, { ...described, schema: null })
      return [type, described]
    }),
  )
}

/** The handle of a stream, whether it is declared or not. */
export function createStream(runtime: Runtime, declared: DeclaredStream): AppStream {
  const { name, decode } = declared
  const codec = decode && { ...jsonCodec, decode: (text: string) => decode(JSON.parse(text)) }
  const handle = (): StreamHandle<EventMap> => runtime.open().store.stream(name, { codec })
  const publishing = (options?: PublishOptions): PublishOptions | undefined =>
    declared.events === undefined ? options : alreadyChecked(options)
  const streamOf = keptHandle((store) => store.stream(name))
  const byHand = publishingByHand(runtime, declared)
  const calls: PlainCalls<AppStream, 'publish' | 'publishMany'> = {
    name,
    async publish(event, options) {
      const stream = streamOf(runtime.storeFor(options))
      return stream.publish(byHand(await checkEvent(declared, withAlertMark(event))), publishing(options))
    },
    async publishMany(events, options) {
      const stream = streamOf(runtime.storeFor(options))
      assertEvents(events)
      const checks = events.map((event, index) => checkEvent(declared, withAlertMark(event), index))
      return stream.publishMany((await Promise.all(checks)).map(byHand), publishing(options))
    },
    async preview(id, event, options) {
      const { db, ports, formats, sealer } = runtime.open()
      const encoded = encodeEvent(await checkEvent(declared, event), jsonCodec)
      return previewWebhook(
        { db, ports, formats, sealer: await sealer() },
        { stream: name, id },
        encoded,
        options,
      )
    },
    on: (...types) => selectionOf(declared, types),
    token: (options) => streamToken(runtime, name, options),
    read: async (range, options) => handle().read(withKnownTypes(declared, range), options),
    subscribe: (options) => handle().subscribe(withKnownTypes(declared, options)),
    consumer: (consumer) =>
      runtime.batchable(
        createConsumer(consumer, declared, () => handle().consumer(consumer)),
        ['save', 'seek'],
      ),
    search: async (search) => handle().search(search),
    trim: async (through, options) => handle().trim(through, options),
    info: (options) => runtime.ready(options).then(() => handle().info(options)),
    configure: (retention, options) =>
      runtime.ready(options).then(() => handle().configure(retention, options)),
    openToAgents: async (open, options) => handle().openToAgents(open, options),
  }
  return runtime.batchable(calls, [
    'publish',
    'publishMany',
    'configure',
    'trim',
    'openToAgents',
  ]) as AppStream
}

function selectionOf(declared: DeclaredStream, types: readonly string[]): EventSelection<never> {
  const { name: stream, origin, types: known } = declared
  withKnownTypes(declared, { types })
  if (origin === undefined) return { stream, types }
  // other tables can publish to the same stream
  return { stream, origin, types: known?.filter(typeMatcher(types)) ?? types }
}

function createConsumer(
  name: string,
  declared: DeclaredStream,
  handle: () => ConsumerHandle<EventMap>,
): ConsumerHandle<EventMap> {
  return {
    name,
    offset: async (options) => handle().offset(options),
    save: async (offset, options) => handle().save(offset, options),
    seek: async (offset, options) => handle().seek(offset, options),
    read: async (range, options) => handle().read(withKnownTypes(declared, range), options),
    subscribe: (options) => handle().subscribe(withKnownTypes(declared, options)),
  }
}

/** @param index the position in a list of events */
async function checkEvent(
  declared: DeclaredStream,
  event: EventOf<EventMap>,
  index?: number,
): Promise<EventOf<EventMap>> {
  if (declared.events === undefined) return event
  const at = index === undefined ? '' : `[${index}].`
  assertEvent(event, at)
  const { type } = event
  const described = declared.events.get(type)
  if (described === undefined) throw unknownType(declared, `${at}type`, type)
  return checkWritten(described.schema, event, (mistake) =>
    eventInvalid({ ...mistake, type, index: index ?? 0 }),
  )
}

/** A filter with a typo would match nothing, and nobody would notice. */
function withKnownTypes<Filter extends { types?: readonly string[] } | undefined>(
  declared: DeclaredStream,
  filter: Filter,
): Filter {
  const types = filter?.types ?? []
  assertTypes(types)
  const known = declared.types
  const unknown = known && types.find((type) => !known.some(typeMatcher([type])))
  if (unknown !== undefined) throw unknownType(declared, 'types', unknown)
  return filter
}
