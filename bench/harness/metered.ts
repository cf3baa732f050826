// The priced app on each platform, with the meters that the platform bills by.
import { setTimeout as delay } from 'node:timers/promises'
import { serverless } from '../../src/app/adapters/node-serverless.ts'
import { defineApp } from '../../src/app/entries/node-app.ts'
import { createNeonGateway } from '../../src/postgres/gateway/neon-gateway.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { startWorkerd, withObjects } from '../../test/runtime/workerd/support/workerd.ts'
import { declarePriced } from '../priced-app.ts'
import { addDistance } from './distance.ts'
import { workerdCpuMs } from './workerd-cpu.ts'
import { withKey } from '../../test/support/encryption.ts'

/** Totals since the start, without the requests of the app's users. */
export interface Meters {
  /** How much work is under way. */
  active: number
  /** Of functions, or requests and alarms of objects. */
  invocations: number
  durationMs: number
  /** Of the queue, or rows that objects write. */
  operations: number
  cpuMs: number
}

export interface Metered {
  fetch(path: string): Promise<Response>
  read(): Promise<Meters>
  close(): Promise<void>
}

/** How far away the database is. */
const roundTripMs = 20
const settings = {
  ...withKey,
  MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  MILLRACE_ROOT_KEY: 'a-root-key-for-the-bench',
}
/** As a page's `EventSource` sends them. The app's own routes ignore them. */
const headers = { accept: 'text/event-stream' }
/** Vercel Queues: send, notify, receive and delete. */
const operationsPerWake = 4

/** One instance of Node functions, with an imitation of a queue. Each wake is an invocation. */
export async function startMeteredFunctions(databaseUrl: string): Promise<Metered> {
  const url = new URL(databaseUrl)
  const distance = await addDistance(Number(url.port), roundTripMs)
  url.port = String(distance.port)
  const counts = { active: 0, invocations: 0, durationMs: 0, operations: 0 }
  const timers: NodeJS.Timeout[] = []
  async function timed<T>(work: Promise<T>): Promise<T> {
    const startedAt = performance.now()
    counts.active++
    try {
      return await work
    } finally {
      counts.active--
      counts.durationMs += performance.now() - startedAt
    }
  }
  async function send(wake: unknown, { delaySeconds = 0 } = {}): Promise<void> {
    counts.invocations++
    counts.operations += operationsPerWake
    timers.push(setTimeout(() => void timed(consume([wake], 290_000)), delaySeconds * 1000 + roundTripMs))
    await delay(roundTripMs)
  }
  const app = defineApp({ databaseUrl: url.href, env: settings, log: silentLog })
  const routes = declarePriced(app)
  const { consume } = serverless(app, { waitUntil: (work) => void timed(work), queue: { send } })
  return {
    fetch(path) {
      const request = new Request(`http://app${path}`, { headers })
      // a write keeps the user's function busy, too
      return path.startsWith('/millrace/') ? app.fetch(request) : timed(routes(request))
    },
    async read() {
      const { user, system } = process.cpuUsage()
      return { ...counts, cpuMs: (user + system) / 1000 }
    },
    async close() {
      timers.forEach(clearTimeout)
      await app.close()
      distance.close()
    },
  }
}

/** A Worker with Durable Objects in Miniflare. Needs Linux. */
export async function startMeteredWorker(databaseUrl: string): Promise<Metered> {
  const gateway = await createNeonGateway({ connectionString: databaseUrl, log: silentLog })
  const distance = await addDistance(gateway.port, roundTripMs)
  const workerd = await startWorkerd({
    entry: 'bench/priced-worker.ts',
    name: 'app',
    options: withObjects,
    bindings: { ...settings, DATABASE_URL: databaseUrl, MILLRACE_NEON_GATEWAY: `127.0.0.1:${distance.port}` },
  })
  // without the header, the app takes workerd for a development server
  const fetch = (path: string): Promise<Response> =>
    workerd.fetch(new Request(`http://app${path}`, { headers: { ...headers, 'cf-ray': '1' } }))
  return {
    fetch,
    read: async () => ({
      ...((await (await fetch('/counts')).json()) as Meters),
      cpuMs: await workerdCpuMs(),
    }),
    async close() {
      await workerd.close()
      distance.close()
      await gateway.close()
    },
  }
}
