import { expose, type Calls } from '../../postgres/db/calls.ts'
import type { PublishOptions } from '../../events/streams/append-events.ts'
import { jsonCodec } from '../../events/streams/codec.ts'
import { assertEvents } from '../../events/streams/publish-events.ts'
import { alreadyChecked, eventInvalid } from '../../events/streams/publish-matching.ts'
import {
  consumerCalls,
  encodeEvent,
  streamCalls,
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
import { unknownType, type DeclaredStream } from '../lifecycle/declared.ts'
import type { Opened } from '../lifecycle/platform.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { streamToken } from './links.ts'
import { publishingByHand } from './publish-by-hand.ts'
import type { AppStream, EventSelection } from './stream-types.ts'
import { ofAppStream } from '../../base/errors/known-options.ts'
import { refuseUnknown } from '../../base/errors/unknown-options.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { withSerializedData } from '../../base/json/json-text-of.ts'

type Handle = StreamHandle<EventMap>

/** The handle of a stream, whether it is declared or not. */
export function createStream(runtime: Runtime, declared: DeclaredStream): AppStream {
  const { name, decode } = declared
  const codec = decode && { ...jsonCodec, decode: (text: string) => decode(parseData(text)) }
  function handleOf({ store }: Opened): Handle {
    const stream = store.stream(name, { codec })
    return {
      ...stream,
      ...checkingTypes(declared, stream),
      consumer(own) {
        const consumer = stream.consumer(own)
        return { ...consumer, ...checkingTypes(declared, consumer) }
      },
      info: (options) => runtime.ready(options).then(() => stream.info(options)),
      configure: (retention, options) =>
        runtime.ready(options).then(() => stream.configure(retention, options)),
    }
  }
  const withoutTx: Pick<AppStream, 'name' | 'preview' | 'on' | 'token'> = {
    name,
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
  }
  return {
    ...refuseUnknown(withoutTx, ofAppStream),
    ...expose(callsOf(runtime, declared), ofAppStream, runtime.path, handleOf, name),
  } as AppStream
}

function callsOf(runtime: Runtime, declared: DeclaredStream): Calls<Handle> {
  const publishing = (options?: PublishOptions): PublishOptions =>
    declared.events === undefined ? { ...options } : alreadyChecked(options)
  const byHand = publishingByHand(runtime, declared)
  async function publish(
    ...[event, options]: Parameters<Handle['publish']>
  ): Promise<Parameters<Handle['publish']>> {
    const copy = publishing(options)
    return [byHand(await checkEvent(declared, withAlertMark(event))), copy]
  }
  async function publishMany(
    ...[events, options]: Parameters<Handle['publishMany']>
  ): Promise<Parameters<Handle['publishMany']>> {
    assertEvents(events)
    const checks = events.map((event, index) => checkEvent(declared, withAlertMark(event), index))
    const copy = publishing(options)
    return [(await Promise.all(checks)).map(byHand), copy]
  }
  return {
    ...streamCalls,
    publish: { ...streamCalls.publish, prepare: publish },
    publishMany: { ...streamCalls.publishMany, prepare: publishMany },
    // its calls check the name
    consumer: { calls: consumerCalls, assertName() {} },
  }
}

export const selectionFields = { stream: 1, types: 1, origin: 1 } as const

export function selectionOf(declared: DeclaredStream, types: readonly string[]): EventSelection<never> {
  const { name: stream, origin, types: known } = declared
  withKnownTypes(declared, { types })
  if (origin === undefined) return { stream, types }
  // other tables can publish to the same stream
  return { stream, origin, types: known?.filter(typeMatcher(types)) ?? types }
}

function checkingTypes<Reader extends Handle | ConsumerHandle<EventMap>>(
  declared: DeclaredStream,
  reader: Reader,
): Pick<Reader, 'read' | 'subscribe'> {
  const read: Handle['read'] = (range, options) => reader.read(withKnownTypes(declared, range), options)
  const subscribe = (options?: { types?: readonly string[] }): unknown =>
    reader.subscribe(withKnownTypes(declared, options))
  return { read, subscribe } as Pick<Reader, 'read' | 'subscribe'>
}

/** @param index the position in a list of events */
async function checkEvent(
  declared: DeclaredStream,
  event: EventOf<EventMap>,
  index?: number,
): Promise<EventOf<EventMap>> {
  if (declared.events === undefined) return withSerializedData(event)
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
