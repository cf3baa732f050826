import { sql } from 'drizzle-orm'
import type { ListedWorker, UnattendedJob } from '../../base/api/worker.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { listWorkers } from './workers.ts'

/** The result of {@link findUnattendedJobs}. */
export interface FoundJob extends UnattendedJob {
  /** A process of its app runs other jobs or none, and so fires its cron and routes its events. */
  isAppStarted: boolean
}

interface Row extends UnattendedJob {
  app: string
  /** JSON: all jobs of its deployment. */
  jobs: string
  /** In the format of `lastSeenAt`. */
  dayAgo: string
}

/**
 * The jobs that no process or drain runs (O1). A drain with earlier declarations counts, because
 * an idle app has none after a deploy. Beside a started app, only drains of the last day count: it may have left its
 * serverless platform. Paused jobs are left out.
 *
 * @param listed the workers, if the caller has them
 */
export async function findUnattendedJobs(db: Db, listed?: readonly ListedWorker[]): Promise<FoundJob[]> {
  const { jobs, queues, deployments } = db.tables
  const active = await runQuery<Row>(
    db,
    sql`select q.name, d.app, to_json(${qualified(db, 'declared_jobs')}(d.declarations))::text as jobs,
        ${isoText(sql`(now() - interval '24 hours')`)} as "dayAgo",
        q.id = any (array(
          select w.o_queue_id from ${qualified(db, 'waiting_queues')}(1, true) w where w.o_due_at <= clock_timestamp())) as "isDue"
      from ${jobs} j join ${queues} q on q.id = j.queue_id join ${deployments} d on d.id = j.deployment_id
      where j.retired_at is null and not q.paused order by q.name`,
  )
  if (active.length === 0) return []
  const workers = listed ?? (await listWorkers(db))
  return active.flatMap((job) => {
    const { name, isDue, dayAgo } = job
    const ofApp = workers.filter(belongsToAppOf(job))
    const isAppStarted = ofApp.some(({ kind }) => kind === 'app')
    const isAttended = ofApp.some((worker) =>
      worker.kind === 'drain' ? !isAppStarted || worker.lastSeenAt > dayAgo : worker.jobs.includes(name),
    )
    return isAttended ? [] : [{ name, isDue, isAppStarted }]
  })
}

/** Without a name, a process that runs no job may be of any app that has none. */
function belongsToAppOf({ app, jobs }: Row): (worker: ListedWorker) => boolean {
  const ofApp = new Set(JSON.parse(jobs) as string[])
  return (worker) =>
    worker.app === app ||
    worker.jobs.some((job) => ofApp.has(job)) ||
    (worker.kind === 'app' && app === '' && worker.app === null && worker.jobs.length === 0)
}
