// P63 and P64: one tenant's job behind another's backlog.
//
// It is measured once, with the database 20 ms away, the statistics of empty tables, and jobs of 50 ms. The backlog
// commits at once. From then on, the small tenant writes a job half a second after its last one has started, and P63 is
// its longest wait. The drains run on Node, with a queue that starts a consumer for each batch.
import { setTimeout as delay } from 'node:timers/promises'
import { serverless } from '../../src/app/adapters/node-serverless.ts'
import { defineApp } from '../../src/app/entries/node-app.ts'
import type { Case, Part, Sample } from '../harness/case.ts'
import { addDistance } from '../harness/distance.ts'
import type { Lab } from '../harness/lab.ts'
import { startPlatformQueue } from '../harness/platform-queue.ts'

const roundTripMs = 20
const jobMs = 50
const data = { note: 'x'.repeat(1900) }

type App = ReturnType<typeof defineApp>

interface Scene {
  /** Makes the app work, and returns how to end that. */
  host(app: App): Promise<() => Promise<unknown>>
  by: 'send' | 'publish'
  backlog: number
  forMs: number
}

const started: Scene['host'] = async (app) => {
  await app.start()
  return () => app.close()
}

const inDrains: Scene['host'] = async (app) => {
  const running: Promise<unknown>[] = []
  const queue = await startPlatformQueue((batch) => {
    const bodies = batch.map(({ body }) => body)
    running.push(host.consume(bodies, 300_000))
    return running.at(-1)!
  })
  const host = serverless(app, {
    queue: { send: async (body, options) => queue.send({ body, ...options }) },
    waitUntil: (promise) => void running.push(promise),
  })
  await host.cron(10_000)
  return async () => {
    queue.close()
    await app.store.queue('job').configure({ paused: true })
    await Promise.allSettled(running)
    await app.close()
  }
}

/** @param hasTenants false: the same backlog without a tenant, and no other job */
async function measure(lab: Lab, scene: Scene, hasTenants: boolean): Promise<Sample> {
  const base = await lab.openBase('tenants')
  // the statistics stay those of empty tables
  await base.pool.query('analyze; alter table millrace.messages set (autovacuum_enabled = off)')
  const address = new URL(base.url)
  const distance = await addDistance(Number(address.port), roundTripMs)
  address.port = String(distance.port)
  const app = defineApp({ databaseUrl: address.href })
  let [done, onSmall] = [0, (): void => {}]
  async function handler({ tenant }: { tenant: string | null }): Promise<void> {
    if (tenant === 'small') onSmall()
    await delay(jobMs)
    if (tenant !== 'small') done++
  }
  const stream = app.stream('orders')
  const job = app.job('job', scene.by === 'publish' ? { on: stream.on('placed') } : {}, handler)
  const write = (length: number, tenant?: string, options = {}): Promise<unknown> => {
    const items = Array.from({ length }, () => ({ data, tenant }))
    if (scene.by === 'send') return job.sendMany(items, options)
    return stream.publishMany(
      items.map((item) => Object.assign(item, { type: 'placed' })),
      options,
    )
  }
  const stop = await scene.host(app)

  const batch = Math.min(scene.backlog, 2500)
  // in one transaction, so that no event of the backlog has a run yet
  await app.store.transaction(async (tx) => {
    for (let sent = 0; sent < scene.backlog; sent += batch)
      await write(batch, hasTenants ? 'large' : undefined, { tx })
  })
  const [startedAt, waits] = [performance.now(), [0]]
  while (performance.now() - startedAt < scene.forMs) {
    const sentAt = performance.now()
    if (hasTenants)
      await Promise.all([new Promise<void>((resolve) => (onSmall = resolve)), write(1, 'small')])
    waits.push(performance.now() - sentAt)
    await delay(500)
  }
  const rate = (1000 * done) / (performance.now() - startedAt)
  await stop()
  distance.close()
  await base.close()
  return { rate, ...(hasTenants && { wait: Math.max(...waits) }) }
}

export const tenants: Part = {
  name: 'tenants',
  async open(lab, { quick }) {
    const [backlog, forMs] = quick ? [50, 1] : [50_000, 4000]
    const caseOf = (id: string, where: string, host: Scene['host'], by: Scene['by']): Case => ({
      id: `tenants-${id}`,
      title: `one tenant's jobs behind ${backlog.toLocaleString('en')} of another, ${where}`,
      units: { wait: 'ms, the longest', rate: 'jobs/s of the large tenant' },
      once: true,
      contestants: ['Millrace', 'no tenants'].map((name, place) => ({
        name,
        measure: () => measure(lab, { host, by, backlog, forMs }, place === 0),
      })),
    })
    return {
      cases: [
        caseOf('started', 'in a started app', started, 'send'),
        caseOf('drains', 'in drains', inDrains, 'send'),
        caseOf('events', 'on events', started, 'publish'),
      ],
      close: async () => {},
    }
  },
}
