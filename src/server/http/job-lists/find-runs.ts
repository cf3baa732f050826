// Finds a page of `job.list`. No index has all runs of a job in order, because that would slow down every run. So a page walks
// through the closest index until it is full or has read enough, and the next page continues there.
import { sql, type SQL } from 'drizzle-orm'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { runStates, type RunQuery, type RunState } from '../../../base/api/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { assertFields } from '../../../base/errors/unknown-options.ts'
import { isObject } from '../../../base/json/is-object.ts'
import { assertLabel, assertTenant } from '../../../base/names/labels.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import type { Executor } from '../../../postgres/db/port.ts'
import { queryJson } from '../../../postgres/db/run.ts'
import { runState } from '../../../work/steps/get-run.ts'
import { firstRows, joinRun, placeOf, unfinished, type FoundRuns, type Place } from './run-rows.ts'
import { searchInputs } from './search-inputs.ts'

/** How many entries of an index a page reads at most. */
const scan = 2_000
const queueId = sql`(select j.id from job j)`
const endings = new Set<RunState>(['succeeded', 'failed', 'cancelled'])

/** A way to the unfinished runs, or to those that have ended. */
interface Source {
  /** A query in the order of the list, with `at`, `id` and `may_match`. */
  entries: SQL
  /** A query for the ids of these runs of the job, in any order. If they are few, it replaces a walk that got nowhere. */
  all?: SQL
}

/**
 * Finds a job's runs, without those of `onFailure`. One statement, which reads a few thousand rows at most, and another
 * for `contains`.
 *
 * @throws INVALID_INPUT, INVALID_NAME
 */
export async function findRuns(on: Executor, job: string, query: RunQuery): Promise<FoundRuns> {
  assertReadableName('job', job)
  assertQuery(query)
  return searchInputs(on, query, (limit) => findPage(on, job, query, limit))
}

async function findPage(on: Executor, job: string, query: RunQuery, limit: number): Promise<FoundRuns> {
  const { state } = query
  const before = placeOf(query.after, 'after')
  const hasEnded = state && endings.has(state)
  const sources = [
    ...(hasEnded === true ? [] : [unfinishedRuns(on, query, before)]),
    ...(hasEnded === false ? [] : [endedRuns(on, query, before)]),
  ].map((source) => search(source, matches(on, query), before, limit + 1))
  const found = await queryJson<{ hasJob: boolean; stop: string | null; lines: FoundRuns['page'] }>(
    on,
    sql`with job as materialized (select q.id from ${on.tables.queues} q where q.name = ${job}::text and q.is_job),
      seen as materialized (${sql.join(sources, sql` union all `)}),
      stop as (select s.at, s.id from seen s where s.stops order by 1 desc, 2 desc limit 1)
      select json_build_object('hasJob', exists (select from job), 'stop', (select concat(p.at, '.00', p.id) from stop p),
        'lines', coalesce(json_agg(json_build_object('id', s.id, 'cursor', concat(s.at, '.00', s.id)) order by s.at desc, s.id desc), '[]')
      )::text as found from seen s
      where s.matches and not exists (select from stop p where (s.at, s.id) < (p.at, p.id))`,
  )
  const { page, next } = pageOf(found.lines, limit, ({ cursor }) => cursor)
  return { hasJob: found.hasJob, page, next: next ?? found.stop }
}

function assertQuery(query: RunQuery): void {
  if (!isObject(query as unknown)) throw invalidInput('filter', 'must be an object')
  assertFields(query, { key: 1, tenant: 1, state: 1, contains: 1, limit: 1, after: 1 })
  const { key, tenant, state, limit = shortPage.default } = query
  if (key !== undefined) assertLabel(key, 'key', 1024)
  if (tenant !== undefined) assertTenant(tenant)
  if (state !== undefined && !runStates.includes(state))
    throw invalidInput('state', `must be one of ${runStates.join(', ')}`)
  assertInteger(limit, 'limit', 1, shortPage.max)
}

/** Whether the run `e.id` belongs in the list. */
function matches(on: Executor, { key, tenant, state }: RunQuery): SQL {
  const conditions = [
    sql`r.hook_of is null and (r.state is not null or m.state <> 'done')`,
    key && sql`coalesce(r.key, m.key) = ${key}::text`,
    tenant && sql`r.tenant = ${tenant}::text`,
    state && sql`${runState} = ${state}::text`,
  ].flatMap((condition) => condition || [])
  return sql`(select ${sql.join(conditions, sql` and `)} from (select) one ${joinRun(on, sql`e.id`)})`
}

/** A query for the first matches of a source. If it has to stop before it has them all, its last row says where. */
function search({ entries, all }: Source, condition: SQL, before: Place, most: number): SQL {
  // `offset 0` keeps the condition from being evaluated twice
  const walk = (ordered: SQL): SQL => sql`(select * from (
      select e.at, e.id, e.may_match and ${condition} as matches, row_number() over () = ${scan}::bigint as stops
      from ${ordered} e offset 0) e
    where e.matches or e.stops limit ${most}::integer)`
  const walked = walk(firstRows(entries, scan))
  if (all === undefined) return walked
  const sorted = sql`(select 0::bigint as at, f.id, true as may_match from few f where f.id < ${before.id} order by f.id desc)`
  return sql`(with walked as materialized ${walked}, few as materialized (select * from (${all}) a limit ${scan}::integer),
      choice as materialized (select case when exists (select from walked w where w.stops)
        then (select count(*) from few) < ${scan}::bigint else false end as few)
    select * from walked where not (select c.few from choice c)
    union all select * from ${walk(sorted)} w where (select c.few from choice c))`
}

/** The rows `x` before a place, by id. With a label, `=` would let Postgres walk through the primary key instead of its index. */
function byId(from: SQL, mayMatch: SQL, before: Place, label?: [column: SQL, value: string]): SQL {
  const order =
    label === undefined
      ? sql`x.id < ${before.id} order by x.id desc`
      : sql`${label[0]} >= ${label[1]}::text and (${label[0]}, x.id) < (${label[1]}::text, ${before.id})
          order by ${label[0]} desc, x.id desc`
  return sql`select 0::bigint as at, x.id, ${mayMatch} as may_match from ${from} and ${order}`
}

function unfinishedRuns(on: Executor, { key, tenant, state }: RunQuery, before: Place): Source {
  const { messages, runs } = on.tables
  const { ready, blocked, timed } = unfinished(on, queueId, scan)
  const isTimed = state === 'running' || state === 'waiting'
  const all = isTimed ? timed : sql`${ready} union all ${blocked} union all ${timed}`
  const inState = isTimed ? sql`x.state = ${state === 'running' ? 'leased' : 'delayed'}::text` : sql`true`
  if (key !== undefined) {
    const from = sql`${messages} x where x.queue_id = ${queueId} and x.state <> 'done'`
    return { all, entries: byId(from, inState, before, [sql`x.key`, key]) }
  }
  if (tenant === undefined)
    return {
      all,
      entries: byId(sql`${messages} x where true`, sql`x.queue_id = ${queueId} and ${inState}`, before),
    }
  const entries = sql`select 0::bigint as at, x.id, true as may_match from ${runs} x
    where x.state is null and x.tenant = ${tenant}::text and x.queue_id >= ${queueId}
      and (x.queue_id, x.id) < (${queueId}, ${before.id}) order by x.queue_id desc, x.id desc`
  return { all, entries }
}

function endedRuns({ tables: { runs } }: Executor, { key, tenant, state }: RunQuery, before: Place): Source {
  const inState = state === undefined ? sql`x.state is not null` : sql`x.state = ${state}::text`
  const ofJob = sql`${runs} x where x.queue_id = ${queueId}`
  const ended = sql`${ofJob} and ${inState} and x.ended_at is not null`
  if (state !== undefined && (key ?? tenant) === undefined)
    return {
      entries: sql`select (extract(epoch from x.ended_at) * 1000000::numeric)::bigint as at, x.id, true as may_match
        from ${ended} and (x.ended_at, x.id) < (${before.at}, ${before.id}) order by x.ended_at desc, x.id desc`,
    }
  const all = firstRows(sql`select x.id from ${ended} order by x.state, x.ended_at`, scan)
  if (key !== undefined) return { all, entries: byId(ofJob, inState, before, [sql`x.key`, key]) }
  const mayMatch = sql`x.queue_id = ${queueId} and ${inState}`
  const label: [SQL, string] | undefined = tenant === undefined ? undefined : [sql`x.tenant`, tenant]
  return { all, entries: byId(sql`${runs} x where true`, mayMatch, before, label) }
}
