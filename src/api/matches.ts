import { runReference, type RunReference } from './job.ts'
import { integer, list, object, orNull, text, type Schema } from './json-schema.ts'

/** What a search has found. */
export interface Matches {
  /** Up to 20 whose name or description contains the text, an exact match first. */
  tenants: { name: string; description: string | null }[]
  /** The event that is delivered with this `webhook-id` header. */
  events: { stream: string; offset: number; type: string; tenant: string | null }[]
  /** The webhook with this id. */
  webhooks: { id: string; url: string; tenant: string | null }[]
  /** The run with this id, and the latest one of each job with this dedupe key. */
  runs: RunReference[]
}

export const matches: Schema<Matches> = object({
  tenants: list(object({ name: text, description: orNull(text) })),
  events: list(object({ stream: text, offset: integer, type: text, tenant: orNull(text) })),
  runs: list(runReference),
  webhooks: list(object({ id: text, url: text, tenant: orNull(text) })),
})
