import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { button, expectAccessible, hasBrowser, openPage, openProfile, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

describe.skipIf(!hasBrowser)('credentials of endpoints, in a browser', { timeout }, () => {
  useConsole((started) => {
    site = started
    site.world.receiver.answer(({ path, headers }) => {
      if (path === '/token')
        return headers.authorization === `Basic ${btoa('shop:right')}`
          ? { body: '{"access_token":"granted"}' }
          : { status: 401, body: '{"error":"invalid_client"}' }
      return { status: headers.authorization === 'Bearer granted' && headers['x-key'] === 'k' ? 200 : 401 }
    })
  })

  async function fillClient(page: Page, secret: string): Promise<void> {
    await page.getByLabel('Token URL').fill(`${site.world.receiver.url}/token`)
    await page.getByLabel('Client ID').fill('shop')
    await page.getByLabel('Client secret').fill(secret)
    await page.getByLabel('Secret headers').fill('X-Key: k')
    await expectAccessible(page)
  }

  async function saveAndTest(page: Page, id: string): Promise<void> {
    await button(page, 'Save').click()
    await expect.poll(() => page.getByLabel('Client secret').inputValue()).toBe('')
    expect(await page.getByLabel('Client ID').inputValue()).toBe('shop')
    await page.getByText('Stored: x-key.').waitFor()
    expect(await site.client.webhooks.test(id)).toMatchObject({ delivered: true })
  }

  it('lets a customer set headers and OAuth 2, see why there is no token, and correct the secret', async () => {
    const { client, world } = site
    const [stream, tenant] = ['events', 'acme']
    const page = await openPage(await openProfile(site.browser))
    await page.goto((await client.createPortalLink({ stream, tenant, language: 'en' })).url)
    await page.getByRole('link', { name: 'Add endpoint' }).first().click()
    await page.getByLabel('Endpoint URL').fill(`${world.receiver.url}/in`)
    await page.getByText('OAuth 2', { exact: true }).click()
    await fillClient(page, 'wrong')
    await button(page, 'Add endpoint').click()
    await page.getByText('Your endpoint is ready').waitFor()
    const { id } = (await client.webhooks.list({ tenant })).webhooks[0]!
    await client.webhooks.update(id, { scheduleMs: [0, 3_600_000] })
    await client.stream(stream).publish({ type: 'made', tenant, data: 1 })
    await world.until('select from millrace.attempts', (rows) => rows.length > 0)
    await page.getByRole('link', { name: 'Go to the endpoint' }).click()
    await page.getByText('The OAuth server gives no access token').waitFor()
    await page
      .getByRole('alert')
      .getByText(/^no access token: the token URL answered 401/)
      .waitFor()
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByLabel('Endpoint URL').fill(world.receiver.url.replace('http:', 'https:'))
    await button(page, 'Save').click()
    await page.getByText('The URL points to another server.').waitFor()
    await page.setViewportSize({ width: 360, height: 900 })
    await page.getByLabel('Endpoint URL').fill(`${world.receiver.url}/in`)
    await page.getByLabel('Client ID').fill('a slip')
    await page.getByText('Unchanged (OAuth 2)').click()
    await page.getByLabel('Client secret').fill('right')
    await saveAndTest(page, id)
    await page.getByText('Settings changed after this error.').waitFor()
    await button(page, /^Send undelivered events/).click()
    await page.getByText('Events queued for sending').waitFor()
    await expect.poll(() => client.webhooks.get(id)).toMatchObject({ retrying: 0, dead: 0 })
  })

  it('lets an operator set and remove them', async () => {
    const { id } = await site.client.webhooks.create({
      stream: 'orders',
      url: site.world.receiver.url,
      allTenants: true,
    })
    const page = await site.open(`/webhooks/${id}`)
    await page.getByRole('link', { name: 'Settings' }).click()
    const choose = (label: string) => page.getByLabel('Authentication').selectOption({ label })
    await choose('OAuth 2')
    await fillClient(page, 'right')
    await saveAndTest(page, id)
    await choose('None')
    await page.getByLabel('Remove the stored headers').check()
    await button(page, 'Save').click()
    await page.getByText('Stored: x-key.').waitFor({ state: 'detached' })
    expect(await site.client.webhooks.get(id)).toMatchObject({ auth: null, secretHeaderNames: [] })
  })
})
