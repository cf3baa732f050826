// P69 to P71: what an app adds to a cold start, and to the transaction of a request.
//
// P69 counts the CPU time of new processes, without a bundler. It includes the app's own `drizzle-orm`: a copy of our
// own would load faster, but apps use their tables in our transactions. `afterDrizzle` is what Millrace adds to an app
// that has loaded Drizzle and `pg` already.
//
// P70 is measured like the cold start in bundle.ts, with Wrangler's default settings, and needs Linux. V8 parses all of
// a Worker's code at its start, also the parts that run later.
//
// P71 counts statements on a client of `pg`. Calls that manage webhooks or schedules may need several.
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { buildWorker, type DeployedWorker } from '../../scripts/bundle-deployed.mjs'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { inTransactionOf } from '../../src/postgres/db/adapters/in-transaction-of.ts'
import type { Transaction } from '../../src/millrace.ts'
import type { OpenPart, Part, Sample } from '../harness/case.ts'
import { buildForwarder } from '../harness/forwarder-process.ts'
import type { Lab } from '../harness/lab.ts'
import { measureStart } from '../harness/worker-start.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))

/** The CPU time of an import in a new process, in all of its threads. @param before is imported first, and not counted */
async function importCpuMs(name: string, before = 'node:process'): Promise<number> {
  const script = `
    await import('${before}')
    globalThis.gc()
    const start = process.cpuUsage()
    await import('${name}')
    const { user, system } = process.cpuUsage(start)
    console.log((user + system) / 1000)`
  const flags = ['--expose-gc', '--input-type=module', '-e', script]
  return Number((await promisify(execFile)(process.execPath, flags, { cwd: root })).stdout)
}

async function measureImport(): Promise<Sample> {
  const pg = await importCpuMs('pg')
  const cpu = await importCpuMs('millrace/app')
  const afterDrizzle = await importCpuMs('millrace/app', 'drizzle-orm/node-postgres')
  return { ratio: cpu / pg, afterDrizzle: afterDrizzle / pg, cpu, pg }
}

const appWorker = `
  import { defineApp } from 'millrace/app'
  import { durableObject, withMillrace } from 'millrace/cloudflare'

  const app = defineApp()
  app.job('receipt', { on: app.stream('orders').on('order.placed') }, () => {})
  export const MillraceObject = durableObject(app)
  export default withMillrace(app, { fetch: () => new Response() })`

/** In a project of its own, with the built package and Wrangler's defaults. */
async function buildAppWorker(): Promise<DeployedWorker> {
  const project = await mkdtemp(join(tmpdir(), 'millrace-bench-worker-'))
  try {
    await mkdir(join(project, 'node_modules'))
    await symlink(root, join(project, 'node_modules/millrace'))
    await writeFile(join(project, 'worker.js'), appWorker)
    return await buildWorker({
      name: 'shop',
      main: join(project, 'worker.js'),
      compatibility_date: '2026-04-01',
      compatibility_flags: ['nodejs_compat'],
      send_metrics: false,
    })
  } finally {
    await rm(project, { recursive: true })
  }
}

async function measureWorker(worker: DeployedWorker): Promise<Sample> {
  const { cpu, empty } = await measureStart(worker)
  return { ratio: (cpu - empty) / empty, added: cpu - empty, empty }
}

/** A client of `pg` sends each statement in one round trip, and serves one transaction after the other. */
async function countTrips(lab: Lab): Promise<Sample> {
  const base = await lab.openBase('app-start')
  const app = defineApp({ databaseUrl: base.url })
  const orders = app.stream('orders')
  const job = app.job('approve', {}, ({ step }) => step.waitFor('approved'))
  const running: Promise<unknown>[] = []
  runtimeOf(app).setHost(() => ({ waitUntil: (work) => void running.push(work) }))
  async function tripsOf(write: (tx: Transaction) => Promise<unknown>): Promise<number> {
    let trips = 0
    await inTransactionOf(base.pool, (client) =>
      write({ query: (text, values) => (trips++, client.query(text, values)) }),
    )
    while (running.length > 0) await running.shift()
    return trips
  }
  const { id } = await job.send()
  const trips = {
    publish: await tripsOf((tx) => orders.publish({ type: 'order.placed', data: 1 }, { tx })),
    send: await tripsOf((tx) => job.send(1, { tx })),
    signal: await tripsOf((tx) => job.signal(id, 'approved', true, { tx })),
    cancel: await tripsOf((tx) => job.cancel(id, { tx })),
  }
  await app.close()
  await base.close()
  return { most: Math.max(...Object.values(trips)), ...trips }
}

export const appStart: Part = {
  name: 'app-start',
  async open(lab): Promise<OpenPart> {
    buildForwarder()
    const worker = await buildAppWorker()
    const trips = 'round trips'
    return {
      cases: [
        {
          id: 'app-import',
          title: `importing the built \`millrace/app\` on Node ${process.versions.node.split('.')[0]}`,
          units: { ratio: 'times pg', afterDrizzle: 'times pg, after Drizzle', cpu: 'CPU ms', pg: 'CPU ms' },
          contestants: [{ name: 'Millrace', measure: measureImport }],
        },
        {
          id: 'app-worker',
          title: "what an app adds to a Worker's start, as Wrangler builds it",
          units: { ratio: 'times an empty Worker', added: 'CPU ms', empty: 'CPU ms' },
          contestants: [{ name: 'Millrace', measure: () => measureWorker(worker) }],
        },
        {
          id: 'app-transaction',
          title: "a write in a serverless app's own transaction",
          units: { most: trips, publish: trips, send: trips, signal: trips, cancel: trips },
          once: true,
          contestants: [{ name: 'Millrace', measure: () => countTrips(lab) }],
        },
      ],
      close: async () => {},
    }
  },
}
