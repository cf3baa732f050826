import { describe, expect, it } from 'vitest'
import {
  button,
  expectClean,
  expectReadable,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { evil, startFormats } from './support/formats.ts'

describe.runIf(hasBrowser)('what happens beside the service, in a browser', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it('shows events that break their schema', async () => {
    await site.client.stream('billing').publishMany([
      { type: 'paid', data: { total: 1 } },
      { type: 'paid', data: { [evil]: '42.50' } },
      { type: 'sent', data: {} },
    ])
    for (const type of ['paid', 'sent', 'voided'])
      await site.client.eventTypes.set('billing', type, {
        schema: { additionalProperties: { type: 'number' } },
      })
    const page = await site.open('/streams/billing/types')
    await page.getByText('Checked 2 recent events, 1 invalid').waitFor()
    await page.getByText('Checked 1 recent event, none invalid').waitFor()
    await expectReadable(page)
    await button(page, 'paid').click()
    await page.getByRole('dialog').getByText(`at /${evil} must be of type number`).waitFor()
    expectClean(page)
  })

  it("says why it can't test or copy a request whose format only the app has", async () => {
    await startFormats(site)
    const owner = { stream: 'shop', tenant: 'acme' }
    const { id } = await site.client.webhooks.create({
      ...owner,
      url: site.world.receiver.url,
      format: 'legacy',
    })
    const page = await site.open(`/webhooks/${id}`)
    await button(page, 'Send a test event').click()
    expect(await page.getByRole('alert').innerText()).toContain(
      'Only the app that declares the format "legacy"',
    )

    await site.client.eventTypes.set('shop', 'paid', { example: { note: 'a' } })
    const portal = await openPage(await openProfile(site.browser))
    const reason = portal.getByText('can’t create requests in this endpoint’s format')
    await portal.goto((await site.client.createPortalLink(owner)).url)
    await portal.locator(`a[href*="${id}"]`).first().click()
    await portal.getByRole('button', { name: /test/i }).click()
    await portal.locator('dialog [type=submit]').click()
    await reason.waitFor()
    await portal.evaluate(() => void (location.hash = '/types'))
    await portal.locator('summary', { hasText: 'paid' }).click()
    await portal.locator('summary', { hasText: 'Copy as curl' }).click()
    await button(portal, 'Copy command').click()
    await reason.waitFor()
  })
})
