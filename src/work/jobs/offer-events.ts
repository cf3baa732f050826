import { sql, type SQL } from 'drizzle-orm'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { parseData } from '../../base/json/parse-data.ts'

/** Events of one trigger. Those of small tenants may come first, the others in order. */
export interface OfferedPage {
  streamId: number
  cancels: boolean
  /** The trigger wants no other event up to this offset. */
  through: number
  /** How far the backlog was searched for small tenants. */
  seen: number | null
  /** With the headers of their runs. The data is null if no function will read it. */
  events: [[offset: number, type: string, key: string | null], Record<string, string>, data: unknown][]
}

/** The result of {@link offerEvents}: see drizzle/functions/jobs/offer_events.sql. */
export interface Offer {
  /** A job without pages has events, but an open transaction holds them back. If that rolls back, nobody is woken. */
  jobs: { name: string; pages: OfferedPage[] }[]
  /** It is full, so other jobs may have events too. */
  more: boolean
  /** The streams of all jobs that need an app to route them. */
  streamIds: number[]
}

/**
 * Reads the events that wait for jobs with `runOptions` or `cancelOn`; none if the database belongs to another
 * environment (W7). One statement.
 *
 * @param routings the `routing` of each job to look at
 * @param unless an SQL condition under which there are none
 */
export async function offerEvents(
  db: Db,
  routings: Iterable<readonly [string, string]>,
  unless: SQL = sql`false`,
): Promise<Offer> {
  const [row] = await runQuery<{ offer: string | null }>(
    db,
    sql`select case when ${belongsToEnvironment(db)} and not (${unless})
      then ${qualified(db, 'offer_events')}(${JSON.stringify(Object.fromEntries(routings))}::text::jsonb) end as offer`,
  )
  return row?.offer ? (parseData(row.offer) as Offer) : { jobs: [], more: false, streamIds: [] }
}
