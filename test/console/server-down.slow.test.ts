import type { Page } from 'playwright-core'
import { describe, expect, it, onTestFinished } from 'vitest'
import { systemClock } from '../../src/base/ports/system-ports.ts'
import { loginLink } from '../../src/runtime/node/console/login-link.ts'
import { extent } from '../support/extent.ts'
import { createTcpProxy, type TcpProxy } from '../support/tcp-proxy.ts'
import { expectClean, hasBrowser, loaded, openPage, openProfile, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

const warningIn = (page: Page) => page.getByText('The server is not responding').first()

async function portalPath(): Promise<string> {
  const { url } = await site.client.createPortalLink({ tenant: 'acme', stream: 'events', language: 'en' })
  return url.slice(site.url.length)
}

/** Opens a page through a proxy, and stops its clock. */
async function openThroughProxy(path: string, link?: string): Promise<{ page: Page; proxy: TcpProxy }> {
  const proxy = await createTcpProxy({ host: '127.0.0.1', port: Number(new URL(site.url).port) })
  const profile = await openProfile(site.browser)
  onTestFinished(() => profile.close().then(() => proxy.close()))
  const page = await openPage(profile)
  await page.clock.install()
  const { port } = proxy
  await page.goto(
    path.startsWith('/portal')
      ? `http://localhost:${port}${path}`
      : await loginLink({ port, rootKey: site.rootKey, page: path }, systemClock),
  )
  if (link !== undefined) {
    await page.getByRole('link', { name: link, exact: true }).click()
    await page.getByRole('heading', { name: link, exact: true }).waitFor()
  }
  await loaded(page)
  await page.clock.pauseAt((await page.evaluate(() => Date.now())) + 60_000)
  // the jump has made the page ask, and the outage must begin after the answers
  await page.waitForTimeout(500)
  return { page, proxy }
}

/** Lets the page's time pass until something holds. */
function passTimeUntil(page: Page, holds: () => Promise<boolean>): Promise<void> {
  return expect.poll(() => page.clock.runFor(1_000).then(holds), { timeout: 60_000 }).toBe(true)
}

describe.skipIf(!hasBrowser)('a page whose server is down', { timeout }, () => {
  useConsole(async (started) => {
    site = started
    await site.client.stream('events').publish({ type: 'paid', tenant: 'acme', data: 1 })
  })

  const outages = [
    ['the console', 'refuse', async () => '/streams', undefined],
    ['the console', 'blackhole', async () => '/streams', undefined],
    ['the portal', 'refuse', portalPath, undefined],
    ['the portal', 'blackhole', portalPath, undefined],
    ["the portal's form", 'blackhole', portalPath, 'Add endpoint'],
  ] as const
  // the short form has each page, and each kind of outage
  it.for(
    extent(
      outages.filter((_, at) => at !== 1 && at !== 2),
      [...outages],
    ),
  )('%s says so within 15 seconds, and recovers by itself (%s)', async ([, outage, pathOf, link]) => {
    const { page, proxy } = await openThroughProxy(await pathOf(), link)
    expect(await warningIn(page).count()).toBe(0)
    proxy[outage]()
    for (let second = 0; second < 15; second++) await page.clock.runFor(1_000)
    await warningIn(page).waitFor()
    proxy.heal()
    await passTimeUntil(page, () => warningIn(page).isHidden())
    expectClean(page)
  })

  it('the console says so if its very first request gets no answer, and opens once it does', async () => {
    const page = await site.open('/streams')
    await loaded(page)
    await page.clock.install()
    let answer: () => void
    const answered = new Promise<void>((resolve) => (answer = resolve))
    await page.route('**/v1/session', (route) => answered.then(() => route.fallback()))
    const asked = page.waitForRequest('**/v1/session')
    await page.reload()
    await asked
    await page.clock.runFor(9_000)
    await warningIn(page).waitFor()
    answer!()
    await page.getByRole('heading', { name: 'Streams', exact: true }).waitFor()
    expectClean(page)
  })

  it("the portal waits for the code of a view, instead of showing the browser's error page", async () => {
    const { page, proxy } = await openThroughProxy(await portalPath())
    proxy.refuse()
    await page.getByRole('link', { name: 'Event types' }).click()
    await passTimeUntil(page, () => warningIn(page).isVisible())
    proxy.heal()
    await page.clock.resume()
    await page.getByText('No event types listed yet').waitFor()
    expectClean(page)
  })
})
