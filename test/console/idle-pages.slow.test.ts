import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { getRequestListener } from '@hono/node-server'
import { build } from 'esbuild'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { readPageFiles } from '../../scripts/page-files.mjs'
import { serverless } from '../../src/app/adapters/node-serverless.ts'
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { consoleFiles } from '../../src/runtime/edge/console-files.ts'
import { portalFiles } from '../../src/runtime/edge/portal-files.ts'
import { builtConsole } from '../../src/runtime/node/console/built-console.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { rootKey, useApps } from '../app/support/apps.ts'
import { hasBrowser, timeout } from './support/browser.ts'
import { openWindow, type BrowserWindow, type Tab } from './support/window.ts'

const countPositions = `
  globalThis.positions = 0
  globalThis.EventSource = class extends EventSource {
    constructor(url) {
      super(url)
      this.addEventListener('position', () => positions++)
    }
  }`

/** Counts the page's requests. Its long timers only run when fire is called with at least their time. */
const driveTimers = `
  Object.assign(globalThis, { requests: 0, underWay: 0 })
  const real = { ...globalThis }
  globalThis.fetch = (...given) => (requests++, underWay++, real.fetch.apply(globalThis, given).finally(() => underWay--))
  const held = new Map()
  let last = 0
  for (const kind of ['Timeout', 'Interval']) {
    globalThis['set' + kind] = (run, ms, ...given) => {
      if (!(ms >= 5000)) return real['set' + kind].call(globalThis, run, ms, ...given)
      held.set(--last, { ms, kind, run: () => run(...given) })
      return last
    }
    globalThis['clear' + kind] = (id) => held.delete(id) || real['clear' + kind].call(globalThis, id)
  }
  globalThis.fire = (most) => {
    for (const [id, { ms, kind, run }] of [...held]) {
      if (ms > most || !held.has(id)) continue
      if (kind === 'Timeout') held.delete(id)
      run()
    }
  }`

describe.runIf(hasBrowser)('pages of a serverless app that nobody uses', { timeout }, () => {
  const apps = useApps()
  let window: BrowserWindow
  let server: Server
  let app: App
  let origin: string
  let script: string
  /** The addresses of the requests that haven't ended. */
  const open = new Map<object, string>()
  const waiting = (): string[] => [...open.values()].filter((url) => url.includes('/events?'))

  async function serve(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url)
    if (pathname.startsWith('/millrace')) return app.fetch(request)
    const [type, text] =
      pathname === '/live.js' ? ['javascript', script] : ['html', '<script src="/live.js"></script>']
    return new Response(text, { headers: { 'content-type': `text/${type}` } })
  }

  beforeAll(async () => {
    const built = readPageFiles((await builtConsole(() => {}))!)
    Object.assign(consoleFiles, built.console)
    Object.assign(portalFiles, built.portal)
    const entryPoints = [fileURLToPath(new URL('../../src/client/live.ts', import.meta.url))]
    script = (await build({ entryPoints, bundle: true, write: false, globalName: 'live' })).outputFiles[0]!
      .text
    server = createServer(getRequestListener(serve, { overrideGlobalObjects: false }))
    server.on('request', ({ url = '' }, response) => {
      open.set(response, url)
      response.on('close', () => open.delete(response))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    origin = `http://localhost:${(server.address() as AddressInfo).port}`
    window = await openWindow()
  }, timeout)
  beforeEach(() => {
    const env = {
      DATABASE_URL: apps.url(),
      MILLRACE_ROOT_KEY: rootKey,
      MILLRACE_PUBLIC_URL: `${origin}/millrace`,
    }
    app = defineApp({ log: silentLog, env, authorize: () => true })
    const work: Promise<unknown>[] = []
    serverless(app, { waitUntil: (promise) => void work.push(promise) })
    onTestFinished(() => Promise.allSettled(work).then(() => app.close()))
  })
  afterAll(async () => {
    for (const built of [portalFiles, consoleFiles]) Object.assign(built, { headers: {}, files: {} })
    await window.close()
    server.close().closeAllConnections()
  })

  async function visit(url: string, prelude?: string): Promise<Tab> {
    const tab = await window.open(url, prelude)
    onTestFinished(() => tab.close())
    return tab
  }
  const textOf = (tab: Tab) => expect.poll(() => tab.evaluate<string>('document.body.textContent'))

  it('S1: a hidden tab closes its event stream, and gets what it has missed when it is shown', async () => {
    const orders = app.stream('orders')
    const publish = (data: number, tenant = 'acme') => orders.publish({ type: 'placed', tenant, data })
    const { token } = await orders.token({ tenant: 'acme' })
    await publish(0)
    const tab = await visit(origin, countPositions)
    const follow = (name: string, more = '') =>
      tab.evaluate(`globalThis.${name} = []; void live.followStream({
        url: '/millrace', stream: 'orders', token: async () => '${token}', ${more}
        onEvent: ({ data }) => ${name}.push(data), onConnected: (is) => ${name}.push(is) })`)
    await follow('first')
    await expect.poll(() => tab.evaluate('first')).toEqual([true])
    await publish(1)
    await expect.poll(() => tab.evaluate('first')).toEqual([true, 1])
    await tab.show(false)
    await expect.poll(waiting).toEqual([])

    // one that starts in the hidden tab only asks where "now" is
    await follow('second')
    await expect.poll(() => tab.evaluate('positions')).toBe(2)
    await expect.poll(waiting).toEqual([])
    await follow('always', 'whileHidden: true,')
    await expect.poll(() => tab.evaluate('always')).toEqual([true])
    for (const [data, tenant] of [[2], [-1, 'other'], [3]] as const) await publish(data, tenant)
    await expect
      .poll(() => tab.evaluate('[first, second, always]'))
      .toEqual([[true, 1, false], [], [true, 2, 3]])
    expect(waiting()).toHaveLength(1)

    await tab.show(true)
    await publish(4)
    await expect
      .poll(() => tab.evaluate('[first, second, always]'))
      .toEqual([
        [true, 1, false, true, 2, 3, 4],
        [true, 2, 3, 4],
        [true, 2, 3, 4],
      ])
  })

  it("S1: the console's list of events does the same", async () => {
    const orders = app.stream('listed')
    await orders.publish({ type: 'type.before', data: 1 })
    const tab = await visit(`${origin}/millrace/streams/listed`)
    await textOf(tab).toContain('type.before')
    await expect.poll(() => waiting().join()).toContain('wait=')
    await tab.show(false)
    await expect.poll(waiting).toEqual([])
    await orders.publish({ type: 'type.meanwhile', data: 2 })
    await tab.show(true)
    await textOf(tab).toContain('type.meanwhile')
  })

  it.each([
    ['the console', 'Server is ready', 'Paused while idle', async () => `${origin}/millrace/keys`],
    [
      'the portal',
      'Endpoints',
      'Updates are paused',
      async () => (await app.portalLink('acme', { stream: 'orders', language: 'en' })).url,
    ],
  ])(
    '%s sends nothing while hidden, or after five minutes without input',
    async (_, ready, notice, urlOf) => {
      const tab = await visit(await urlOf(), driveTimers)
      /** Undefined if a request was under way, which the next one would have joined. */
      async function requestsAfter(ms: number): Promise<number | undefined> {
        const [before, underWay] = await tab.evaluate<number[]>(`[requests, underWay, fire(${ms})]`)
        return underWay === 0 ? (await tab.evaluate<number>('requests')) - before! : undefined
      }
      const requests = () => expect.poll(() => requestsAfter(60_000))
      await textOf(tab).toContain(ready)
      await requests().toBeGreaterThan(0)
      await tab.show(false)
      await requests().toBe(0)
      await tab.show(true)
      await requests().toBeGreaterThan(0)

      await expect.poll(() => tab.evaluate('fire(300_000), document.body.textContent')).toContain(notice)
      await requests().toBe(0)
      await tab.evaluate(`dispatchEvent(new KeyboardEvent('keydown'))`)
      await textOf(tab).not.toContain(notice)
      await requests().toBeGreaterThan(0)
    },
  )
})
