import { createPublicKey, verify } from 'node:crypto'
import type { Locator, Page } from 'playwright-core'
import { WebhookAsymmetric } from 'standardwebhooks'
import { describe, expect, it } from 'vitest'
import type { WebhookInput } from '../../src/base/api/webhook.ts'
import { createGate } from '../support/receiver.ts'
import {
  button,
  expectAccessible,
  expectClean,
  figure,
  hasBrowser,
  openPage,
  openProfile,
  timeout,
} from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole
const stream = 'events'
const phone = { width: 360, height: 640 }

/** A webhook whose events, one for each key, have had their only attempt. */
async function tried(tenant: string, path: string, keys = ['k'], more: Partial<WebhookInput> = {}) {
  const { client, world } = site
  const url = `${world.receiver.url}${path}`
  const webhook = await client.webhooks.create({ stream, tenant, url, maxAttempts: 1, ...more })
  const { offsets } = await client
    .stream(stream)
    .publishMany(keys.map((key) => ({ type: 'invoice.paid', tenant, key, data: 1 })))
  await expect
    .poll(async () => (await client.webhooks.attempts(webhook.id)).attempts)
    .toHaveLength(keys.length)
  return {
    ...webhook,
    offset: offsets[0]!,
    header: String(world.receiver.requests.at(-1)?.headers['webhook-id']),
  }
}

async function openPortal(tenant: string, place = ''): Promise<Page> {
  const page = await openPage(await openProfile(site.browser))
  await page.goto((await site.client.createPortalLink({ tenant, stream, language: 'en' })).url)
  await page.getByRole('heading', { level: 1 }).waitFor()
  await page.evaluate((hash) => void (location.hash = hash), `#/${place}`)
  return page
}

async function search(page: Page, text: string): Promise<void> {
  await page.getByRole('searchbox').fill(text)
  await page.keyboard.press('Enter')
}

async function expectWhole(text: Locator): Promise<void> {
  const { width, isCut } = await text.evaluate((shown) => ({
    width: shown.clientWidth,
    isCut: shown.scrollWidth > shown.clientWidth || shown.scrollHeight > shown.clientHeight + 1,
  }))
  expect({ isCut, isWide: width > 100 }).toEqual({ isCut: false, isWide: true })
}

describe.skipIf(!hasBrowser)('questions to support, in a browser', { timeout }, () => {
  useConsole((started) => void (site = started))

  it("shows a delivery's webhook-id and where it was redirected, to operator and customer", async () => {
    const location = `${site.world.receiver.url}/<b>new`
    site.world.receiver.answer({ status: 301, headers: { location } })
    const { id, offset, header } = await tried('moved', '/old')
    const page = await site.open(`/webhooks/${id}?event=${offset}`)
    const portal = await openPortal('moved', `endpoints/${id}`)
    await portal.locator('summary').click()
    for (const place of [page.getByRole('dialog'), portal.locator('details')]) {
      await place.getByText(header).waitFor()
      await button(place, /^Copy/).first().waitFor()
      await place.getByText(`Location: ${location}`).waitFor()
    }
    await button(portal, 'Send test event').click()
    await portal.getByRole('alert').filter({ hasText: 'test event' }).getByText('Location: http://').waitFor()
    await page.keyboard.press('Escape')
    await page.getByRole('region', { name: 'Health' }).waitFor()
    expect(await page.getByRole('alert').innerText()).toContain(location)
  })

  it('lets a customer find a delivery by its key or its webhook-id', async () => {
    site.world.receiver.answer({})
    const { id, header } = await tried('many', '/many', ['inv_1', 'evt_2', '<i>3</i>'], {
      ordering: 'stream',
    })
    const page = await openPortal('many', `endpoints/${id}`)
    const keys = () => page.locator('summary > :first-child span').allInnerTexts()
    await expect.poll(keys).toEqual(['<i>3</i>', 'evt_2', 'inv_1'])
    await search(page, 'evt_2')
    await expect.poll(keys).toEqual(['evt_2'])
    await search(page, ` "webhook-id": "${header}",`)
    await expect.poll(keys).toEqual(['<i>3</i>'])
    await search(page, 'inv')
    await page.getByText('No events found').waitFor()
    await expectAccessible(page)
    await page.getByRole('searchbox').clear()
    await expect.poll(keys).toHaveLength(3)
    expectClean(page)
  })

  it.each(['v1a', 'v2a'] as const)('gives a customer code that verifies %s', async (signature) => {
    const { id, publicKey } = await tried(signature, '/verified', ['k'], { signature })
    const page = await openPortal(signature, `endpoints/${id}/settings`)
    const code = await page.locator('pre[aria-label=JavaScript]').innerText()
    const given = {
      ...{ WebhookAsymmetric, createPublicKey, verify },
      ...{ process: { env: { WEBHOOK_PUBLIC_KEY: publicKey } }, console: { log() {} } },
    }
    const body = code.replace(/^import .*/m, '').replace('export ', 'return ')
    const post = new Function(...Object.keys(given), body)(...Object.values(given))
    const sent = site.world.receiver.requests.at(-1)!
    const postWith = (text: string) =>
      post(
        new Request(site.url, {
          method: 'POST',
          headers: sent.headers as Record<string, string>,
          body: text,
        }),
      )
    expect(await postWith(String(sent.body))).toMatchObject({ status: 204 })
    await expect(postWith(`${String(sent.body)} `)).rejects.toThrow(/signature/i)
  })

  it('shows the public key in both settings, and asks before it replaces the key', async () => {
    const { id, publicKey } = await tried('signed', '/signed', ['k'], { signature: 'v2a' })
    const settings = await site.open(`/webhooks/${id}/settings`)
    await settings.getByText(publicKey!).waitFor()
    const page = await openPortal('signed', `endpoints/${id}/settings`)
    await page.getByText(publicKey!).waitFor()
    await button(page, 'New key pair').click()
    await button(page.getByRole('dialog'), 'Cancel').click()
    expect(await site.client.webhooks.get(id)).toMatchObject({ publicKey })
    await button(page, 'New key pair').click()
    await button(page.getByRole('dialog'), 'New key pair').click()
    await page.getByText(publicKey!).waitFor({ state: 'detached' })
    await page.getByText((await site.client.webhooks.get(id)).publicKey!).waitFor()
    expect(await page.getByText('Copy it now').count()).toBe(0)
    await expectAccessible(page)
    expectClean(page)
  })

  it('shows "Saved." where the customer looks', async () => {
    const { id } = await tried('saving', '/saving')
    const page = await openPortal('saving', `endpoints/${id}/settings`)
    await page.setViewportSize({ width: 360, height: 400 })
    await button(page, 'Save').click()
    const top = () => page.getByText('Saved.').evaluate((shown) => shown.getBoundingClientRect().top)
    await expect.poll(top).toSatisfy((y: number) => y > 0 && y < 380)
  })

  it('names the customer, and keeps the end of a URL in sight', async () => {
    await site.client.tenants.put('org_4', { description: 'Initech' })
    site.world.receiver.answer({ status: 500 })
    const { header } = await tried('org_4', '/hooks/of/billing/e500')
    await site.world.sql(
      `update millrace.deliveries set last_status = null, last_error = repeat('connect: refused ', 9)`,
    )
    const name = /billing\/e500/
    const page = await site.open('/')
    await page.getByRole('region', { name: 'Needs attention' }).getByText('Initech (org_4)').waitFor()
    await search(page, `webhook-id: '${header}' `)
    await page.getByRole('heading', { name: 'Deliveries' }).and(page.locator('section > h3')).waitFor()
    await expectWhole(page.getByRole('link', { name }))
    await page.setViewportSize(phone)
    for (const path of ['/', '/webhooks', '/tenants/org_4']) {
      await page.goto(`${site.url}${path}`)
      await expectWhole(page.getByRole('link', { name }))
    }
    const portal = await openPortal('org_4')
    await portal.setViewportSize(phone)
    await expectWhole(portal.getByRole('link', { name }).locator('> :first-child'))
  })

  it('does not call a tenant with dead letters fine', async () => {
    site.world.receiver.answer({ status: 500 })
    const { id } = await tried('mended', '/mended')
    site.world.receiver.answer({})
    await site.client.stream(stream).publish({ type: 'a', tenant: 'mended', data: 1 })
    await expect.poll(() => site.client.webhooks.get(id)).toMatchObject({ failingSince: null, dead: 1 })
    const page = await site.open('/tenants/mended')
    await page.getByText('Events given up').waitFor()
  })

  it("names a queue's failing target, shows its answer as text, and finds the message", async () => {
    const { receiver } = site.world
    receiver.answer({ status: 500, body: '<html><h1>No ink</h1></html>' })
    const queue = site.client.queue('pdfs')
    await queue.configure({ target: { url: `${receiver.url}/pdfs` } })
    await queue.send({ type: 'print', data: 1, maxAttempts: 1 })
    await expect.poll(() => queue.stats()).toMatchObject({ dead: 1 })
    const page = await site.open('/')
    await figure(page, 'Dead letters', '1').waitFor()
    await search(page, 'msg_1_77')
    await page.getByText('Message 77 was not found').waitFor()
    await search(page, String(receiver.requests.at(-1)?.headers['webhook-id']))
    await page.getByText('Dead letter in the queue pdfs').waitFor()
    await page.getByRole('link', { name: /^Message \d/ }).click()
    await page.getByRole('cell', { name: 'answered 500: No ink' }).waitFor()
    expect(await page.getByRole('alert').innerText()).toMatch(/Target: http\S+\/pdfs\s+answered 500: No ink/)
    expectClean(page)
  })

  it.each(['console', 'portal'])(
    'ends the notice of a failure in the %s soon after a retry',
    async (tenant) => {
      const { receiver } = site.world
      receiver.answer({ status: 500 })
      const { id } = await tried(tenant, '/slow', ['k'], { maxAttempts: 2, scheduleMs: [0, 3_600_000] })
      const page =
        tenant === 'portal' ? await openPortal(tenant, `endpoints/${id}`) : await site.open(`/webhooks/${id}`)
      const retry = button(page, /^Send undelivered events/)
      await retry.waitFor()
      // without the regular refresh, only the one after the action can end it
      await page.evaluate(() => {
        Object.defineProperty(document, 'visibilityState', { value: 'hidden' })
        const { setTimeout } = window
        const held: (() => void)[] = []
        Object.assign(window, {
          release: () => held.forEach((run) => run()),
          setTimeout: (run: () => void, ms = 0) =>
            ms >= 500 && ms <= 2_000 ? -held.push(run) : setTimeout(run, ms),
        })
      })
      const gate = createGate()
      receiver.answer({ until: gate.opened })
      const refreshed = page.waitForResponse(/\/failure$/)
      await retry.click()
      await refreshed
      gate.open()
      await expect.poll(() => site.client.webhooks.get(id)).toMatchObject({ failingSince: null, retrying: 0 })
      await page.evaluate('release()')
      await retry.waitFor({ state: 'detached' })
    },
  )
})
