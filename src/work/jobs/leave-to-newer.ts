// What this code can't read may be meant for a newer deployment, so it gives nothing up while there is one (J2).
import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { LeaveToNewer } from '../steps/job-code.ts'
import type { Deployment } from './deployment.ts'

/** The code that runs here. */
export type OwnDeployment = Pick<Deployment, 'hash' | 'version'>

const pauseMs = 5_000

/** Whether a deployment with newer declarations has the job. One statement. */
export async function hasNewer(db: Db, own: OwnDeployment, job: string): Promise<boolean> {
  return (await runQuery(db, sql`select 1 as found where ${newerHas(db, own, job, sql`false`)}`)).length > 0
}

export function leavingToNewer(own: () => OwnDeployment, job: string): LeaveToNewer {
  return async (db, { id, lease }, problem, signal) => {
    const sentAt =
      signal === undefined
        ? sql`m.sent_at`
        : sql`(select s.ended_at from ${db.tables.steps} s
            where s.run_id = m.id and s.name = ${signal}::text and s.kind = 'signal')`
    const isRecent = sql`${sentAt} > now() - interval '10 minutes'`
    const left = await runQuery(
      db,
      sql`update ${db.tables.messages} m set attempts = m.attempts - 1
        where m.id = ${id}::bigint and m.lease_token = ${lease}::uuid and ${newerHas(db, own(), job, isRecent)}
        returning 1 as found`,
    )
    if (left.length === 0) return undefined
    const error = `left to a newer deployment: ${problem}`
    return { outcome: 'retry', delayMs: pauseMs, error, overridesAbort: true }
  }
}

/**
 * @param byVersion when a later deploy with the same declarations counts. It may have been rolled back, or be another
 *   service with the same code.
 */
export function newerHas({ tables }: Db, { hash, version }: OwnDeployment, job: string, byVersion: SQL): SQL {
  return sql`exists (select from ${tables.deployments} d where d.hash = ${hash}::text and (d.state = 'replaced'
      or ${version}::text <> '' and d.versions[1] <> '' and d.versions[1] <> ${version}::text and ${byVersion}))
    and exists (select from ${tables.queues} q join ${tables.jobs} j on j.queue_id = q.id
      where q.name = ${job}::text and j.retired_at is null)`
}
