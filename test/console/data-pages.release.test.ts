import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { systemClock } from '../../src/base/ports/system-ports.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { runRetention } from '../../src/events/streams/retention.ts'
import {
  button,
  expectClean,
  expectReadable,
  hasBrowser,
  loaded,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('the pages of streams and tenants', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  async function publish(stream: string, length: number, tenant?: string): Promise<number[]> {
    const events = Array.from({ length }, () => ({
      type: 'paid',
      tenant: tenant ?? null,
      data: `of ${tenant}`,
    }))
    return (await site.client.stream(stream).publishMany(events)).offsets
  }

  async function enter(page: Page, label: string, text: string): Promise<void> {
    await page.getByLabel(label).fill(text)
    await page.keyboard.press('Enter')
  }

  it('a shorter retention says how many events it deletes, and asks again if there are more', async () => {
    await publish('orders', 30)
    const orders = site.client.stream('orders')
    const page = await site.open('/streams/orders/settings')
    await enter(page, 'Newest events', '0')
    await page.getByText('Must be a whole number, at least 1.').waitFor()
    await enter(page, 'Newest events', '3')
    await page.getByText('Delete 27 events?').waitFor()
    await expectReadable(page)
    await publish('orders', 2)
    await button(page, 'Save and delete').click()
    await page.getByText('the count has risen to 29 events').waitFor()
    expect((await orders.info()).retention.count).toBeNull()
    await publish('orders', 1)
    await button(page, 'Save and delete').click()
    await page.getByText('Saved.').waitFor()
    await runRetention(site.world.db, { clock: systemClock })
    expect((await orders.read()).events).toHaveLength(3)
    expectClean(page)
  })

  it('takes times in words, counts held events when they stop waiting, and follows a change of others', async () => {
    const [first] = await publish('visits', 5)
    const visits = site.client.stream('visits')
    await visits.consumer('slow').save(first!)
    const page = await site.open('/streams/visits/settings')
    await enter(page, 'Days', '0')
    await page.getByText('Must be from 1 second to 100 years.').waitFor()
    await enter(page, 'Days', '30 Days')
    await page.getByText('Saved.').waitFor()
    expect((await visits.info()).retention.ageMs).toBe(30 * 86_400_000)
    await visits.configure({ count: 1 })
    await runRetention(site.world.db, { clock: systemClock })
    await expect.poll(() => page.getByLabel('Newest events').inputValue(), { timeout: 30_000 }).toBe('1')
    await page.getByLabel('Keep unread events').selectOption('false')
    await button(page, 'Save').click()
    await page.getByText('Delete 3 events?').waitFor()
    await page.getByText('will miss them').waitFor()
    expectClean(page)
  })

  it('an erased tenant and its events leave the pages that are open, and a wrong id offers no erasure', async () => {
    await publish('invoices', 2, 'globex')
    const offsets = await publish('invoices', 150, 'acme')
    await publish('invoices', 1, 'globex')
    const page = await site.open('/tenants/Acme')
    await page.getByText('No tenant has the id “Acme”').waitFor()
    expect(await page.locator('main').getByRole('button').count()).toBe(0)
    await expectReadable(page)
    await page.getByRole('link', { name: 'search for it' }).click()
    await page.waitForURL(/\/tenants\/acme$/)
    await button(page, 'Erase tenant').click()
    await page.getByText('This deletes 150 events').waitFor()
    await expectReadable(page)
    await button(page, 'Cancel').click()
    const events = await site.open(`/streams/invoices?event=${offsets.at(-1)}`)
    await button(events, 'Erase event').waitFor()

    await site.client.tenants.erase('acme')
    await page.getByText('No tenant has the id “acme”').waitFor()
    expect(await page.locator('main').getByRole('button').count()).toBe(0)
    await events.getByText('This event is gone').waitFor()
    await expect
      .poll(() => events.getByRole('list', { name: 'Events' }).getByRole('link').allTextContents(), {
        timeout: 60_000,
      })
      .toEqual(Array.from({ length: 3 }, () => expect.stringContaining('globex')))
    expectClean(events)
  })

  it("Revoke links ends a tenant's token", async () => {
    await publish('parcels', 1, 'initech')
    const { token } = await site.client.createToken({ stream: 'parcels', tenant: 'initech' })
    const read = () => createClient({ url: site.url, key: token }).stream('parcels').read()
    expect((await read()).events).toHaveLength(1)
    const page = await site.open('/tenants/initech')
    await button(page, 'Revoke links').click()
    await button(page, 'Revoke').click()
    await page.getByText('are revoked').waitFor()
    await expect(read()).rejects.toMatchObject({ code: 'UNAUTHORIZED' })
  })

  it("Millrace's own streams offer no publish, and a refusal of a field that a form lacks is shown", async () => {
    await site.client.stream('millrace.audit').configure({})
    const page = await site.open('/streams/millrace.audit/types')
    await page.getByText('No event types yet').waitFor()
    expect(await page.locator('main').getByRole('button').count()).toBe(0)
    await page.getByRole('link', { name: 'Settings' }).click()
    await button(page, 'Save').waitFor()
    expect(await page.getByRole('switch').count()).toBe(0)

    await page.goto(`${site.url}/streams/no%20spaces/readers`)
    await button(page, 'Publish event').click()
    await enter(page, 'Type', 'paid')
    await page.getByRole('dialog').getByRole('alert').getByText('can only contain letters').waitFor()
    await page.goto(`${site.url}/streams/orders/readers`)
    await button(page, 'Publish event').click()
    await page.getByLabel('Type').fill('paid')
    await page.getByRole('dialog').getByLabel('Data').fill('{')
    await button(page, 'Publish').click()
    await page
      .getByRole('dialog')
      .getByText(/valid JSON/)
      .waitFor()
    expect(
      await page
        .getByRole('dialog')
        .getByText(/valid JSON/)
        .count(),
    ).toBe(1)
  })

  it('a key only sees the buttons that it may use', async () => {
    const [offset] = await publish('shop.orders', 1, 'hooli')
    await site.client.eventTypes.set('shop.orders', 'paid')
    async function buttonsOf(
      limits: Omit<Parameters<Client['keys']['create']>[0], 'name'>,
      paths: string[],
    ): Promise<string[]> {
      const page = await openPage(await openProfile(site.browser))
      await page.goto(site.url)
      await page
        .getByLabel('API key')
        .fill((await site.client.keys.create({ name: 'limited', ...limits })).key)
      await button(page, 'Log in').click()
      await page.getByRole('navigation').first().waitFor()
      const found: string[] = []
      for (const path of paths) {
        await page.goto(`${site.url}${path}`)
        await loaded(page)
        expect(await page.getByText('does not have access').count(), path).toBe(0)
        found.push(
          ...(await button(page, /Publish|Erase|Save|Describe|Edit|Suspend|Revoke|Add/).allTextContents()),
        )
      }
      return [...new Set(found)]
    }
    const paths = ['', `/shop.orders?event=${offset}`, '/shop.orders/types', '/shop.orders/settings'].map(
      (path) => `/streams${path}`,
    )
    expect(await buttonsOf({ scopes: ['read'] }, paths)).toEqual([])
    expect(await buttonsOf({ scopes: ['read', 'manage'], streamPrefix: 'shop.' }, paths)).toEqual([
      'Erase event',
      'Describe a type',
      'Save',
    ])
    const ofTenant = { tenant: 'hooli', streams: ['shop.orders'], scopes: ['read', 'manage'] } as const
    expect(await buttonsOf(ofTenant, ['/tenants/hooli', '/streams/shop.orders/types'])).toEqual([])
  })

  it('an empty search says that data is not searched', async () => {
    const page = await site.open('/search?q=unheard')
    await page.getByText('The data of events isn’t searched').waitFor()
    expectClean(page)
  })
})
