import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server, type ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { getRequestListener } from '@hono/node-server'
import { build } from 'esbuild'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { defineApp } from '../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import {
  button,
  closePages,
  expectClean,
  hasBrowser,
  openPage,
  openProfile,
  startBrowser,
  timeout,
} from '../../console/support/browser.ts'
import { runProgram } from '../../project/package/support/programs.ts'
import { compiled } from '../../support/compiled.ts'
import { freePort } from '../../support/free-port.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import type { Panel } from './support/panels.tsx'

function declareApp(databaseUrl: string) {
  const app = defineApp({ log: silentLog, env: { DATABASE_URL: databaseUrl, MILLRACE_ROOT_KEY: rootKey } })
  const review = app.job('review', { input: z.string() }, async ({ data, step, emit }) => {
    await step.run('draft', () => emit(data))
    await step.waitFor('approval', { timeoutMs: 3_600_000 })
    await step.run('send', () => emit('sent'))
    return 'done'
  })
  const count = app.job('count', { input: z.number() }, async ({ data, step, emit }) => {
    await step.run('count', () => Promise.all(Array.from({ length: data }, () => emit('x'))).then(() => {}))
    await step.waitFor('end')
  })
  return { app, review, count, orders: app.stream('orders') }
}

describe.runIf(hasBrowser)('in Chromium', { timeout }, () => {
  let browser: Browser
  let folder: string
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'millrace-react-'))
    browser = await startBrowser()
  }, timeout)
  afterEach(closePages)
  afterAll(async () => {
    await browser.close()
    rmSync(folder, { recursive: true, force: true })
  })

  /** React 18 can't be installed beside the console's, because its packages are each other's peers. */
  async function installReact18(): Promise<Record<string, string>> {
    writeFileSync(join(folder, 'package.json'), '{ "private": true }')
    await runProgram(folder, ['npm', 'install', '--ignore-scripts', 'react@18.3.1', 'react-dom@18.3.1'])
    return Object.fromEntries(
      ['react', 'react-dom'].map((name) => [name, join(folder, 'node_modules', name)]),
    )
  }

  describe.each(extent(['19'], ['19', '18']))('the hooks, in the strict mode of React %s', (major) => {
    const apps = useApps()
    let declared: ReturnType<typeof declareApp>
    let server: Server
    let page: Page
    /** The requests to Millrace that haven't ended, and the addresses of all that the page has sent. */
    const open = new Set<ServerResponse>()
    const requested: string[] = []
    /** What `/token` answers. */
    let nextToken = ''
    /** The page's tokens that count as expired, and whether requests for runs hang. */
    const faults = { expired: new Set<string>(), hangs: false }

    beforeAll(async () => {
      const options = { bundle: true, alias: major === '18' ? await installReact18() : {} }
      const outfile = join(folder, `server-${major}.cjs`)
      const [{ outputFiles }] = await Promise.all([
        build({ ...options, entryPoints: ['test/client/react/support/in-browser.ts'], write: false }),
        build({
          ...options,
          entryPoints: ['test/client/react/support/on-server.ts'],
          platform: 'node',
          outfile,
        }),
      ])
      const { render } = createRequire(import.meta.url)(outfile) as { render(panel: Panel): string }
      declared = declareApp(apps.url())
      await declared.app.start()
      server = createServer(
        getRequestListener((request) => serve(request, render, outputFiles[0]!.text), {
          overrideGlobalObjects: false,
        }),
      )
      server.on('request', ({ url = '' }, response) => {
        if (url.startsWith('/millrace')) open.add(response.on('close', () => open.delete(response)))
      })
      await once(server.listen(0, '127.0.0.1'), 'listening')
    }, timeout)
    afterEach(() => expectClean(page))
    afterAll(async () => {
      server.close().closeAllConnections()
      await declared.app.close()
    })

    async function serve(
      request: Request,
      render: (panel: Panel) => string,
      script: string,
    ): Promise<Response> {
      const { pathname, searchParams } = new URL(request.url)
      const token = request.headers.get('authorization')?.slice('Bearer '.length) ?? searchParams.get('token')
      if (faults.expired.has(token ?? ''))
        return declared.app.fetch(new Request(new URL(pathname, request.url)))
      if (faults.hangs && pathname === '/millrace/v1/run') return new Promise(() => {})
      if (pathname.startsWith('/millrace')) return declared.app.fetch(request)
      if (pathname === '/token') return new Response(nextToken)
      if (pathname === '/page.js') return new Response(script)
      const panel = searchParams.get('panel')
      if (panel === null) return new Response(null, { status: 404 })
      const html = `<!doctype html><div id="root" data-panel='${panel}'>${render(JSON.parse(panel))}</div>`
      return new Response(`${html}<script src="/page.js"></script>`, {
        headers: { 'content-type': 'text/html' },
      })
    }

    /** Opens a page that the server has rendered, and returns its HTML. */
    async function visit(panel: Panel): Promise<string> {
      page = await openPage(await openProfile(browser))
      requested.length = 0
      page.on('request', (request) => void requested.push(new URL(request.url()).pathname))
      const query = new URLSearchParams({ panel: JSON.stringify(panel) })
      const response = await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/?${query}`)
      await page.waitForFunction(() => controls.rendered.length > 0)
      expect(await page.evaluate(() => controls.version.split('.')[0])).toBe(major)
      return response!.text()
    }

    /** Renders the page again, and forgets what it has rendered before. */
    const show = (panel: Panel): Promise<void> =>
      page.evaluate((given) => {
        controls.rendered.length = 0
        controls.show(given)
      }, panel)
    const rendered = (): Promise<string[]> => page.evaluate(() => [...new Set(controls.rendered)])
    const expectShown = (text: string): Promise<void> =>
      expect.poll(() => page.locator('output').textContent()).toBe(text)
    const countOf = (path: string): number => requested.filter((one) => one === path).length
    const tokenOf = async (id: number, expiresInSeconds = 3600): Promise<string> =>
      (await declared.review.token(id, { expiresInSeconds })).token
    const approve = (id: number): Promise<boolean> => declared.review.signal(id, 'approval')

    /** Starts a run, and waits until it waits for its approval. */
    async function waitingRun(draft: string): Promise<number> {
      const { id } = await declared.review.send(draft)
      await expect.poll(async () => (await declared.review.get(id))?.state).toBe('waiting')
      return id
    }

    /** Lets the page's next pause last forever. */
    async function pausePolls(): Promise<void> {
      await page.evaluate(() => Object.assign(controls.timers, { isPaused: true, held: 0 }))
      await page.waitForFunction(() => controls.timers.held > 0)
    }

    it('R19: useRun takes over from the server, and shows an approved run at once on refresh', async () => {
      const id = await waitingRun('draft')
      expect(await visit({ hook: 'run', token: await tokenOf(id) })).toContain('<output>no run</output>')
      await expectShown('waiting draft')
      await pausePolls()
      await approve(id)
      await expect.poll(async () => (await declared.review.get(id))?.state).toBe('succeeded')
      await expectShown('waiting draft')
      await button(page, 'Refresh').click()
      await expectShown('succeeded draft sent done')
    })

    it("useRun waits for a token, keeps its run through a renewal, and never shows one run for another's token", async () => {
      const [first, second] = [await waitingRun('first'), await waitingRun('second')]
      await visit({ hook: 'run' })
      await button(page, 'Refresh').click()
      expect(countOf('/millrace/v1/run')).toBe(0)
      const token = await tokenOf(first)
      await show({ hook: 'run', token })
      await expectShown('waiting first')

      faults.expired.add(token)
      await expectShown("waiting first can't follow the run: the token was refused")
      await show({ hook: 'run', token: await tokenOf(first, 7200) })
      await expectShown('waiting first')
      await approve(first)
      await expectShown('succeeded first sent done')
      expect((await rendered()).filter((text) => !text.includes('first'))).toEqual([])

      await show({ hook: 'run', token: await tokenOf(second) })
      await expectShown('waiting second')
      expect((await rendered()).join()).not.toContain('first')
      await show({ hook: 'run' })
      expect(await rendered()).toEqual(['no run'])
    })

    it('useRun calls a function that is new in each render only for a new token, and then the newest one', async () => {
      const [first, second] = [await waitingRun('first'), await waitingRun('second')]
      nextToken = await tokenOf(first)
      await visit({ hook: 'run', fetches: '/token?old' })
      await expectShown('waiting first')
      const calls = countOf('/token')
      await show({ hook: 'run', fetches: '/token?new' })
      await pausePolls()
      expect(countOf('/token')).toBe(calls)

      await page.evaluate(() => (controls.timers.isPaused = false))
      faults.expired.add(nextToken)
      nextToken = await tokenOf(second)
      await Promise.all([page.waitForRequest('**/token?new'), button(page, 'Refresh').click()])
      await expectShown('waiting second')
    })

    it('useRun aborts its request when it unmounts', async () => {
      const token = await tokenOf(await waitingRun('draft'))
      faults.hangs = true
      onTestFinished(() => void (faults.hangs = false))
      await visit({ hook: 'run' })
      await expect.poll(() => open.size).toBe(0)
      // the request's own time-out would end it too
      await page.evaluate(() => Object.assign(globalThis, { setTimeout: () => 0 }))
      await show({ hook: 'run', token })
      await expect.poll(() => open.size).toBe(1)
      await show({ hook: 'none' })
      await expect.poll(() => open.size).toBe(0)
    })

    it('useStream shows each event once through a lost connection and a renewal, starts over for another tenant, and closes', async () => {
      const { orders } = declared
      const publish = (tenant: string, data: string, type = 'placed') =>
        orders.publish({ type, tenant, data })
      const panelOf = async (tenant: string, expiresInSeconds = 3600): Promise<Panel> => ({
        ...{ hook: 'stream', after: 0, types: ['placed'] },
        token: (await orders.token({ tenant, expiresInSeconds })).token,
      })
      await publish('a', 'a1')
      await publish('a', 'other', 'paid')
      await publish('b', 'b1')
      expect(await visit({ hook: 'stream' })).toContain('<output>no events</output>')
      await show(await panelOf('a'))
      await expectShown('a1')

      await show(await panelOf('a', 7200))
      await publish('a', 'a2')
      await expectShown('a1 a2')
      expect(countOf('/millrace/v1/streams/orders/events')).toBe(1)
      for (const response of open) response.destroy()
      await publish('a', 'a3')
      await expectShown('a1 a2 a3')
      expect(await rendered()).toEqual(['a1', 'a1 a2', 'a1 a2 a3'])

      await show(await panelOf('b'))
      await expectShown('b1')
      expect(await rendered()).toEqual(['no events', 'b1'])
      await show({ hook: 'none' })
      await expect.poll(() => open.size).toBe(0)
    })

    it('useStream connects at once with a token that replaces an expired one, and misses nothing', async () => {
      const { orders } = declared
      const panelOf = async (expiresInSeconds: number): Promise<Panel> => ({
        ...{ hook: 'stream', after: 0, types: ['billed'] },
        token: (await orders.token({ allTenants: true, expiresInSeconds })).token,
      })
      const first = await panelOf(3000)
      await orders.publish({ type: 'billed', data: 'one' })
      await visit(first)
      await expectShown('one')
      faults.expired.add(first.token!)
      await page.evaluate(() => Object.assign(controls.timers, { isPaused: true }))
      for (const response of open) response.destroy()
      await page.waitForFunction(() => controls.timers.held > 0)
      await orders.publish({ type: 'billed', data: 'two' })
      await show(await panelOf(6000))
      await expectShown('one two')
    })

    it('useStream keeps one connection while its function and its types are new in each render', async () => {
      const { orders } = declared
      const { offset } = await orders.publish({ type: 'shipped', data: 'before' })
      nextToken = (await orders.token({ allTenants: true })).token
      await visit({ hook: 'stream', fetches: '/token', after: offset, types: ['shipped'] })
      await orders.publish({ type: 'shipped', data: 'one' })
      await expectShown('one')
      await orders.publish({ type: 'shipped', data: 'two' })
      await expectShown('one two')
      expect(countOf('/millrace/v1/streams/orders/events')).toBe(1)
    })

    it.runIf(major === '19')(
      'useStream rests in a hidden Activity, and goes on after its last event',
      async () => {
        const { orders } = declared
        const panel: Panel = {
          hook: 'stream',
          token: (await orders.token({ allTenants: true })).token,
          after: 0,
          types: ['packed'],
        }
        await orders.publish({ type: 'packed', data: 'one' })
        await visit({ ...panel, mode: 'visible' })
        await expectShown('one')
        await show({ ...panel, mode: 'hidden' })
        await expect.poll(() => open.size).toBe(0)
        await orders.publish({ type: 'packed', data: 'two' })
        await show({ ...panel, mode: 'visible' })
        await expectShown('one two')
      },
    )

    it.runIf(major === '19')(
      'useStream misses nothing in an Activity that is hidden before its first event',
      async () => {
        const { orders } = declared
        const panel: Panel = { hook: 'stream', token: (await orders.token({ tenant: 'c' })).token }
        await visit({ hook: 'stream', mode: 'visible' })
        await page.evaluate(() => {
          globalThis.EventSource = class extends EventSource {
            constructor(url: string | URL) {
              super(url)
              this.addEventListener('position', () => (document.title = 'connected'))
            }
          }
        })
        await show({ ...panel, mode: 'visible' })
        await expect.poll(() => page.title()).toBe('connected')
        await show({ ...panel, mode: 'hidden' })
        await expect.poll(() => open.size).toBe(0)
        await orders.publish({ type: 'packed', tenant: 'c', data: 'one' })
        await show({ ...panel, mode: 'visible' })
        await expectShown('one')
      },
    )

    it.runIf(major === '19')('useRun keeps a long output when its Activity is shown again', async () => {
      const { id } = await declared.count.send(1001)
      const panel: Panel = { hook: 'run', token: (await declared.count.token(id)).token }
      const chunks = Array(1001).fill('x').join(' ')
      await visit({ ...panel, mode: 'visible' })
      await expectShown(`waiting ${chunks}`)
      await show({ ...panel, mode: 'hidden' })
      await declared.count.signal(id, 'end')
      await show({ ...panel, mode: 'visible' })
      await expectShown(`succeeded ${chunks}`)
      expect((await rendered()).filter((text) => !text.includes(chunks)).map(({ length }) => length)).toEqual(
        [],
      )
    })
  })

  it("R19: the example's useChat shows each answer once, through reloads and a killed server", async () => {
    const [database, port] = await Promise.all([
      createMigratedDatabase(),
      freePort(),
      build({
        ...{ entryPoints: ['examples/use-chat/page.tsx'], outfile: join(folder, 'page.js') },
        ...{ bundle: true, format: 'esm' },
      }),
    ])
    let server: ChildProcess | undefined
    onTestFinished(async () => {
      server?.kill('SIGKILL')
      await database.drop()
    })
    async function start(SENTENCES: string): Promise<void> {
      const settings = {
        DATABASE_URL: database.url,
        MILLRACE_ROOT_KEY: rootKey,
        PORT: String(port),
        SENTENCES,
      }
      const env = { ...process.env, ...settings }
      server = spawn(process.execPath, [compiled('examples/use-chat/server.ts')], { cwd: folder, env })
      let said = ''
      for (const output of [server.stdout!, server.stderr!])
        output.on('data', (text) => (said += String(text)))
      await expect.poll(() => said, { timeout: 120_000 }).toContain('open http')
    }
    const page = await openPage(await openProfile(browser))
    const messages = (): Promise<string[]> => page.locator('.user, .assistant').allTextContents()
    const lastAnswer = async (): Promise<string> => (await messages())[1] ?? ''
    async function ask(question: string): Promise<void> {
      await page.getByLabel('Question').fill(question)
      await button(page, 'Ask').click()
    }
    async function expectChat(...expected: unknown[]): Promise<void> {
      await expect.poll(messages).toEqual(expected)
      await expect.poll(() => page.getByRole('status').textContent()).toBe('ready')
    }

    // this one would write for twenty minutes
    await start('5000')
    await page.goto(`http://127.0.0.1:${port}`)
    await ask('What is a millrace?')
    await expect.poll(lastAnswer).toContain('channel')
    const before = await lastAnswer()
    await page.reload()
    await expect.poll(async () => (await lastAnswer()).length).toBeGreaterThan(before.length)
    expect((await lastAnswer()).slice(0, before.length)).toBe(before)

    server!.kill('SIGKILL')
    await once(server!, 'exit')
    await start('1')
    const whole = expect.stringMatching(
      /^Draft \w{8}: A millrace is the channel that carries water to a mill wheel. $/,
    )
    await expectChat('What is a millrace?', whole)
    expect(await lastAnswer()).not.toContain(before.slice(0, 'Draft 12345678'.length))

    await ask('Again?')
    await expectChat('What is a millrace?', await lastAnswer(), 'Again?', whole)
    const all = await messages()
    await page.reload()
    await expectChat(...all)
    expectClean(page)
  })
})
