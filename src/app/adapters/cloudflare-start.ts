import { translated } from '../../db/run.ts'
import type { Runtime } from '../runtime.ts'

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

/** If the Worker has routes, `wrangler dev` puts their host into the URL, and the real one into a header. */
function isLocal({ url, headers }: Request): boolean {
  // Cloudflare adds this to every request from outside
  if (headers.has('cf-ray')) return false
  return (
    headers.has('mf-original-hostname') || ['localhost', '127.0.0.1', '[::1]'].includes(new URL(url).hostname)
  )
}

/** `wrangler dev` loses its delayed messages with each reload, but the database still counts on them. */
async function restoreTimers(runtime: Runtime): Promise<void> {
  const { db, store } = runtime.open()
  await translated(db.drizzle.delete(db.tables.deploymentTimers))
  store.deliver()
}
