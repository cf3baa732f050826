import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import type { NewPortalLink } from '../../src/base/api/token.ts'
import { createClient } from '../../src/client/client.ts'
import {
  button,
  expectClean,
  expectReadable,
  hasBrowser,
  loaded,
  openPage,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

/** Each tenant has a stream of its own name. */
async function linkFor(tenant: string, more?: Partial<NewPortalLink>): Promise<string> {
  return (await site.client.createPortalLink({ tenant, stream: tenant, language: 'en', ...more })).url
}

async function open(tenant: string, more?: Partial<NewPortalLink>): Promise<Page> {
  const viewport = { width: 380, height: 800 }
  const page = await openPage(
    await site.browser.newContext({ viewport, timezoneId: 'Asia/Tokyo', reducedMotion: 'reduce' }),
  )
  await page.goto(await linkFor(tenant, more))
  await loaded(page)
  return page
}

async function create(tenant: string, more: object = {}): Promise<string> {
  const url = `${site.world.receiver.url}/${tenant}`
  return (await site.client.webhooks.create({ stream: tenant, tenant, url, ...more })).id
}

async function publish(tenant: string, count: number, type = 'order.paid'): Promise<void> {
  const events = Array.from({ length: count }, (_, data) => ({ type, tenant, data }))
  await site.client.stream(tenant).publishMany(events)
}

async function expectFocus(page: Page): Promise<void> {
  await expect.poll(() => page.locator('main:focus, main :focus').count()).toBe(1)
}

describe.skipIf(!hasBrowser)('what a portal tells its customer', { timeout }, () => {
  useConsole((started) => void (site = started))

  it.for([
    [500, 'A 500 usually means', /proxy|50[234]/],
    [503, 'A 503 often comes from a proxy', /A 500|50[24]|52x/],
  ] as const)(
    'says since when and why an endpoint answers %i, on a phone',
    async ([status, said, unsaid]) => {
      const tenant = `down${status}`
      const { client, world } = site
      world.receiver.answer({ status })
      const id = await create(tenant, { scheduleMs: [0, 3_600_000] })
      await publish(tenant, 2)
      await expect.poll(() => client.webhooks.get(id)).toMatchObject({ retrying: 2 })
      await world.sql(`update millrace.events set published_at = '2020-03-04T05:06:07Z' where tenant = $1`, [
        tenant,
      ])
      const page = await open(tenant)
      await page.getByRole('link', { name: /server error · no success since .*\d:\d\d:\d\d/ }).click()
      const banner = page.getByRole('alert')
      await banner.getByText(said).waitFor()
      expect(await banner.locator('p').first().innerText()).not.toMatch(unsaid)
      const first = page.locator('summary').first()
      await first.getByText(/Mar 4, 2020, 2:06:07\sPM GMT\+9/).waitFor()
      const send = button(page, 'Send undelivered events (2)')
      const [sendAt, resendAt, firstAt] = await Promise.all(
        [send, button(page, 'Resend events'), first].map(async (one) => (await one.boundingBox())!.y),
      )
      expect(sendAt).toBeLessThan(resendAt!)
      expect(firstAt).toBeLessThan(700)
      world.receiver.answer({ status: 200 })
      await send.press('Enter')
      await banner.waitFor({ state: 'detached' })
      await expectFocus(page)
      expect((await first.boundingBox())!.y).toBeLessThan(500)
      await button(page, 'Health').press('Enter')
      await page.getByText('Typical time').waitFor()
      expectClean(page)
    },
  )

  it('shows each receipt with the URL that got the event, as the console does, and explains a missing one', async () => {
    const tenant = 'invoiced'
    const { client, world } = site
    world.receiver.answer({ status: 202 })
    const id = await create(tenant)
    const [oldUrl, newUrl] = [
      `${world.receiver.url}/${tenant}`,
      `${world.receiver.url}/${'moved'.repeat(12)}`,
    ]
    const send = async (type: string): Promise<number> =>
      (await client.stream(tenant).publish({ type, tenant, data: 1 })).offset
    const receiptsOf = async (offset: number) => (await client.webhooks.delivery(id, offset)).receipts
    const ancient = await send('invoice.ancient')
    await expect.poll(() => receiptsOf(ancient)).toHaveLength(1)
    await world.sql('delete from millrace.delivery_receipts where webhook_id = $1', [id])
    const offset = await send('invoice.sent')
    await expect.poll(() => receiptsOf(offset)).toHaveLength(1)
    await client.webhooks.update(id, { url: newUrl })
    await client.webhooks.retry(id, offset)
    await expect.poll(() => receiptsOf(offset)).toHaveLength(2)
    const times = (await receiptsOf(offset)).map(({ at }) => at)

    async function expectReceipts(page: Page, name: string): Promise<void> {
      const rows = page.getByRole('list', { name }).getByRole('listitem')
      await rows.nth(1).waitFor()
      for (const [index, url] of [oldUrl, newUrl].entries()) {
        expect(await rows.nth(index).innerText()).toMatch(new RegExp(`202[^]*${url}$`))
        expect(await rows.nth(index).locator('time').getAttribute('datetime')).toBe(times[index])
      }
      await expectReadable(page)
    }

    const portal = await open(tenant, { language: 'de' })
    await portal.getByRole('link', { name: 'moved' }).click()
    for (const type of ['invoice.sent', 'invoice.ancient'])
      await portal.locator('summary', { hasText: type }).click()
    await portal.getByText('bevor wir Zustellnachweise gespeichert haben').waitFor()
    await expectReceipts(portal, 'Zustellnachweise')
    expectClean(portal)

    const page = await site.open(`/webhooks/${id}`)
    await page.getByRole('row', { name: /invoice\.sent.*202 .*arrived 2 times/ }).waitFor()
    await page.getByRole('row', { name: /invoice\.ancient.*From before receipts/ }).waitFor()
    await page.getByRole('link', { name: 'invoice.sent' }).click()
    await expectReceipts(page, 'Receipts')
    await page.getByRole('link', { name: 'Show in the stream' }).click()
    await page.getByText(new RegExp(`^Response 202, .*, from ${oldUrl}$`)).waitFor()
    await page.goto(`${site.url}/webhooks/${id}?event=${ancient}`)
    await page.getByText('it was delivered before Millrace kept receipts').waitFor()
    expectClean(page)
  })

  it('says what a resend costs, shows its progress, and stops it without losing a new event', async () => {
    const tenant = 'resender'
    const { client, world } = site
    world.receiver.answer({ status: 200 })
    const id = await create(tenant)
    await publish(tenant, 300)
    await expect.poll(() => client.webhooks.get(id)).toMatchObject({ unread: 0 })
    await client.webhooks.update(id, { rateLimit: 1 })
    const page = await open(tenant)
    await page.getByRole('link', { name: tenant }).click()
    await button(page, 'Resend events').press('Enter')
    const dialog = page.getByRole('dialog')
    await dialog.getByText('Events to resend: 300.').waitFor()
    await dialog
      .getByText(
        /A new event waits for the resent events with its key\..* The resend takes about 5\sminutes\./,
      )
      .waitFor()
    await dialog.getByText('from before the endpoint was added').waitFor()
    await dialog.getByText('If your server drops ids that it already knows').waitFor()
    expect(await client.webhooks.get(id)).toMatchObject({ resend: null, unread: 0 })
    await expectReadable(page)
    await button(dialog, 'Send again').press('Enter')
    await page.getByText(/Events left: \d+ of 300\./).waitFor()
    await page.getByRole('progressbar').waitFor()
    await expectFocus(page)
    await expectReadable(page)

    const reader = await open(tenant, { readOnly: true })
    await reader.getByRole('link', { name: 'Resending events' }).click()
    await reader.getByRole('progressbar').waitFor()
    expect(await button(reader, /resend/i).count()).toBe(0)
    await reader.close()

    await publish(tenant, 1, 'order.new')
    await button(page, 'Stop resending').press('Enter')
    await page.getByText('The resend has stopped.').waitFor()
    await page.getByRole('progressbar').waitFor({ state: 'detached' })
    await expectFocus(page)
    await page.locator('summary', { hasText: 'order.new' }).getByText('Delivered').waitFor()
    expect((await client.webhooks.deliveries(id, { state: 'skipped' })).deliveries).toEqual([])
    await page.getByRole('link', { name: 'History' }).click()
    for (const entry of ['Resend started', 'Resend stopped']) await page.getByText(entry).waitFor()
    expectClean(page)
  })

  it('says that a count has stopped early, and gives no time without a pace', async () => {
    const tenant = 'large'
    await create(tenant, { ordering: 'stream' })
    const page = await open(tenant)
    await page.getByRole('link', { name: tenant }).click()
    for (const [waitMs, wait] of [
      [null, ''],
      [10_800_000, ' The resend takes more than 3 hours.'],
    ] as const) {
      const estimate = { count: 100_000, capped: true, waitMs }
      await page.route('**/seek', (route) => route.fulfill({ json: { offset: 0, waiting: 0, estimate } }))
      await button(page, 'Resend events').click()
      await page.getByText('Events to resend: 100,000+. Counting stopped early').waitFor()
      const warning = page.getByText('New events wait until the resend')
      // a number and its unit have a no-break space between them
      await expect
        .poll(async () => (await warning.innerText()).replaceAll(/\s/g, ' ').trim())
        .toBe(`New events wait until the resend has ended.${wait}`)
      await button(page, 'Cancel').click()
    }
  })

  it('says who changed the URL, and from where to where, behind fifty later edits', async () => {
    const tenant = 'audited'
    const id = await create(tenant)
    const [key] = /mr_token_[\w.-]+/.exec(await linkFor(tenant, { user: '<b>Kim</b> (u_42)' }))!
    const { url } = site.world.receiver
    await createClient({ url: site.url, key }).webhooks.update(id, { url: `${url}/elsewhere` })
    for (let edit = 0; edit < 50; edit++) await site.client.webhooks.update(id, { description: `${edit}` })
    const page = await open(tenant)
    await page.getByRole('link', { name: '/elsewhere' }).click()
    await page.getByRole('link', { name: 'History' }).click()
    await button(page, 'Show more').press('Enter')
    const entry = page.getByRole('listitem').filter({ hasText: '<b>Kim</b> (u_42) · In this portal' })
    await entry.waitFor()
    expect(await entry.locator('dt, dd').allInnerTexts()).toEqual([
      'Old URL',
      `${url}/${tenant}`,
      'New URL',
      `${url}/elsewhere`,
    ])
    expect(await button(page, 'Show more').count()).toBe(0)
    await expectFocus(page)
    await expectReadable(page)
    expectClean(page)
  })

  it('explains the limit of endpoints before the form, and when somebody else was faster', async () => {
    const tenant = 'small'
    await create(tenant)
    await site.client.tenants.put(tenant, { maxWebhooks: 2 })
    const page = await open(tenant)
    await page.getByText('Endpoints in use: 1. Your limit: 2.').waitFor()
    await page.getByRole('link', { name: 'Add endpoint' }).click()
    await page.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}/late`)
    await create(tenant)
    await button(page, 'Add endpoint').click()
    await page.getByRole('alert').getByText('You can’t add another endpoint').waitFor()
    await site.client.tenants.put(tenant, { maxWebhooks: 1 })
    await page.reload()
    await page.getByText('Endpoints in use: 2. Your limit: 1. To add one, first delete 2.').waitFor()
    expect(await page.getByLabel('Endpoint URL').count()).toBe(0)
    await page.getByRole('link', { name: '← Endpoints' }).click()
    await page.getByRole('listitem').nth(1).waitFor()
    await page.getByText('You can’t add another endpoint').waitFor()
    expect(await page.getByRole('link', { name: 'Add endpoint' }).count()).toBe(0)
    await expectReadable(page)
    expectClean(page)
  })

  it("gives a new endpoint the link's types, and says what the link doesn't allow", async () => {
    const tenant = 'limited'
    const wide = await create(tenant)
    const page = await open(tenant, { types: ['invoice.*'] })
    await page.getByRole('link', { name: 'Add endpoint' }).click()
    await page.getByLabel('Endpoint URL').fill(`${site.world.receiver.url}/invoices`)
    await page.getByRole('radio', { name: 'Only the types that I choose' }).check()
    await page.getByRole('textbox', { name: 'Event types' }).fill('risk.scored')
    await page.locator('form button[type=submit]').click()
    await page.getByText('Some of these event types aren’t available to you').waitFor()
    await page.getByRole('radio', { name: 'All events' }).check()
    await page.locator('form button[type=submit]').click()
    await expect
      .poll(async () => (await site.client.webhooks.list({ tenant })).webhooks.map(({ types }) => types))
      .toContainEqual(['invoice.*'])

    await publish(tenant, 1, 'risk.scored')
    await publish(tenant, 1, 'invoice.paid')
    await page.goto(`${site.url}/portal#/endpoints/${wide}`)
    await page.getByText('invoice.paid').last().waitFor()
    expect(await page.content()).not.toContain('risk.scored')
    await button(page, 'Resend events').click()
    await page.getByText('you can’t resend a whole period').waitFor()
  })

  it("shows only the link's types, and keeps an endpoint's other types in an edit", async () => {
    const tenant = 'basic'
    for (const type of ['invoice.paid', 'audit.logged'])
      await site.client.eventTypes.set(tenant, type, { description: 'It has happened.' })
    const id = await create(tenant, { types: ['audit.logged'] })
    const page = await open(tenant, { types: ['invoice.*'] })
    await page.getByRole('link', { name: 'Other event types' }).click()
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByRole('checkbox', { name: 'invoice.paid' }).waitFor()
    await page.getByLabel('Description').fill('Books')
    await button(page, 'Save').click()
    await page.getByText('Saved.').waitFor()
    expect(await page.content()).not.toContain('audit.logged')
    expect(await site.client.webhooks.get(id)).toMatchObject({
      types: ['audit.logged'],
      description: 'Books',
    })
    // a link with other types must not keep the catalogue of this one
    await page.goto(await linkFor(tenant))
    await page.getByRole('link', { name: 'audit.logged' }).waitFor()
    expectClean(page)
  })
})
