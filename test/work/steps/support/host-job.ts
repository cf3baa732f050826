import type pg from 'pg'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import type { JobDeclaration } from '../../../../src/work/jobs/declarations.ts'
import { createDeployment, type Deployment } from '../../../../src/work/jobs/deployment.ts'
import { createMillrace, type Millrace } from '../../../../src/millrace.ts'
import { startDelivery } from '../../../../src/runtime/node/start-delivery.ts'
import { startJobs } from '../../../../src/runtime/node/start-jobs.ts'
import { startSchedules } from '../../../../src/runtime/node/start-schedules.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import type { JobCode } from '../../../../src/work/steps/job-code.ts'
import { createRunHandler } from '../../../../src/work/steps/run-handler.ts'
import { sealer } from '../../../support/encryption.ts'

/** A job in this process, with the parts that an app puts together, and without a log. */
export interface HostedJob {
  store: Millrace
  deployment: Promise<Deployment>
  /** Works as a long-lived process does, until the returned function is called. */
  start(): Promise<() => Promise<void>>
}

/** @param pool the app's, to share it */
export function hostJob(
  url: string,
  { run, onFailure, ...job }: JobDeclaration & Pick<JobCode, 'run' | 'onFailure'>,
  pool?: pg.Pool,
): HostedJob {
  const ports = createSystemPorts()
  const store = createMillrace({ db: createNodePostgresDb({ url, pool }) })
  const { transaction, batch } = store
  const handler = createRunHandler({
    name: job.name,
    ports,
    transaction,
    batch,
    pool: store.db.pool,
    run,
    onFailure,
  })
  const jobs = [{ ...job, handler, hasFailureHook: onFailure !== undefined }]
  const deployment = createDeployment({ jobs, streams: [], ports, env: {} })
  async function start(): Promise<() => Promise<void>> {
    const db = createNodePostgresDb({ url, pool })
    const delivery = startDelivery({ db, ports, settings: readSettings({}), sealer })
    const setup = { db, ports, notifier: delivery.notifier }
    const parts = [startSchedules(setup), await startJobs({ ...setup, deployment: await deployment })]
    return async () => {
      await Promise.all([...parts.map((part) => part.stop()), delivery.stop({ withinMs: 5_000 })])
      await Promise.all([db.close(), store.close()])
    }
  }
  return { store, deployment, start }
}
