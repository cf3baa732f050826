import { sql, type SQL, type Table } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { takeTurns } from '../../base/ports/take-turns.ts'

/** The attempt log is for investigating last week's problems. It isn't an archive. */
const maxAgeDays = 30
/** For the requests and answers of deliveries that succeeded at once, and for the successes that have no receipt. */
const maxSuccessAgeDays = 7
const maxCountAgeDays = 2
/** The maximum number of attempts kept per webhook: enough for several days of constant failures. */
const maxPerWebhook = 10_000
/** How many rows a statement deletes, so that none holds locks for long. */
const stepRows = 1_000
/** Postgres can't see this limit, so it takes the index even if it expects fewer rows. */
const oneStep = sql`limit (select ${stepRows}::integer)`
/** How many webhooks have their attempts counted in one statement. */
const maxCounted = 5

/** Options of {@link removeOldAttempts}. */
export interface AttemptRetentionOptions {
  /** How many attempts are kept per webhook, at least 1. Default: 10,000. */
  maxPerWebhook?: number
  /** Called before each step: if it returns true, the next run continues. */
  isOver?: () => boolean
}

/**
 * Deletes, in small steps: attempts that are older than 30 days, or beyond the newest 10,000 of a webhook; their
 * requests; the requests of successes, and successes without a receipt, after 7 days; skips of trimmed events; counts that are older than 2 days;
 * and subscriptions of agents that ended a day ago. Several workers can run it at
 * once. It deletes nothing in a database of another environment (W7). Returns how many rows it deleted.
 */
export async function removeOldAttempts(db: Db, options: AttemptRetentionOptions = {}): Promise<number> {
  const { isOver = () => false } = options
  let removed = 0
  const cap = options.maxPerWebhook ?? maxPerWebhook
  const { successes, deliveryCounts, webhooks, sentRequests, skippedEvents } = db.tables
  const statements = [
    removeAttempts(db, agedOut(db)),
    removeAttempts(db, beyondTheCap(db, cap)),
    remove(
      [successes, oldSuccesses(db)],
      [sentRequests, oldRequests(db, true)],
      [sentRequests, oldRequests(db, false)],
      [skippedEvents, trimmedSkips(db)],
    ),
    remove([deliveryCounts, oldCounts(db)]),
    remove([webhooks, endedSubscriptions(db)]),
  ]
  const turns = statements.map((statement) => async () => {
    const [row] = await runQuery<{ removed: string }>(db, statement)
    const step = toNumber(row?.removed)
    removed += step
    return step >= stepRows
  })
  await takeTurns(turns, () => !isOver())
  return removed
}

/** Deletes and counts the rows whose `ctid` the queries return. For a join, Postgres might read the whole table. */
function remove(...parts: [table: Table, old: SQL][]): SQL {
  const gone = (index: number): SQL => sql.raw(`gone_${index}`)
  const deletes = parts.map(
    ([table, old], index) =>
      sql`${gone(index)} as (delete from ${table} r where r.ctid = any (array(${old})) returning 1)`,
  )
  const counts = parts.map((_, index) => sql`(select count(*) from ${gone(index)})`)
  return sql`with ${sql.join(deletes, sql`, `)} select (${sql.join(counts, sql` + `)})::text as removed`
}

/**
 * Like {@link remove}, but moves the answers that deliveries refer to into their rows. If such a row is locked, its attempt
 * is left for the next run, because waiting could deadlock with a flush.
 */
function removeAttempts(db: Db, old: SQL): SQL {
  const { attempts, deliveries } = db.tables
  const refers = sql`d.webhook_id = a.webhook_id and d."offset" = a."offset" and d.answer_attempt_id = a.id`
  return sql`with old as materialized (${old}), needed as materialized (
      select a.*, (select true from ${deliveries} d where ${refers} for update skip locked) as locked
      from old a where (select true from ${deliveries} d where ${refers})
    ), moved as (
      update ${deliveries} d set last_answer = a.answer, answer_attempt_id = null from needed a where a.locked and ${refers}
    ), gone as (
      delete from ${attempts} r
      where r.id = any (array(select o.id from old o except select n.id from needed n where n.locked is null)) returning 1
    )
    select count(*)::text as removed from gone`
}

function daysAgo(days: number): SQL {
  return sql`now() - ${days}::double precision * interval '24 hours'`
}

function oldSuccesses(db: Db): SQL {
  return sql`select s.ctid from ${db.tables.successes} s
    where s.at < ${daysAgo(maxSuccessAgeDays)} and ${belongsToEnvironment(db)}
    order by s.at ${oneStep} for update skip locked`
}

/** The time before which the requests of one kind of attempts are too old. */
function requestsFrom(atOnce: boolean): SQL {
  return daysAgo(atOnce ? maxSuccessAgeDays : maxAgeDays)
}

/** Selects requests `o` by the index `sent_requests_at`. */
function isOfKind(atOnce: boolean): SQL {
  return sql`o.at_once = ${atOnce}::boolean and o.attempt > 0`
}

function oldRequests(db: Db, atOnce: boolean): SQL {
  return sql`select o.ctid from ${db.tables.sentRequests} o
    where ${isOfKind(atOnce)} and o.at < ${requestsFrom(atOnce)} and ${belongsToEnvironment(db)}
    order by o.at ${oneStep} for update skip locked`
}

function requestsAreOld(db: Db, atOnce: boolean): SQL {
  return sql`coalesce((select min(o.at) from ${db.tables.sentRequests} o where ${isOfKind(atOnce)})
    < ${requestsFrom(atOnce)}, false)`
}

/** For each stream `s` with formats in code, the offset below which its events were trimmed. */
function firstOffsets({ tables: { webhookFormats, events, streams } }: Db): SQL {
  return sql`(select f.stream_id, coalesce((select min(e."offset") from ${events} e where e.stream_id = f.stream_id
        and e."offset" > (select t.starts_after from ${streams} t where t.id = f.stream_id)),
      ${Number.MAX_SAFE_INTEGER}::bigint) as first
    from ${webhookFormats} f group by f.stream_id) s`
}

function trimmedSkips(db: Db): SQL {
  return sql`select k.ctid from ${firstOffsets(db)} cross join lateral (
      select o.ctid from ${db.tables.skippedEvents} o where o.stream_id = s.stream_id and o."offset" < s.first
      order by o."offset" ${oneStep} for update skip locked) k
    where ${belongsToEnvironment(db)} limit ${stepRows}::integer`
}

function skipsAreTrimmed(db: Db): SQL {
  return sql`exists (select 1 from ${firstOffsets(db)}
    where s.first > (select min(o."offset") from ${db.tables.skippedEvents} o where o.stream_id = s.stream_id))`
}

function oldCounts(db: Db): SQL {
  return sql`select c.ctid from ${db.tables.deliveryCounts} c
    where c.minute < ${daysAgo(maxCountAgeDays)} and ${belongsToEnvironment(db)} order by c.minute ${oneStep} for update skip locked`
}

/**
 * Ended subscriptions are kept for a while, so that an agent that ends one again doesn't get an error. The order selects
 * the index `webhooks_owner`.
 */
function subscriptionsThatAreOver(db: Db, which: SQL = sql`true`): SQL {
  return sql`select w.ctid from ${db.tables.webhooks} w
    where w.owner is not null and w.expires_at < ${daysAgo(1)} and ${which} order by w.stream_id, w.owner ${oneStep}`
}

function endedSubscriptions(db: Db): SQL {
  return sql`${subscriptionsThatAreOver(db, belongsToEnvironment(db))} for update skip locked`
}

const attemptColumns = sql`a.id, a.webhook_id, a."offset", a.answer`

function agedOut(db: Db): SQL {
  return sql`select ${attemptColumns} from ${db.tables.attempts} a
    where a.at < ${daysAgo(maxAgeDays)} and ${belongsToEnvironment(db)}
    order by a.at ${oneStep} for update skip locked`
}

/**
 * A query for webhooks `w` with more attempts than the cap, and the newest one that is too many. To count all would read the
 * whole log, so it takes those that have written last: the faster a log grows, the more often it is among them.
 */
function overTheCap({ tables: { attempts } }: Db, cap: number): SQL {
  return sql`(select w.id, edge.id as edge from (
      select n.webhook_id as id from (select a.webhook_id, a.id from ${attempts} a order by a.id desc ${oneStep}) n
      group by n.webhook_id order by max(n.id) desc limit ${maxCounted}::integer) w
    cross join lateral (
      select k.id from ${attempts} k where k.webhook_id between w.id and w.id
      order by k.webhook_id desc, k.id desc offset (select ${cap}::integer) limit 1) edge) w`
}

function beyondTheCap(db: Db, cap: number): SQL {
  return sql`select old.* from ${overTheCap(db, cap)} cross join lateral (
      select ${attemptColumns} from ${db.tables.attempts} a where a.webhook_id between w.id and w.id and a.id <= w.edge
      order by a.webhook_id, a.id ${oneStep} for update skip locked) old
    where ${belongsToEnvironment(db)} limit ${stepRows}::integer`
}

/** An SQL condition: whether {@link removeOldAttempts} would delete something. */
export function attemptsAreOld(db: Db): SQL<boolean> {
  const { attempts, deliveryCounts, successes } = db.tables
  // for `exists`, Postgres may read the whole table, because it expects an early match
  return sql`coalesce((select min(a.at) from ${attempts} a) < ${daysAgo(maxAgeDays)}
    or (select min(s.at) from ${successes} s) < ${daysAgo(maxSuccessAgeDays)}
    or ${requestsAreOld(db, true)} or ${requestsAreOld(db, false)} or ${skipsAreTrimmed(db)}
    or (select min(c.minute) from ${deliveryCounts} c) < ${daysAgo(maxCountAgeDays)}
    or exists (${subscriptionsThatAreOver(db)})
    or ((select max(a.id) - min(a.id) from ${attempts} a) >= ${maxPerWebhook}::bigint
      and exists (select from ${overTheCap(db, maxPerWebhook)})), false)`
}
