// P107 and P108: a table of 100 totals that is kept current from a stream of orders of 350 bytes, exactly once.
//
// Each tool has a database, a worker process with Node's defaults, and a publisher process. All run the handler of apps/totals.ts,
// with `pg`. It makes one upsert for a batch. After each turn, the totals must be exact.
// - Millrace: `defineApp`, a stream with a Zod schema that the app publishes to, `app.consumer` with `db`, and `app.start()`.
// - bare: a plain table of events, without schemas, leases or retries. The loop reads up to 1,000, and commits them with its offset.
//   It learns of events by polling, 50 ms after each batch that isn't full, so its median delay is about 30 ms.
// - Emmett: a reactor with its defaults: batches of 100, a checkpoint for each event, and polls 50 ms to a second apart.
//
// The figure is the CPU time of the worker, its sessions and the server's own processes, without the publisher and its sessions.
// Workers run through all rounds, so they are warm. To catch up, the offset is put back to 0. Before the steady stream, a worker
// applies 2,000 events one by one. That stream is evenly spaced, and is timed while it flows. A delay counts from before the
// publish until the handler has written.
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { TotalsCommands } from '../apps/totals.ts'
import type { Case, Part, Sample } from '../harness/case.ts'
import { cpuMsOf, watchPostgres } from '../harness/cpu-time.ts'
import type { Lab } from '../harness/lab.ts'
import { payload } from '../harness/load.ts'
import { startProgram } from '../harness/program.ts'
import { percentile } from '../harness/stats.ts'

const files = {
  Millrace: '../apps/millrace-totals.ts',
  bare: '../apps/bare-totals.ts',
  emmett: '../peers/emmett-totals.ts',
}
type Tool = keyof typeof files
type Site = Awaited<ReturnType<typeof openSite>>

const cpuUnits = { cpu: 'CPU µs/event', worker: 'in the worker', postgres: 'in Postgres' }
const perSecond = 50
const leadInSeconds = 0.5
const encryptionKey = crypto.randomUUID()
let opened = 0

async function openSite(lab: Lab, tool: Tool) {
  const base = await lab.openBase(`totals-${++opened}`, { isEmpty: tool !== 'Millrace', maxConnections: 1 })
  await base.pool.query('create table totals (account text primary key, total bigint not null)')
  if (tool === 'bare')
    await base.pool
      .query(`create table events (id bigserial primary key, type text not null, data json not null);
      create table place as select 0::bigint as after; analyze place`)
  const file = fileURLToPath(new URL(files[tool], import.meta.url))
  const env = { MILLRACE_ENCRYPTION_KEY: encryptionKey }
  const worker = startProgram<TotalsCommands>(file, { ...env, DATABASE_URL: base.url })
  const publisher = startProgram<TotalsCommands>(file, {
    ...env,
    DATABASE_URL: `${base.url}?application_name=publisher`,
  })
  await worker.ask('start', null)
  const site = {
    ...{ base, worker, publisher },
    /** How many events the stream has. */
    count: 0,
    async publish(count: number, atOnce: number): Promise<void> {
      await publisher.ask('publish', { count, atOnce })
      site.count += count
      await worker.ask('reach', site.count)
      await base.pool.query('vacuum analyze')
      await base.pool.query('checkpoint')
    },
    /** Returns a function that tells the CPU time since now, for each of so many events. */
    async watchCpu(): Promise<(events: number) => Promise<Sample>> {
      const postgresMs = await watchPostgres(base.pool, 'publisher')
      const beforeMs = await cpuMsOf(worker.pid)
      return async (events) => {
        const own = (1000 * ((await cpuMsOf(worker.pid)) - beforeMs)) / events
        const postgres = (1000 * (await postgresMs())) / events
        return { cpu: own + postgres, worker: own, postgres }
      }
    },
    /** The last batch may not have committed yet. */
    async assertExact(): Promise<void> {
      for (let tries = 0; tries < 500; tries++) {
        const { rows } = await base.pool.query<{ sum: string }>('select sum(total) from totals')
        if (Number(rows[0]!.sum) === site.count * payload.total) return
        await delay(10)
      }
      throw new Error(`${tool} has not applied each of ${site.count} events once`)
    },
    async close(): Promise<void> {
      await Promise.all([worker.stop(), publisher.stop()])
      await base.close()
    },
  }
  return site
}

async function catchUp(site: Site): Promise<Sample> {
  const cpu = await site.watchCpu()
  await site.worker.ask('rebuild')
  await site.worker.ask('reach', site.count)
  await site.assertExact()
  return cpu(site.count)
}

async function steady(site: Site, seconds: number): Promise<Sample> {
  const count = (leadInSeconds + seconds) * perSecond
  const publishing = site.publisher.ask('publishSteadily', { count, perSecond })
  await delay(1000 * leadInSeconds)
  await site.worker.ask('takeDelays')
  const cpu = await site.watchCpu()
  const start = performance.now()
  await publishing
  const used = await cpu(((performance.now() - start) / 1000) * perSecond)
  site.count += count
  await site.worker.ask('reach', site.count)
  await site.assertExact()
  return { ...used, p50: percentile(await site.worker.ask('takeDelays'), 0.5) }
}

/** A tool's site is opened at its first turn. */
function caseOf(
  about: Omit<Case, 'contestants'>,
  tools: Tool[],
  open: (tool: Tool) => Promise<Site>,
  measure: (site: Site) => Promise<Sample>,
): Case {
  const sites = new Map<Tool, Site>()
  return {
    ...about,
    contestants: tools.map((name) => ({
      name,
      async measure() {
        if (!sites.has(name)) sites.set(name, await open(name))
        return measure(sites.get(name)!)
      },
    })),
    async close() {
      for (const site of sites.values()) await site.close()
    },
  }
}

export const consumersPart: Part = {
  async open(lab, { quick }) {
    const sized = (count: number): number => (quick ? count / 10 : count)
    async function withBacklog(tool: Tool): Promise<Site> {
      const site = await openSite(lab, tool)
      await site.publish(sized(200_000), 1000)
      return site
    }
    async function warmForSteady(tool: Tool): Promise<Site> {
      const site = await openSite(lab, tool)
      await site.worker.ask('start', 1)
      await site.publish(sized(2000), 1)
      await site.worker.ask('start', null)
      return site
    }
    return {
      cases: [
        caseOf(
          { id: 'consumer-catch-up', title: 'catching up on 200,000 events', units: cpuUnits },
          ['Millrace', 'bare'],
          withBacklog,
          catchUp,
        ),
        caseOf(
          { id: 'consumer-steady', title: 'a steady 50 a second', units: { ...cpuUnits, p50: 'ms, median' } },
          ['Millrace', 'bare', 'emmett'],
          warmForSteady,
          (site) => steady(site, quick ? 1 : 3),
        ),
      ],
      close: async () => {},
    }
  },
}
