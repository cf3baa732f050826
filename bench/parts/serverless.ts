// P20 to P22 and P58: drains instead of a forwarder, with a distant database and endpoints that take their time.
//
// The database is 20 ms away, each customer has an origin of its own (plain HTTP) that answers after 200 ms, and events
// have 2 KB. The Worker and its Durable Objects run in unchanged Miniflare, on one thread, and reach Postgres through
// `millrace/gateway`. P20, P21 and P58 use an app from `defineApp`, and P22 the shipped Worker. P58 is the measurement
// of P20.
//
// P22 is the highest of samples that are taken right after a garbage collection, so it can miss a short peak. Local
// workerd has no memory limit, so it collects late: `withGarbage` can be above 128 MB. Drains that share an isolate add
// up.
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { createEdge } from '../../src/runtime/edge/node-edge.ts'
import { createSystemPorts } from '../../src/base/ports/system-ports.ts'
import { publishEvents } from '../../src/events/streams/publish-events.ts'
import type { Case, Contestant, Part, Sample } from '../harness/case.ts'
import { addWebhooks, customer, removeWebhooks, startEngine } from '../harness/deliveries.ts'
import { addDistance } from '../harness/distance.ts'
import { startEndpoints, type Endpoints } from '../harness/endpoints.ts'
import type { Base } from '../harness/lab.ts'
import { spread } from '../harness/stats.ts'
import { roundTripMs, startWorker, type Worker } from '../harness/worker.ts'
import { withKey } from '../../test/support/encryption.ts'

/** A database with its customers' endpoints. */
interface Site {
  base: Base
  endpoints: Endpoints
}

interface Load {
  customers: number
  events: number
  /** The size of each event. Default: 2 KB. */
  bytes?: number
  /** The first customer never answers. */
  oneHangs?: boolean
}

/** Creates the customers, each with an origin of its own, and publishes for them in turn. Wakes nobody. */
async function prepare(
  { base, endpoints }: Site,
  { customers, events, bytes = 2048, oneHangs }: Load,
): Promise<void> {
  const stream = `serverless-${crypto.randomUUID()}`
  await addWebhooks(base, stream, endpoints.urls[0]!, customers, true)
  const setUrls = `update millrace.webhooks set state = 'paused', url = ($1::text[])[split_part(tenant, '-', 2)::integer]`
  await base.pool.query(setUrls, [endpoints.urls])
  const perCall = Math.ceil(1_000_000 / bytes)
  for (let from = 0; from < events; from += perCall) {
    const batch = Array.from({ length: Math.min(perCall, events - from) }, (_, index) => {
      const n = (from + index) % customers
      const data = { takesMs: oneHangs === true && n === 0 ? 600_000 : 200, text: textOf(bytes - 32) }
      return { type: 'bench.event', tenant: customer(n + 1), dataText: JSON.stringify(data) }
    })
    await publishEvents(base.db, stream, batch)
  }
  // only now, so that a timer from the round before can't start early
  await base.pool.query(`update millrace.webhooks set state = 'active' returning millrace.wake_webhook(id)`)
}

/** Random, so that Postgres can't compress it. */
function textOf(bytes: number): string {
  return randomBytes(Math.floor(bytes / 2)).toString('hex')
}

/** Waits until all drains have ended. */
async function clear({ base, endpoints }: Site): Promise<void> {
  await removeWebhooks(base)
  endpoints.reset()
  while (
    (await base.pool.query('select from millrace.drain_slots where slot > 0 and until > now()')).rowCount !==
    0
  )
    await delay(50)
  await base.pool.query('delete from millrace.webhook_leases')
}

/** @param deliver delivers until the promise that it is given resolves */
function contestant(
  site: Site,
  load: Load,
  deliver: (done: Promise<unknown>) => Promise<unknown>,
): Contestant['measure'] {
  return async () => {
    await prepare(site, load)
    const start = performance.now()
    const done = site.endpoints.answered(load.events).then(() => performance.now())
    await deliver(done)
    const rate = load.events / (((await done) - start) / 1000)
    const repeats = site.endpoints.calls.length - load.events
    await clear(site)
    return { rate, repeats }
  }
}

function backlogs(own: Site, edge: Site, worker: Worker, far: Pick<Base, 'db' | 'url'>, load: Load): Case[] {
  const app = createEdge(createSystemPorts())
  const env = { DATABASE_URL: far.url, ...withKey, MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
  const forwarder: Contestant = {
    name: 'forwarder',
    settings: 'its defaults, timed from its start',
    measure: contestant(own, load, async (done) => {
      const running = startEngine(far)
      await done
      await running.stop({ withinMs: 5_000 })
    }),
  }
  const against = (id: string, settings: string, measure: Contestant['measure']): Case => ({
    id: `serverless-${id}`,
    title: `${load.events.toLocaleString('en')} events to ${load.customers} customers, in ${id}`,
    units: { rate: 'deliveries/s', repeats: 'repeats' },
    contestants: [{ name: 'Millrace', settings, measure }, forwarder],
  })
  return [
    against(
      'workerd',
      'an app with Durable Objects, timed from a single wake',
      contestant(edge, load, worker.wake),
    ),
    against(
      'Node',
      'one invocation, over TCP',
      contestant(own, load, () => app.drainAll(env, 290_000)),
    ),
  ]
}

async function hanging(site: Site, worker: Worker): Promise<Sample> {
  const medians: number[] = []
  for (const oneHangs of [false, true]) {
    await prepare(site, { customers: 20, events: 100, oneHangs })
    const start = performance.now()
    await worker.wake()
    const calls = await site.endpoints.answered(oneHangs ? 95 : 100)
    medians.push(spread(calls.map(({ at }) => at - start)).median)
    await clear(site)
  }
  return { added: medians[1]! - medians[0]!, healthy: medians[0]! }
}

async function largeEvents(site: Site, events: number, collects: boolean): Promise<number> {
  const worker = await startWorker('shipped', site.base.url, { MILLRACE_MAX_DRAINS: '1' })
  await prepare(site, { customers: 20, events, bytes: 1024 * 1024 })
  const [memory] = await Promise.all([
    worker.mostMemory(site.endpoints.answered(events), collects),
    worker.wake(),
  ])
  await clear(site)
  await worker.close()
  return memory
}

export const serverless: Part = {
  name: 'serverless',
  async open(lab, { quick }) {
    const endpoints = await startEndpoints(200)
    // the Worker's timers must not deliver for the others
    const own = { base: await lab.openBase('serverless'), endpoints }
    const edge = { base: await lab.openBase('workerd'), endpoints }
    const worker = await startWorker('app', edge.base.url)
    const url = new URL(own.base.url)
    const distance = await addDistance(Number(url.port), roundTripMs)
    url.port = String(distance.port)
    const far = { url: url.href, db: createNodePostgresDb({ url: url.href }) }
    return {
      cases: [
        ...backlogs(own, edge, worker, far, { customers: 200, events: quick ? 400 : 5_000 }),
        {
          id: 'serverless-hanging',
          title: "five events for each of 20 customers in workerd: the others' median if one hangs",
          units: { added: 'ms added', healthy: 'ms if none hangs' },
          contestants: [{ name: 'Millrace', measure: () => hanging(edge, worker) }],
        },
        {
          id: 'serverless-memory',
          title: 'one drain in workerd delivers 200 events of 1 MiB',
          units: { memory: 'MB in use', withGarbage: 'MB with garbage' },
          once: true,
          contestants: [
            {
              name: 'Millrace',
              measure: async () => ({
                memory: await largeEvents(own, quick ? 20 : 200, true),
                withGarbage: await largeEvents(own, quick ? 20 : 200, false),
              }),
            },
          ],
        },
      ],
      async close() {
        await Promise.all([worker.close(), far.db.close()])
        distance.close()
        endpoints.close()
        await Promise.all([own.base.close(), edge.base.close()])
      },
    }
  },
}
