// P29 to P31: what an app costs, compared with the library beneath it.
//
// In P29, both use their defaults. A job also saves its result, and claims further ahead than `work`. With the same
// `prefetch`, it is about a quarter slower.
import { setTimeout as delay } from 'node:timers/promises'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { createEdge } from '../../src/runtime/edge/node-edge.ts'
import { createMillrace } from '../../src/millrace.ts'
import { createSystemPorts } from '../../src/base/ports/system-ports.ts'
import type { OpenPart, Part, Sample } from '../harness/case.ts'
import type { Base, Lab } from '../harness/lab.ts'
import { payloadText } from '../harness/load.ts'

interface Working {
  sendMany(messages: { data: unknown }[]): Promise<unknown>
  pause(paused: boolean): Promise<unknown>
  close(): Promise<void>
}

type Start = (base: Base, handler: () => void) => Promise<Working>

const startApp: Start = async ({ url }, handler) => {
  const app = defineApp({ databaseUrl: url })
  const { sendMany } = app.job('job', {}, handler)
  await app.start()
  return {
    sendMany,
    pause: (paused) => app.store.queue('job').configure({ paused }),
    close: () => app.close(),
  }
}

const startWork: Start = async ({ url }, handler) => {
  const store = createMillrace({ db: createNodePostgresDb({ url }) })
  const queue = store.queue('job')
  queue.work(handler)
  return { sendMany: queue.sendMany, pause: (paused) => queue.configure({ paused }), close: store.close }
}

/** Works off a backlog in a new database, until the last result is saved. */
async function measureRate(lab: Lab, start: Start, count: number): Promise<Sample> {
  const base = await lab.openBase('app')
  let left = count
  let finish = (): void => {}
  const finished = new Promise<void>((resolve) => (finish = resolve))
  const working = await start(base, () => void (--left === 0 && finish()))
  const batch = Array.from({ length: 1000 }, () => ({ data: JSON.parse(payloadText) as unknown }))
  await working.pause(true)
  for (let sent = 0; sent < count; sent += batch.length) await working.sendMany(batch)
  const startedAt = performance.now()
  await working.pause(false)
  await finished
  await working.close()
  const rate = count / ((performance.now() - startedAt) / 1000)
  await base.close()
  return { rate }
}

function declare({ db }: Base): ReturnType<typeof defineApp> {
  const app = defineApp({ db })
  app.job('receipt', { on: app.stream('orders').on('order.placed') }, () => {})
  app.job('report', { cron: '@yearly' }, () => {})
  return app
}

async function countStatements(lab: Lab): Promise<Sample> {
  const base = await lab.openBase('app')
  async function during(work: () => Promise<unknown>): Promise<number> {
    await base.countStatements()
    await work()
    return base.countStatements()
  }
  const coldApp = (): Promise<unknown> => runtimeOf(declare(base)).drainAll(60_000)
  const edge = createEdge(createSystemPorts(), { openDb: () => base.db })
  await coldApp()
  const added =
    (await during(coldApp)) - (await during(() => edge.drainAll({ DATABASE_URL: base.url }, 60_000)))
  const app = declare(base)
  await app.start()
  await delay(2_000)
  const idle = await during(() => delay(5_000))
  await app.close()
  await base.close()
  return { added, idle }
}

export const appPart: Part = {
  name: 'app',
  async open(lab, { quick }): Promise<OpenPart> {
    const count = quick ? 1_000 : 20_000
    return {
      cases: [
        {
          id: 'app-jobs',
          title: `${count.toLocaleString('en')} jobs with 10 handlers`,
          units: { rate: 'jobs/s' },
          contestants: [
            {
              name: 'Millrace',
              settings: 'a job without options, which keeps its history',
              measure: () => measureRate(lab, startApp, count),
            },
            {
              name: 'work',
              settings: 'a worker without options, which keeps none',
              measure: () => measureRate(lab, startWork, count),
            },
          ],
        },
        {
          id: 'app-statements',
          title: 'an app with a job on events and a cron',
          units: { added: 'statements more than the edge', idle: 'statements in 5 s' },
          once: true,
          contestants: [{ name: 'Millrace', measure: () => countStatements(lab) }],
        },
      ],
      close: async () => {},
    }
  },
}
