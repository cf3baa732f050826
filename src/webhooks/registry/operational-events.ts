import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'

/**
 * The stream on which Millrace publishes changes to the state of webhooks. Anyone can read it and add webhooks to
 * it, but only Millrace publishes to it. Events are kept for 30 days.
 */
export const operationalStream = 'millrace.webhooks'

interface About {
  webhookId: string
  /** The stream that the webhook delivers. */
  stream: string
}

/** What a mail to the endpoint's owner needs, as it was at the time. The owner is the event's `tenant`. */
interface AboutEndpoint extends About {
  /** As the webhook shows it: without credentials, and for Slack and Discord only the origin. */
  url: string
  description: string | null
}

interface LastFailure {
  /** Of the last answer; null: there was none. */
  status: number | null
  /** The text that the customer also sees in the portal, such as `answered 503`. */
  error: string | null
}

/** The events of `millrace.webhooks`. Times are ISO 8601, UTC. */
export type WebhookAlerts = {
  /** Nothing is sent until the webhook is turned on again. Its events wait, as long as the stream keeps them. */
  'webhook.disabled': AboutEndpoint & LastFailure & { reason: string; failingSince: string }
  /** An event has become a dead letter. */
  'webhook.exhausted': AboutEndpoint &
    LastFailure & {
      offset: number
      /** Null if the event has been removed. */
      type: string | null
      key: string | null
      attempts: number
      /** Since when every attempt has failed; null: other events arrive. */
      failingSince: string | null
    }
  /** Every attempt has failed for 30 minutes. It is published once, until the webhook has recovered or was disabled. */
  'webhook.failing': AboutEndpoint &
    LastFailure & {
      failingSince: string
      /** From then on, an event that fails its last attempt disables the webhook; null: never. */
      disableAt: string | null
    }
  /** An attempt has succeeded after a failure, even a single one. */
  'webhook.recovered': AboutEndpoint & {
    failingSince: string
    /** A `webhook.failing` came before. Events of earlier versions lack it. */
    wasReported?: boolean
  }
  'webhook.secret_rotated': About & { overlapUntil: string }
}

/**
 * `{webhookId, stream, overlapUntil}`: the old secret also signs until then. The key of all events on this stream
 * is the webhook's id. The other types (disabled, exhausted, failing, recovered) are published by functions in
 * drizzle/functions.
 */
export const secretRotated = 'webhook.secret_rotated'

/**
 * The CTE `announced`. It publishes events as part of another statement, so they exist if and only if that one
 * commits. Without notices, it does nothing. It only runs if {@link wakeOfAnnounced} is selected, too.
 *
 * @param notices a query with the columns `id` (of the webhook), `type` and `data` (json)
 */
export function announced(db: Executor, notices: SQL): SQL {
  return sql`announced as materialized (
      select a.o_stream_id as stream_id from (
        select array_agg(n.type order by n.id) as types,
          array_agg(n.id order by n.id) as keys,
          array_agg(n.data::text order by n.id) as data,
          array_agg(null::text) as headers
        from (${notices}) n having count(*) > 0
      ) b cross join lateral ${qualified(db, 'append')}(
        ${operationalStream}::text, b.types, b.keys, b.data, b.headers, null::text, null::text) a
    )`
}

/** Wakes the readers of the events from {@link announced}. */
export function wakeOfAnnounced(db: Executor): SQL {
  return sql`(select ${qualified(db, 'wake_stream')}(a.stream_id) from announced a)`
}
