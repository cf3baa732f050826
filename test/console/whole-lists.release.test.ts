import { describe, expect, it } from 'vitest'
import { expectAccessible, expectClean, expectReadable, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('lists and searches, for support', { timeout }, () => {
  let site: TestConsole
  const tenants = Array.from({ length: 12 }, (_, n) => `shop${n}`)
  useConsole(async (started) => {
    site = started
    for (const tenant of tenants) await site.world.webhook({ tenant, paused: true })
    await site.world.webhook({ tenant: 'healthy' })
    await site.world.publishFor(tenants, 'order_1042')
    await site.world.publishFor(tenants, 'order_11042')
  })

  it('the overview counts what it leaves out, leads to all of it, and has nothing about unused jobs', async () => {
    const page = await site.open()
    await page.getByText('7 more webhooks need attention.').waitFor()
    await page.getByText('Events published').waitFor()
    expect(await page.locator('main').innerText()).not.toMatch(/runs|messages|schedules/i)
    await expectReadable(page)
    await page.getByRole('link', { name: 'Show all' }).click()
    await expect.poll(() => page.locator('tbody tr').count()).toBe(12)
    await expectAccessible(page)
    await page.getByLabel('Problem').selectOption('dead')
    await page.getByText('No webhooks match these filters').waitFor()
    await page.getByText('All', { exact: true }).click()
    await expect.poll(() => page.locator('tbody tr').count()).toBe(13)
    expectClean(page)
  })

  it('the same text finds an order in the search box, in a live stream and in the portal', async () => {
    const text = 'Shop1 order #1042'
    const page = await site.open(`/search?q=${encodeURIComponent(text)}`)
    await page.waitForURL(/key=order_1042&tenant=shop1&/)
    await page.getByPlaceholder('Tenant', { exact: true }).fill('')
    await page.getByPlaceholder('Key', { exact: true }).fill(text)
    await Promise.all([page.waitForResponse(/search=Shop1/), page.keyboard.press('Enter')])
    const rows = page.getByRole('list', { name: 'Events, the newest first' }).getByRole('listitem')
    await site.world.publishFor(['shop2', 'shop1'], 'ORDER-1042')
    await expect
      .poll(() => rows.allTextContents())
      .toEqual([expect.stringContaining('shop1ORDER-1042'), expect.stringContaining('shop1order_1042')])

    await page.goto(
      (await site.client.createPortalLink({ tenant: 'shop1', stream: 'orders', language: 'en' })).url,
    )
    await page.getByRole('link', { name: /127\.0\.0\.1/ }).click()
    await page.getByRole('searchbox').fill(text)
    await page.keyboard.press('Enter')
    await page.getByText('Results: 2').waitFor({ state: 'attached' })
    expectClean(page)
  })
})
