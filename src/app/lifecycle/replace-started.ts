import { sql } from 'drizzle-orm'
import type { Ports } from '../../base/ports/ports.ts'
import { sharedByCopies } from '../../base/ports/shared-by-copies.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import { mayReload } from './redeclared.ts'

interface Started {
  deployment: Deployment
  isRunning(): boolean
  stop(): Promise<void>
}

/**
 * Starts an app, and stops the copies of it that this process has started on the same database. After a hot reload, nobody
 * else can reach those, and they would keep running old code. The new one starts first, so work never waits for the old
 * one's handlers, and a failure leaves the old one running.
 *
 * Without an address, the database is asked who it is.
 */
export async function replaceStarted(
  { db, ports: { log } }: { db: Db; ports: Ports },
  { address, name = '' }: { address: string | null; name: string | undefined },
  start: () => Promise<Started>,
): Promise<void> {
  // global, because a hot reload may load this module again too
  const started = sharedByCopies('started', () => new Map<string, Promise<Started[]>>())
  const key = JSON.stringify([name, db.schema, address ?? (await identityOf(db))])
  const before = started.get(key) ?? Promise.resolve([])
  const next = before.then(async (others) => {
    const own = await start()
    for (const other of others) {
      if (!other.isRunning() || !isSameApp(other.deployment, own.deployment)) continue
      const stoppedJobs = [...other.deployment.jobs.keys()].filter((job) => !own.deployment.jobs.has(job))
      const replacedJobs = [...other.deployment.jobs.keys()].filter((job) => own.deployment.jobs.has(job))
      const isSuspect = replacedJobs.length > 0 && !mayReload({ env: {} })
      log[stoppedJobs.length > 0 || isSuspect ? 'warn' : 'info'](
        { stoppedJobs, ...(isSuspect && { replacedJobs }) },
        'Replaced an app that this process had started. If it was another app, give each app a name',
      )
      await other.stop()
    }
    return [...others.filter((other) => other.isRunning()), own]
  })
  started.set(
    key,
    next.catch(() => before),
  )
  await next
}

/** For two deployments with the same name, or without one. The rule is that of drizzle/functions/jobs/apply_declarations.sql. */
function isSameApp({ app, jobs, formatKeys = [] }: Deployment, later: Deployment): boolean {
  if (app !== '') return true
  if (jobs.size > 0) return [...jobs.keys()].some((job) => later.jobs.has(job))
  return formatKeys.length === 0 || formatKeys.some((format) => later.formatKeys?.includes(format))
}

async function identityOf(db: Db): Promise<string> {
  const rows = await runQuery(
    db,
    sql`select current_database()::text as name, i.id::text from ${db.tables.installation} i`,
  )
  return JSON.stringify(rows)
}
