// What TypeScript takes from drizzle/functions/events/unread_events.sql, the one definition of unread (U1).
import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'

/** A reader as SQL: its stream's id, its kind, its tenant or '', and its name. */
export type ReaderKey = SQL

/** For a row `r` with these four columns. */
export const readerOfRow: ReaderKey = sql`r.stream_id, r.kind, r.tenant, r.name`

/** @param w a row of webhooks */
export function readerOfWebhook(w: SQL): ReaderKey {
  return sql`${w}.stream_id, 'webhook'::text, coalesce(${w}.tenant, ''::text), ${w}.id`
}

/** A query for the jobs on events, with the columns of {@link readerOfRow}. One with a `consumer` only wakes that. */
export function jobReaders({ tables: { jobTriggers, queues } }: Executor): SQL {
  return sql`select distinct t.stream_id, 'job'::text as kind, ''::text as tenant, q.name, t.consumer from ${jobTriggers} t
    cross join lateral (select * from ${queues} q where q.id = t.queue_id offset 0) q where t.retired_at is null`
}

/** One row about the first `limit` unread events of a reader. */
export function unreadEvents(on: Executor, reader: ReaderKey, limit: SQL = sql`1`): SQL {
  return sql`${qualified(on, 'unread_events')}(${reader}, (${limit})::bigint)`
}

/** An SQL expression: `lagMs` for the row `u` of {@link unreadEvents}. */
export const lagMs: SQL = sql`greatest(ceil(extract(epoch from clock_timestamp() - u.o_since) * 1000.0), 0.0)::bigint`

/** An SQL expression: a reader's `missed`. */
export function missedBy(on: Executor, reader: ReaderKey): SQL {
  return sql`coalesce((select n.missed from ${on.tables.readerStates} n
    where (n.stream_id, n.kind, n.tenant, n.name) = (${reader})), 0)`
}

/** An SQL expression: `keepUnread` of the stream `s`. */
export const keepUnreadOf: SQL = sql`case when s.keep_unread then true when s.drops_unread then false end`

/** An SQL expression: how long retention waits for a reader. See drizzle/functions/readers/hold_kind.sql. */
export function holdKind(on: Executor, reader: ReaderKey): SQL {
  return sql`${qualified(on, 'hold_kind')}(${reader})`
}

/** An SQL expression: from when on the stream `s` may delete a reader's unread event of that time for its age; null: never. */
export function expiryOf(on: Executor, reader: ReaderKey, publishedAt: SQL): SQL {
  return sql`case when ${publishedAt} is not null and coalesce(s.retain_age_ms, s.retain_count) is not null then
    case coalesce(${holdKind(on, reader)}, 'none')
      when 'none' then ${publishedAt} + s.retain_age_ms::double precision * interval '1 millisecond'
      when 'limited' then ${qualified(on, 'hold_ends_at')}(s.retain_age_ms, ${publishedAt}, (
        select n.hold_reported_at from ${on.tables.readerStates} n where (n.stream_id, n.kind, n.tenant, n.name) = (${reader})))
    end end`
}
