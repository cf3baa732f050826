import { describe, expect, it, vi } from 'vitest'
import { defineApp, type App, type Authorize } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { loginStreamMs } from '../../src/server/http/app-login.ts'
import { createToken } from '../../src/server/http/token.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { createDrivenClock } from '../support/clock.ts'
import { call, rootKey, useApps } from './support/apps.ts'
import { fromGitHub } from './support/login.ts'

const apps = useApps()
const origin = 'https://app.example.com'
const ownPage = { origin, 'sec-fetch-site': 'same-origin' }
const event = { type: 'placed', data: 1 }

function send(app: App, path: string, headers: object = ownPage, body?: unknown): Promise<Response> {
  return app.fetch(
    new Request(`${origin}/millrace${path}`, {
      headers: { 'content-type': 'application/json', ...headers },
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    }),
  )
}

const statusOf = async (...request: Parameters<typeof send>): Promise<number> =>
  (await send(...request)).status

describe('what `authorize` returns', () => {
  it('true allows everything, and is asked again for each request', async () => {
    let isAdmin = true
    const app = apps.create({ authorize: async () => isAdmin })
    const session = await send(app, '/v1/session')
    expect(await session.json()).toEqual({
      scopes: ['publish', 'read', 'work', 'manage'],
      streams: null,
      streamPrefix: null,
      tenant: null,
      appLogin: true,
    })
    expect(session.headers.get('cache-control')).toBe('no-store')
    expect(session.headers.get('set-cookie')).toBeNull()
    expect(await statusOf(app, '/v1/keys', ownPage, { name: 'shop', scopes: ['manage'] })).toBe(201)
    isAdmin = false
    expect(await (await send(app, '/v1/session')).json()).toMatchObject({ status: 401, appLogin: true })
  })

  it('scopes limit a user as they limit a key', async () => {
    const app = apps.create({ authorize: () => ({ scopes: ['manage'] }) })
    expect(await (await send(app, '/v1/streams')).json()).toMatchObject({
      status: 403,
      detail: 'your login lacks the scope "read"',
    })
    expect(await statusOf(app, '/v1/streams/orders/events', ownPage, event)).toBe(403)
    expect(await statusOf(app, '/v1/tokens', ownPage, { stream: 'orders' })).toBe(403)
    expect(await statusOf(app, '/v1/keys', ownPage, { name: 'more', scopes: ['read'] })).toBe(403)
    expect(await statusOf(app, '/v1/keys', ownPage, { name: 'same', scopes: ['manage'] })).toBe(201)
  })

  it('anything else refuses, a mistake is logged, and keys still work', async () => {
    const error = vi.fn<(facts: object, text: string) => void>()
    const authorize = vi.fn<() => unknown>()
    const app = apps.create({ authorize: authorize as Authorize, log: { ...silentLog, error } })
    for (const value of [false, null, undefined, { scopes: [] }]) {
      authorize.mockResolvedValueOnce(value)
      expect(await statusOf(app, '/v1/session')).toBe(401)
    }
    expect(error).not.toHaveBeenCalled()
    const mistakes = [
      ...['false', 1, {}, ['read'], { id: 7, isAdmin: false }, new Response(null, { status: 403 })],
      ...[{ scopes: 'read' }, { scopes: ['read', 'admin'] }, { scopes: ['read'], tenant: 'acme' }],
    ]
    for (const value of mistakes) {
      authorize.mockResolvedValueOnce(value)
      expect(await statusOf(app, '/v1/session')).toBe(401)
    }
    expect(error).toHaveBeenCalledTimes(mistakes.length)
    authorize.mockRejectedValue(new Error('the user store is down'))
    const refused = await send(app, '/v1/session')
    expect(refused.status).toBe(401)
    expect(await refused.text()).not.toContain('user store')
    expect(error.mock.lastCall?.[0]).toMatchObject({ cause: { message: 'the user store is down' } })
    expect((await call(app, '/v1/session')).status).toBe(200)
  })

  it('`authorize` has to be a function', () => {
    expect(() => defineApp({ authorize: true as never })).toThrow('authorize must be a function')
  })
})

describe('the origin of a login', () => {
  it.each([
    ['a neighbouring subdomain', { origin: 'https://blog.example.com', 'sec-fetch-site': 'same-site' }],
    ['an allowed origin', { origin: 'https://allowed.test', 'sec-fetch-site': 'cross-site' }],
    ['a browser that only names the origin', { origin: 'https://blog.example.com' }],
    ['a sandboxed frame', { origin: 'null' }],
  ])('%s can neither write nor read', async (_, headers) => {
    const app = apps.create({ authorize: () => true }, { MILLRACE_ALLOWED_ORIGINS: 'https://allowed.test' })
    const webhook = { stream: 'orders', url: 'https://example.com/' }
    expect(await statusOf(app, '/v1/webhooks', headers, webhook)).toBe(403)
    expect(await statusOf(app, '/v1/webhooks', headers)).toBe(403)
    expect(await (await call(app, '/v1/webhooks')).json()).toMatchObject({ webhooks: [] })
  })

  it('a write has to name its origin, and a read needs none', async () => {
    const app = apps.create({ authorize: () => true })
    const refusal = async (headers: object): Promise<unknown> =>
      (await send(app, '/v1/streams/orders/events', headers, event)).json()
    expect(await refusal({})).toMatchObject({
      status: 403,
      detail: expect.stringContaining('need an API key'),
    })
    expect(await refusal({ origin: 'https://public.example.com' })).toMatchObject({
      detail: expect.stringContaining('MILLRACE_PUBLIC_URL'),
    })
    expect(await statusOf(app, '/v1/streams/orders/events', { origin }, event)).toBe(201)
    expect(await statusOf(app, '/v1/streams', {})).toBe(200)
    expect(await statusOf(app, '/v1/streams', { 'sec-fetch-site': 'none' })).toBe(200)
  })
})

describe('other callers', () => {
  it('keys and tokens keep their own access, and broken ones get none', async () => {
    const authorize = vi.fn<Authorize>(() => true)
    const app = apps.create({ authorize })
    const { key } = await app.store.keys.create({
      name: 'acme',
      scopes: ['read'],
      tenant: 'acme',
      streams: ['orders'],
    })
    const portal = (await app.portalLink('acme', { stream: 'orders' })).url.split('#token=')[1]!
    for (const own of [key, portal])
      expect(await (await call(app, '/v1/session', undefined, own)).json()).toMatchObject({ tenant: 'acme' })
    const expired = await createToken(
      { issuer: 'root', until: 1, stream: 'orders', tenantKey: null },
      rootKey,
    )
    for (const broken of [expired, `mr_key_${'0'.repeat(48)}`, 'undefined', '', '<p>Not found</p>']) {
      expect((await call(app, '/v1/streams', undefined, broken)).status).toBe(401)
      const path = `/v1/streams/orders/events?token=${encodeURIComponent(broken)}`
      for (const accept of ['text/event-stream', '*/*'])
        expect(await statusOf(app, path, { accept })).toBe(401)
    }
    expect(authorize).not.toHaveBeenCalled()
  })

  it("an expired portal's token only tells its look and way back, if it is signed and its key stands", async () => {
    const app = apps.create({})
    const look = { theme: { scheme: 'dark' }, language: 'de', returnUrl: 'https://shop.example/' } as const
    const portal = { ...look, readOnly: true }
    const toldOf = async (issuer: string, key: string): Promise<unknown> => {
      const token = await createToken({ issuer, until: 1, stream: 'orders', tenantKey: null, portal }, key)
      const answer = await call(app, '/v1/session', undefined, token)
      return [answer.status, ((await answer.json()) as { portal?: object }).portal]
    }
    expect(await toldOf('root', rootKey)).toEqual([401, look])
    expect(await toldOf('root', `${rootKey}-other`)).toEqual([401, undefined])
    expect(await toldOf('0'.repeat(64), rootKey)).toEqual([401, undefined])
  })

  it("the app's own Authorization header reaches it", async () => {
    const own = ['Basic YWRtaW46c2VzYW1l', 'Bearer eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.c2lnbmVk']
    const app = apps.create({ authorize: ({ headers }) => own.includes(headers.get('authorization')!) })
    for (const authorization of own) expect(await statusOf(app, '/v1/session', { authorization })).toBe(200)
  })

  it("a key's session comes first, until the key is revoked", async () => {
    const app = apps.create({ authorize: () => true })
    const { id, key } = await app.store.keys.create({ name: 'reader', scopes: ['read'] })
    const cookie = (await send(app, '/v1/session', ownPage, { key })).headers.get('set-cookie')!.split(';')[0]
    expect(await (await send(app, '/v1/session', { cookie })).json()).toMatchObject({ scopes: ['read'] })
    await app.fetch(new Request(`${origin}/millrace/v1/keys/${id}`, { method: 'DELETE', headers: ownPage }))
    expect(await (await send(app, '/v1/session', { cookie })).json()).toMatchObject({ appLogin: true })
  })

  it('providers and health checks are not asked for a login, and a login replaces no signature', async () => {
    const authorize = vi.fn<Authorize>(() => true)
    const app = apps.create({ authorize })
    app.source('github', { provider: 'github', secret: 'right' })
    const receive = (secret: string): Promise<Response> =>
      app.fetch(new Request(`${origin}/millrace/in/github`, fromGitHub(secret)))
    expect((await receive('right')).ok).toBe(true)
    expect((await receive('wrong')).status).toBe(401)
    expect(await statusOf(app, '/healthz')).toBe(200)
    expect(authorize).not.toHaveBeenCalled()
  })

  it('a login gets no response that was stored for the root key', async () => {
    const app = apps.create({ authorize: () => true })
    const create = async (headers: object): Promise<string> => {
      const body = { name: 'once', scopes: ['read'] }
      return (await (await send(app, '/v1/keys', { ...headers, 'idempotency-key': 'k' }, body)).json()).key
    }
    const [ofRoot, ofLogin] = [await create({ authorization: `Bearer ${rootKey}` }), await create(ownPage)]
    expect(ofLogin).not.toBe(ofRoot)
    expect(await create(ownPage)).toBe(ofLogin)
  })
})

it('`authorize` can neither use up the body nor change the headers', async () => {
  const app = apps.create({
    async authorize(request) {
      request.headers.set('origin', origin)
      return request.method === 'POST' && (await request.text()) === ''
    },
  })
  expect(await statusOf(app, '/v1/streams/bodies/events', { origin: 'https://other.test' }, event)).toBe(403)
  expect(await statusOf(app, '/v1/streams/bodies/events', ownPage, event)).toBe(201)
  expect((await app.store.stream('bodies').read()).events).toMatchObject([event])
})

it("a login's event stream ends after a minute, so that the login is checked again", async () => {
  const app = apps.create({ authorize: () => true })
  const clock = createDrivenClock()
  runtimeOf(app).ports.clock = clock
  await call(app, '/v1/streams/live/events', event)
  const response = await send(app, '/v1/streams/live/events', { accept: 'text/event-stream' })
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  while (!(await reader.read()).value!.includes('placed'));
  await clock.advance(loginStreamMs)
  while (!(await reader.read()).done);
  expect(response.status).toBe(200)
})
