import { sql, type SQL } from 'drizzle-orm'
import type { FailureGroup, FailureState, JobFailures } from '../../../base/api/job-failures.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { queryJson } from '../../../postgres/db/run.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { patternOf } from './error-pattern.ts'
import { deadError, queueOfJob, retryingError } from './failure-rows.ts'
import { noJob } from './job-stats.ts'
import { firstRows } from './run-rows.ts'

/** How many entries of each index are read. */
const scan = 3_000
const mostGroups = 20
const states = ['retrying', 'failed'] as const

/** The runs with exactly the same error. */
type Row = [error: string, count: number, runId: number, atMs: number]

interface Found extends Record<FailureState, { rows: Row[] | null; capped: boolean }> {
  hasJob: boolean
}

/**
 * Groups the failures of a job by their error. One statement, whose cost doesn't grow with the number of runs.
 *
 * @throws INVALID_NAME, NOT_FOUND
 */
export async function listFailures(db: Db, job: string): Promise<JobFailures> {
  assertReadableName('job', job)
  const { messages, deadLetters } = db.tables
  const queueId = queueOfJob(db, job)
  const upcoming = (which: SQL): SQL =>
    firstRows(
      sql`select m.id, m.state, m.due_at, m.attempts, m.last_error, m.headers from ${messages} m
        where m.queue_id = ${queueId} and ${which}`,
      scan,
    )
  const retrying = sql`select m.id, m.state = 'ready' as is_ready, ${retryingError(db)} as error,
      case when m.state = 'delayed' then greatest(m.due_at, now()) else now() end as at
    from (${upcoming(sql`m.state in ('delayed', 'leased') order by m.due_at`)}
      union all ${upcoming(sql`m.state = 'ready' order by m.priority, m.tenant desc, m.id`)}) m`
  const failed = firstRows(
    sql`select d.id, ${deadError(db)} as error, d.died_at as at from ${deadLetters} d
      where d.queue_id between ${queueId} and ${queueId} order by d.queue_id desc, d.id desc`,
    scan,
  )
  const byError = (from: SQL, runId: SQL, at: SQL): SQL => sql`(
    select json_agg(json_build_array(g.error, g.count, g.id, (date_part('epoch', g.at) * 1000::double precision)::bigint)) from (
      select f.error collate "C" as error, count(*) as count, ${runId} as id, ${at} as at
      from ${from} f where f.error is not null group by 1) g)`
  const found = await queryJson<Found>(
    db,
    sql`with retrying as materialized (${retrying}), failed as materialized ${failed}
      select json_build_object('hasJob', ${queueId} is not null,
        'retrying', json_build_object('rows', ${byError(sql`retrying`, sql`max(f.id)`, sql`min(f.at)`)},
          'capped', exists (select from retrying f group by f.is_ready having count(*) >= ${scan}::integer)),
        'failed', json_build_object(
          'rows', ${byError(sql`failed`, sql`(array_agg(f.id order by f.at desc, f.id desc))[1]`, sql`max(f.at)`)},
          'capped', (select count(*) >= ${scan}::integer from failed))
      )::text as found`,
  )
  if (!found.hasJob) throw noJob(job)
  const grouped = states.map((state) => groupsOf(state, found[state].rows ?? []))
  const groups = grouped.flatMap((ofState) => ofState.slice(0, mostGroups))
  return {
    groups,
    more: grouped.flat().length - groups.length,
    capped: states.filter((state) => found[state].capped),
  }
}

/** The largest first. */
function groupsOf(state: FailureState, rows: Row[]): FailureGroup[] {
  const groups = new Map<string, Omit<FailureGroup, 'at'> & { atMs: number }>()
  const latestFirst = (a: Row, b: Row): number => (state === 'failed' && b[3] - a[3]) || b[2] - a[2]
  for (const [error, count, runId, atMs] of rows.sort(latestFirst)) {
    const pattern = patternOf(error)
    const group = groups.get(pattern) ?? { state, error, pattern, count: 0, runId, atMs }
    group.count += count
    if (state === 'retrying') group.atMs = Math.min(group.atMs, atMs)
    groups.set(pattern, group)
  }
  return [...groups.values()]
    .sort((a, b) => b.count - a.count)
    .map(({ atMs, ...group }) => ({ ...group, at: new Date(atMs).toISOString() }))
}
