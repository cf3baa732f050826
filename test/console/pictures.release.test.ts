import { fileURLToPath } from 'node:url'
import type { BrowserContextOptions, Page } from 'playwright-core'
import { describe, it, onTestFinished } from 'vitest'
import { npmStart } from '../project/examples/support/npm-start.ts'
import { folderWith } from '../support/folder-with.ts'
import { button, expectClean, hasBrowser, loaded, openPage, timeout } from './support/browser.ts'
import { fillBusyHour } from './support/busy-hour.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { fillPortal } from './support/portal.ts'

const folder = process.env.MILLRACE_PICTURES === '1' ? 'docs/images' : '.build/pictures'

/** Takes the pictures of the documentation again: see docs/contributing/documentation.md. */
describe.runIf(hasBrowser)('the pictures in docs/images', { timeout }, () => {
  let site: TestConsole
  let event: number
  useConsole(async (started) => {
    site = started
    event = await fillBusyHour(site)
  })

  async function open(options: BrowserContextOptions): Promise<Page> {
    const profile = await site.browser.newContext({
      ...{ timezoneId: 'UTC', locale: 'en-GB', reducedMotion: 'reduce', ...options },
    })
    return openPage(profile)
  }

  async function take(page: Page, name: string): Promise<void> {
    await page.evaluate(() => document.fonts.ready)
    await page.screenshot({ path: fileURLToPath(new URL(`../../${folder}/${name}.png`, import.meta.url)) })
  }

  it('console-run, in light', async () => {
    const server = await npmStart(folderWith({}))
    onTestFinished(async () => void (await server.stop()))
    const page = await open({
      colorScheme: 'light',
      viewport: { width: 1240, height: 780 },
      deviceScaleFactor: 1.5,
    })
    await page.goto(server.exampleLink!)
    await server.said('has done all its steps')
    await button(page, 'Place one whose last step fails').click()
    await button(page, 'Retry').click()
    await page.getByText('succeeded', { exact: true }).nth(1).waitFor()
    await page.getByRole('link', { name: /^Run/ }).first().click()
    await page.getByText('receipt').first().waitFor()
    await loaded(page)
    await take(page, 'console-run')
    expectClean(page)
  })

  it('console-stream, in dark', async () => {
    // nothing was really sent, so the event has no receipts yet
    await site.world.sql(
      `insert into millrace.delivery_receipts (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries)
        select 1, e.published_at + interval '0.2 seconds', e."offset", e."offset", e."offset", w.lease_version, 1, w.id,
          format('[[%s,200,80,0]]', e."offset")
        from millrace.events e, millrace.webhooks w where e."offset" = $1 and w.url ~ 'api.hooli|search'`,
      [event],
    )
    const page = await open({
      colorScheme: 'dark',
      viewport: { width: 1240, height: 840 },
      deviceScaleFactor: 1.5,
    })
    await page.goto(`${site.url}/streams/orders?event=${event}`)
    await page.getByLabel('API key').fill(site.rootKey)
    await page.keyboard.press('Enter')
    await page.getByText('Retrying').waitFor()
    await loaded(page)
    await take(page, 'console-stream')
    expectClean(page)
  })

  it('portal, in light', async () => {
    const { good } = await fillPortal(site)
    const { sql, until } = site.world
    const failed = `select from millrace.deliveries d join millrace.webhooks w on w.id = d.webhook_id where w.tenant = 'acme'`
    await until(failed, (rows) => rows.length === 2)
    await sql(`update millrace.webhooks set url = 'https://acme.example/webhooks' where id = $1`, [good])
    // some minutes ago, one after the other
    await sql(
      `with aged as (
        update millrace.events e set published_at = now() - interval '7 minutes' * (h."offset" - e."offset" + 1)
        from millrace.webhooks h where h.id = $1 and h.stream_id = e.stream_id returning e."offset", e.published_at)
      update millrace.attempts a set at = e.published_at from aged e where e."offset" = a."offset"`,
      [good],
    )
    const page = await open({
      colorScheme: 'light',
      viewport: { width: 930, height: 1190 },
      deviceScaleFactor: 2,
    })
    const link = await site.client.createPortalLink({ tenant: 'acme', stream: 'events', language: 'en' })
    await page.goto(`${link.url}`)
    await page.getByRole('link', { name: /acme\.example/ }).click()
    await page.locator('summary').getByText('invoice.overdue').click()
    await page.getByText('Response 500').waitFor()
    await take(page, 'portal')
    expectClean(page)
  })
})
