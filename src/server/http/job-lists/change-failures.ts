import { sql, type SQL } from 'drizzle-orm'
import type { FailureProgress, FailureState } from '../../../base/api/job-failures.ts'
import { bigintArray } from '../../../postgres/db/array-literal.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { purgeDeadLetters, redriveDeadLetters } from '../../../work/queues/dead-letters.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { patternOf } from './error-pattern.ts'
import { deadError, queueOfJob, retryingError } from './failure-rows.ts'
import { noJob } from './job-stats.ts'
import { firstRows } from './run-rows.ts'

/** Names a group, and where to go on with it. */
interface Wanted {
  state: FailureState
  pattern: string
  cursor?: string | undefined
}

/** Changes runs, and returns how many. */
type Change = (db: Db, job: string, ids: number[]) => Promise<number>

/** How many rows one call reads. */
const scan = 5_000
/** How many runs it changes. Each may take the lock of a key. */
const most = 1_000

const reason = 'it was cancelled with the other runs that had its error'

const changes: Record<'retry' | 'cancel', Record<FailureState, Change>> = {
  retry: {
    retrying: retryNow,
    failed: async (db, job, ids) => (await redriveDeadLetters(db, job, { ids })).length,
  },
  cancel: {
    retrying: (db, _, ids) => cancel(db, ids),
    failed: (db, job, ids) => purgeDeadLetters(db, job, { ids }),
  },
}

/**
 * Retries or cancels the next runs of a group. To cancel a run that has failed for good is to delete its dead letter. It
 * goes by id, so a run that fails again isn't met twice. Two statements.
 *
 * @throws INVALID_NAME, INVALID_INPUT, NOT_FOUND
 */
export async function changeFailures(
  db: Db,
  job: string,
  how: keyof typeof changes,
  { state, pattern, cursor = '0' }: Wanted,
): Promise<FailureProgress> {
  assertReadableName('job', job)
  if (!/^\d{1,15}$/.test(cursor)) throw invalidInput('cursor', 'must be the `next` of a response')
  const [row] = await runQuery<{ has_job: boolean; last: string | null; found: string | null }>(
    db,
    sql`select ${queueOfJob(db, job)} is not null as has_job,
        case when count(*) >= ${scan}::integer then max(f.id)::text end as last,
        (json_agg(json_build_array(f.id, f.error) order by f.id) filter (where f.error is not null))::text as found
      from ${firstRows(rowsAfter(db, job, state, sql`${cursor}::bigint`), scan)} f`,
  )
  if (!row?.has_job) throw noJob(job)
  const matching = (JSON.parse(row.found ?? '[]') as [number, string][])
    .filter(([, text]) => patternOf(text) === pattern)
    .map(([id]) => id)
  const ids = matching.slice(0, most)
  return {
    count: ids.length === 0 ? 0 : await changes[how][state](db, job, ids),
    next: matching.length > most ? String(ids.at(-1)) : row.last,
  }
}

/** Messages have no index by queue and id, which would slow down every queue. So this passes those of other queues. */
function rowsAfter(db: Db, job: string, state: FailureState, after: SQL): SQL {
  const queueId = queueOfJob(db, job)
  return state === 'failed'
    ? sql`select d.id, ${deadError(db)} as error from ${db.tables.deadLetters} d
        where (d.queue_id, d.id) > (${queueId}, ${after}) and d.queue_id <= ${queueId} order by d.queue_id, d.id`
    : sql`select m.id, case when m.queue_id = ${queueId} and m.state <> 'done' then ${retryingError(db)} end as error
        from ${db.tables.messages} m where m.id > ${after} order by m.id`
}

async function retryNow(db: Db, job: string, ids: number[]): Promise<number> {
  const [row] = await runQuery<{ count: number }>(
    db,
    sql`select ${qualified(db, 'hurry_runs')}(${job}::text, ${bigintArray(ids)}) as count`,
  )
  return row!.count
}

async function cancel(db: Db, ids: number[]): Promise<number> {
  const [row] = await runQuery<{ count: number }>(
    db,
    sql`select cardinality(${qualified(db, 'cancel_runs')}(${bigintArray(ids)}, ${reason}::text, true)) as count`,
  )
  return row!.count
}
