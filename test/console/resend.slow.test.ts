import type { Page } from 'playwright-core'
import { describe, expect, it, vi } from 'vitest'
import { button, expectClean, expectReadable, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('a resend in the console', { timeout }, () => {
  let site: TestConsole
  let id: string

  async function openDialog(name = 'Send again', of = id): Promise<Page> {
    const page = await site.open(`/webhooks/${of}`)
    await button(page, 'More').press('Enter')
    await page.getByRole('menuitem', { name }).press('Enter')
    return page
  }

  useConsole(async (started) => {
    site = started
    const { client, world } = site
    ;({ id } = await world.webhook({ tenant: 'acme' }))
    await world.publishFor(Array.from({ length: 600 }, () => 'acme'))
    await vi.waitUntil(async () => (await client.webhooks.get(id)).unread === 0, { timeout })
    await client.webhooks.update(id, { rateLimit: 1 })
  })

  it('says what it costs, shows its progress, and lets a new event through after a stop', async () => {
    const { client, world } = site
    const page = await openDialog()
    await page.getByLabel('Published since').fill('2020-01-01T00:00')
    await page
      .getByText(/sends 600 events again\. .*about 10\sminutes.*with its key.*drops known ids/)
      .waitFor()
    expect((await client.webhooks.get(id)).resend).toBeNull()
    await expectReadable(page)
    await button(page, 'Send again').press('Enter')
    await page.getByText(/\d+ of 600 left/).waitFor()
    await page.getByRole('progressbar', { name: 'Resend' }).waitFor()
    await expectReadable(page)

    await client.stream('orders').publish({ type: 'invoice.new', tenant: 'acme', data: 1 })
    await button(page, 'Stop resending').press('Enter')
    await page.getByText('Events are being sent again').waitFor({ state: 'detached' })
    await expect.poll(() => page.evaluate(() => document.activeElement!.closest('main') !== null)).toBe(true)
    await expect
      .poll(() => world.receiver.requests.some(({ body }) => body.includes('invoice.new')))
      .toBe(true)
    expect(world.receiver.requests.length).toBeLessThan(1_200)
    expectClean(page)
  })

  it("says if counting has stopped or the pace is unknown, and can't start before the count", async () => {
    const page = await openDialog()
    let estimate: object = { count: 100_000, capped: true, waitMs: 5_000_000 }
    await page.route('**/seek', (route) => route.fulfill({ json: { offset: 0, waiting: 0, estimate } }))
    expect(await button(page, 'Send again').isDisabled()).toBe(true)
    await page.getByLabel('Published since').fill('2020-01-01T00:00')
    await page
      .getByText(/more than 100,000 events again\. Counting has stopped.*more than 83\sminutes/)
      .waitFor()
    estimate = { count: 1, capped: false, waitMs: null }
    await page.getByLabel('Published since').fill('2021-01-01T00:00')
    await page.getByText(/sends 1 event again\. .*no estimate/).waitFor()
    expectClean(page)
  })

  it('skips nothing of a backlog, and a skip drops only what it has counted', async () => {
    const { client, world } = site
    const paused = await world.webhook({ stream: 'late', paused: true })
    await world.publish([null, null, null, null, null], 'late')
    await world.sql(`update millrace.events set published_at = '2020-01-01' where type = 'order.created'`)
    await world.publish([null, null, null], 'late')
    const resend = await openDialog('Send again', paused.id)
    await resend.getByLabel('Published since').fill('2021-01-01T00:00')
    await resend.getByText('There is nothing to send again').waitFor()
    expect(await button(resend, 'Send again').isDisabled()).toBe(true)

    const page = await openDialog('Skip events', paused.id)
    await page.getByText('Events that will be skipped: 8.').waitFor()
    await page.getByText('By time').click()
    await page.getByLabel('Published before').fill('2021-01-01T00:00')
    await page.getByText('Events that will be skipped: 5.').waitFor()
    await expectReadable(page)
    await page.getByLabel('Published before').fill('2999-01-01T00:00')
    await page.getByText('Events that will be skipped: 8.').waitFor()
    await world.publish([null], 'late')
    await expect.poll(() => client.webhooks.get(paused.id)).toMatchObject({ unread: 9 })
    await button(page, 'Skip').click()
    await page.getByText('The events were skipped.').waitFor()
    expect(await client.webhooks.get(paused.id)).toMatchObject({ unread: 1 })
    await page.getByRole('link', { name: 'History' }).click()
    await page.getByText('Waiting events skipped').waitFor()
    expectClean(page)
  })

  it.for([
    ['sent', 'Nothing was left to skip. The events have gone out or been skipped meanwhile.'],
    ['fewer', 'Events that were skipped: 2. Nothing is sent until the webhook is resumed.'],
  ] as const)('says what a skip has done after somebody else has acted: %s', async ([stream, said]) => {
    const { webhooks } = site.client
    const paused = await site.world.webhook({ stream, paused: true })
    await site.world.publish([null, null, null], stream)
    const page = await openDialog('Skip events', paused.id)
    await page.getByText('Events that will be skipped: 3.').waitFor()
    if (stream === 'sent') {
      await webhooks.resume(paused.id)
      await expect.poll(() => webhooks.get(paused.id)).toMatchObject({ unread: 0 })
    } else await webhooks.giveUp(paused.id, (await webhooks.deliveries(paused.id)).deliveries[0]!.offset)
    await button(page, 'Skip').click()
    expect((await page.getByText(said).textContent())!.trim().endsWith(said)).toBe(true)
    const [latest] = await webhooks.history(paused.id)
    expect(latest?.fields.includes('skipped')).toBe(stream === 'fewer')
    expectClean(page)
  })
})
