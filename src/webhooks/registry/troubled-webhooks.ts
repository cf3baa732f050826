import { sql, type SQL } from 'drizzle-orm'
import { webhookProblems, type ProblemFilter, type TroubledWebhook } from '../../base/api/overview.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { isFailing } from './is-failing.ts'
import { isLongSlowed, slowedBefore } from './is-slowed.ts'
import { maxIds } from './log/delivery-backlog.ts'

type Problem = TroubledWebhook['problem']

/** How many webhooks are named for each problem. */
const maxNamed = 5
/** How many of the last hour's logged attempts the overview reads. */
const maxAttempts = 100_000
/** The most that `webhooks_behind` lists. */
const maxLate = 5_000
/** How many of a slowed webhook's deliveries are searched for an untried one. `unread_events` reads as many. */
const maxStored = 1_000
/** A failure or two is no pattern. */
const leastFailures = 3
/** A shorter wait is no news. Also in the console's is-late.ts. */
const lateBefore = sql`now() - interval '1 minute'`

/** The result of {@link troubledJson}. */
export interface Troubled {
  /** A list for each problem. */
  named: TroubledWebhook[][]
  /** How many webhooks fail or have a problem. */
  count: number
  capped: boolean
}

/**
 * An SQL expression: {@link Troubled}, which says whose the overview's figures are. Tenants take turns in each list, and
 * deliveries are read for each webhook, so that one customer's trouble doesn't hide another's.
 *
 * @param backlog the result of `backlogJson`
 */
export function troubledJson(db: Db, backlog: SQL): SQL {
  const ids = (field: string): SQL =>
    sql`json_array_elements_text(${backlog} -> ${field}::text) with ordinality as i (id, place)`
  const waiting = (field: string, since: SQL, checked: SQL): SQL => sql`select w.id, ${since}, i.place
    from ${ids(field)} cross join lateral ${webhook(db, sql`i.id`)} cross join lateral ${unread(db)}
    where ${checked} and ${since} is not null`
  const isAnyLate = sql`(select (${backlog} ->> 'oldestWaitingAt'::text)::timestamptz < ${lateBefore})`
  const problems: Record<Problem, SQL> = {
    slowed: sql`select w.id, w.slowed_since, i.place
      from ${ids('slowedIds')} cross join lateral ${webhook(db, sql`i.id`)} where ${waitsForSlowdown(db)}`,
    late: waiting('lateIds', sql`u.o_untried_since`, sql`(i.place <= ${maxNamed}::bigint or ${isAnyLate})`),
    paused: waiting('pausedIds', sql`u.o_since`, sql`true`),
    flaky: sql`select f.id, f.first, -f.count from (${flaky(db, sql`failures`)}) f`,
    retrying: sql`select d.id, min(d.created_at), -count(*) from ${sample(db, sql`'retrying'`, sql`d.due_at`)} d group by d.id`,
    dead: sql`select d.id, max(d.updated_at), rank() over (order by max(d.updated_at) desc)
      from ${sample(db, sql`'dead'`, sql`d."offset"`)} d group by d.id`,
  }
  const found = webhookProblems.map((name) => sql`select ${name}::text, f.* from (${problems[name]}) f`)
  const lists = sql`select array(
      select ${troubledWebhook(sql`f.problem`, sql`f.since`)}
      from found f cross join lateral ${webhook(db, sql`f.id`)} where f.problem = p.name
      order by row_number() over (partition by w.tenant order by f.place, f.id), f.place, f.id limit ${maxNamed}::integer) as list, p.place
    from unnest(${textArray(webhookProblems)}) with ordinality as p (name, place)`
  return sql`(with failures as materialized (${failures(sql`${db.tables.attempts}`, maxAttempts)}),
      found as materialized (select * from (${sql.join(found, sql` union all `)}) f (problem, id, since, place))
    select json_build_object('named', (select json_agg(l.list order by l.place) from (${lists}) l),
      'count', (select count(*) from (select i.id from ${ids('failingIds')}
        union select f.id from found f where f.problem <> 'late' or f.since < ${lateBefore}) f),
      'capped', exists (select from found f group by f.problem having count(*) >= ${maxIds}::bigint)
        or exists (select from failures f having sum(f.logged)::bigint = ${maxAttempts}::bigint)
        or (${isAnyLate} and (${backlog} -> 'capped'::text ->> 'behind'::text)::boolean) is true
        or ${maxIds}::integer in (json_array_length(${backlog} -> 'failingIds'::text),
          json_array_length(${backlog} -> 'slowedIds'::text), json_array_length(${backlog} -> 'pausedIds'::text))))`
}

/** What a page of a list wants: the first `count` webhooks `w` after an id, of those that meet the condition `where`. */
interface Wanted {
  after: string
  where: SQL
  count: number
}

/** The CTE that {@link hasProblem} and {@link problemsOf} share. */
export function failuresCte(db: Db): SQL {
  return sql`failures as materialized (${failures(sql`${db.tables.attempts}`, null)})`
}

/**
 * An SQL condition: the webhook `w` has this problem. It also finds those that the overview doesn't reach.
 *
 * @param wanted null checks each webhook by itself, so that one tenant's list doesn't read the trouble of all
 * @throws INVALID_INPUT
 */
export function hasProblem(db: Db, problem: ProblemFilter, wanted: Wanted | null): SQL {
  const conditions = { ...problemConditions(db), ...(wanted && pageConditions(db, wanted)) }
  if (problem === 'any') return sql`(${sql.join([isFailing, ...Object.values(conditions)], sql` or `)})`
  if (!webhookProblems.includes(problem))
    throw invalidInput('problem', `must be one of any, ${webhookProblems.join(', ')}`)
  return conditions[problem]
}

/** An SQL expression: the names of all problems of the webhook `w` of the CTE `page`. @param areFew the page is one tenant's */
export function problemsOf(db: Db, areFew: boolean): SQL {
  const conditions = { failing: isFailing, ...problemConditions(db) }
  // the index of a webhook's attempts has no time, so a full page could read a million
  const ofPage = sql`(select * from failures f where ${isAmong(sql`select p.id from page p`, sql`f.id`)})`
  if (!areFew) conditions.flaky = isAmong(sql`select f.id from (${flaky(db, ofPage)}) f`)
  const names = (['failing', ...webhookProblems] as const).map(
    (name) => sql`case when ${conditions[name]} then ${name}::text end`,
  )
  return sql`array_remove(array[${sql.join(names, sql`, `)}], null::text)`
}

/** Postgres expects few rows from an array, and so always builds a hash table of them. */
function isAmong(ids: SQL, id: SQL = sql`w.id`): SQL {
  return sql`(${id} in (select unnest(array(${ids})))) is true`
}

/** These begin with the trouble, so they are cheap if few webhooks have any. In an outage, they stop when the page is full. */
function pageConditions(db: Db, { after, where, count }: Wanted): Partial<Record<Problem, SQL>> {
  const isEarly = (sorted: SQL): SQL =>
    isAmong(sql`select o.id from (${sorted}) o where (select ${where} from ${db.tables.webhooks} w where w.id = o.id)
      limit ${count}::integer`)
  const failed = sql`(select * from failures f where f.id > ${after}::text order by f.id)`
  const behind = sql`select unnest(b.o_ids) from ${qualified(db, 'webhooks_behind')}(null::timestamptz, ${maxLate}::integer) b`
  return {
    retrying: isEarly(withDeliveries(db, sql`'retrying'`, sql`d.due_at`, after)),
    dead: isEarly(withDeliveries(db, sql`'dead'`, sql`d."offset"`, after)),
    flaky: isEarly(sql`${flaky(db, failed)} order by f.id offset 0`),
    late: isLate(db, isAmong(behind)),
  }
}

function isLate(db: Db, mayBeLate: SQL): SQL {
  return sql`case when ${mayBeLate} then (select u.o_untried_since < ${lateBefore} from ${unread(db)}) end`
}

/** Each checks the webhook `w` by itself. */
function problemConditions(db: Db): Record<Problem, SQL> {
  const has = (state: SQL, order: SQL): SQL =>
    sql`(select true from ${db.tables.deliveries} d where d.webhook_id = w.id and d.state = ${state} order by ${order} limit 1)`
  const attempts = sql`(select * from ${db.tables.attempts} a where a.webhook_id = w.id offset 0)`
  return {
    slowed: waitsForSlowdown(db),
    retrying: has(sql`'retrying'`, sql`d.due_at`),
    dead: has(sql`'dead'`, sql`d."offset"`),
    flaky: isAmong(sql`select f.id from (${flaky(db, sql`(${failures(attempts, null)})`)}) f`),
    paused: sql`case when w.state = 'paused' and not w.suspended then (select u.o_since is not null from ${unread(db)}) end`,
    late: isLate(db, sql`w.state = 'active' and not w.suspended`),
  }
}

/** The first webhooks with the problem `slowed`, for `doctor`. One statement, which reads all webhooks once. */
export async function readSlowedWebhooks(db: Db): Promise<TroubledWebhook[]> {
  const rows = await runQuery<{ found: string }>(
    db,
    sql`select ${troubledWebhook(sql`'slowed'`, sql`w.slowed_since`)}::text as found
      from (select * from ${db.tables.webhooks} w where ${isLongSlowed} order by w.slowed_since, w.id limit ${maxIds}::integer) w
      where ${waitsForSlowdown(db)} order by w.slowed_since, w.id limit ${maxNamed}::integer`,
  )
  return rows.map(({ found }) => JSON.parse(found) as TroubledWebhook)
}

function troubledWebhook(problem: SQL, since: SQL): SQL {
  return sql`json_build_object('id', w.id, 'url', w.url, 'tenant', w.tenant, 'problem', ${problem}, 'since', ${isoText(since)})`
}

/** An untried event waits in the stream, or is stored behind an earlier one of its key. The order chooses an index. */
function waitsForSlowdown(db: Db): SQL {
  const firstStored = sql`select min(d."offset") from (
      select d."offset", d.attempts from ${db.tables.deliveries} d where d.webhook_id = w.id and d.state <> 'dead'
      order by d.unit, d."offset" limit (select ${maxStored}::integer)) d
    where d.attempts = 0`
  return sql`case when ${isLongSlowed} then (select u.o_untried_since < ${slowedBefore} from ${unread(db)})
    or (select e.published_at < ${slowedBefore} from ${db.tables.events} e
      where e.stream_id = w.stream_id and e."offset" = (${firstStored})) end`
}

function webhook(db: Db, id: SQL): SQL {
  return sql`(select * from ${db.tables.webhooks} w where w.id = ${id} offset 0) w`
}

function unread(db: Db): SQL {
  return sql`${qualified(db, 'unread_events')}(w.stream_id, 'webhook', coalesce(w.tenant, ''), w.id, 1) u`
}

/** Each webhook's failed attempts in the last hour. Postgres can't see the limit, so it takes the index even if it expects fewer. */
function failures(attempts: SQL, limit: number | null): SQL {
  return sql`select a.webhook_id as id, count(*) as logged, count(a.failed_at), min(a.failed_at) as first, max(a.failed_at) as last,
      min(a.delivered_at) as first_delivered
    from (
      select a.webhook_id, case when a.outcome <> 'delivered' and a.early is not true then a.at end as failed_at,
        case when a.outcome = 'delivered' then a.at end as delivered_at
      from ${attempts} a where a.at > now() - interval '1 hour' order by a.at desc limit (select ${limit}::integer)) a
    group by a.webhook_id`
}

/**
 * A success resets `failing_since`. That column has the time of a flush, which can be seconds after the failure. If no retry has
 * succeeded between the failures, they were one outage, which is over once its retries are done.
 */
function flaky(db: Db, failed: SQL): SQL {
  return sql`select f.* from ${failed} f cross join lateral ${webhook(db, sql`f.id`)}
    where f.count >= ${leastFailures}::bigint and w.state = 'active' and not w.suspended
      and coalesce(w.failing_since > f.first + interval '10 seconds', true)
      and (f.first_delivered > f.last and w.failing_since is null and w.due_at is null) is not true`
}

/** The ids of the webhooks that have deliveries in a state, in order. It reads one entry for each, of the index that `order` chooses. */
function withDeliveries(db: Db, state: SQL, order: SQL, after = ''): SQL {
  return sql`with recursive owners as (
      select ${after}::text as id
      union all select d.webhook_id from owners o cross join lateral (
        select d.webhook_id from ${db.tables.deliveries} d where d.state = ${state} and d.webhook_id > o.id
        order by d.webhook_id, ${order} limit 1) d)
    select o.id from owners o where o.id <> ${after}::text`
}

/** Some deliveries of each webhook. Those that have just failed are added, so that many old heaps can't hide new trouble. */
function sample(db: Db, state: SQL, order: SQL): SQL {
  return sql`(select o.id, d.* from (
      select o.id, count(*) over () from ((${withDeliveries(db, state, order)} limit ${maxIds}::integer)
        union (select f.id from failures f order by f.last desc nulls last limit 100)) o) o
    cross join lateral (
      select d.created_at, d.updated_at from ${db.tables.deliveries} d where d.webhook_id = o.id and d.state = ${state}
      order by ${order} desc limit 1 + ${maxIds}::bigint / o.count) d)`
}
