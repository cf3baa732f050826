import { describe, expect, it } from 'vitest'
import { button, expectClean, expectReadable, figure, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('how an endpoint is doing', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it("the overview's lag leads to a page with the lag and the last attempts, and the portal says the same", async () => {
    const { client, world } = site
    const { id } = await world.webhook({ tenant: 'acme' })
    // the last two don't count: an early try, and a failure that is older than any success that is kept
    await world.sql(`insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome, early)
      select '${id}', 0, 2, now() - ago::interval, ms, outcome, early from (values
        ('1 hour', 11000, 'delivered', false), ('2 hours', 10, 'delivered', false), ('3 hours', 30000, 'retry', false),
        ('4 hours', 1, 'retry', true), ('8 days', 1, 'retry', false)) a (ago, ms, outcome, early)`)
    // another forwarder has the webhook, so the event keeps waiting
    await world.sql(
      `update millrace.webhooks set lease_token = gen_random_uuid(), lease_until = now() + interval '1 hour'`,
    )
    await world.publishFor(['acme'])
    await world.sql(`update millrace.events set published_at = now() - interval '3 hours'`)

    const page = await site.open()
    async function expectHealth(): Promise<void> {
      await figure(page, 'Waiting events', '1 oldest: 3 hours').waitFor()
      await figure(page, 'Failed attempts', '33% 1 of the last 3').waitFor()
      await figure(page, 'Typical time', '11 seconds').waitFor()
      await page.getByText(/^3\sh(ours)? behind/).waitFor()
      expect(
        await page.getByRole('img', { name: 'Successes in a row at its end: 2.' }).locator('title').count(),
      ).toBe(3)
      await expectReadable(page)
    }
    await page.getByRole('region', { name: 'Needs attention' }).getByText('3 h behind').waitFor()
    await page.getByRole('link', { name: 'Longest wait' }).click()
    await expectHealth()
    await page.goto((await client.createPortalLink({ tenant: 'acme', stream: 'orders', language: 'en' })).url)
    await page.getByRole('link', { name: /127\.0\.0\.1/ }).click()
    // the page still has a phone's width
    await button(page, 'Health').click()
    await expectHealth()
    expectClean(page)
  })

  it("doesn't call an endpoint healthy if every fifth attempt fails", async () => {
    const { client, world } = site
    const { id } = await world.webhook({ tenant: 'flaky' })
    await world.sql(`insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
      select '${id}', n, 1, now() - n * interval '1 minute', 200, case when n % 5 = 0 then 'retry' else 'delivered' end
      from generate_series(1, 100) n`)
    const page = await site.open(`/webhooks/${id}`)
    await page.getByText('Recent attempts failed').waitFor()
    await page.goto(
      (await client.createPortalLink({ tenant: 'flaky', stream: 'orders', language: 'en' })).url,
    )
    await page.getByRole('link', { name: 'Recent attempts failed' }).click()
    await figure(page, 'Failed attempts', '20%').waitFor()
    expect(await page.getByText('Active', { exact: true }).count()).toBe(0)
  })
})
