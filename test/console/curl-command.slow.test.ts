import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { curlCommand, typedUrl } from '../../console/src/parts/curl-command.ts'
import { defineApp, type App } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import type { SignedRequest } from '../../src/base/api/delivery.ts'
import type { WebhookInput } from '../../src/base/api/webhook.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { verifyWebhook } from '../../src/webhooks/signing/verify.ts'
import { rootKey } from '../app/support/apps.ts'
import { createWorld, type World } from '../webhooks/delivery/support/world.ts'
import { hasCurl } from '../webhooks/support/curl.ts'
import { paste } from './support/shell.ts'
import { withKey } from '../support/encryption.ts'

const stream = 'events'
const tricky = `'"; $(touch a) \`touch b\` '$(touch c)' \\' \\n \\c %s 100% !! {a,b} [1-3] & > d | é`
const answered: string[] = []
let world: World
let app: App
let root: Client
let count = 0

const clientOf = (key: string): Client =>
  createClient({
    url: 'http://app.test/millrace',
    key,
    fetch: (url, init) => app.fetch(new Request(url, init)),
  })

beforeAll(async () => {
  world = await createWorld()
  app = defineApp({ log: silentLog })
  const env = {
    DATABASE_URL: world.url,
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  runtimeOf(app).setHost(() => ({ env }))
  app.stream(stream, {
    formats: {
      text({ event, secret, webhook }) {
        if (event.type === 'internal') return false
        if (event.type === 'broken') throw new Error('there is no margin')
        return {
          body: event.type === 'leaky' ? `key=${secret}` : String(event.data),
          headers: {
            'X-Note': tricky,
            'x-empty': '',
            'x-shared': secret,
            Authorization: 'Bearer of-the-app',
          },
          onAnswer: () => answered.push(webhook.id),
        }
      },
    },
  })
  await app.start()
  root = clientOf(rootKey)
  await root.eventTypes.set(stream, 'paid', { example: { id: 'inv_7' } })
})
afterAll(async () => {
  await app.close()
  await world.close()
})

async function portalOf(tenant: string, readOnly = false): Promise<Client> {
  return clientOf((await app.portalLink(tenant, { readOnly })).url.split('#token=')[1]!)
}

/** A new customer with a paused endpoint. */
async function customer(input: Partial<WebhookInput> = {}) {
  const tenant = `customer${count++}`
  const webhook = await root.webhooks.create({
    stream,
    tenant,
    url: `${world.receiver.url}/${tenant}`,
    ...input,
  })
  await root.webhooks.pause(webhook.id)
  const portal = await portalOf(tenant)
  const key = clientOf(
    (await app.store.keys.create({ name: tenant, tenant, streams: [stream], scopes: ['read', 'manage'] }))
      .key,
  )
  /** Returns the offset that the customer sees, and the real one. */
  async function publish(data: unknown, type = 'paid'): Promise<{ offset: number; real: number }> {
    const { offset: real } = await root.stream(stream).publish({ type, tenant, key: tricky, data })
    return { offset: (await key.webhooks.deliveries(webhook.id)).deliveries[0]!.offset, real }
  }
  const sign = async (data: unknown, type?: string): Promise<SignedRequest> =>
    portal.webhooks.sign(webhook.id, { offset: (await publish(data, type)).offset })
  return { ...webhook, tenant, portal, key, publish, sign }
}

/** The one request that the command sends. */
async function run(
  request: SignedRequest,
  shell?: string,
): Promise<{ body: Buffer; headers: Record<string, string> }> {
  const url = typedUrl(`${world.receiver.url}/$(touch\${IFS}e)'\n?${tricky}`)!
  const command = curlCommand(url, request)
  // a terminal would act on anything else
  expect(command).not.toMatch(/[^ -~\n]/)
  const before = world.receiver.requests.length
  await paste(command, shell)
  const received = world.receiver.requests.slice(before)
  expect(received.map(({ method, path }) => `${method} ${path}`)).toEqual([
    `POST ${url.pathname}${url.search}`,
  ])
  return { body: received[0]!.body, headers: received[0]!.headers as Record<string, string> }
}

describe.runIf(hasCurl)('a copied command', () => {
  it.for(['sh', 'bash'])('sends the same bytes and runs nothing else, in %s', async (shell) => {
    const { sign, secret } = await customer({ format: 'text' })
    const large = `${'x'.repeat(200_000)}${tricky}`
    for (const text of [
      tricky,
      '@file',
      '-v',
      '',
      'a\r\n\tb\u0003\u001b[201~\u00001\n\n',
      '日本語 😀’7',
      large,
    ]) {
      const { body, headers } = await run(await sign(text), shell)
      expect(body.equals(Buffer.from(text))).toBe(true)
      // `verify` would also parse the body as JSON
      const time = new Date(Number(headers['webhook-timestamp']) * 1000)
      const signature = new Webhook(secret).sign(headers['webhook-id']!, time, body)
      expect(headers).toMatchObject({ 'webhook-signature': signature, 'x-note': tricky, 'x-empty': '' })
    }
  })

  it.for(['standard', 'raw', 'cloudevents', 'cloudevents-binary'])(
    'equals the real delivery, in the format %s',
    async (format) => {
      const { id, sign, secret, tenant } = await customer({ format })
      const { body, headers } = await run(await sign({ note: `${tricky}\n` }))
      expect(new Webhook(secret).verify(body, headers)).toEqual(JSON.parse(String(body)))
      await root.webhooks.resume(id)
      const real = () => world.receiver.requests.find(({ path }) => path === `/${tenant}`)
      await expect.poll(real).toBeDefined()
      const varying = { 'webhook-timestamp': '', 'webhook-signature': '', connection: '' }
      expect(body).toEqual(real()!.body)
      expect({ ...headers, ...varying }).toEqual({ ...real()!.headers, ...varying })
    },
  )

  it('has an example, signed with both secrets and also under the header prefix', async () => {
    const { id, portal, secret } = await customer({ headerPrefix: 'author' })
    const rotated = await root.webhooks.rotateSecret(id)
    const { body, headers } = await run(await portal.webhooks.sign(id, { type: 'paid' }))
    for (const one of [secret, rotated.secret])
      expect(new Webhook(one).verify(body, headers)).toMatchObject({ type: 'paid', data: { id: 'inv_7' } })
    expect(headers['author-signature']).toBe(headers['webhook-signature'])
  })

  it.for(['v1a', 'v2a'] as const)('is verified by the public key of %s', async (signature) => {
    const { id, sign, publicKey } = await customer({ signature })
    const request = await run(await sign(tricky))
    const endpoint = signature === 'v2a' && { endpointId: id }
    await expect(verifyWebhook({ ...request, ...endpoint, secret: publicKey! })).resolves.toBeDefined()
  })
})

describe('a signed request', () => {
  it.for(['standard', 'text'])('has no credentials and sends nothing, in the format %s', async (format) => {
    const before = world.receiver.requests.length
    const { id, sign, secret } = await customer({
      format,
      auth: {
        type: 'oauth2',
        tokenUrl: `${world.receiver.url}/token`,
        clientId: 'private',
        clientSecret: 'private',
      },
      headers: { 'x-private': 'private' },
      secretHeaders: { 'x-gate': 'private' },
    })
    const signed = await sign('hello')
    expect(JSON.stringify(signed)).not.toMatch(/private|Bearer/)
    expect(JSON.stringify(signed)).not.toContain(secret)
    expect(signed.omittedHeaders).toEqual(format === 'text' ? ['x-shared', 'Authorization'] : [])
    expect(world.receiver.requests).toHaveLength(before)
    expect(answered).not.toContain(id)
  })

  it.for(['internal', 'broken', 'leaky'])(
    'is refused without details if the format finds the event %s',
    async (type) => {
      const { sign } = await customer({ format: 'text' })
      await expect(sign('hello', type)).rejects.toMatchObject({
        code: 'CONFLICT',
        message: expect.not.stringMatching(/margin|whsec/),
      })
    },
  )

  it("is only made for the webhook's own events, and for those who may change it", async () => {
    const { id, tenant, portal, key, publish } = await customer({ types: ['paid'] })
    const other = await customer()
    const [own, unselected, foreign] = [
      await publish(1),
      await publish(2, 'internal'),
      await other.publish(3),
    ]
    const outcome = (client: Client, subject: object): Promise<string> =>
      client.webhooks.sign(id, subject as { offset: number }).then(
        () => 'signed',
        ({ code }) => code,
      )
    const { offset } = own
    expect(await outcome(portal, { offset })).toBe('signed')
    expect(await outcome(await portalOf(tenant, true), { offset })).toBe('FORBIDDEN')
    expect(await outcome(other.portal, { type: 'paid' })).toBe('NOT_FOUND')
    expect(await outcome(root, { offset: foreign.real })).toBe('NOT_FOUND')
    expect(await outcome(portal, { offset: unselected.offset })).toBe('NOT_FOUND')
    expect(await outcome(key, { offset: unselected.offset })).toBe('CONFLICT')
    for (const subject of [{}, { offset, type: 'paid' }, { type: 'unknown' }, { offset: -1 }])
      expect(await outcome(portal, subject)).toBe('INVALID_INPUT')
    await root.webhooks.giveUp(id, own.real)
    await root.stream(stream).trim(own.real)
    expect(await outcome(portal, { offset })).toBe('NOT_FOUND')
    await root.tenants.suspend(tenant)
    expect(await outcome(root, { type: 'paid' })).toBe('CONFLICT')
  })
})

it('takes only HTTP addresses, also without their scheme', () => {
  expect(typedUrl(' localhost:3000/in ')?.href).toBe('http://localhost:3000/in')
  expect(typedUrl('https://[::1]:8443')?.href).toBe('https://[::1]:8443/')
  for (const address of ['3000/in', ':3000/in', 'http://3000/in'])
    expect(typedUrl(address)?.href).toBe('http://localhost:3000/in')
  expect(typedUrl('3000')?.href).toBe('http://localhost:3000/')
  expect(typedUrl('127.0.0.1:3000')?.href).toBe('http://127.0.0.1:3000/')
  for (const address of ['', '70000', '/in', '-o file', 'file:///tmp/in', 'ftp://localhost'])
    expect(typedUrl(address)).toBeNull()
})
