import { describe, expect, it } from 'vitest'
import { createClient } from '../../src/client/client.ts'
import { button, expectClean, expectReadable, figure, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('audits and plans in the console', { timeout }, () => {
  let site: TestConsole
  let id: string
  useConsole(async (started) => {
    site = started
    ;({ id } = await site.client.webhooks.create({
      stream: 'events',
      tenant: 'acme',
      url: `${site.world.receiver.url}/old`,
    }))
  })

  it("names a link's user and both URLs, also behind fifty later edits", async () => {
    const { client, world } = site
    const page = await site.open('/tenants/acme')
    await page.getByRole('link', { name: '/old' }).waitFor()
    await button(page, 'Open portal').press('Enter')
    await page.getByLabel('User').fill('Kim (u_42)')
    await page.getByRole('combobox', { name: 'Event types' }).fill('invoice.*')
    await page.keyboard.press('Enter')
    const sent = page.waitForRequest((request) => request.method() === 'POST')
    await button(page, 'Create link').press('Enter')
    expect((await sent).postData()).toContain('"types":["invoice.*"]')
    const link = await page.getByRole('link', { name: 'Open', exact: true }).getAttribute('href')
    await expectReadable(page)
    const portal = createClient({ url: site.url, key: /mr_token_[\w.-]+/.exec(link!)![0] })
    await portal.webhooks.update(id, { url: `${world.receiver.url}/new` })
    for (let rateLimit = 1; rateLimit <= 50; rateLimit++) await client.webhooks.update(id, { rateLimit })

    await page.goto(`${site.url}/webhooks/${id}/history`)
    await button(page, 'Show older changes').press('Enter')
    expect(await page.locator('tr', { hasText: 'Kim' }).innerText()).toMatch(
      /From \S+\/old\s+To \S+\/new\s+Portal link Kim \(u_42\)/,
    )
    await expectReadable(page)
    expectClean(page)
  })

  it('leads from the history to its retention, and sets it', async () => {
    const page = await site.open(`/webhooks/${id}/history`)
    await page.getByRole('link', { name: 'Choose for how long' }).press('Enter')
    await page.getByLabel('Days').fill('400')
    await page.keyboard.press('Enter')
    await page.getByText('Saved.').waitFor()
    expect((await site.client.stream('millrace.audit').info()).retention.ageMs).toBe(400 * 86_400_000)
    expectClean(page)
  })

  it("sets and removes a tenant's limit of webhooks, and keeps its description", async () => {
    const { tenants } = site.client
    await tenants.put('acme', { description: 'Acme Ltd.' })
    const page = await site.open('/tenants/acme')
    async function save(limit: string): Promise<void> {
      await page.getByLabel('Limit of webhooks').fill(limit)
      await page.keyboard.press('Enter')
    }
    await button(page, 'Edit').press('Enter')
    await save('-1')
    await page.locator('[name=maxWebhooks][aria-invalid=true]').waitFor()
    await expectReadable(page)
    await save('3')
    await figure(page, 'Webhooks', '1 limit: 3').waitFor()
    await button(page, 'Edit').press('Enter')
    await save('')
    await expect
      .poll(() => tenants.get('acme'))
      .toMatchObject({ maxWebhooks: null, description: 'Acme Ltd.' })
    expectClean(page)
  })
})
