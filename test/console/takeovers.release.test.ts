import { describe, expect, it } from 'vitest'
import { expectClean, expectReadable, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('what the pages explain', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it('W1: both say that an attempt may be a repeat, and that a 502 may come from a proxy', async () => {
    const { client, world } = site
    world.receiver.answerNext({ status: 502 })
    const { id } = await world.webhook({ tenant: 'acme', scheduleMs: [0, 3_600_000] })
    await world.sql(
      `update millrace.webhooks set lease_token = gen_random_uuid(), lease_until = now() + interval '1 hour'`,
    )
    await world.publishFor(['acme'])
    await world.sql('update millrace.webhooks set lease_until = now() returning millrace.wake_webhook(id)')
    await expect
      .poll(async () => (await client.webhooks.attempts(id)).attempts)
      .toMatchObject([{ status: 502, afterTakeover: true }])

    const metrics = await fetch(`${site.url}/metrics`, {
      headers: { authorization: `Bearer ${site.rootKey}` },
    })
    expect(await metrics.text()).toContain('millrace_takeovers_total 1\n')

    const { offset } = (await client.webhooks.attempts(id)).attempts[0]!
    const page = await site.open(`/webhooks/${id}?event=${offset}`)
    await page.getByText('After a takeover: a worker was lost').waitFor()
    await page.getByText('often comes from a proxy').waitFor()
    await expectReadable(page)
    await page.goto((await client.createPortalLink({ tenant: 'acme', stream: 'orders', language: 'en' })).url)
    await page.getByRole('link', { name: /127\.0\.0\.1/ }).click()
    await page.getByText('often comes from a proxy').waitFor()
    await page.locator('summary').first().click()
    await page.getByText('may have received this event twice').waitFor()
    await expectReadable(page)
    expectClean(page)
  })
})
