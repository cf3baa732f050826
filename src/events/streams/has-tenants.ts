import { sql, type SQL } from 'drizzle-orm'
import { invalidInput, type MillraceError } from '../../base/errors/millrace-error.ts'
import { isOwnStream } from '../../base/names/names.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { storedEvents } from './stored-events.ts'

/** How many of a stream's newest events are read before the tenants are searched. */
const sampleSize = 1000
/** The same for the events that have followed a search. Reading these costs less than a search among 10,000 tenants. */
const followingSize = 100_000
const lastStreamId = 2 ** 31 - 1

/**
 * An SQL condition: whether the stream `s` has a tenant's event or webhook. Millrace's own streams are the operator's, and
 * never count.
 *
 * No index leads from a stream to its tenants' events. The newest events usually settle it. Only for a longer stream without a
 * tenant among them does it step through `events_tenant`. Each look-up leads to a tenant's events in this stream, or past them.
 *
 * @param after no event up to this offset has a tenant; null, the default: unknown
 */
export function hasTenants(on: Executor, after: string | null = null): SQL<boolean> {
  const { events, webhooks } = on.tables
  const most = after === null ? sampleSize : followingSize
  // with a limit that it can see and stale statistics, Postgres would sort the whole stream instead of using the primary key
  return sql`(not starts_with(s.name, 'millrace.') and (
    exists (select from ${webhooks} w where w.stream_id = s.id and w.tenant is not null)
    or (select case when count(n.tenant) > 0 then true when count(*) < ${most}::bigint then false else exists (
          with recursive known (tenant, stream_id) as (
            (select e.tenant, e.stream_id from ${events} e where e.tenant is not null order by 1, 2 limit 1)
            union all
            select n.* from known k cross join lateral (
              select e.tenant, e.stream_id from ${events} e where e.tenant is not null
                and (e.tenant, e.stream_id) > (k.tenant, case when k.stream_id < s.id then s.id - 1 else ${lastStreamId}::integer end)
              order by 1, 2 limit 1) n)
          select from known k where k.stream_id = s.id) end
        from (select e.tenant from ${storedEvents(on)} and e."offset" > ${after ?? 0}::bigint
          order by e."offset" desc limit (select ${most}::bigint)) n)))`
}

/** The same for a stream's name. */
export function streamHasTenants(on: Executor, stream: string, after: string | null = null): SQL<boolean> {
  if (isOwnStream(stream)) return sql`false`
  return sql`coalesce((select ${hasTenants(on, after)} from ${on.tables.streams} s where s.name = ${stream}::text), false)`
}

/** The refusal of a new webhook or token that has neither a tenant nor `allTenants`, on a stream that has tenants. */
export function tenantRequired(stream: string): MillraceError {
  return invalidInput(
    'allTenants',
    `or \`tenant\` is required, because the stream "${stream}" has tenants: pass the customer's \`tenant\`, and refuse a user who has none. Only for your own systems, \`allTenants: true\` gives the events of all customers (in a command, --tenant or --all-tenants)`,
  )
}

/** What this process knows of a stream without tenants. */
interface Searched {
  /** No event up to this offset has a tenant; null: unknown. */
  through: string | null
  /** The horizon at the last check. That check's snapshot was older, so only the next one sees all events up to it. */
  horizon: string | null
}

const searchedIn = new WeakMap<Executor, Map<string, Searched>>()

/**
 * Refuses a stream that has tenants. An app may call it for every page view, so from the third call on, it only reads the
 * events that are new. One statement.
 *
 * @throws INVALID_INPUT; `details.field` is `allTenants`
 */
export async function assertNoTenants(on: Executor, stream: string): Promise<void> {
  const searched = searchedIn.get(on) ?? searchedIn.set(on, new Map()).get(on)!
  const before = searched.get(stream) ?? { through: null, horizon: null }
  const [row] = await runQuery<{ found: boolean; horizon: string | null }>(
    on,
    sql`select ${streamHasTenants(on, stream, before.through)} as found,
      (select h.o_horizon::text from ${on.tables.streams} s, ${qualified(on, 'horizon')}(s.id) h
        where s.name = ${stream}::text) as horizon`,
  )
  const { found, horizon } = row!
  if (found) throw tenantRequired(stream)
  if (horizon !== null) searched.set(stream, { through: before.horizon, horizon })
}
