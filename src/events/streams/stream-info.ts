import { mediumPage } from '../../base/api/page-sizes.ts'
import type { StreamReaders } from '../../base/api/reader.ts'
import type { StreamSummary } from '../../base/api/stream.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { pageOf } from '../../postgres/db/page-of.ts'
import { sql, type SQL } from 'drizzle-orm'
import { maxLag } from '../../base/api/reader.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { isAhead } from './continue-offsets.ts'
import { listHorizonHolders, type HorizonHolder } from './horizon-holders.ts'
import { explainProblem, problemsJson, type FoundProblem } from './reader-problems.ts'
import { keepUnreadOf, jobReaders, lagMs, missedBy, readerOfRow, unreadEvents } from './unread.ts'
import { storedEvents } from './stored-events.ts'

/** The state of a stream. */
export interface StreamInfo extends StreamSummary, StreamReaders {
  /** The open transactions that hold back the horizon, oldest first. */
  heldBy: HorizonHolder[]
}

export type { ConsumerInfo } from '../../base/api/reader.ts'
export type { Retention } from '../../base/api/stream.ts'

/** How many readers of each kind are listed. */
const maxReaders = 100

/**
 * The state of a stream: its first and last offset, its horizon and who holds it back, and its readers with their
 * lag. Null if there is no such stream.
 *
 * @throws INVALID_NAME
 */
export async function streamInfo(db: Db, stream: string, options: TxOption = {}): Promise<StreamInfo | null> {
  assertReadableName('stream', stream)
  const on = executorFor(db, options)
  const [row] = await runQuery<{ info: string }>(
    on,
    sql`select ${infoJson(on)}::text as info from ${on.tables.streams} s
      cross join lateral ${qualified(on, 'horizon')}(s.id) h
      where s.name = ${stream}::text`,
  )
  if (row === undefined) return null
  const heldBy = (await listHorizonHolders(on, stream)).flatMap(({ ignored, ...holder }) =>
    ignored ? [] : [holder],
  )
  const info = JSON.parse(row.info) as Omit<StreamInfo, 'readerProblems'> & { readerProblems: FoundProblem[] }
  for (const reader of [...info.consumers, ...info.jobs]) if (!reader.stopped) delete reader.stopped
  return { ...info, readerProblems: info.readerProblems.map(explainProblem), heldBy }
}

/** A page of streams. */
export interface StreamList {
  streams: StreamSummary[]
  /** Pass this as `cursor` to get the next page; null: this was the last one. */
  next: string | null
}

/**
 * Lists streams by name.
 *
 * @throws INVALID_INPUT if the limit is not 1 to 100
 */
export async function listStreams(
  db: Db,
  {
    cursor = '',
    limit = mediumPage.default,
    prefix = '',
  }: { cursor?: string; limit?: number; prefix?: string } = {},
): Promise<StreamList> {
  assertInteger(limit, 'limit', 1, mediumPage.max)
  const rows = await runQuery<{ name: string; info: string }>(
    db,
    sql`select s.name, json_build_object(${summaryPairs(db)})::text as info from (
        select * from ${db.tables.streams} t
        where t.name collate "C" > ${cursor}::text collate "C" and starts_with(t.name, ${prefix}::text)
        order by t.name collate "C" limit ${limit + 1}::integer
      ) s
      cross join lateral ${qualified(db, 'horizon')}(s.id) h
      order by s.name collate "C"`,
  )
  const { page, next } = pageOf(rows, limit, ({ name }) => name)
  return { streams: page.map(({ info }) => JSON.parse(info) as StreamList['streams'][number]), next }
}

function infoJson(on: Executor): SQL {
  return sql`json_build_object(${summaryPairs(on)}, 'consumers', ${consumersJson(on)}, 'jobs', ${jobsJson(on)},
    'readerProblems', ${problemsJson(on, sql`s.id`)})`
}

function summaryPairs(on: Executor): SQL {
  const edge = (which: SQL): SQL =>
    sql`(select ${which}(e."offset") from ${storedEvents(on)} and e."offset" <= h.o_horizon)`
  return sql`
    'name', s.name,
    'createdAt', ${isoText(sql`s.created_at`)},
    'first', ${edge(sql`min`)},
    'last', ${edge(sql`max`)},
    'horizon', h.o_horizon,
    'retention', json_build_object(
      'ageMs', s.retain_age_ms, 'count', s.retain_count, 'keepUnread', ${keepUnreadOf}),
    'agents', s.agents`
}

/** The consumers and webhooks of a stream, by name. */
function consumersJson(on: Executor): SQL {
  const { offsets, webhooks } = on.tables
  // a reader of all events that is before this one is at the limit, so those that are far behind aren't counted one by one
  const farBehind = sql`(select e."offset" from ${storedEvents(on)}
    order by e."offset" desc offset ${maxLag - 1}::integer limit 1)`
  return sql`(
    select coalesce(json_agg(json_build_object(
      'name', r.name, 'kind', r.kind, 'offset', coalesce(m.o_offset, r."offset"), 'managed', ${managedJson(on, farBehind)}, 'updatedAt', ${isoText(sql`r.updated_at`)},
      'stopped', coalesce(r.stopped, ${pauseOf(on, sql`q.id = m.o_queue_id`)}),
      'ahead', ${isAhead(on, sql`r."offset"`, sql`h.o_last`)}, 'lag', c.unread, ${progressPairs(on, sql`c.unread`)})
      order by r.kind, r.name), '[]')
    from (
      (select o.stream_id, 'consumer'::text as kind, o.tenant, o.consumer as name, o."offset", o.updated_at, true as reads_all,
          null::text as stopped
        from ${offsets} o where o.stream_id = s.id and o.tenant = '' order by o.consumer limit ${maxReaders})
      union all
      (select w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, w."offset", w.updated_at,
          w.tenant is null and w.types is null and w.settled is null,
          case when w.state <> 'active' then w.state::text when w.suspended then 'suspended' end
        from ${webhooks} w where w.stream_id = s.id order by w.id limit ${maxReaders})
    ) r
    left join lateral (select * from ${qualified(on, 'managed_consumer')}(s.id, r.name) where r.kind = 'consumer') m on true
    cross join lateral (select case when r.reads_all and m.o_types is null and r."offset" < ${farBehind} then ${maxLag}::integer end as unread offset 0) far
    cross join lateral ${unreadEvents(on, readerOfRow, sql`case when far.unread is null then ${maxLag}::integer else 1 end`)} u
    cross join lateral (select coalesce(far.unread, cardinality(u.o_offsets)) as unread offset 0) c)`
}

/** A `ManagedConsumer` for the row `m` of managed_consumer. @param farBehind null unless the stream has too many events to count */
function managedJson(on: Executor, farBehind: SQL): SQL {
  const { readerStates } = on.tables
  const start = sql`${qualified(on, 'next_event')}(s.id, 0::bigint)`
  const hasReset = sql`r.name = any (${qualified(on, 'rebuildable_consumers')}(s.id))`
  // only a running app clears a failure, and until then nobody should be asked to skip its event again
  const failure = sql`case when ((m.o_failure ->> 'offset'::text)::bigint <= m.o_offset) is not true then m.o_failure end`
  return sql`case when m.o_queue_id is not null then json_build_object('failure', ${failure},
    'rebuilt', case when m.o_rebuild_through is not null then
      greatest((m.o_offset - ${start})::float8 / greatest(m.o_rebuild_through - ${start}, 1::bigint)::float8, 0::float8) end,
    'nextAttemptAt', case when ${failure} is not null then ${isoText(sql`${qualified(on, 'consumer_due_at')}(m.o_queue_id)`)} end,
    'isIncomplete', coalesce((select n.incomplete_at is not null or n.missed > 0 from ${readerStates} n
      where (n.stream_id, n.kind, n.tenant, n.name) = (${readerOfRow})), false),
    'hasReset', ${hasReset},
    'rebuildEvents', case when ${hasReset} and ${farBehind} is null then (
      select count(*) from (select e.type from ${storedEvents(on)} order by e."offset" limit ${maxLag}::integer) e
      where m.o_types is null or e.type = any (m.o_types) or e.type like any (m.o_patterns)) end) end`
}

function jobsJson(on: Executor): SQL {
  return sql`(
    select coalesce(json_agg(json_build_object('name', r.name, 'stopped', ${pauseOf(on, sql`q.name = r.name`)},
      ${progressPairs(on, sql`cardinality(u.o_offsets)`)}) order by r.name), '[]')
    from (select * from (${jobReaders(on)}) r where r.stream_id = s.id and r.consumer is null order by r.name limit ${maxReaders}) r
    cross join lateral ${unreadEvents(on, readerOfRow, sql`${maxLag}`)} u)`
}

/** `paused` or null, for the queue `q` of a job or a consumer. */
function pauseOf(on: Executor, which: SQL): SQL {
  return sql`(select 'paused'::text from ${on.tables.queues} q where ${which} and q.paused)`
}

function progressPairs(on: Executor, unread: SQL): SQL {
  return sql`'unread', ${unread}, 'lagMs', ${lagMs}, 'missed', ${missedBy(on, readerOfRow)}`
}
