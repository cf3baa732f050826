import { readFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import { Webhook } from 'standardwebhooks'
import { afterAll, describe, expect, it } from 'vitest'
import { hasCurl } from '../webhooks/support/curl.ts'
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
import { startHost, type Host } from './support/host.ts'
import { paste } from './support/shell.ts'

const [stream, tenant, type] = ['events', 'acme', 'invoice.paid']
const schema = { type: 'object', properties: { note: { type: 'string' } } }
const example = { note: 'an example' }
const data = { note: `it's  "$(touch a)"\nGrüße` }
let site: TestConsole
let host: Host
let webhook: { id: string; secret: string }
let offset: number

async function openPortal(hash: string, link: object = {}): Promise<Page> {
  const page = await openPage(await openProfile(site.browser))
  await page.goto((await site.client.createPortalLink({ tenant, stream, ...link })).url)
  await page.locator('main h1').waitFor()
  await page.evaluate((place) => void (location.hash = place), hash)
  return page
}

async function copy(place: Pick<Page, 'locator'>, title = 'Copy as curl'): Promise<string> {
  await place.locator('summary', { hasText: title }).click()
  const field = place.locator('details form input')
  await field.fill(`${site.world.receiver.url}/laptop`)
  await field.press('Enter')
  return place.locator('details form [role=status] b').innerText()
}

/** Runs what is in the clipboard, and returns the verified body. */
async function runCopied(page: Page): Promise<unknown> {
  await page.context().grantPermissions(['clipboard-read'])
  await paste(await page.evaluate(() => navigator.clipboard.readText()))
  const { path, body, headers } = site.world.receiver.requests.at(-1)!
  expect(path).toBe('/laptop')
  return new Webhook(webhook.secret).verify(body, headers as Record<string, string>)
}

describe.runIf(hasBrowser && hasCurl)('"Copy as curl", in a browser', { timeout }, () => {
  useConsole(
    async (started) => {
      site = started
      await site.client.eventTypes.set(stream, type, { schema, example })
      webhook = await site.client.webhooks.create({ stream, tenant, url: `${site.world.receiver.url}/real` })
      offset = (await site.client.stream(stream).publish({ type, tenant, data })).offset
      await site.world.receiver.waitFor(1)
    },
    async () => ({ MILLRACE_ALLOWED_ORIGINS: (host = await startHost()).origin }),
  )
  afterAll(() => host.close())

  it.for([
    ['en', 'Copy as curl'],
    ['de', 'Als curl kopieren'],
    ['es', 'Copiar como curl'],
    ['fr', 'Copier en curl'],
  ])('copies an example, in %s', async ([language, title]) => {
    const page = await openPortal('/types', { language })
    await page.locator('summary', { hasText: type }).click()
    await page.context().grantPermissions(['clipboard-write'])
    await copy(page, title)
    expect(await runCopied(page)).toMatchObject({ type, data: example })
    await expectReadable(page)
    expectClean(page)
  })

  it('copies a delivery in a frame that has no permission for the clipboard', async () => {
    const { url } = await site.client.createPortalLink({ tenant, stream })
    host.show(`<iframe src="${url}" width="100%" height="880"></iframe>`)
    const page = await openPage(await openProfile(site.browser))
    await page.goto(host.origin)
    const frame = page.frameLocator('iframe')
    await frame.getByRole('link', { name: '/real' }).click()
    await frame.locator('summary', { hasText: type }).click()
    expect(await copy(frame)).toBe('Copied.')
    expect(await runCopied(page)).toMatchObject({ data })
  })

  it('says so if the browser refuses to copy', async () => {
    const page = await openPortal(`/endpoints/${webhook.id}`)
    await page.evaluate(() => {
      Object.defineProperty(navigator, 'clipboard', { value: undefined })
      document.execCommand = () => false
    })
    await page.locator('summary', { hasText: type }).click()
    expect(await copy(page)).toContain('refused to copy')
    expect(await page.evaluate(() => String(getSelection()))).toMatch(/^printf .*@-$/s)
    await expectReadable(page)
  })

  it('copies a delivery in the console, and keeps the address from the server', async () => {
    const page = await site.open(`/webhooks/${webhook.id}?event=${offset}`)
    const asked = page.waitForRequest(/\/sign$/)
    expect(await copy(page)).toBe('Copied.')
    expect((await asked).postDataJSON()).toEqual({ offset })
    expect(await runCopied(page)).toMatchObject({ data })
    await expectReadable(page)
    expectClean(page)
  })

  it('leads a new customer to an endpoint, and from a refused address back', async () => {
    const page = await openPortal('/types', { tenant: 'new' })
    await page.locator('summary', { hasText: type }).click()
    await page.getByText('Copy as curl').click()
    await page.getByRole('link', { name: 'Add endpoint' }).click()
    // this server allows local addresses, but not this scheme
    await page.getByLabel('Endpoint URL').fill(site.world.receiver.url.replace('http', 'ftp'))
    await button(page, 'Add endpoint').click()
    expect(await page.getByRole('alert').innerText()).toContain('“Copy as curl”')
    await expectReadable(page)
  })

  it('lets a read-only link download schemas, but not sign', async () => {
    const page = await openPortal('/types', { readOnly: true })
    await page.locator('summary', { hasText: type }).click()
    await page.getByText('JSON Schema').click()
    for (const [label, name, content] of [
      ['Download schema', `${type}.schema.json`, schema],
      ['Download all schemas', 'schemas.json', { [type]: schema }],
    ] as const) {
      const [file] = await Promise.all([page.waitForEvent('download'), button(page, label).click()])
      expect(file.suggestedFilename()).toBe(name)
      expect(JSON.parse(readFileSync(await file.path(), 'utf8'))).toEqual(content)
    }
    expect(await page.getByText('Copy as curl').count()).toBe(0)
    expectClean(page)
  })
})
