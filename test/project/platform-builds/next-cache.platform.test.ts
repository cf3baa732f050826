import { once } from 'node:events'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createMillrace } from '../../../src/millrace.ts'
import { runProgram, startProgram } from '../package/support/programs.ts'
import { startApiServer } from '../../support/api-server.ts'
import { overNeon } from '../../support/database-routes.ts'
import { freePort } from '../../support/free-port.ts'
import { freshProject } from './support/fresh-project.ts'

/** There is one for each value of `fetchCache`. */
const routes = {
  'force-dynamic': 'GET',
  'default-cache-get': 'GET',
  'default-cache-post': 'POST',
  'force-cache': 'POST',
  'only-cache': 'POST',
  auto: 'POST',
  'default-no-store': 'POST',
  'only-no-store': 'POST',
  'force-no-store': 'POST',
}

/** Starts a server that answers with the number of requests so far, and returns its address. */
async function startCounter(): Promise<string> {
  let count = 0
  const server = createServer((_request, response) => response.end(String(++count)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Builds the app in `folder` while the stream `orders` has one event, publishes a second one, and starts the app. */
async function buildAndStart(cwd: string, folder: string, isWrapped: boolean) {
  const api = await startApiServer()
  onTestFinished(() => api.close())
  const store = createMillrace({ db: api.db })
  const env = {
    ...(await overNeon(api.databaseUrl)),
    API_URL: api.url,
    API_KEY: api.rootKey,
    COUNTER_URL: await startCounter(),
    PORT: String(await freePort()),
    WRAP_FETCH: isWrapped ? 'yes' : '',
  }
  rmSync(join(cwd, folder, '.next/cache/fetch-cache'), { recursive: true, force: true })
  await store.stream('orders').publish({ type: 'placed', data: 1 })
  await runProgram(cwd, ['npx', 'next', 'build', folder], env)
  await store.stream('orders').publish({ type: 'placed', data: 2 })
  await startProgram(cwd, ['npx', 'next', 'start', folder, '-H', '127.0.0.1'], env, 'Ready')
  const ask = async (path: string, method = 'GET'): Promise<string> =>
    (await fetch(`http://127.0.0.1:${env.PORT}/${path}`, { method })).text()
  const ordersOn = async (path: string) => /orders: [\d, ]+/.exec(await ask(path))?.[0]
  return { store, ask, ordersOn }
}

describe.each([15, 16])('the data cache of Next.js %i', (major) => {
  let cwd: string
  beforeAll(async () => {
    cwd = await freshProject('next-cache', {}, `next-cache-${major}`)
    if (major === 15) await runProgram(cwd, ['npm', 'install', '--ignore-scripts', 'next@15.5.31'])
  })

  it.each(['without', 'with'])(
    "%s a wrapper around `fetch`, answers none of Millrace's requests, and each page stays static or dynamic",
    async (wrapper) => {
      const isWrapped = wrapper === 'with'
      const { store, ask, ordersOn } = await buildAndStart(cwd, '.', isWrapped)

      for (const [route, method] of Object.entries(routes)) {
        const reads: Record<string, number>[] = []
        for (let sent = 0; sent < 3; sent++) reads.push(JSON.parse(await ask(route, method)))
        const found: Record<string, string> = {}
        for (const way of Object.keys(reads[0]!)) {
          const { events } = await store.stream(`${route}.${way}`).read()
          found[way] = `stored ${events.length}, read ${reads.map((read) => read[way]).join(' ')}`
        }
        const wanted = Object.fromEntries(Object.keys(found).map((way) => [way, 'stored 3, read 1 2 3']))
        expect.soft(found, route).toEqual(wanted)
        expect.soft((await store.queue(route).stats()).ready, `messages of ${route}`).toBe(3)
      }

      expect.soft(await ordersOn('static')).toBe('orders: 1, 1')
      expect.soft(await ordersOn('no-store')).toBe('orders: 2, 2')
      expect.soft(await ordersOn('no-store-client')).toBe('orders: 2')
      expect.soft(await ordersOn('no-store-app')).toBe('orders: 2')

      const folder = join(cwd, '.next/cache/fetch-cache')
      const countFiles = (): number => (existsSync(folder) ? readdirSync(folder).length : 0)
      const before = countFiles()
      // behind the wrapper, the files prove that only the requests' uniqueness was at work
      expect.soft(before > 0, 'has stored responses').toBe(isWrapped)
      // the app's own `fetch` keeps its cache
      expect(await ask('own-fetch', 'POST')).toBe('1')
      await expect.poll(countFiles).toBeGreaterThan(before)
      expect(await ask('own-fetch', 'POST')).toBe('1')
    },
  )

  it.runIf(major >= 16)('with `cacheComponents`, a read in `Suspense` runs for each request', async () => {
    const { ordersOn } = await buildAndStart(cwd, 'cache-components', false)
    expect(await ordersOn('')).toBe('orders: 2, 2')
  })
})
