import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertFields } from '../../base/errors/unknown-options.ts'
import { assertEventType } from '../../events/event-types/event-types-handle.ts'
import { isObject } from '../../base/json/is-object.ts'
import { isStandardSchema } from '../../base/json/standard-schema.ts'
import { assertSharedName, isOwnStream } from '../../base/names/names.ts'
import { assertRetention } from '../../events/streams/configure-stream.ts'
import type { EventMap } from '../../events/streams/stream-handle.ts'
import type { StreamForm } from '../lifecycle/declared.ts'
import { createStream } from './app-stream.ts'
import { readFormats } from './formats.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import type { AppStream, DescribedEvent, EventSchemas, FormatOptions, StreamOptions } from './stream-types.ts'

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
  if (isOwnStream(name) && options?.retention !== undefined)
    return declareOwnStream(runtime, name, options) as unknown as AppStream<Written, Read>
  assertSharedName('stream', name)
  if (!isObject(options as unknown)) throw invalidInput('options', 'must be an object')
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

/** Declares the retention of one of Millrace's own streams. `alertFormats` may have declared its formats. */
function declareOwnStream(runtime: Runtime, name: string, options: StreamOptions): AppStream {
  assertFields(options, { retention: 1 })
  assertRetention(options.retention!)
  const { streams } = runtime.declared
  const declared = { ...streams.get(name), name, retention: options.retention, events: undefined }
  if (streams.get(name)?.retention === undefined) streams.replace(name, declared)
  else streams.add(name, declared)
  return createStream(runtime, declared)
}

/** The handle of the stream with this name, which it only declares if the app hasn't. @throws INVALID_NAME */
export function namedStream(runtime: Runtime, name: string): AppStream {
  assertSharedName('stream', name)
  const declared = runtime.declared.streams.get(name)
  if (declared === undefined) return declareStream(runtime, name)
  // unlike the handle of a table, it is for all events of the stream
  return createStream(
    runtime,
    declared.origin === undefined ? declared : { name, retention: undefined, events: undefined },
  )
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
