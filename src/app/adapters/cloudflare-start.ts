import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import { translated } from '../../postgres/db/run.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { isLocal } from './cloudflare-standing.ts'

/** Starts what no write would start, because nothing else tells a Worker that it was deployed. Errors are logged. */
export async function startIsolate(runtime: Runtime, first: Request): Promise<void> {
  try {
    if (isLocal(first)) await restoreTimers(runtime)
    else if (runtime.declared.jobs.all().some(({ declaration }) => declaration.cron !== undefined))
      await runtime.ready()
  } catch (error) {
    runtime.ports.log.error({ err: error }, 'Could not start the crons and retries of the app')
  }
}

/** `wrangler dev` loses its delayed messages with each reload, but the database still counts on them. */
async function restoreTimers(runtime: Runtime): Promise<void> {
  const { db, store } = runtime.open()
  await translated(db.drizzle.delete(db.tables.deploymentTimers).where(belongsToEnvironment(db)))
  store.deliver()
}
