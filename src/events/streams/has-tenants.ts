import { sql, type SQL } from 'drizzle-orm'
import { invalidInput, type MillraceError } from '../../base/errors/millrace-error.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { storedEvents } from './stored-events.ts'

/** How many of a stream's newest events are read before the tenants are searched. */
const sampleSize = 1000

/**
 * An SQL condition: whether the stream `s` has a tenant's event or webhook. A tenant in another database counts for every
 * stream, because its events can't be seen from here. Millrace's own streams are the operator's, and never count.
 *
 * No index leads from a stream to its tenants' events. The newest events usually settle it. Only for a longer stream without a
 * tenant among them does it step through `events_tenant`, with two look-ups for each tenant that has events.
 */
export function hasTenants(on: Executor): SQL<boolean> {
  const { events, placements, webhooks } = on.tables
  // with a limit that it can see and stale statistics, Postgres would sort the whole stream instead of using the primary key
  return sql`(not starts_with(s.name, 'millrace.') and (
    exists (select from ${webhooks} w where w.stream_id = s.id and w.tenant is not null)
    or exists (select from ${placements} p where p.away)
    or (select case when count(n.tenant) > 0 then true when count(*) < ${sampleSize}::bigint then false else exists (
          with recursive known (tenant) as (
            (select e.tenant from ${events} e where e.tenant is not null order by e.tenant limit 1)
            union all
            select (select e.tenant from ${events} e where e.tenant > k.tenant order by e.tenant limit 1)
              from known k where k.tenant is not null)
          select from known k where (select e.stream_id from ${events} e
            where e.tenant = k.tenant and e.stream_id >= s.id order by e.stream_id limit 1) = s.id) end
        from (select e.tenant from ${storedEvents(on)} order by e."offset" desc limit (select ${sampleSize}::bigint)) n)))`
}

/** The same for a stream's name. A stream that doesn't exist has none. */
export function streamHasTenants(on: Executor, stream: string): SQL<boolean> {
  return sql`exists (select from ${on.tables.streams} s where s.name = ${stream}::text and ${hasTenants(on)})`
}

/** The refusal of a new webhook or token that has neither a tenant nor `allTenants`, on a stream that has tenants. */
export function tenantRequired(stream: string): MillraceError {
  return invalidInput(
    'allTenants',
    `or \`tenant\` is required, because the stream "${stream}" has tenants: pass the customer's \`tenant\`, or \`allTenants: true\` for the events of all customers (in a command, --tenant or --all-tenants)`,
  )
}

/**
 * Refuses a stream that has tenants. With a tenant in another database, the stream may only exist there. One statement.
 *
 * @throws INVALID_INPUT; `details.field` is `allTenants`
 */
export async function assertNoTenants(on: Executor, stream: string): Promise<void> {
  const isAway = sql`exists (select from ${on.tables.placements} p where p.away)`
  const rows = await runQuery(on, sql`select 1 as found where ${isAway} or ${streamHasTenants(on, stream)}`)
  if (rows.length > 0) throw tenantRequired(stream)
}
