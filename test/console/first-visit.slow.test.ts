import { describe, expect, it } from 'vitest'
import { systemClock } from '../../src/base/ports/system-ports.ts'
import { loginLink } from '../../src/runtime/node/console/login-link.ts'
import {
  button,
  expectAccessible,
  expectClean,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { fillPortal } from './support/portal.ts'

let site: TestConsole

describe.skipIf(!hasBrowser)('a first visit to the console or the portal, in a browser', { timeout }, () => {
  useConsole((started) => void (site = started))

  it('leads from nothing to the first delivery in three clicks', async () => {
    const page = await openPage(await openProfile(site.browser))
    await page.goto(
      await loginLink({ port: Number(new URL(site.url).port), rootKey: site.rootKey }, systemClock),
    )
    await page.getByRole('heading', { name: 'See your first event arrive' }).waitFor()
    expect(page.url()).not.toContain('login')
    await expectAccessible(page)
    await button(page, 'Send to the built-in receiver').click()
    await button(page, 'Publish order.created').click()
    await page.getByText('Signature valid').waitFor()
    expect(await page.locator('article time').textContent()).not.toMatch(/^in /)
    await page.getByText('"order.created"', { exact: true }).waitFor()
    expectClean(page)
  })

  it('asks for a key, says when it is wrong, and goes on to the page that was asked for', async () => {
    const page = await openPage(await openProfile(site.browser))
    await page.goto(`${site.url}/streams?prefix=or`)
    await page.getByLabel('API key').fill('mr_key_wrong')
    await button(page, 'Log in').click()
    await page.getByText('This key isn’t valid here.').waitFor()
    await page.getByLabel('API key').fill(site.rootKey)
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: 'Streams' }).waitFor()
    expect(page.url()).toBe(`${site.url}/streams?prefix=or`)
    await button(page, 'Log out').click()
    await page.getByLabel('API key').waitFor()
    expectClean(page)
  })

  it('leads a customer from an address to a first delivery: types, secret, code, test, answer, once more', async () => {
    await fillPortal(site)
    const link = await site.client.createPortalLink({ tenant: 'acme', stream: 'events', language: 'en' })
    const page = await openPage(await openProfile(site.browser))
    await page.goto(link.url)
    await page.getByRole('heading', { level: 1 }).waitFor()
    expect(page.url()).not.toContain('token')
    const icon = await page.locator('link[rel=icon]').evaluate(async (link: HTMLLinkElement) => {
      const answer = await fetch(link.href)
      return answer.ok && answer.headers.get('content-type')
    })
    expect(icon).toContain('image/svg+xml')
    await page.getByRole('link', { name: 'Add endpoint' }).click()
    await page.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}/first`)
    await page.getByLabel('Only the types that I choose').check()
    await button(page, 'Add endpoint').click()
    await page.getByText('Choose at least one type.').waitFor()
    await page.getByRole('checkbox', { name: /order\.shipped/ }).check()
    await page.getByRole('listitem').filter({ hasText: 'order.shipped' }).getByText('Example').click()
    await page.getByText('"carrier"').waitFor()
    await button(page, 'Add endpoint').click()
    const secret = await page.getByText(/^whsec_/).textContent()
    await page.getByText('Python').click()
    await page.getByText('pip install standardwebhooks').waitFor()
    await page.getByRole('link', { name: 'Go to the endpoint' }).click()
    await button(page, 'Send test event').click()
    await page.getByRole('dialog').getByLabel('Event type').selectOption('order.shipped')
    await button(page, 'Send now').click()
    await page.getByText('It works: your server accepted the test event.').waitFor()
    const tested = site.world.receiver.requests.findLast(({ path }) => path === '/first')
    expect(JSON.parse(String(tested?.body))).toMatchObject({
      type: 'order.shipped',
      data: { carrier: 'DHL' },
    })
    await page.locator('header').getByText('order.shipped').waitFor() // the types of the endpoint
    const data = { id: 'o_9', note: secret?.slice(0, 3) }
    await site.client.stream('events').publish({ type: 'order.shipped', tenant: 'acme', data })
    await page.locator('summary').getByText('order.shipped').click()
    await page.getByText('"o_9"').waitFor()
    await page.getByText(/Response 200 after/).waitFor()
    const arrivals = () =>
      site.world.receiver.requests.filter(({ body }) => String(body).includes('o_9')).length
    const before = arrivals()
    await button(page, 'Send again').click()
    await expect.poll(arrivals).toBeGreaterThan(before)
    expectClean(page)
  })

  it('lets an operator find a delivery by its data, see what it waits for, and test with an example', async () => {
    const { client, world } = site
    const [stream, url] = ['parcels', `${world.receiver.url}/parcels`]
    world.receiver.answer({ status: 503 })
    await client.eventTypes.set(stream, 'sent', { example: { parcel: 'example' } })
    const { id } = await client.webhooks.create({ stream, url, scheduleMs: [0, 3_600_000] })
    const { offsets } = await client
      .stream(stream)
      .publishMany(['first', '<b>second'].map((parcel) => ({ type: 'sent', key: 'p1', data: { parcel } })))
    const page = await site.open(`/webhooks/${id}`)
    await page.getByRole('row', { name: '{"parcel":"<b>second"}' }).getByRole('link').click()
    await page
      .getByRole('dialog')
      .getByRole('link', { name: `event ${offsets[0]} (sent)` })
      .click()
    await page
      .getByRole('dialog', { name: `Event ${offsets[0]}` })
      .getByText('Response 503')
      .waitFor()
    await page.keyboard.press('Escape')
    await button(page, 'Send a test event').click()
    await page.getByLabel('Event type').selectOption('sent')
    await button(page, 'Send').click()
    await page.getByRole('dialog', { name: 'Test event' }).getByText('Response 503').waitFor()
    expect(String(world.receiver.requests.at(-1)?.body)).toContain('{"parcel":"example"}')
    expectClean(page)
  })
})
