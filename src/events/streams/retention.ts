import { sql, type SQL } from 'drizzle-orm'
import { toNumber, toNumberOrNull } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { deleteExpiredReceipts } from '../../postgres/db/receipts.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { earlier } from '../../base/ports/earlier.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { takeTurns } from '../../base/ports/take-turns.ts'
import { storedEvents } from './stored-events.ts'

/** The options of {@link runRetention}. */
export interface RetentionOptions {
  clock: Clock
  /** Stop after this many milliseconds. The next run continues. Default: 10,000. */
  budgetMs?: number
  signal?: AbortSignal
  /** Called before each statement except the first. If it returns false, the next run continues. */
  mayGoOn?: () => boolean
}

/** The result of {@link runRetention}. */
export interface RetentionReport {
  deleted: number
  /** Milliseconds until there may be more to delete; null: never, as things stand. */
  nextDueInMs: number | null
}

/** How many rows a statement deletes, so that none holds locks for long. */
const stepRows = 1_000
/** When to look again at events above the horizon, or at a locked or disputed stream: neither a rollback nor a process that ends wakes anybody. */
const heldBackMs = 60_000

/**
 * Deletes events according to the streams' retention, and expired idempotency keys. It works in small steps that
 * never block publishers, and several workers can run it at once. In a database of another environment, it deletes
 * nothing (W7). Nor does it delete from a stream of which a running process's code keeps more (J5).
 *
 * The age of an event doesn't count from its own time, because a long transaction commits much later. Instead, each
 * run saves the current horizon. Only events below a horizon that is at least `ageMs` old are deleted, because
 * every reader could have seen them for that long.
 */
export async function runRetention(db: Db, options: RetentionOptions): Promise<RetentionReport> {
  const { clock, budgetMs = 10_000, signal, mayGoOn = () => true } = options
  const endAt = clock.now() + budgetMs
  let over = false
  const isOver = (): boolean => (over ||= signal?.aborted === true || clock.now() >= endAt)
  const maySpend = (): boolean => !isOver() && !(over = !mayGoOn())
  let deleted = 0
  const bounds = await retentionBounds(db)
  let retryInMs = bounds.some(({ isDisputed }) => isDisputed) ? heldBackMs : null
  const trims = bounds
    .filter(({ first, bound, hasHolds, isDisputed }) => !isDisputed && (first <= bound || hasHolds))
    .map(({ name, bound }) => {
      let after: number | null = 0
      return async () => {
        const step = await expireStep(db, name, after ?? 0, bound)
        if (step.deleted === null) retryInMs = heldBackMs
        else deleted += step.deleted
        after = step.next
        return after !== null
      }
    })
  await takeTurns([...trims, async () => (await forgetKeys(db)) === stepRows], maySpend)
  const nextDueInMs = bounds.reduce<number | null>((ms, { dueInMs }) => earlier(ms, dueInMs), retryInMs)
  return { deleted, nextDueInMs: isOver() ? 0 : nextDueInMs }
}

/** See drizzle/functions/readers/expire_events.sql. */
async function expireStep(
  db: Db,
  stream: string,
  after: number,
  through: number,
): Promise<{ deleted: number | null; next: number | null }> {
  const [row] = await runQuery<{ deleted: number | null; next: string | null }>(
    db,
    sql`select e.o_deleted as deleted, e.o_next::text as next
      from ${qualified(db, 'expire_events')}(${stream}::text, ${after}::bigint, ${through}::bigint, ${stepRows}::integer) e`,
  )
  return { deleted: row!.deleted, next: toNumberOrNull(row!.next) }
}

/**
 * An SQL condition: whether a run would do something now, such as save a horizon, trim a stream or delete keys.
 * Events that are kept because somebody hasn't read them yet count, too.
 */
export function retentionIsDue(db: Db): SQL<boolean> {
  const { streams, publishKeys, receipts } = db.tables
  const head = sql`(select max(e."offset") from ${storedEvents(db)})`
  return sql`(coalesce(least((select min(k.expires_at) from ${publishKeys} k), (select min(r.expires_at) from ${receipts} r)) < now(), false)
    or exists (
    select 1 from ${streams} s
    where ${hasHolds(db)} or (s.retain_age_ms is not null and (${head} > ${markedHorizon(db)}
        or (select m.horizon from ${matureMark(db)} m) >= (select min(e."offset") from ${storedEvents(db)})))
      or (s.retain_count is not null and exists (
        select 1 from ${storedEvents(db)} order by e."offset" desc offset s.retain_count limit 1))))`
}

/** An SQL condition: whether holds are noted for the stream `s`. They outlast a trim, an erasure and the end of its retention. */
function hasHolds({ tables: { heldRanges, readerStates } }: Db): SQL {
  return sql`(coalesce((select h.stream_id from ${heldRanges} h where h.stream_id = s.id), (
    select r.stream_id from ${readerStates} r where r.stream_id = s.id and r.holds_from is not null
    order by r.held_bytes limit 1)) is not null)`
}

/** An SQL expression: how long the stream `s` keeps events. */
const age = sql`s.retain_age_ms::double precision * interval '1 millisecond'`
// an index can only be searched for clock_timestamp() as a subquery
const matureAt = sql`(select clock_timestamp() - ${age})`

/** A query for the newest saved horizon `m` of the stream `s`. There is one for each minute of its retention. */
function newestMark(db: Db, which: SQL = sql`true`): SQL {
  return sql`(select m.at, m.horizon from ${db.tables.horizonMarks} m where m.stream_id = s.id and ${which}
    order by m.at desc limit 1)`
}

/** The newest one that is as old as the retention. */
function matureMark(db: Db): SQL {
  return newestMark(db, sql`m.at <= ${matureAt}`)
}

function markedHorizon(db: Db): SQL {
  return sql`coalesce((select m.horizon from ${newestMark(db)} m), 0)`
}

interface Bound {
  name: string
  /** The oldest existing event; Infinity: there is none. */
  first: number
  /** Everything up to here has expired. */
  bound: number
  hasHolds: boolean
  /** See {@link disputedStreams}. */
  isDisputed: boolean
  /** When more events will be old enough, or may be below the horizon. */
  dueInMs: number | null
}

/** Saves the current horizons, and returns up to where each stream with a retention can be trimmed. */
async function retentionBounds(db: Db): Promise<Bound[]> {
  const rows = await runQuery<{
    name: string
    first: string | null
    bound: string | null
    has_holds: boolean
    is_disputed: boolean
    due_in_ms: string | null
  }>(db, boundsStatement(db))
  return rows.map((row) => ({
    name: row.name,
    first: toNumberOrNull(row.first) ?? Infinity,
    bound: toNumber(row.bound ?? 0),
    hasHolds: row.has_holds,
    isDisputed: row.is_disputed,
    dueInMs: toNumberOrNull(row.due_in_ms),
  }))
}

/**
 * A query for the streams of which replaced code keeps more, and still runs. What has replaced it may be a laptop or a preview (J5).
 * Code without a retention keeps everything, unless it is an operator who has set one. After a real deploy, the shorter retention only waits until the old processes have ended.
 */
function disputedStreams(db: Db): SQL {
  const { deployments, streams, workers } = db.tables
  return sql`select t.id from ${workers} w
    cross join lateral (
      select d.app, d.declarations from ${deployments} d where d.hash = w.hash and d.state <> 'current' offset 0) d
    cross join lateral jsonb_to_recordset(d.declarations -> 'streams') as k (name text, retention jsonb)
    cross join lateral jsonb_to_record(k.retention) as r ("ageMs" bigint, count bigint, "keepUnread" boolean)
    cross join lateral (select t.* from ${streams} t where t.name = k.name offset 0) t
    where w.kind = 'app' and (k.retention is not null or exists (
        select from ${deployments} c
        cross join lateral jsonb_to_recordset(c.declarations -> 'streams') as n (name text, retention jsonb)
        where c.app = d.app and c.state = 'current' and n.name = k.name and n.retention is not null offset 0))
      and (coalesce(t.retain_age_ms < r."ageMs", t.retain_age_ms is not null)
        or coalesce(t.retain_count < r.count, t.retain_count is not null)
        or t.drops_unread and r."keepUnread" is not false or r."keepUnread" and not t.keep_unread)
      and exists (select from ${qualified(db, 'present_workers')}() p where p.o_name = w.name offset 0)`
}

function boundsStatement(db: Db): SQL {
  const { streams, horizonMarks } = db.tables
  return sql`
    with kept as materialized (
      select s.*, h.o_horizon as horizon from ${streams} s
      cross join lateral ${qualified(db, 'horizon')}(s.id) h
      where (s.retain_age_ms is not null or s.retain_count is not null or ${hasHolds(db)})
        and ${belongsToEnvironment(db)}
    ), mature as materialized (
      select s.*, m.horizon as mature_horizon, m.at as mature_at from kept s left join lateral ${matureMark(db)} m on true
    ), forgotten as (
      delete from ${horizonMarks} m where m.ctid = any (array(
        select o.ctid from mature r cross join lateral (
          select o.ctid from ${horizonMarks} o where o.stream_id = r.id and o.at < r.mature_at
          order by o.at limit (select ${stepRows}::integer) for update skip locked) o))
    ), marked as (
      insert into ${horizonMarks} (stream_id, at, horizon)
      select s.id, clock_timestamp(), s.horizon from kept s
      where s.retain_age_ms is not null
        and (select max(e."offset") from ${storedEvents(db)} and e."offset" <= s.horizon) > ${markedHorizon(db)}
      on conflict do nothing
      returning stream_id
    )
    select s.name, ${hasHolds(db)} as has_holds, s.id = any (array(${disputedStreams(db)})) as is_disputed,
      (select min(e."offset") from ${storedEvents(db)})::text as first,
      coalesce(greatest(s.mature_horizon, (
        select e."offset" from ${storedEvents(db)}
          and s.retain_count is not null and e."offset" <= s.horizon
        order by e."offset" desc offset s.retain_count limit 1)), 0)::text as bound,
      least((select ceil(extract(epoch from min(t.at) + ${age} - clock_timestamp()) * 1000.0)::bigint from (
        (select m.at from ${horizonMarks} m where m.stream_id = s.id and m.at > ${matureAt} order by m.at limit 1)
        union all select clock_timestamp() where s.id in (table marked)) t),
        (select ${heldBackMs}::bigint from ${db.tables.events} e where e.stream_id = s.id and e."offset" > s.horizon
          order by e."offset" limit 1))::text as due_in_ms
    from mature s
    order by s.id`
}

/** Deletes expired keys of publishes and of other requests in one step, and returns the higher count. */
async function forgetKeys(db: Db): Promise<number> {
  const { publishKeys } = db.tables
  const [row] = await runQuery<{ forgotten: string }>(
    db,
    sql`with gone as (
        delete from ${publishKeys} k where k.ctid = any (array(
          select o.ctid from ${publishKeys} o where o.expires_at < now() and ${belongsToEnvironment(db)}
          order by o.expires_at limit (select ${stepRows}::integer) for update skip locked))
        returning 1
      ), receipts as (${deleteExpiredReceipts(db, stepRows)})
      select greatest(count(*), (select count(*) from receipts))::text as forgotten from gone`,
  )
  return toNumber(row?.forgotten)
}
