import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { createNodePostgresDb } from '../../src/db/drivers/node-postgres.ts'
import { runQuery } from '../../src/db/run.ts'
import { createDeployment, type Deployment } from '../../src/jobs/deployment.ts'
import type { LocalJob } from '../../src/jobs/local-job.ts'
import { routeEvents } from '../../src/jobs/route-events.ts'
import { createMillrace, type Millrace } from '../../src/millrace.ts'
import { startJobs } from '../../src/node/start-jobs.ts'
import { createSystemPorts } from '../../src/ports/system-ports.ts'
import type { TestDatabase } from '../support/database.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
import { onOrders } from './support/code.ts'

const ports = createSystemPorts()
let database: TestDatabase
let store: Millrace
beforeAll(async () => {
  database = await createMigratedDatabase()
  store = createMillrace({ db: createNodePostgresDb({ url: database.url }) })
})
afterAll(async () => {
  await store.close()
  await database.drop()
})

function deploymentOf(job: LocalJob): Promise<Deployment> {
  return createDeployment({ name: job.name, jobs: [job], streams: [], ports, env: {} })
}

function atOnce<T>(count: number, work: (n: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, n) => work(n)))
}

it('J1, J3: cold starts, publishers and drains that race create one run for each event, in order', async () => {
  const { db } = store
  const applied = await atOnce(4, async () =>
    (await deploymentOf({ name: 'job', on: onOrders, handler() {} })).sync(db),
  )
  expect(applied.filter(Boolean)).toHaveLength(1)
  await atOnce(4, async () => {
    for (let data = 0; data < 20; data++) {
      await store.transaction((tx) => store.stream('orders').publish({ type: 'made', data }, { tx }))
      await routeEvents(db)
    }
  })
  await routeEvents(db)
  const runs = await runQuery(
    db,
    sql`select headers ->> 'millrace-offset' as at from millrace.messages order by id`,
  )
  expect(runs).toEqual(
    await runQuery(db, sql`select "offset"::text as at from millrace.events order by "offset"`),
  )
  expect(runs).toHaveLength(80)
})

it('Q9: a process that stops lets no further step start', async () => {
  const answers: boolean[] = []
  let endStep = (): void => {}
  const deployment = await deploymentOf({
    name: 'steps',
    async handler(_message, { mayContinue }) {
      answers.push(mayContinue())
      await new Promise<void>((resolve) => (endStep = resolve))
      answers.push(mayContinue())
    },
  })
  await store.queue('steps').send({ data: 1 })
  const running = await startJobs({ db: store.db, notifier: store.notifier, ports, deployment })
  await vi.waitUntil(() => answers.length > 0, { timeout: 20_000 })
  const stopped = running.stop()
  endStep()
  await stopped
  expect(answers).toEqual([true, false])
})
