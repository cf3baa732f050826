import { describe, expect, it } from 'vitest'
import {
  button,
  expectClean,
  expectReadable,
  figure,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)("a webhook's page says what is true", { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it('shows the last test after a reload, and nothing of a webhook that was deleted', async () => {
    const description = `See https://example.com/${'long'.repeat(30)}`
    const { id } = await site.world.webhook({ stream: 'tested', description })
    await site.client.webhooks.test(id)
    const page = await site.open(`/webhooks/${id}`)
    await page.getByText(/^Last test accepted .*\(200\)/).waitFor()
    await expectReadable(page)
    await site.client.webhooks.delete(id)
    await page.getByText('Not here').waitFor()
    expect(await page.locator('main').getByRole('button').count()).toBe(0)
    expectClean(page)
  })

  it("keeps edits through a pause, follows somebody else's change, and explains a refusal", async () => {
    const { id } = await site.world.webhook({ stream: 'edited', description: 'first' })
    const page = await site.open(`/webhooks/${id}/settings`)
    const [description, url] = [page.getByLabel('Description'), page.getByLabel('URL')]
    await description.waitFor()
    await site.client.webhooks.update(id, { description: 'second' })
    await expect.poll(() => description.inputValue(), { timeout: 30_000 }).toBe('second')
    await description.fill('mine')
    await site.client.webhooks.update(id, { url: `${site.world.receiver.url}/theirs` })
    await button(page, 'Pause').click()
    await page.getByText('This webhook is paused').waitFor()
    await description.press('Enter')
    await page.getByText('Saved.').waitFor()
    expect([await description.inputValue(), await url.inputValue()]).toEqual([
      'mine',
      expect.stringMatching(/theirs$/),
    ])
    expect(await page.locator(':focus').getAttribute('name')).toBe('description')

    for (const [end, reason] of [
      ['#part', /fragment|#/],
      ['x'.repeat(2048), /2,?048/],
    ] as const) {
      await url.fill(`${site.world.receiver.url}/${end}`)
      await url.press('Enter')
      await page.locator('form').getByText(reason).waitFor()
    }
    await url.fill(site.world.receiver.url)
    await page.getByPlaceholder('order.*').fill('*.placed')
    await button(page, 'Save').click()
    await page.getByText('Can only have "*" at the end of an entry.').waitFor()
    expectClean(page)
  })

  it("never shows one webhook's settings under the title of another", async () => {
    const first = await site.world.webhook({ stream: 'two', path: '/first' })
    await site.world.webhook({ stream: 'two', path: '/second' })
    const page = await site.open(`/webhooks/${first.id}/settings`)
    await page.locator('main').getByRole('link', { name: 'Webhooks' }).click()
    await page.getByRole('link', { name: '/second' }).click()
    await page.getByRole('link', { name: 'Settings' }).click()
    await page.getByLabel('URL').fill('https://example.com/typed')
    await page.evaluate(() => history.go(-3))
    await page.getByRole('heading', { name: '/first' }).waitFor()
    expect(await page.getByLabel('URL').inputValue()).toBe(first.url)
  })

  it.for([
    ['an outage is over', `n between 3 and 8`, '1 minute'],
    ['the last failure is long ago', `n % 3 = 0`, '10 minutes'],
  ])("doesn't say that recent attempts have failed if %s", async ([, failed, gap]) => {
    const { id } = await site.world.webhook({ stream: 'recovered' })
    await site.world
      .sql(`insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
      select '${id}', n, 1, now() - n * interval '${gap}', 200, case when ${failed} then 'retry' else 'delivered' end
      from generate_series(1, 20) n`)
    const page = await site.open(`/webhooks/${id}`)
    await figure(page, 'Failed attempts', '30%').waitFor()
    expect(await page.getByText('Delivering').count()).toBe(1)
  })

  it('offers a key without the scope `read` only what it may do', async () => {
    const { id } = await site.world.webhook({ stream: 'limited', paused: true })
    const { key } = await site.client.keys.create({ name: 'manager', scopes: ['manage'] })
    const page = await openPage(await openProfile(site.browser))
    await page.goto(`${site.url}/webhooks/${id}`)
    await page.getByLabel('API key').fill(key)
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: 'Settings' }).waitFor()
    const main = page.locator('main')
    expect(await main.getByRole('button', { disabled: false }).allInnerTexts()).toEqual([
      'Send a test event',
      'More',
    ])
    expect(await main.getByRole('link').allInnerTexts()).toEqual(['Webhooks'])
  })

  it("warns once before it saves over a colleague's change of the same field", async () => {
    const { client, world } = site
    const { url } = world.receiver
    const { id } = await client.webhooks.create({ stream: 'both', tenant: 'both', url })
    const page = await site.open(`/webhooks/${id}/settings`)
    await page.locator('[name=url]').fill(`${url}/mine`)
    await client.webhooks.update(id, { url: `${url}/theirs` })
    await page.getByText('/theirs').first().waitFor()
    await button(page, 'Save').click()
    await page.getByRole('alert').getByText('was changed in the meantime').waitFor()
    expect(await client.webhooks.get(id)).toMatchObject({ url: `${url}/theirs` })
    await button(page, 'Save').click()
    await page.getByText('Saved.', { exact: true }).waitFor()
    expect(await client.webhooks.get(id)).toMatchObject({ url: `${url}/mine` })
    await client.webhooks.delete(id)
  })

  it('makes a read-only link to the portal', async () => {
    const page = await site.open('/webhooks?tenant=viewer')
    await button(page, 'Open portal').click()
    await page.getByRole('dialog').getByRole('combobox', { name: 'Stream' }).fill('viewed')
    await page.keyboard.press('Tab')
    await page.getByLabel('Read-only').check()
    await button(page, 'Create link').click()
    await page.goto((await page.getByRole('link', { name: 'Open', exact: true }).getAttribute('href'))!)
    await page.getByText('This link is read-only').waitFor()
    expect(await page.getByRole('link', { name: 'Add endpoint' }).count()).toBe(0)
  })

  it("opens the portal and the latest events on a stream with the tenant's events, or else with other tenants' webhooks", async () => {
    const { client, world } = site
    await client.stream('aardvarks').publish({ type: 'a', data: 1 })
    await client.stream('zebras').publish({ type: 'a', tenant: 'acme', data: 1 })
    await world.webhook({ stream: 'payments', tenant: 'globex' })
    for (const [tenant, stream] of Object.entries({ acme: 'zebras', initech: 'payments' })) {
      const page = await site.open(`/webhooks?tenant=${tenant}`)
      await button(page, 'Open portal').click()
      await expect
        .poll(() => page.getByRole('dialog').getByRole('combobox', { name: 'Stream' }).inputValue())
        .toBe(stream)
    }
    const page = await site.open('/tenants/acme')
    expect(await page.getByLabel('Events of').inputValue()).toBe('zebras')
  })
})
