import type { RunList, RunQuery } from '../../base/api/run.ts'
import { assertTenantOrAll } from '../../base/errors/tenant-or-all.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { findRuns } from '../../server/http/job-lists/find-runs.ts'
import { getFittingRuns } from '../../work/steps/get-run.ts'

/**
 * A page of `job.list`. One statement finds the runs, and a second one reads them.
 *
 * @throws INVALID_INPUT
 */
export async function listJobRuns(
  db: Db,
  job: string,
  query: RunQuery = {},
  options: TxOption = {},
): Promise<RunList> {
  assertTenantOrAll(query)
  const on = executorFor(db, options)
  const { page, next } = await findRuns(on, job, query)
  if (page.length === 0) return { runs: [], next }
  const runs = await getFittingRuns(
    on,
    page.map(({ id }) => id),
  )
  const last = page.find(({ id }) => id === runs.at(-1)?.id)
  return {
    // a run may have moved on between the statements
    runs: runs.filter(({ state }) => state === (query.state ?? state)),
    next: last === undefined || last === page.at(-1) ? next : last.cursor,
  }
}
