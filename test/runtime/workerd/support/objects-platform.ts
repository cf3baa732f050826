import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { createMillrace } from '../../../../src/millrace.ts'
import { systemClock } from '../../../../src/base/ports/system-ports.ts'
import { DrivenEndpoints, urlOf } from '../../edge/support/driven-endpoints.ts'
import { rootKey, type DrivenPlatform } from '../../edge/support/driven-platform.ts'
import type { Activity } from './objects-worker.ts'
import { startWorkerd, withObjects } from './workerd.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'

/** What a load needs of a platform, in driven or in real time. */
export interface LoadedPlatform extends Pick<
  DrivenPlatform,
  'endpoints' | 'store' | 'webhook' | 'target' | 'advance' | 'now' | 'sql'
> {
  time: { clock: { date(): Date } }
}

/** `objects-worker.ts` in workerd, with real objects, real alarms and real time. */
export interface ObjectsPlatform extends LoadedPlatform {
  /** Answers wait for this, too. */
  hold: (to: string) => Promise<void> | undefined
  /** A request to the Worker, as from the internet. */
  fetch: typeof fetch
  activity(): Promise<Activity>
  /** @param sender of an arrival, or `scheduler` @returns whether it was still running */
  kill(sender: string): Promise<boolean>
  /** Ends workerd, and starts it again with the objects' storage. Like a deploy, this resets them all. */
  restart(): Promise<void>
  close(): Promise<void>
}

/** @param url of a migrated database */
export async function startObjectsPlatform(url: string): Promise<ObjectsPlatform> {
  const endpoints = new DrivenEndpoints(systemClock)
  const server = await serve(endpoints, (to) => platform.hold(to))
  const objectsFolder = await mkdtemp(join(tmpdir(), 'millrace-objects-'))
  const bindings = {
    ...{ DATABASE_URL: url, MILLRACE_ROOT_KEY: rootKey },
    ENDPOINTS: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  }
  const entry = 'test/runtime/workerd/support/objects-worker.ts'
  const start = () => startWorkerd({ entry, name: 'shop', bindings, objectsFolder, options: withObjects })
  let workerd = await start()
  const call: typeof fetch = (address, init) => {
    const request = new Request(address, init)
    request.headers.set('cf-ray', '1')
    return workerd.fetch(request)
  }
  const ask = async <T>(path: string): Promise<T> => (await call(`http://worker${path}`)).json() as Promise<T>
  const db = createNodePostgresDb({ url, applicationName: 'test' })
  const wakes: Promise<unknown>[] = []
  const store = createMillrace({ db, deliver: () => void wakes.push(ask('/wake')) })
  const platform: ObjectsPlatform = {
    ...{ endpoints, store, fetch: call, time: { clock: systemClock } },
    get now() {
      return systemClock.now()
    },
    hold: () => undefined,
    advance: (ms) => delay(ms),
    sql: async (statement) => (await db.drizzle.execute(sql.raw(statement))).rows as never,
    webhook: (name, input) =>
      store.webhooks.create(
        orAllTenants({
          stream: 'orders',
          url: urlOf(name),
          from: 'start',
          jitterPercent: 0,
          ...input,
        }),
      ),
    async target(name, timeoutMs = 10_000, change = {}) {
      await store.queue(name).configure({ ...change, target: { url: urlOf(name), timeoutMs } })
      return store.queue(name)
    },
    activity: () => ask('/activity'),
    kill: (sender) => ask(`/kill?${new URLSearchParams({ sender })}`),
    async restart() {
      await Promise.all(wakes)
      await workerd.close()
      workerd = await start()
    },
    async close() {
      await Promise.allSettled(wakes)
      await store.close()
      await workerd.close()
      server.close().closeAllConnections()
      await rm(objectsFolder, { recursive: true })
    },
  }
  return platform
}

/** The Worker sends all its requests here, and names their address in a header. */
async function serve(endpoints: DrivenEndpoints, hold: ObjectsPlatform['hold']): Promise<Server> {
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const headers = request.headers as Record<string, string>
    const left = new AbortController()
    response.once('close', () => left.abort())
    try {
      const init = { headers, body: await text(request), signal: left.signal }
      // no fragment reaches a server
      const url = headers['x-to']!.split('#')[0]!
      const answer = await endpoints.fetch(headers['x-sender']!, url, init)
      await hold(new URL(url).hostname.split('.')[0]!)
      response.writeHead(answer.status, Object.fromEntries(answer.headers)).end()
    } catch {
      response.destroy()
    }
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}
