// Prints the source files that a warm send in a transaction of Drizzle executes, by V8's coverage.
import { Session } from 'node:inspector/promises'
import { TransactionRollbackError } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'

const session = new Session()
session.connect()
await session.post('Profiler.enable')
// functions that were compiled before this aren't counted
await session.post('Profiler.startPreciseCoverage', { callCount: true })
const { defineApp } = await import('../../../src/app/entries/node-app.ts')
const { runtimeOf } = await import('../../../src/app/lifecycle/runtime.ts')

const app = defineApp({ name: 'warm' })
const job = app.job('warm', {}, () => {})
await app.start()
await runtimeOf(app).running.notifier.waitFor('listening')
const db = drizzle(process.env.DATABASE_URL)

async function filesOfSend(tx): Promise<string[]> {
  await session.post('Profiler.takePreciseCoverage')
  await job.send({ order: 1 }, { tx })
  const { result } = await session.post('Profiler.takePreciseCoverage')
  return result
    .filter(({ url, functions }) => isSource(url) && functions.some(({ ranges }) => ranges[0].count > 0))
    .map(({ url }) => url.slice(source.length))
}
const source = new URL('../../../src/', import.meta.url).href
const isSource = (url: string): boolean => url.startsWith(source)

await db.transaction((tx) => job.send({ order: 0 }, { tx, delayMs: 3_600_000 }))
const sends: string[][] = []
// rolled back, so that no worker wakes
for (let n = 0; n < 20; n++)
  await db
    .transaction(async (tx) => {
      sends.push(await filesOfSend(tx))
      tx.rollback()
    })
    .catch((error) => {
      if (!(error instanceof TransactionRollbackError)) throw error
    })
// the app's timers fire meanwhile, but not during every send
process.stdout.write(
  JSON.stringify(sends.reduce((common, files) => common.filter((file) => files.includes(file)))),
)
await app.close()
await db.$client.end()
