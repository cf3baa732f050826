// What each key and token is shown, held against the table in docs/reference/security.md. access-matrix.ci.test.ts has who may
// call what.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { defineApp, type App } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import type { Scope } from '../../../src/base/api/key.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { openApiDocument } from '../../../src/server/http/openapi/document.ts'
import { rootKey } from '../../app/support/apps.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { withKey } from '../../support/encryption.ts'

/** A value that shows in a response wherever it goes. */
const mark = (name: string): string => `~${name}~`

const api = 'http://app.test/millrace'
const secret = `whsec_${Buffer.alloc(32, 's').toString('base64')}`
const tenant = 'acme'
let world: World
let app: App
let client: Client
let runs: { done: number; failed: number }
/** What to put for each parameter of a path. */
let values: Record<string, (string | number)[]>

const clientOf = (key: string): Client =>
  createClient({ url: api, key, fetch: (url, init) => app.fetch(new Request(url, init)) })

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
  const report = app.job('report', { maxAttempts: 1 }, async ({ data, step, emit, progress, log }) => {
    await step.run(mark('step-name'), async () => {
      await emit(mark('output'))
      return mark('step-result')
    })
    progress(mark('progress'))
    log.info(mark('log'))
    if (data === null) throw new Error(mark('error'))
    return mark('result')
  })
  await app.start()
  client = clientOf(rootKey)
  const [done, failed] = [await report.send(mark('input'), { tenant }), await report.send(null, { tenant })]
  runs = { done: done.id, failed: failed.id }
  await client.eventTypes.set('orders', 'paid', { description: mark('types') })
  await client.eventTypes.set('orders', 'none', {})
  const hook = async (own: string, more: object): Promise<string> =>
    (await client.webhooks.create({ stream: 'orders', tenant: own, url: world.receiver.url, ...more })).id
  const hooks = [
    await hook(tenant, {
      ...{ types: ['paid'], description: mark('webhook'), secret },
      ...{ metadata: { a: mark('webhook-notes') }, headers: { 'x-a': mark('webhook-notes') } },
      ...{ secretHeaders: { 'x-b': mark('credentials') } },
    }),
    await hook('globex', { types: ['none'], description: mark('other-webhook') }),
  ]
  await client.stream('orders').publishMany([
    { type: 'paid', tenant, data: mark('event'), headers: { a: mark('event-headers') } },
    { type: 'noted', tenant, key: mark('unsent-key'), data: mark('unsent-event') },
    { type: 'paid', tenant: 'globex', data: mark('other-tenant') },
    { type: 'paid', data: mark('no-tenant') },
  ])
  await client.stream('audit').publish({ type: 'paid', tenant, data: mark('other-stream') })
  const message = await client.queue('mail').send({ data: mark('message'), delayMs: 3_600_000 })
  const target = { kind: 'queue', name: 'mail' } as const
  await client.schedules.put('yearly', { target, cron: '@yearly', data: mark('schedule') })
  await client.keys.create({ name: mark('key'), scopes: ['read'], tenant, streams: ['orders'] })
  await client.keys.create({ name: mark('other-key'), scopes: ['read'] })
  await world.until('select from millrace.job_runs where ended_at is not null', (rows) => rows.length === 2)
  await world.until(
    `select from millrace.webhooks where id = '${hooks[0]}' and "offset" > 0`,
    (rows) => rows.length > 0,
  )
  // a customer has other offsets than the operator
  const pages = [rootKey, await key(['read', 'manage'], { tenant, streams: ['orders'] })()].map((one) =>
    clientOf(one).webhooks.deliveries(hooks[0]!),
  )
  const offsets = (await Promise.all(pages)).flatMap(({ deliveries }) =>
    deliveries.map(({ offset }) => offset),
  )
  values = {
    ...{ stream: ['orders', 'audit'], job: ['report'], run: Object.values(runs), queue: ['mail', 'report'] },
    ...{ id: [...hooks, message.id], name: ['yearly'], tenant: [tenant], offset: offsets },
  }
})
afterAll(async () => {
  await app.close()
  await world.close()
})

const key =
  (scopes: Scope[], limits = {}) =>
  async (): Promise<string> =>
    (await client.keys.create({ name: 'a caller', scopes, ...limits })).key
const token = (limits: object) => async (): Promise<string> => (await client.createToken(limits)).token
const runToken =
  (run: keyof typeof runs, showError = false) =>
  async (): Promise<string> =>
    (await client.job('report').token(runs[run], { showError })).token
const portal = (readOnly: boolean) => async (): Promise<string> =>
  (await app.portalLink(tenant, { stream: 'orders', readOnly })).url.split('#token=')[1]!

const ofRun = 'progress output step-name'
const events = 'event event-headers unsent-event unsent-key types'
const ofStream = `${events} other-tenant no-tenant`
const readable = `${ofStream} other-stream ${ofRun} input step-result result error log message schedule`
const managed = 'webhook webhook-notes other-webhook key other-key'

/** Nobody sees `signing-secret` or `credentials`. */
const callers: [caller: string, create: () => Promise<string>, sees: string][] = [
  ["a run's token", runToken('done'), `${ofRun} result`],
  ["a failed run's token", runToken('failed'), ofRun],
  ["a run's token with showError", runToken('failed', true), `${ofRun} error`],
  ['a token for a stream and a tenant', token({ stream: 'orders', tenant }), events],
  ['a token for a stream', token({ stream: 'orders', allTenants: true }), ofStream],
  ['a portal link', portal(false), 'event types webhook'],
  ['a read-only portal link', portal(true), 'event types webhook'],
  [
    "a tenant's key",
    key(['publish', 'read', 'manage'], { tenant, streams: ['orders'] }),
    `${events} webhook webhook-notes key`,
  ],
  ['a key with a prefix', key(['publish', 'read', 'manage'], { streamPrefix: 'ord' }), ofStream],
  ['the scope publish', key(['publish']), ''],
  ['the scope read', key(['read']), readable],
  ['the scope work', key(['work']), ''],
  ['the scope manage', key(['manage']), `${managed} schedule`],
  ['the root key', async () => rootKey, `${readable} ${managed}`],
]

function addressesOf(path: string): string[] {
  const [place, name] = /\{(\w+)\}/.exec(path) ?? []
  if (place === undefined) return [path]
  const all = values[name!] ?? []
  return all.flatMap((value) => addressesOf(path.replace(place, String(value))))
}

/** These answer with what they change, and leave the fixture as visible as it was. */
const changes = /\/(?:pause|resume|test)$/

/** Reads everything that the API has, and returns the marks in the responses. */
async function seenWith(credential: string): Promise<string[]> {
  const seen = new Set<string>()
  const operations = Object.entries(openApiDocument('1').paths).filter(
    ([path, methods]) => /^\/v1\/(?!receiver)/.test(path) && ('get' in methods || changes.test(path)),
  )
  for (const [path, methods] of operations)
    for (const address of addressesOf(path)) {
      const response = await app.fetch(
        new Request(`${api}${address}${path === '/v1/run' ? '?after=0' : ''}`, {
          method: 'get' in methods ? 'GET' : 'POST',
          headers: { authorization: `Bearer ${credential}` },
        }),
      )
      const text = (await response.text()).replaceAll(secret, mark('signing-secret'))
      for (const [, name] of text.matchAll(/~([a-z-]{1,20})~/g)) seen.add(name!)
    }
  return [...seen].toSorted()
}

it.each(callers)('%s shows what the manual says, and nothing else', async (_, create, sees) => {
  expect(await seenWith(await create())).toEqual(sees.split(' ').filter(Boolean).toSorted())
})

it.for([
  [false, 'waiting'],
  [undefined, 'skipped'],
  [true, 'skipped'],
] as const)(
  "a portal's seek with skipRetries: %s leaves an unsent event %s",
  async ([skipRetries, state]) => {
    const own = { stream: `backlog-${skipRetries}`, tenant: 'initech' }
    const { id } = await client.webhooks.create({ ...own, url: world.receiver.url, paused: true })
    await client.stream(own.stream).publish({ type: 'paid', tenant: own.tenant, data: 1 })
    const [, link] = (await client.createPortalLink(own)).url.split('#token=')
    await clientOf(link!).webhooks.seek(id, { time: new Date(Date.now() + 3_600_000), skipRetries })
    expect((await client.webhooks.deliveries(id)).deliveries).toMatchObject([{ state }])
  },
)

it("W23: a portal counts, starts and stops a resend, and sees nothing of other customers' events", async () => {
  const own = { stream: 'resent', tenant: 'initech' }
  for (const tenant of [own.tenant, 'others', own.tenant])
    await client.stream(own.stream).publish({ type: 'paid', tenant, data: 1 })
  const { id } = await client.webhooks.create({ ...own, url: world.receiver.url, paused: true, rateLimit: 1 })
  const { webhooks } = clientOf((await client.createPortalLink(own)).url.split('#token=')[1]!)
  const before = await webhooks.get(id)
  const time = new Date(0)
  expect(await webhooks.seek(id, { time, dryRun: true })).toEqual({
    count: 2,
    capped: false,
    waitMs: 2_000,
    skipped: 0,
    skippedCapped: false,
  })
  await webhooks.seek(id, { time })
  expect((await webhooks.get(id)).resend).toMatchObject({ total: 2, left: 2 })
  expect(await webhooks.stopResend(id)).toEqual(before)
  expect((await webhooks.history(id))[0]).toMatchObject({
    fields: ['offset', 'resendStopped'],
    by: { kind: 'portal' },
  })
})
