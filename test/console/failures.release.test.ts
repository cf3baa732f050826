import dns from 'node:dns/promises'
import { once } from 'node:events'
import { createServer } from 'node:https'
import { syncBuiltinESMExports } from 'node:module'
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import tls from 'node:tls'
import type { Locator, Page } from 'playwright-core'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Answer } from '../support/receiver.ts'
import { createAuthority, hasOpenssl } from '../webhooks/support/certificates.ts'
import { button, expectAccessible, expectClean, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole

interface Broken {
  url: string
  fix(): void
}

function answering(answer: Answer): () => Broken {
  return () => {
    const { receiver } = site.world
    receiver.answer(answer)
    return { url: `${receiver.url}/hooks`, fix: () => receiver.answer({}) }
  }
}

function unknownName(): Broken {
  const lookup = vi.spyOn(dns, 'lookup').mockRejectedValue({ code: 'ENOTFOUND' })
  syncBuiltinESMExports()
  onTestFinished(() => {
    lookup.mockRestore()
    syncBuiltinESMExports()
  })
  return {
    url: answering({})().url.replace('127.0.0.1', 'localhost'),
    fix: () => void lookup.mockResolvedValue([{ address: '127.0.0.1', family: 4 }] as never),
  }
}

async function selfSigned(): Promise<Broken> {
  const authority = createAuthority()
  const server = createServer(authority.selfSigned('127.0.0.1'), (_, response) => response.end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  // Node only reads NODE_EXTRA_CA_CERTS when it starts
  const { connect } = tls
  const trusting = vi.spyOn(tls, 'connect').mockImplementation((options: unknown) =>
    connect({
      ...(options as object),
      secureContext: tls.createSecureContext({ ca: readFileSync(authority.path) }),
    }),
  )
  onTestFinished(() => {
    trusting.mockRestore()
    server.close().closeAllConnections()
    authority.remove()
  })
  return {
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}/hooks`,
    fix: () => server.setSecureContext(authority.issue('127.0.0.1')),
  }
}

const serverError = answering({ status: 500, body: '<h1>Out of paper</h1>' })
const kinds: [name: string, start: () => Broken | Promise<Broken>, shown: RegExp][] = [
  ['dns', unknownName, /name can’t be found[^]*DNS record[^]*ENOTFOUND/],
  ['certificate', selfSigned, /certificate or TLS[^]*full chain[^]*self.signed/],
  ['timeout', answering({ until: new Promise(() => {}) }), /answer in time[^]*Answer at once[^]*1000 ms/],
  ['401', answering({ status: 401 }), /denies access[^]*signing secret[^]*answered 401/],
  [
    'redirect',
    answering({ status: 307, headers: { location: '/login' } }),
    /redirects[^]*final URL[^]*Location: \/login/,
  ],
  ['500', serverError, /server error[^]*server’s log[^]*answered 500: Out of paper/],
]

/** A customer's webhook whose first event has failed. Two more have the same key. */
async function failingWebhook(tenant: string, url: string, settings: object = {}): Promise<string> {
  const { client } = site
  const { id } = await client.webhooks.create({
    stream: 'orders',
    tenant,
    url,
    scheduleMs: [0, 3_600_000],
    ...settings,
  })
  await site.world.publishFor([tenant, tenant, tenant], 'k')
  await expect.poll(() => client.webhooks.failure(id)).not.toBeNull()
  return id
}

async function expectDelivered(id: string): Promise<void> {
  await expect
    .poll(() => site.client.webhooks.get(id))
    .toMatchObject({ state: 'active', failingSince: null, lag: 0, retrying: 0, blocked: 0, dead: 0 })
}

async function expectInSight(notice: Locator): Promise<void> {
  for (const size of [
    { width: 360, height: 640 },
    { width: 1280, height: 600 },
  ]) {
    await notice.page().setViewportSize(size)
    expect(await notice.evaluate((shown) => shown.getBoundingClientRect().bottom + scrollY)).toBeLessThan(
      size.height,
    )
  }
}

async function openEndpoint(tenant: string): Promise<Page> {
  const { url } = await site.client.createPortalLink({ tenant, stream: 'orders', language: 'en' })
  const page = await site.open(url.slice(site.url.length))
  await page.getByRole('link', { name: /\/hooks/ }).click()
  return page
}

describe.skipIf(!hasBrowser || !hasOpenssl)('a broken endpoint, in a browser', { timeout }, () => {
  useConsole((started) => void (site = started))

  it.each(kinds)(
    '%s: operator and customer see the cause without scrolling, and recover with a click',
    async (name, start, shown) => {
      const { url, fix } = await start()
      const settings = name === 'timeout' ? { timeoutMs: 1000 } : {}
      const ids = await Promise.all(
        [`${name}-a`, `${name}-b`].map((tenant) => failingWebhook(tenant, url, settings)),
      )
      // on a busy machine, even a working endpoint can take a second
      for (const id of ids) await site.client.webhooks.update(id, { timeoutMs: 30_000 })
      fix()
      for (const open of [() => site.open(`/webhooks/${ids[0]}`), () => openEndpoint(`${name}-b`)]) {
        const page = await open()
        const notice = page.getByRole('alert')
        expect(await notice.innerText()).toMatch(shown)
        expect(await notice.innerText()).toMatch(/Next attempt:? in \d/)
        expect(await notice.innerText()).toContain('Settings changed after this error.')
        await expectInSight(notice)
        await button(notice, /^Send undelivered events/).click()
        expectClean(page)
      }
      for (const id of ids) await expectDelivered(id)
    },
  )

  it('leads support from a name or a webhook-id to the cause, and revives a disabled webhook in two clicks', async () => {
    const { url, fix } = serverError()
    const id = await failingWebhook('cus/7', url, { maxAttempts: 1 })
    await expect.poll(() => site.client.webhooks.get(id)).toMatchObject({ dead: 3 })
    await site.world.sql(`update millrace.webhooks set state = 'disabled' where id = $1`, [id])
    await site.client.tenants.put('cus/7', { description: 'Initech' })
    const page = await site.open('/')
    const search = async (text: string): Promise<void> => {
      await page.getByRole('searchbox').fill(text)
      await page.keyboard.press('Enter')
    }
    expect(await page.getByRole('region', { name: 'Needs attention' }).innerText()).toMatch(
      /cus\/7[^]*server error/,
    )
    await search(String(site.world.receiver.requests.at(-1)?.headers['webhook-id']))
    await page.getByRole('listitem').filter({ hasText: '/hooks' }).getByText('Given up').waitFor()
    await page
      .getByRole('list', { name: /^Events/ })
      .getByText('cus/7')
      .first()
      .waitFor()
    await search('initech')
    await page.getByText('The endpoint answers with a server error').waitFor()
    await expectAccessible(page)
    await page.getByRole('link', { name: url }).click()
    fix()
    await button(page, 'Turn on and send').click()
    await button(page, 'Send').click()
    await expectDelivered(id)
    expectClean(page)
  })

  it("leads from the overview to why a queue's target fails, and runs its message after a fix", async () => {
    const { url, fix } = answering({ status: 500, headers: { 'retry-after': '3600' }, body: 'No ink' })()
    const queue = site.client.queue('prints')
    await queue.configure({ target: { url } })
    await queue.send({ type: 'print', data: 1 })
    await expect.poll(() => queue.failure()).not.toBeNull()
    const page = await site.open('/')
    await page.getByRole('link', { name: 'Queue prints' }).click()
    expect(await page.getByRole('alert').innerText()).toMatch(
      /server error[^]*500: No ink[^]*Next attempt in/,
    )
    fix()
    await button(page, 'print').click()
    await button(page, 'Run now').click()
    await expect.poll(() => queue.stats()).toMatchObject({ ready: 0, delayed: 0, leased: 0, dead: 0 })
    expectClean(page)
  })
})
