import { tenantField } from '../../../src/base/errors/tenant-or-all.ts'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { expect, it, onTestFinished } from 'vitest'
import { withMillrace } from '../../../src/app/adapters/cloudflare.ts'
import { nextHandlers } from '../../../src/app/adapters/next.ts'
import { expressHandler } from '../../../src/app/adapters/node-express.ts'
import type { App } from '../../../src/app/entries/node-app.ts'
import type { NewKey } from '../../../src/base/api/key.ts'
import { createClient } from '../../../src/client/client.ts'
import { call, rootKey, useApps } from '../../app/support/apps.ts'
import { appOfLoginRecipe } from '../../app/support/login.ts'
import { blocksOf, pagesWithCode } from './support/code-blocks.ts'
import { recipeOf, runRecipe } from './support/run-recipe.ts'

const apps = useApps()
const event = { type: 'placed', data: 1 }
const webhook = { stream: 'events', url: 'https://example.com/' }
type Fetch = (request: Request) => Promise<Response>

/** The statuses of a read and a write by each kind of user, and of an admin's from a neighbouring subdomain. */
async function tryLogins(fetch: Fetch, origin: string): Promise<Record<string, number[]>> {
  async function statuses(role: string, page = origin): Promise<number[]> {
    const headers = { cookie: `role=${role}`, origin: page, 'content-type': 'application/json' }
    const read = await fetch(new Request(`${origin}/millrace/v1/streams`, { headers }))
    const init = { method: 'POST', headers, body: JSON.stringify(event) }
    return [read.status, (await fetch(new Request(`${origin}/millrace/v1/streams/s/events`, init))).status]
  }
  return {
    admin: await statuses('admin'),
    support: await statuses('support'),
    customer: await statuses('customer'),
    stranger: await statuses(''),
    neighbour: await statuses('admin', 'https://blog.example.com'),
  }
}

const refused = { customer: [401, 401], stranger: [401, 401], neighbour: [403, 403] }

it.each<[string, (app: App) => Fetch]>([
  ['app.fetch', (app) => app.fetch],
  ['Next.js', (app) => nextHandlers(app).POST],
  ['Cloudflare', (app) => (request) => withMillrace(app).fetch(request, {}, { waitUntil() {} })],
])('"Use your own login" admits only the team, from its own pages: %s', async (name, mount) => {
  const app = await appOfLoginRecipe((options) =>
    apps.create({
      ...options,
      ...(name === 'Cloudflare' && { env: { DATABASE_URL: apps.url(), MILLRACE_ROOT_KEY: rootKey } }),
    }),
  )
  const expected = { admin: [200, 201], support: [200, 401], ...refused }
  expect(await tryLogins(mount(app), 'https://app.example.com')).toEqual(expected)
})

it('support staff of "Use your own login" can change nothing', async () => {
  const app = await appOfLoginRecipe(apps.create)
  const origin = 'https://app.example.com'
  const headers = { cookie: 'role=support', origin, 'content-type': 'application/json' }
  for (const [method, path, body] of [
    ['POST', 'queues/mail/claim', '{}'],
    ['PUT', 'streams/events/consumers/billing', '{"offset":0}'],
    ['POST', 'webhooks', JSON.stringify(webhook)],
    ['POST', 'keys', '{"name":"mine","scopes":["manage"]}'],
  ] as const) {
    const answer = await app.fetch(new Request(`${origin}/millrace/v1/${path}`, { method, headers, body }))
    expect(answer.status).toBe(401)
  }
})

it("the login for Express sees each request's own user, also behind a body parser", async () => {
  const server = express().use(express.json(), (request, _response, next) => {
    Object.assign(request, { user: { role: request.headers.cookie?.slice('role='.length) } })
    setImmediate(next)
  })
  const given = { server, AsyncLocalStorage, expressHandler, defineApp: apps.create }
  await runRecipe(recipeOf('operate/console.md', 'AsyncLocalStorage'), given, 'app')
  const listening = server.listen(0, '127.0.0.1')
  onTestFinished(() => void listening.close().closeAllConnections())
  await once(listening, 'listening')
  const origin = `http://127.0.0.1:${(listening.address() as AddressInfo).port}`
  for (const outcome of await Promise.all([1, 2, 3].map(() => tryLogins(fetch, origin))))
    expect(outcome).toEqual({ admin: [200, 201], support: [401, 401], ...refused })
})

/** An app whose stream `events` has an event of two customers each. */
async function twoCustomers(): Promise<App> {
  const app = apps.create()
  for (const tenant of ['org_123', 'globex']) await app.store.stream('events').publish({ ...event, tenant })
  return app
}

/** Expects that a key or a token shows nothing of other customers, and does nothing for them. */
async function expectOnlyOwn(app: App, key: string): Promise<void> {
  const { id } = await app.store.webhooks.create({ ...webhook, tenant: 'globex' })
  for (const path of ['/v1/streams/events/events', '/v1/webhooks', '/v1/tenants', `/v1/webhooks/${id}`])
    expect(await (await call(app, path, undefined, key)).text()).not.toContain('globex')
  expect(await (await call(app, '/v1/session', undefined, key)).json()).toMatchObject({ tenant: 'org_123' })
  expect((await call(app, '/v1/webhooks', { ...webhook, tenant: 'globex' }, key)).ok).toBe(false)
  expect((await call(app, '/v1/streams/events/events', event, key)).ok).toBe(false)
}

it('the token of "Live updates" is only for a user with a customer, and is not cached', async () => {
  const app = await twoCustomers()
  const code = recipeOf('events/live-updates.md', 'customerOf(request)')
  const orders = app.stream('events')
  const answerFor = async (tenant: unknown): Promise<Response> =>
    (await runRecipe<() => Promise<Response>>(code, { orders, customerOf: () => tenant }, 'GET'))()
  for (const none of [null, undefined, '']) expect((await answerFor(none)).status).toBe(403)
  const answer = await answerFor('org_123')
  expect(answer.headers.get('cache-control')).toBe('no-store')
  await expectOnlyOwn(app, await answer.text())
})

it("a customer's portal link and key show only that customer", async () => {
  const app = await twoCustomers()
  const page = 'reference/portal.md'
  const client = createClient({
    url: 'http://app.test/millrace',
    key: rootKey,
    fetch: (url, init) => app.fetch(new Request(url, init)),
  })
  const route = recipeOf('webhooks/portal.md', 'customerOf(request)')
  const answerFor = async (tenant: unknown): Promise<Response> => {
    const given = { app, events: 'events', customerOf: () => tenant }
    return (await runRecipe<() => Promise<Response>>(route, given, 'GET'))()
  }
  for (const none of [null, undefined, '']) expect((await answerFor(none)).status).toBe(403)
  const redirect = await answerFor('org_123')
  expect([redirect.status, redirect.headers.get('cache-control')]).toEqual([303, 'no-store'])
  const links = [
    redirect.headers.get('location')!,
    await runRecipe<string>(
      recipeOf(page, 'millrace.createPortalLink('),
      { createClient: () => client },
      'url',
    ),
  ]
  for (const link of links) await expectOnlyOwn(app, link.split('#token=')[1]!)
  await expectOnlyOwn(app, await runRecipe(recipeOf(page, 'webhooks API'), { app }, 'key'))
  await expect(app.portalLink(undefined as never, { stream: 'events' })).rejects.toThrow('tenant')
})

it("a run's token shows no other run, and no events", async () => {
  const app = await twoCustomers()
  const reply = app.job('reply', {}, () => {})
  const [own, other] = [await reply.send(null), await reply.send(null)]
  const code = recipeOf('jobs/progress.md', 'upload.token(id)')
  const token = await runRecipe<string>(code, { upload: reply, id: own.id }, 'token')
  const paths = [`/v1/jobs/reply/runs/${other.id}`, '/v1/streams/events/events', '/v1/jobs']
  for (const path of paths) expect((await call(app, path, undefined, token)).status).toBe(403)
})

/** The key that a page's `millrace keys create` makes. */
async function keyOf(app: App, page: string, name: string): Promise<string> {
  const code = recipeOf(page, `keys create ${name} `)
  const flag = (word: string): string | undefined => new RegExp(`--${word} (\\S+)`).exec(code)?.[1]
  const scopes = flag('scopes')!.split(',') as NewKey['scopes']
  const limits = { streams: flag('streams')?.split(','), streamPrefix: flag('stream-prefix') }
  return (await app.store.keys.create({ name, scopes, ...limits, ...tenantField(flag('tenant')) })).key
}

it('the keys of agents and programs do no more than their pages say', async () => {
  const app = await twoCustomers()
  await expectOnlyOwn(app, await keyOf(app, 'events/ai-agents.md', 'acme-agent'))
  const agent = await keyOf(app, 'events/ai-agents.md', 'chatgpt')
  expect((await call(app, '/v1/streams/orders/events', undefined, agent)).status).toBe(200)
  expect((await call(app, '/v1/streams/events/events', undefined, agent)).status).toBe(403)
  expect((await call(app, '/v1/queues/emails/claim', {}, agent)).status).toBe(403)
  const prometheus = await keyOf(app, 'operate/monitoring.md', 'prometheus')
  expect((await call(app, '/v1/webhooks', webhook, prometheus)).status).toBe(403)
  expect((await call(app, '/v1/streams/events/events', event, prometheus)).status).toBe(403)
  const shop = await keyOf(app, 'operate/production.md', 'shop')
  expect((await call(app, '/v1/webhooks', webhook, shop)).status).toBe(403)
  expect((await call(app, '/v1/keys', { name: 'more', scopes: ['read'] }, shop)).status).toBe(403)
})

it("no recipe adds a key to somebody else's request", () => {
  // the Go sample is a client, which signs a request of its own
  const blocks = pagesWithCode()
    .flatMap(blocksOf)
    .filter(({ language }) => language !== 'go')
  expect(blocks.filter(({ code }) => /\.(set|append)\(['"]authorization/i.test(code))).toEqual([])
})
