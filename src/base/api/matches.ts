import { runReference, type RunReference } from './job.ts'
import { integer, list, object, oneOf, orNull, text, time, type Schema } from './json-schema.ts'

const messageStates = ['ready', 'delayed', 'leased', 'blocked', 'done', 'dead'] as const

/** What a search has found. */
export interface Matches {
  /** Up to 20 whose name or description contains the text, an exact match first. If the search by key is incomplete, also those that its first words may mean. */
  tenants: { name: string; description: string | null }[]
  /** The event that is delivered with this `webhook-id` header. */
  events: { stream: string; offset: number; type: string; tenant: string | null }[]
  /** The message that is sent to its queue's target with this `webhook-id` header, while it is stored. */
  messages: { queue: string; id: number; state: (typeof messageStates)[number] }[]
  /** The webhook with this id. */
  webhooks: { id: string; url: string; tenant: string | null }[]
  /** The run with this id, and the latest one of each job with this dedupe key. */
  runs: RunReference[]
  /** The search by ordering key. It checks the latest 20,000 events: of one tenant if the text is like `acme 1042`. */
  byKey: {
    /** What the text was read as. */
    key: string
    tenant: string | null
    /** Up to 20 with this key, newest first. Those whose key is like it follow, such as `order_1042` for `Order #1042`. */
    events: {
      stream: string
      offset: number
      type: string
      key: string
      tenant: string | null
      publishedAt: string
    }[]
    /** Up to 10 streams that may have more. A stream's own search pages through all of its events. */
    cappedStreams: string[]
  }
}

export const matches: Schema<Matches> = object({
  tenants: list(object({ name: text, description: orNull(text) })),
  events: list(object({ stream: text, offset: integer, type: text, tenant: orNull(text) })),
  messages: list(object({ queue: text, id: integer, state: oneOf(...messageStates) })),
  runs: list(runReference),
  byKey: object({
    key: text,
    tenant: orNull(text),
    events: list(
      object({
        stream: text,
        offset: integer,
        type: text,
        key: text,
        tenant: orNull(text),
        publishedAt: time,
      }),
    ),
    cappedStreams: list(text),
  }),
  webhooks: list(object({ id: text, url: text, tenant: orNull(text) })),
})
