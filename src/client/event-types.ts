import type { CheckedType, EventType, GivenEventType } from '../base/api/event-type.ts'
import { withJsonSchema } from '../base/json/standard-schema.ts'
import { bodyOf } from './data.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions } from './types.ts'

export type { EventType, EventTypeFields, JsonSchema } from '../base/api/event-type.ts'

/** The event types of streams, and the schemas for their data. */
export interface EventTypesClient {
  /** All types of a stream, by name. Empty if there is no such stream. */
  list(stream: string, options?: CallOptions): Promise<EventType[]>
  /** Checks the stream's recent events. Returns a result for each type that has a schema. */
  check(stream: string, options?: CallOptions): Promise<CheckedType[]>
  /**
   * Creates or replaces a type. Events that are published from now on have to match its schema.
   *
   * @throws INVALID_NAME; INVALID_INPUT if the schema is invalid, or if the example doesn't match it
   */
  set(stream: string, type: string, fields?: GivenEventType, options?: CallOptions): Promise<EventType>
  /** Removes a type: its events are no longer checked. @throws NOT_FOUND */
  remove(stream: string, type: string, options?: CallOptions): Promise<void>
}

export function createEventTypes(send: Send): EventTypesClient {
  const collection = (stream: string): string => `/v1/streams/${segment('stream', stream)}/types`
  return {
    async list(stream, { signal } = {}) {
      return jsonOf<{ types: EventType[] }>(await send({ path: collection(stream), signal })).types
    },
    async check(stream, { signal } = {}) {
      const path = `/v1/streams/${segment('stream', stream)}/type-check`
      return jsonOf<{ types: CheckedType[] }>(await send({ path, signal })).types
    },
    async set(stream, type, fields = {}, { signal } = {}) {
      const path = `${collection(stream)}/${segment('type', type)}`
      return jsonOf(await send({ method: 'PUT', path, body: bodyOf(withJsonSchema(fields)), signal }))
    },
    async remove(stream, type, { signal } = {}) {
      await send({ method: 'DELETE', path: `${collection(stream)}/${segment('type', type)}`, signal })
    },
  }
}
