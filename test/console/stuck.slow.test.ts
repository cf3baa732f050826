import { describe, expect, it } from 'vitest'
import { expectAccessible, expectClean, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

describe.skipIf(!hasBrowser)('work that is stuck', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it('O2: the overview names it once, with a count and what to do', async () => {
    const { client, world } = site
    for (const queue of ['old-mailer', 'resting']) await client.topic('news').bind(queue)
    await client.queue('resting').configure({ paused: true })
    await client.topic('news').publish([{ data: 1 }, { data: 2 }])
    await client.webhooks.create({ stream: 'carts', url: world.receiver.url })
    await world.sql(`update millrace.messages set sent_at = now() - interval '40 days'`)
    await world.sql(`update millrace.streams set retired_at = now() - interval '3 days' where name = 'carts'`)

    const page = await site.open()
    const alert = page.getByRole('alert')
    await alert.getByText(/The queue old-mailer has 2 messages that no worker takes/).waitFor()
    await alert.getByText(/The stream carts has 1 webhook but no app/).waitFor()
    await alert.getByText('millrace topics unbind news old-mailer').waitFor()
    await page.getByText(/The queue resting has 2 messages held by a pause/).waitFor()
    expect([await alert.count(), await alert.getByText('resting').count()]).toEqual([1, 0])
    await expectAccessible(page)
    await alert.getByRole('link', { name: 'old-mailer' }).click()
    await page.getByRole('heading', { name: 'old-mailer' }).waitFor()
    expectClean(page)
  })

  it('O2: the overview names a webhook whose rows Postgres refuses, with the cause', async () => {
    const { client, world } = site
    await world.sql('alter table millrace.attempts add constraint no_errors check (status < 500)')
    world.receiver.answer({ status: 500 })
    const { id } = await client.webhooks.create({ stream: 'bills', tenant: 'acme', url: world.receiver.url })
    await client.stream('bills').publish({ type: 'made', data: 1, tenant: 'acme' })
    await world.until(`select from millrace.set_aside where kind = 'webhook'`, (rows) => rows.length > 0)

    const page = await site.open()
    const alert = page.getByRole('alert')
    await alert.getByText(`The stream bills has held back the webhook ${id} of acme`).waitFor()
    await alert.getByText('the constraint no_errors refuses a write to attempts').waitFor()
    await expectAccessible(page)
    await world.sql('alter table millrace.attempts drop constraint no_errors; delete from millrace.webhooks')
  })

  it('the overview names an old snapshot, as text', async () => {
    const oldSnapshot = { summary: 'the session <b>pg_dump</b> has held a snapshot', advice: 'Let it finish' }
    await site.client.stream('orders').publish({ type: 'made', data: 1 })
    const json = { ...(await site.client.overview()), oldSnapshot }
    const page = await site.open()
    await page.route('**/v1/overview', (route) => route.fulfill({ json }))
    await page.reload()
    for (const text of Object.values(oldSnapshot)) await page.getByRole('alert').getByText(text).waitFor()
    await expectAccessible(page)
  })
})
