import { sql, type SQL } from 'drizzle-orm'
import { toNumberOrNull } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

/** The stream on which Millrace reports jobs that fail or stall (J10), and readers that are behind (U4). The key of an event is their name. */
export const alertStream = 'millrace.jobs'

/** The events of `millrace.jobs`. Times are ISO 8601, UTC. */
export type JobAlerts = {
  'job.failed': {
    job: string
    /** How many runs have failed for good since the job's last event of this type. */
    count: number
    /** When the first of them failed. */
    since: string
    /** The id of the last of them. */
    run: number
    /** Its error. Null if the run belongs to a tenant, or has been retried or removed. */
    error: string | null
  }
  'job.stalled': {
    job: string
    /** Since when work is due, and none has started. */
    since: string
  }
  /** A reader is stalled, has missed events, or holds expired events that it may begin to miss in a week (U4). */
  'reader.behind': {
    stream: string
    kind: 'webhook' | 'consumer' | 'job'
    /** The name of the consumer or the job, or the webhook's id. */
    reader: string
    problem: 'stalled' | 'missed' | 'holds'
    /** How many events it has missed so far. */
    missed: number
    /** The event that blocks a consumer of `app.consumer` (C3); otherwise null. */
    failedOffset: number | null
    /** When its first unread event was published, or when it missed events, or since when that event fails. */
    since: string
    /** The same as `reader`. Every alert has this field. */
    job: string
  }
}

/** An SQL condition: whether {@link publishAlerts} has something to do that a webhook or a job waits for. */
export function alertsAreDue(db: Db): SQL<boolean> {
  return sql`coalesce(${qualified(db, 'next_alert_at')}(true) <= clock_timestamp(), false)`
}

/** Looks for stalled jobs, and publishes the alerts that are due. Returns how many. One statement. */
export async function publishAlerts(db: Db): Promise<number> {
  const [row] = await runQuery<{ count: number }>(
    db,
    sql`select ${qualified(db, 'publish_alerts')}(true) as count where ${belongsToEnvironment(db)}`,
  )
  return row?.count ?? 0
}

/** An SQL condition: whether {@link reportReaders} would publish something. */
export function readersAreStalled(db: Db): SQL<boolean> {
  return sql`case when ${qualified(db, 'has_alert_listener')}() then exists (
    select from ${qualified(db, 'idle_readers')}(null, 10000, true) r where r.o_stalled_at <= clock_timestamp()) else false end`
}

/** Publishes the alerts about stalled readers. Returns the milliseconds until the next may be due. One statement. */
export async function reportReaders(db: Db): Promise<number | null> {
  const [row] = await runQuery<{ in_ms: string | null }>(
    db,
    sql`select ceil(extract(epoch from ${qualified(db, 'report_readers')}() - now()) * 1000.0)::bigint::text as in_ms
      where ${belongsToEnvironment(db)}`,
  )
  return toNumberOrNull(row?.in_ms ?? null)
}
