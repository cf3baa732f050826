import { droppedAdvice, findDroppedJobs } from '../../admin/health/dropped-jobs.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'

/** By then, a hot reload or a quick deploy has stopped the code that had the jobs. */
const overlapMs = 10_000

/** Warns if the processes of an app declare different jobs. One statement, and another if they do. It never rejects. */
export async function warnOfDropped(
  db: Db,
  deployment: Deployment,
  { ports: { clock, log }, signal }: { ports: Ports; signal: AbortSignal },
): Promise<void> {
  const find = async (): Promise<string[]> =>
    signal.aborted ? [] : findDroppedJobs(db, [...deployment.jobs.keys()])
  try {
    if ((await find()).length === 0) return
    await sleep(clock, overlapMs, signal)
    const jobs = await find()
    if (jobs.length > 0)
      log.warn(
        { jobs },
        `Crons and events have stopped for these jobs: a running process has them, but later declarations lack them. ${droppedAdvice}`,
      )
  } catch (err) {
    log.debug({ err }, 'Could not look for jobs that later declarations lack')
  }
}
