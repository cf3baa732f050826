import { describe, expect, it } from 'vitest'
import { systemClock } from '../../src/base/ports/system-ports.ts'
import { runRetention } from '../../src/events/streams/retention.ts'
import { trimStream } from '../../src/events/streams/trim-stream.ts'
import { appWith } from '../app/support/apps.ts'
import {
  button,
  expectAccessible,
  expectClean,
  expectReadable,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('the readers of a stream', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))
  const clean = () => runRetention(site.world.db, { clock: systemClock })

  it('U2: a retired consumer among 200 quiet customers is found and deleted in three clicks', async () => {
    const { client, world } = site
    const orders = client.stream('orders')
    await orders.configure({ count: 5, keepUnread: true })
    await world.sql(`insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state,
        max_attempts, timeout_ms, "offset")
      select 'wh_' || lpad(n::text, 20, '0'), s.id, 'quiet-' || n, 'https://quiet-' || n || '.example/', 'key', 'standard', 'v1', 'active', 1, 1000, 0
      from millrace.streams s, generate_series(1, 200) n where s.name = 'orders'`)
    await orders.consumer('old-billing').save(0)
    await orders.publishMany(
      Array.from({ length: 85 }, (_, data) => ({ type: 'made', tenant: 'busy', data })),
    )
    await expect
      .poll(() => clean().then(async () => (await client.overview()).readerProblems))
      .toHaveLength(1)

    const page = await site.open()
    const notice = page.getByText('Events are kept past their retention')
    await page.getByText(/old-billing on orders holds about 80 events \(0.0\d+ MB\)/).waitFor()
    await expectAccessible(page)
    await page
      .getByRole('listitem')
      .filter({ hasText: 'old-billing' })
      .getByRole('link', { name: 'orders' })
      .click()
    const row = page.getByRole('row').filter({ hasText: 'old-billing' })
    await row.getByRole('cell', { name: '85', exact: true }).waitFor()
    expect(await page.getByText('up to date').count()).toBe(100)
    await expectAccessible(page)
    await button(row, 'Delete the consumer old-billing').click()
    await button(page, 'Delete consumer').click()
    await notice.waitFor({ state: 'hidden' })
    await expect.poll(() => clean().then(() => orders.read())).toMatchObject({ events: { length: 5 } })
    expectClean(page)
  })

  it('C3, C4: an operator finds the event that blocks a consumer, skips it, and forces a rebuild', async () => {
    const { client, world } = site
    const app = appWith({ DATABASE_URL: world.url })
    const seen: unknown[] = []
    let release = (): void => {}
    const released = new Promise<void>((resolve) => (release = resolve))
    let isRebuilt = false
    let failures = 0
    app.consumer(
      'balances',
      {
        on: { stream: 'payments', types: ['paid'] },
        ...{ batchSize: 1, maxAttempts: 1, backoff: { baseMs: 3_600_000 } },
        reset: () => void (isRebuilt = true),
      },
      async ({ events: [event] }) => {
        if (event!.data === 2) failures += 1
        if (event!.data === 2) throw new Error('<b>cannot</b> book 2')
        if (event!.data === 5 && isRebuilt) await released
        seen.push(event!.data)
      },
    )
    const { offsets } = await client
      .stream('payments')
      .publishMany([1, 2, 3, 4, 5].map((data) => ({ type: 'paid', data })))
    await app.start()

    const page = await site.open()
    const line = page.getByRole('listitem').filter({ hasText: `fails at the event ${offsets[1]}` })
    await line.waitFor()
    expect(await line.getByRole('button').count()).toBe(0)
    await line.getByRole('link', { name: 'payments' }).click()
    await page.getByText('The consumer balances is blocked').waitFor()
    await page.getByText('<b>cannot</b> book 2').waitFor()
    expect(await button(page, /Delete/).count()).toBe(0)
    await expectReadable(page)
    await page.getByRole('link', { name: `Event ${offsets[1]}` }).click()
    await page.waitForURL(new RegExp(`/streams/payments\\?event=\\D*${offsets[1]}`))
    await page.goBack()

    const viewer = await openPage(await openProfile(site.browser))
    await viewer.goto(page.url())
    await viewer
      .getByLabel('API key')
      .fill((await client.keys.create({ name: 'viewer', scopes: ['read'] })).key)
    await button(viewer, 'Log in').click()
    await viewer.getByText('To skip the event, you need the scope').waitFor()
    expect(await button(viewer, /Try|Skip|Rebuild|Delete/).count()).toBe(0)
    await viewer.close()

    await page.getByText(/It tries again in /).waitFor()
    await button(page, 'Try now').click()
    await expect.poll(() => failures).toBe(2)
    await button(page, 'Skip this event').click()
    await button(page, 'Skip event').click()
    await expect.poll(() => seen).toEqual([1, 3, 4, 5])
    await page.getByText('The consumer balances is blocked').waitFor({ state: 'hidden' })

    await trimStream(world.db, 'payments', offsets[1]!)
    await button(page, 'Rebuild the consumer balances').press('Enter')
    await page.getByText(/its handler runs again for \d events/).waitFor()
    await page.getByText('A handler that sends or publishes must check').waitFor()
    await button(page, 'Rebuild').press('Enter')
    expect(await button(page, 'Rebuild anyway').isDisabled()).toBe(true)
    expect(isRebuilt).toBe(false)
    await page.keyboard.press('Space')
    await button(page, 'Rebuild anyway').press('Enter')
    await page.getByText('Rebuilding, 50%').waitFor()
    await expectAccessible(page)
    release()
    await page.getByRole('progressbar').waitFor({ state: 'hidden' })
    expect(seen).toEqual([1, 3, 4, 5, 3, 4, 5])
    await page.getByRole('heading', { name: 'Tables lack deleted events' }).waitFor()
    await page.getByText('Incomplete', { exact: true }).waitFor()
    await page.goto(page.url().replace('/readers', '/settings'))
    await page.getByText('A rebuild of balances needs every event').waitFor()
    expectClean(page)
  })

  it('U3: the operator and the customer see what a paused endpoint has missed, and when it will miss more', async () => {
    const { client, world } = site
    const invoices = client.stream('invoices')
    await invoices.configure({ ageMs: 30 * 86_400_000 })
    const { id } = await client.webhooks.create({
      stream: 'invoices',
      tenant: 'acme',
      url: world.receiver.url,
      paused: true,
    })
    const { offsets } = await invoices.publishMany(
      [1, 2, 3].map((data) => ({ type: 'paid', tenant: 'acme', data })),
    )
    await trimStream(world.db, 'invoices', offsets[1]!)

    const page = await site.open()
    await page
      .getByRole('listitem')
      .filter({ hasText: 'has missed 2 events' })
      .getByRole('link', { name: id })
      .click()
    await page.getByText('It has missed 2 events').waitFor()
    await page.getByText('the oldest waiting event is deleted').waitFor()
    const { url } = await client.createPortalLink({ tenant: 'acme', stream: 'invoices' })
    await page.goto(url)
    await page.getByRole('link', { name: /127\.0\.0\.1/ }).click()
    await page.getByText('Events that were deleted before we could deliver them: 2').waitFor()
    await page.getByText('the oldest waiting event is deleted').waitFor()
    await expectAccessible(page)
    expectClean(page)
  })
})
