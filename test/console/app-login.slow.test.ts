import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { readPageFiles } from '../../scripts/page-files.mjs'
import type { App } from '../../src/app/entries/node-app.ts'
import { consoleFiles } from '../../src/runtime/edge/console-files.ts'
import { portalFiles } from '../../src/runtime/edge/portal-files.ts'
import { builtConsole } from '../../src/runtime/node/console/built-console.ts'
import { rootKey, useApps } from '../app/support/apps.ts'
import { appOfLoginRecipe, fromGitHub } from '../app/support/login.ts'
import { startReceiver } from '../support/receiver.ts'
import {
  button,
  closePages,
  expectAccessible,
  expectClean,
  hasBrowser,
  openPage,
  openProfile,
  startBrowser,
  timeout,
} from './support/browser.ts'

describe.runIf(hasBrowser)('the recipe "Use your own login"', { timeout }, () => {
  const apps = useApps()
  let browser: Browser
  let server: Server
  let app: App
  let port: number
  /** The writes that have reached the app. */
  let writes: { cookie: string | null; status: number }[]
  // Chromium itself resolves the names below localhost to this machine
  const at = (name: string, path: string): string => `http://${name}.shop.localhost:${port}${path}`

  async function serve(request: Request): Promise<Response> {
    if (!new URL(request.url).pathname.startsWith('/millrace'))
      return new Response('<title>A page</title>', { headers: { 'content-type': 'text/html' } })
    const response = await app.fetch(request)
    const { method, headers } = request
    if (method === 'POST') writes.push({ cookie: headers.get('cookie'), status: response.status })
    // as an app does that trusts its subdomains
    response.headers.set('access-control-allow-origin', at('blog', ''))
    response.headers.set('access-control-allow-credentials', 'true')
    return response
  }

  beforeAll(async () => {
    const built = readPageFiles((await builtConsole(() => {}))!)
    Object.assign(consoleFiles, built.console)
    Object.assign(portalFiles, built.portal)
    server = createServer(getRequestListener(serve, { overrideGlobalObjects: false }))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    port = (server.address() as AddressInfo).port
    browser = await startBrowser()
  }, timeout)
  beforeEach(async () => {
    app = await appOfLoginRecipe(apps.create)
    writes = []
  })
  afterEach(closePages)
  afterAll(async () => {
    for (const built of [portalFiles, consoleFiles]) Object.assign(built, { headers: {}, files: {} })
    await browser.close()
    server.close().closeAllConnections()
  })

  async function openAs(role: string): Promise<Page> {
    const profile = await openProfile(browser)
    await profile.addCookies([{ name: 'role', value: role, url: at('app', '/'), sameSite: 'Lax' }])
    return openPage(profile)
  }

  it('an admin works in the console without a key, until the app logs them out', async () => {
    const { id } = await app.store.keys.create({ name: 'an old key', scopes: ['read'] })
    const page = await openAs('admin')
    await page.goto(at('app', '/millrace/start'))
    await page.getByRole('link', { name: 'Use my own URL' }).waitFor()
    await expectAccessible(page)
    await page.getByRole('link', { name: 'API keys' }).click()
    await page.getByText('an old key').first().waitFor()
    expect(await button(page, 'Log out').count()).toBe(0)
    const revoke = async (url: string): Promise<number> => (await fetch(url, { method: 'DELETE' })).status
    expect(await page.evaluate(revoke, `/millrace/v1/keys/${id}`)).toBe(204)

    await page.context().clearCookies()
    await page.getByText('Log in to your app').waitFor()
    await page.getByLabel('API key').fill(rootKey)
    await button(page, 'Log in').click()
    await button(page, 'Log out').waitFor()
    expectClean(page)
  })

  it('support staff get from the key of an order to its attempts, and can change nothing', async () => {
    const receiver = await startReceiver()
    onTestFinished(() => receiver.close())
    receiver.answerNext({ status: 504 })
    const { webhooks } = app.store
    const { id } = await webhooks.create({ stream: 'sales', url: `${receiver.url}/erp`, scheduleMs: [0, 1] })
    const { offset } = await app.store.stream('sales').publish({ type: 'sold', key: 'order_1042', data: 1 })
    await app.start()
    await expect.poll(() => webhooks.delivery(id, offset)).toMatchObject({ state: 'delivered', attempts: 2 })
    const page = await openAs('support')
    await page.goto(at('app', '/millrace/search?q=1042'))
    await page.getByText('Needed a retry').waitFor()
    await page.getByRole('link', { name: /erp/ }).click()
    await page.getByText('It was sent more than once.').waitFor()
    await page.getByText('Response 504').waitFor()
    await button(page, 'Send again').click()
    await page.getByText('Nothing was changed: your login may not do this').waitFor()
    expect(writes).toEqual([{ cookie: 'role=support', status: 401 }])
    expectClean(page)
  })

  it('a login with only `read` sees events, and is told that it lacks the rest', async () => {
    app = apps.create({ authorize: () => ({ scopes: ['read'] }) })
    await app.store.stream('orders').publish({ type: 'order.placed', data: 1 })
    const page = await openAs('support')
    await page.goto(at('app', '/millrace/streams/orders'))
    await page.getByText('order.placed').first().click()
    await page.getByText('Deliveries are hidden, because your login lacks the scope “manage”.').waitFor()
    await page.getByText('The search and some pages are hidden').waitFor()
    await page.goto(at('app', '/millrace/sources'))
    await page.getByText('Your login does not have access to this').waitFor()
    expect(writes).toEqual([])
  })

  it("a page on a neighbouring subdomain can neither write nor read with an admin's cookie", async () => {
    const page = await openAs('admin')
    await page.goto(at('blog', '/'))
    const read = await page.evaluate(
      async (url) => {
        const body = new Blob([JSON.stringify({ stream: 'stolen', url: 'https://example.com/' })])
        await fetch(url, { method: 'POST', body, mode: 'no-cors', credentials: 'include' })
        return (await fetch(url, { credentials: 'include' })).status
      },
      at('app', '/millrace/v1/webhooks'),
    )
    expect({ read, writes }).toEqual({ read: 403, writes: [{ cookie: 'role=admin', status: 403 }] })
    const { headers } = await app.fetch(new Request(at('app', '/millrace')))
    expect(headers.get('content-security-policy')).toContain("frame-ancestors 'none'")
  })

  it('a portal shows its own customer to that customer and to an admin, and a broken link shows nothing', async () => {
    for (const tenant of ['acme', 'globex'])
      await app.store.webhooks.create({ stream: 'orders', tenant, url: `https://${tenant}.example.com/` })
    const { url } = await app.portalLink('acme', { stream: 'orders', language: 'en' })
    for (const role of ['customer', 'admin']) {
      const page = await openAs(role)
      await page.goto(at('app', url))
      await page.getByText('acme.example.com').first().waitFor()
      expect(await page.getByText('globex').count()).toBe(0)
      expectClean(page)
    }
    const page = await openAs('admin')
    for (const [token, words] of Object.entries({ '': /have your link/, 'eyJh.eyJz.c2ln': /expired/i })) {
      await page.goto('about:blank')
      await page.goto(at('app', `/millrace/portal#token=${token}`))
      await page.getByText(words).first().waitFor()
    }
  })

  it('a provider needs no login', async () => {
    const github = app.source('github', { provider: 'github', secret: 'right' })
    const answer = await fetch(`http://127.0.0.1:${port}/millrace/in/github`, fromGitHub('right'))
    expect(answer.ok).toBe(true)
    expect((await github.search()).events).toMatchObject([{ type: 'push' }])
  })
})
