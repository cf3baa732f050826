import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { addDeadLetters } from '../support/dead-letters.ts'
import { createGate } from '../support/receiver.ts'
import {
  button,
  expectAccessible,
  figure,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

async function inConsole(id: string): Promise<Page> {
  const page = await site.open(`/webhooks/${id}`)
  await button(page, /^Send undelivered events/).click()
  return page
}

async function inPortal(): Promise<Page> {
  const page = await openPage(await openProfile(site.browser))
  await page.goto(
    (await site.client.createPortalLink({ tenant: 'portal', stream: 'orders', language: 'en' })).url,
  )
  await page.getByRole('link', { name: /\/hook/ }).click()
  return page
}

describe.skipIf(!hasBrowser)('a large recovery, in a browser', { timeout }, () => {
  useConsole((started) => void (site = started))

  it.for([
    ['console', inConsole],
    ['portal', inPortal],
  ] as const)('shows its progress in the %s, and continues after an error', async ([tenant, open]) => {
    const { db, receiver, sql } = site.world
    const { id } = await site.client.webhooks.create({
      stream: 'orders',
      tenant,
      url: `${receiver.url}/hook`,
    })
    // another worker holds it, so that nothing is sent
    await sql(
      `update millrace.webhooks set lease_token = gen_random_uuid(), lease_until = now() + interval '1 hour'`,
    )
    await addDeadLetters(db, id, 12_000)
    const page = await open(id)
    const cut = createGate()
    let requests = 0
    await page.route('**/recover', (route) =>
      ++requests === 2 ? cut.opened.then(() => route.abort()) : route.continue(),
    )
    const send = button(page, tenant === 'console' ? 'Send' : /^Send undelivered events \(1\d,000\+?\)$/)
    await send.click()
    const progress = page.getByText('queued for sending: 10,000. Keep this page open.')
    await progress.waitFor()
    await expectAccessible(page)
    cut.open()
    await progress.waitFor({ state: 'detached' })
    await send.click()
    await page.getByText(/queued for sending: 1?2,000\./).waitFor()
    expect(await site.client.webhooks.get(id, { countTo: 20_000 })).toMatchObject({ unread: 12_000, dead: 0 })

    const unsent = (count: string) => figure(page, 'Waiting events', count)
    await unsent('12,000').waitFor()
    await sql(
      `delete from millrace.deliveries where webhook_id = $1 and "offset" < (
        select "offset" from millrace.deliveries where webhook_id = $1 order by 1 offset 3000 limit 1)`,
      [id],
    )
    await unsent('9,000').waitFor()
  })
})
