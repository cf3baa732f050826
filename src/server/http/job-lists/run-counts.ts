// Runs are counted when somebody looks, so that ending one doesn't have to update a counter.
import { sql, type SQL } from 'drizzle-orm'
import type { RunCounts } from '../../../base/api/activity.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { queryJson, runQuery } from '../../../postgres/db/run.ts'
import { countsOf, stepOf, type Steps } from '../../../postgres/db/time-steps.ts'
import { noJob } from './job-stats.ts'

/** Up to this many runs of a state are counted one by one. */
const exactly = 30_000
/** How many ids an estimate looks up. */
const samples = 6_000
/** The gaps between those double about here, counted from the newest id, and go on growing. */
const denseIds = 100_000
const states = ['succeeded', 'failed'] as const

interface Row {
  state: (typeof states)[number]
  step: number
  count: number
}

/**
 * Counts the kept runs that have succeeded or failed in each step, without failure hooks. One statement, and a second
 * one if there are so many that they have to be estimated.
 *
 * @param job default: all
 * @throws NOT_FOUND
 */
export async function countRuns(db: Db, span: Steps, job?: string): Promise<RunCounts> {
  const jobs = sql`select q.id from ${db.tables.queues} q
    where q.is_job ${job === undefined ? sql`` : sql`and q.name = ${job}::text`}`
  const { hasJob, counted, full } = await countFirst(db, span, jobs)
  if (job !== undefined && !hasJob) throw noJob(job)
  const estimated = full.length === 0 ? [] : await estimate(db, span, jobs)
  const of = (wanted: Row['state']): number[] => {
    const [least, guess] = [counted, estimated].map((rows) =>
      countsOf(
        span,
        rows.filter(({ state }) => state === wanted),
      ),
    )
    return full.includes(wanted) ? least!.map((count, step) => Math.max(count, guess![step]!)) : least!
  }
  return { succeeded: of('succeeded'), failed: of('failed'), estimated: full.length > 0 }
}

async function countFirst(
  db: Db,
  span: Steps,
  jobs: SQL,
): Promise<{ hasJob: boolean; counted: Row[]; full: Row['state'][] }> {
  // the inner limit keeps Postgres on the index: see `firstRows`
  const ofState = (state: string): SQL => sql`
    select ${state}::text as state, ${stepOf(span, sql`r.ended_at`)} as step, count(*) as read,
      count(*) filter (where r.hook_of is null) as count
    from (
      select r.* from jobs q cross join lateral (
        select r.ended_at, r.hook_of from ${db.tables.runs} r
        where r.queue_id = q.id and r.state = ${state}::text and r.ended_at >= ${new Date(span.fromMs).toISOString()}::timestamptz
        order by r.ended_at desc limit (select ${exactly}::integer)) r
      limit (select ${exactly}::integer)) r
    group by 2`
  return queryJson<Awaited<ReturnType<typeof countFirst>>>(
    db,
    sql`with jobs as materialized (${jobs}), counted as materialized (${sql.join(states.map(ofState), sql` union all `)})
      select json_build_object('hasJob', exists (select from jobs),
        'counted', (select coalesce(json_agg(c), '[]') from counted c),
        'full', array(select c.state from counted c group by c.state having sum(c.read)::bigint >= ${exactly}::integer))::text as found`,
  )
}

/**
 * Looks up ids, each of which stands for those up to the next one. Unlike a sample of times, this isn't misled by bursts.
 * Most of them are recent, but they reach back to the oldest run, which may have ended just now.
 */
function estimate(db: Db, span: Steps, jobs: SQL): Promise<Row[]> {
  const { runs } = db.tables
  const dense = sql`${denseIds}::double precision`
  const distance = (n: SQL): SQL =>
    sql`round(${dense} * exp(e.growth * (${n})::double precision) - ${dense})::bigint`
  return runQuery<Row>(
    db,
    sql`with ends as materialized (
        select i.high, ln((i.high - i.low + 1)::double precision / ${dense} + 1::double precision) / ${samples}::double precision as growth
        from (select (select r.id from ${runs} r order by r.id desc limit 1) as high,
          (select r.id from ${runs} r order by r.id limit 1) as low) i
      ), points as materialized (
        -- any id of the gap, because a fixed one could keep step with runs that take turns
        select p.last - (hashint4(p.n) & 2147483647)::bigint % greatest(p.gap, 1) as id, p.gap from (
          select n, e.high - ${distance(sql`n`)} as last, ${distance(sql`n + 1`)} - ${distance(sql`n`)} as gap
          from ends e cross join generate_series(0, ${samples - 1}::integer) n) p
      )
      select r.state, ${stepOf(span, sql`r.ended_at`)} as step, sum(p.gap)::integer as count
      from points p cross join lateral (select r.* from ${runs} r where r.id = p.id offset 0) r
      where r.ended_at is not null and r.hook_of is null and r.queue_id = any(array(${jobs})) group by 1, 2`,
  )
}
