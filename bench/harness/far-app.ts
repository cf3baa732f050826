import { serverless } from '../../src/app/adapters/node-serverless.ts'
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { addDistance } from './distance.ts'
import type { Base, Lab } from './lab.ts'

/** An app whose database is 20 ms away. */
export interface FarApp {
  app: App
  /** The same database, nearby. */
  base: Base
  /** Call it after the declarations. */
  start(): Promise<void>
  /** What Postgres has sent to the app since the last call. */
  countBytes(): number
}

/** @param way `serverless`: one instance without a queue, whose writes start drains */
export async function withFarApp<Result>(
  lab: Lab,
  way: 'started' | 'serverless',
  measure: (far: FarApp) => Promise<Result>,
): Promise<Result> {
  const base = await lab.openBase(`far-${way}`)
  const url = new URL(base.url)
  const distance = await addDistance(Number(url.port), 20)
  url.port = String(distance.port)
  const app = defineApp({
    log: silentLog,
    env: { DATABASE_URL: url.href, MILLRACE_ROOT_KEY: crypto.randomUUID() },
  })
  const work: Promise<unknown>[] = []
  if (way === 'serverless')
    serverless(app, { waitUntil: (promise) => void work.push(promise), waitUntilMs: 300_000 })
  try {
    const start = async (): Promise<void> => (way === 'started' ? app.start() : undefined)
    return await measure({ app, base, start, countBytes: distance.countBytes })
  } finally {
    await Promise.allSettled(work)
    await app.close()
    distance.close()
    await base.close()
  }
}
