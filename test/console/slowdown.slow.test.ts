import type { Page } from 'playwright-core'
import { describe, expect, it, onTestFinished } from 'vitest'
import { extent } from '../support/extent.ts'
import { expectClean, expectReadable, hasBrowser, openPage, openProfile, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('a webhook that is slowed down', { timeout }, () => {
  let site: TestConsole
  const [stream, tenant] = ['events', 'acme']
  const early = '2100-01-01T00:00:00.000Z'
  const set = (columns: string) => site.world.sql(`update millrace.webhooks set ${columns}`)
  const refuse = () =>
    set(`slowdown_ends_at = now() + interval '1 hour', slowed_rate = 2.46, slowed_until = null`)
  const request = () => set(`slowdown_ends_at = null, slowed_until = now() + interval '1 hour'`)
  const shows = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor()

  useConsole(async (started) => {
    site = started
    const { client, world } = site
    world.receiver.answer(() => ({ status: 500 }))
    const url = `${world.receiver.url}/hooks`
    await client.webhooks.create({ stream, tenant, url, scheduleMs: [0, 3_600_000] })
    for (const data of [1, 2])
      await client.stream(stream).publish({ type: 'order.made', tenant, key: 'k', data })
    await world.until('select from millrace.deliveries', (rows) => rows.length === 2)
    await world.until('select from millrace.webhooks where lease_token is null', (rows) => rows.length === 1)
    await world.sql(`update millrace.events set published_at = now() - interval '7 minutes';
      update millrace.deliveries set due_at = '${early}', planned_at = '2101-01-01' where state = 'retrying'`)
    await set(`slowed_since = now() - interval '6 minutes', failing_since = null, disable_after = null`)
  })

  it('the console says why, gives advice, and shows the next request', async () => {
    await refuse()
    const page = await site.open()
    await shows(page, /limit has slowed deliveries for \d+ min/)
    await shows(page, '. Raise the endpoint’s limit, or set the webhook’s rate limit')
    await expectReadable(page)
    await page.goto(`${site.url}/webhooks?problem=slowed`)
    await shows(page, 'Slowed by refusals')
    await expectReadable(page)
    await page
      .getByRole('link', { name: /hooks$/ })
      .last()
      .click()
    await shows(page, /refused many events in a row.* about 2\.5\. This has gone on for \d+\sminutes/)
    await page.locator(`table time[datetime="${early}"]`).waitFor({ state: 'attached' })
    await expectReadable(page)
    await request()
    await shows(page, 'has asked for a wait')
    expect(await page.getByText('Requests per second: about').count()).toBe(0)
    await set('slowed_until = null')
    await page.getByText('Slowed down').waitFor({ state: 'detached' })
    expectClean(page)
  })

  it('the console advises a rate limit while the endpoint keeps responding with 429, until there is one', async () => {
    await site.world.sql(
      `insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome, status, error)
        select w.id, n, 1, now() - ago * interval '1 minute', 5, 'retry', 429, 'answered 429'
        from millrace.webhooks w, unnest('{20,1}'::int[]) ago, generate_series(101, 110) n`,
    )
    onTestFinished(async () => {
      await set('rate_limit = null')
      await site.world.sql('delete from millrace.attempts where status = 429')
    })
    const { webhooks } = await site.client.webhooks.list()
    const page = await site.open()
    await page.goto(`${site.url}/webhooks/${webhooks[0]!.id}`)
    await shows(page, 'keeps responding with 429')
    await expectReadable(page)
    await set('rate_limit = 5')
    await page.getByText('keeps responding with 429').waitFor({ state: 'detached' })
    expectClean(page)
  })

  const languages = [
    ['en', 'Slowed down', /refused many events.* 2\.5\./, 'asked for a wait'],
    ['de', 'Verlangsamt', /in Folge abgelehnt.* 2,5\./, 'um eine Wartezeit gebeten'],
    ['es', 'Ralentizado', /ha rechazado muchos.* 2,5\./, 'ha pedido una espera'],
    ['fr', 'Ralenti', /a refusé de nombreux.* 2,5\./, 'a demandé d’attendre'],
  ] as const
  it.each(extent(languages.slice(1, 2), [...languages]))(
    'the portal says why in "%s", and shows the next request',
    async (language, state, refused, requested) => {
      await refuse()
      const page = await openPage(await openProfile(site.browser))
      await page.goto((await site.client.createPortalLink({ tenant, stream, language })).url)
      await shows(page, state)
      await page.getByRole('link', { name: /\/hooks/ }).click()
      await shows(page, refused)
      await page.locator('summary').last().click()
      await page.locator(`details time[datetime="${early}"]`).waitFor()
      await expectReadable(page)
      await request()
      await page.reload()
      await shows(page, requested)
      expectClean(page)
    },
  )
})
