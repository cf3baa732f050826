import type { Locator, Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { button, expectClean, expectReadable, figure, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('the console of somebody who only sends webhooks', { timeout }, () => {
  let site: TestConsole
  const ids = { acme: '', globex: '', initech: '' }
  const row = (page: Page, text: string): Locator => page.locator('li, tr').filter({ hasText: text })
  const toneOf = (page: Page, tenant: string): Promise<string | null> =>
    row(page, tenant).getByText('Failing for').getAttribute('class')
  const hasFocusInPage = (page: Page): Promise<boolean> =>
    page.evaluate(() => document.querySelector('main')!.contains(document.activeElement))

  useConsole(async (started) => {
    site = started
    const { client, world } = site
    world.receiver.answer({ status: 404, body: '<h1>404 Not Found</h1>' })
    for (const tenant of ['acme', 'globex', 'initech'] as const) {
      const url = `${world.receiver.url}/${tenant}`
      ids[tenant] = (
        await client.webhooks.create({ stream: 'events', tenant, url, scheduleMs: [0, 3_600_000] })
      ).id
    }
    await client.tenants.put('acme', { description: 'Acme Ltd.' })
    for (const tenant of ['acme', 'globex'])
      await client.stream('events').publish({ type: 'order.made', tenant, data: 1 })
    await world.until(
      'select from millrace.webhooks where failing_since is not null and lease_token is null',
      (rows) => rows.length === 2,
    )
    await world.sql(`update millrace.webhooks set failing_since = now() - interval '1 day', disable_after = now() + interval '4 days'
        where tenant = 'acme';
      update millrace.deliveries set created_at = now() - interval '1 day' where webhook_id = '${ids.acme}';
      insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
      select '${ids.initech}', n, 1, now() - n * interval '1 minute', 200, case when n % 5 = 0 then 'retry' else 'delivered' end
      from generate_series(1, 40) n`)
  })

  it('leads with the customer and the longest wait, and only a long outage is red', async () => {
    const page = await site.open()
    await page.getByRole('link', { name: /^Acme Ltd\. \(acme\) 127/ }).waitFor()
    await figure(page, 'Longest wait', '1 d for Acme Ltd.').waitFor()
    expect(await toneOf(page, 'acme')).toContain('bad')
    expect(await toneOf(page, 'globex')).toContain('warn')
    await expectReadable(page, { always: true })
    expectClean(page)
  })

  it.for(['/webhooks', '/webhooks?problem=any'])(
    'names the problem of a flaky webhook on %s',
    async (path) => {
      const flaky = row(await site.open(path), 'initech')
      await expect.poll(() => flaky.innerText()).toContain('Failures in the last hour')
    },
  )

  it.for(['', '/attempts'])("doesn't repeat the status that a response begins with: %s", async (view) => {
    const page = await site.open(`/webhooks/${ids.acme}${view}`)
    expect(await page.locator('tr', { hasText: 'Not Found' }).innerText()).toMatch(
      /(?<!404\s+)404\s+Not Found/,
    )
  })

  it('keeps unused sections behind one entry of the menu, until they are used', async () => {
    const page = await site.open('/webhooks')
    const links = (): Promise<string[]> =>
      page.getByRole('navigation', { name: 'Main' }).getByRole('link').allInnerTexts()
    await expect
      .poll(links)
      .toEqual(['Millrace', 'Overview', 'Streams', 'Webhooks', 'Tenants', 'Workers', 'API keys'])
    await page.getByText('More features').press('Enter')
    await expect
      .poll(async () => (await links()).slice(7))
      .toEqual(['Sources', 'Jobs', 'Queues', 'Schedules', 'Locks'])
    await page.goto(`${site.url}/locks`)
    await page.getByRole('link', { name: 'Locks' }).waitFor()
    await site.client.queue('emails').send({ data: 1 })
    await page.goto(`${site.url}/webhooks`)
    await page.getByRole('link', { name: 'Queues' }).waitFor()
    expect(await links()).not.toContain('Jobs')
    expectClean(page)
  })

  it('keeps the focus in the page when a button goes away after its work', async () => {
    const { client, world } = site
    const [id, page] = [ids.globex, await site.open(`/webhooks/${ids.globex}`)]
    async function expectFocusAfter(name: string): Promise<void> {
      await button(page, name).press('Enter')
      await button(page, name).waitFor({ state: 'detached' })
      await expect.poll(() => hasFocusInPage(page)).toBe(true)
    }
    world.receiver.answer({ status: 200 })
    await expectFocusAfter('Send undelivered events (1)')
    await client.webhooks.pause(id)
    await expectFocusAfter('Resume deliveries')
    await client.webhooks.pause(id)
    await client.stream('events').publish({ type: 'order.made', tenant: 'globex', data: 2 })
    await button(page, 'Skip and resume').press('Enter')
    await page.getByText('Events that will be skipped: 1.').waitFor()
    await button(page.getByRole('dialog'), 'Skip and resume').press('Enter')
    await page.getByText('This webhook is paused').waitFor({ state: 'detached' })
    await expect.poll(() => hasFocusInPage(page)).toBe(true)
    expectClean(page)
  })
})
