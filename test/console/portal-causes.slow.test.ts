import { createHmac } from 'node:crypto'
import dns from 'node:dns/promises'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import { syncBuiltinESMExports } from 'node:module'
import { createServer as createTcpServer, type AddressInfo } from 'node:net'
import tls from 'node:tls'
import type { Page } from 'playwright-core'
import { afterAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createClient, type Client } from '../../src/client/client.ts'
import { startReceiver, type ReceivedRequest, type Receiver } from '../support/receiver.ts'
import { stubDns } from '../support/stub-network.ts'
import { createAuthority, hasOpenssl, type TestAuthority } from '../webhooks/support/certificates.ts'
import { button, expectClean, hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'

let site: TestConsole
/** It needs no look-up of `localhost`. */
let client: Client
let receiver: Receiver
let authority: TestAuthority
let expired: Server

const portOf = (server: { address(): unknown }): number => (server.address() as AddressInfo).port

/**
 * Every name has these addresses, and no query leaves this process. `stubDns` puts the real functions back. A spy would
 * bring its stubs back at the end of the file, for the next files of this process.
 */
function resolveTo(addresses: string[]): void {
  const notFound = () => Promise.reject(Object.assign(new Error('not found'), { code: 'ENOTFOUND' }))
  Object.assign(dns.Resolver.prototype, { resolve4: async () => addresses, resolve6: notFound })
  Object.assign(dns, { lookup: notFound })
  syncBuiltinESMExports()
}

/** Each event gets one attempt, so that nothing is sent after the test. */
async function addEndpoint(tenant: string, url: string) {
  const { id, secret } = await client.webhooks.create({ stream: tenant, tenant, url, maxAttempts: 1 })
  const link = await client.createPortalLink({ tenant, stream: tenant, language: 'en' })
  const page = await site.open(`/portal${new URL(link.url).hash}`)
  await page.getByRole('link', { name: /\/hooks/ }).click()
  const publish = () => client.stream(tenant).publish({ type: 'paid', tenant, data: 1 })
  return { id, secret, page, publish }
}

async function expectBanner(id: string, page: Page, words: RegExp): Promise<void> {
  await expect.poll(() => client.webhooks.failure(id)).not.toBeNull()
  await page.setViewportSize({ width: 320, height: 800 })
  await page.reload()
  const banner = await page.getByRole('alert').innerText()
  expect(banner).toMatch(words)
  expect(banner).toMatch(/Failing since .*\d:\d\d:\d\d/)
  expectClean(page)
}

function isSignedWith(secret: string, { headers, body }: ReceivedRequest): boolean {
  const signature = createHmac('sha256', Buffer.from(secret.slice('whsec_'.length), 'base64'))
    .update(`${String(headers['webhook-id'])}.${String(headers['webhook-timestamp'])}.${String(body)}`)
    .digest('base64')
  return String(headers['webhook-signature']).includes(signature)
}

describe.skipIf(!hasBrowser || !hasOpenssl)(
  "the portal's words for what breaks an endpoint",
  { timeout },
  () => {
    useConsole(
      (started) => {
        site = started
        client = createClient({ url: site.url.replace('localhost', '127.0.0.1'), key: site.rootKey })
      },
      async () => {
        receiver = await startReceiver()
        authority = createAuthority()
        expired = createServer(authority.issue('127.0.0.1', 0), (_, response) => response.end())
        await once(expired.listen(0, '127.0.0.1'), 'listening')
        return {
          MILLRACE_ALLOW_INSECURE_TARGETS: '0',
          MILLRACE_ALLOWED_TARGETS: `${receiver.url},https://127.0.0.1:${portOf(expired)}`,
        }
      },
    )
    beforeEach(() => void stubDns())
    afterAll(async () => {
      expired.close().closeAllConnections()
      authority.remove()
      await receiver.close()
    })

    it('explains an expired certificate', async () => {
      // Node only reads NODE_EXTRA_CA_CERTS when it starts
      const { connect } = tls
      const secureContext = tls.createSecureContext({ ca: readFileSync(authority.path) })
      const trusting = vi
        .spyOn(tls, 'connect')
        .mockImplementation((options: unknown) => connect({ ...(options as object), secureContext }))
      onTestFinished(() => trusting.mockRestore())
      const { id, page, publish } = await addEndpoint('expired', `https://127.0.0.1:${portOf(expired)}/hooks`)
      await publish()
      await expectBanner(
        id,
        page,
        /certificate or TLS setup isn’t valid[^]*current certificate[^]*has.expired/i,
      )
    })

    it('explains an unknown host', async () => {
      resolveTo([])
      const { id, page, publish } = await addEndpoint('unknown', 'https://typo.example.com/hooks')
      await publish()
      await expectBanner(id, page, /host name can’t be found[^]*public DNS record[^]*ENOTFOUND/)
    })

    it('explains a name with a private address, and refuses such an address in the form', async () => {
      const onConnection = vi.fn<() => void>()
      const inner = createTcpServer(onConnection)
      await once(inner.listen(0, '127.0.0.1'), 'listening')
      onTestFinished(() => void inner.close())
      resolveTo(['127.0.0.1'])
      const { id, page, publish } = await addEndpoint(
        'inner',
        `https://inner.example.com:${portOf(inner)}/hooks`,
      )
      await publish()
      await expectBanner(id, page, /address isn’t allowed[^]*points to a public address[^]*not public/)
      await page.getByRole('link', { name: 'Settings' }).click()
      await page.getByLabel('Endpoint URL').fill(`https://127.0.0.1:${portOf(inner)}/hooks`)
      await button(page, 'Save').click()
      await page.getByText('Enter a public address that begins with https://').waitFor()
      expect(onConnection).not.toHaveBeenCalled()
    })

    it('explains that a server still has the old secret, once the overlap has ended', async () => {
      const { id, secret, page, publish } = await addEndpoint('rotated', `${receiver.url}/hooks`)
      receiver.answer((request) => ({ status: isSignedWith(secret, request) ? 200 : 401 }))
      await page.getByRole('link', { name: 'Settings' }).click()
      await button(page, 'New secret').click()
      await page.getByText('your server rejects our requests unless you have switched').waitFor()
      await button(page.getByRole('dialog'), 'New secret').click()
      await page.getByText(/^whsec_/).waitFor()
      const { offset } = await publish()
      await expect.poll(() => client.webhooks.delivery(id, offset)).toMatchObject({ state: 'delivered' })

      // the worker reads the secrets anew after a pause
      await client.webhooks.pause(id)
      await site.world.sql(
        `update millrace.webhook_secrets set expires_at = expires_at - interval '24 hours' where webhook_id = $1`,
        [id],
      )
      await client.webhooks.resume(id)
      await publish()
      await page.getByRole('link', { name: /\/hooks/ }).click()
      await expectBanner(id, page, /denies access[^]*current signing secret[^]*answered 401/)
    })
  },
)
