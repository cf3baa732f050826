import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { methodAndPath, type Route } from '../../../src/base/api/routes/route.ts'
import { routes, type RouteName } from '../../../src/base/api/routes/routes.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import type { Client } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import type { Delivery } from '../../../src/webhooks/engine/attempt/attempt.ts'
import { createGate } from '../../support/receiver.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { countStatements, type CountingDb } from '../../webhooks/delivery/support/counting-db.ts'
import { freshName } from './suite/target.ts'
import { keptCases } from './support/kept-cases.ts'
import { clientOf, url } from './support/repeat-cases.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

let role: Awaited<ReturnType<typeof createRuntimeRole>>
let db: Db
let spy: CountingDb
let app: ReturnType<typeof wholeApp>
let client: Client
/** The endpoint's responses wait for this. */
let answering = Promise.resolve()
let sent = 0

const endpoint: Delivery = {
  async attempt(_webhook, _event, cancel) {
    const body = `answer ${++sent}`
    await answering
    if (cancel.cancelled) return { kind: 'error', reason: 'aborted', message: 'aborted', durationMs: 1 }
    return { kind: 'answer', status: 200, body, durationMs: 1 }
  },
}

beforeAll(async () => {
  role = await createRuntimeRole()
  db = createNodePostgresDb({ url: role.url })
  spy = countStatements(db)
  app = wholeApp({ db: spy.db, ports: { ...createSystemPorts(), log: silentLog }, delivery: () => endpoint })
  client = clientOf(app)
})
afterAll(async () => {
  await db.close()
  await role.drop()
})

interface Given {
  body?: object | undefined
  bearer?: string
  signal?: AbortSignal
}

/** Returns a function that sends the same request with the same idempotency key. */
function repeatable(method: string, path: string, key: string | null = freshName()) {
  return async ({ body, bearer = rootKey, signal }: Given = {}) => {
    const headers = {
      authorization: `Bearer ${bearer}`,
      ...(body && { 'content-type': 'application/json' }),
      ...(key !== null && { 'idempotency-key': key }),
    }
    const response = await app.request(path, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
      signal: signal ?? null,
    })
    const [type, replayed] = ['content-type', 'idempotent-replayed'].map((name) => response.headers.get(name))
    return { status: response.status, type, text: await response.text(), replayed }
  }
}

async function newWebhook(tenant = freshName()): Promise<string> {
  return `/v1/webhooks/${(await client.webhooks.create({ stream: 's', tenant, url })).id}`
}

async function requestFor(route: string, name: string) {
  const prepared = await keptCases[route as RouteName]!(client, name, db)
  const [method, pattern] = methodAndPath(route)
  const path = pattern.replace(/:(\w+)/g, (_, part: 'id') => String(prepared[part] ?? name))
  const send = repeatable(method, `${path}${prepared.query ? `?${prepared.query}` : ''}`)
  return () => send({ body: prepared.body })
}

/** Makes the next statement that has this text fail like a lost connection, before or after it is sent. */
function loseOnce(
  moment: 'before' | 'after',
  part: string,
  code: 'DATABASE_UNAVAILABLE' | 'DATABASE_BUSY' = 'DATABASE_UNAVAILABLE',
): void {
  spy[moment]((text) => {
    if (!text.includes(part)) return
    spy[moment](() => {})
    throw new MillraceError(code, 'the connection was lost')
  })
}

it('has a case for each route that keeps its response', () => {
  const keeping = Object.entries<Route>(routes).filter(([, route]) => route.keepsResponse)
  expect(Object.keys(keptCases).toSorted()).toEqual(keeping.map(([name]) => name).toSorted())
})

it.for(Object.keys(keptCases).filter((route) => keptCases[route as RouteName]))(
  'H1: a repeat of %s gets the first response, and only reads its receipt',
  async (route) => {
    const send = await requestFor(route, freshName())
    const first = await send()
    expect(first.status, first.text).toBeLessThan(300)
    spy.statements.length = 0
    expect([first.replayed, await send()]).toEqual([null, { ...first, replayed: 'true' }])
    expect(spy.statements).toEqual([expect.stringContaining('"receipts"')])
  },
)

it("H1: a repeat doesn't undo somebody's later change", async () => {
  const { id } = await client.webhooks.create({ stream: 's', url })
  const [save, pause] = [
    repeatable('PATCH', `/v1/webhooks/${id}`),
    repeatable('POST', `/v1/webhooks/${id}/pause`),
  ]
  const mine = async () => [(await save({ body: { url: `${url}/mine` } })).status, (await pause()).status]
  expect(await mine()).toEqual([200, 200])
  await client.webhooks.update(id, { url: `${url}/theirs` })
  await client.webhooks.resume(id)
  expect(await mine()).toEqual([200, 200])
  expect(await client.webhooks.get(id)).toMatchObject({ url: `${url}/theirs`, state: 'active' })
})

it('without a key, a request acts again, and uses no receipt', async () => {
  const test = repeatable('POST', `${await newWebhook()}/test`, null)
  spy.statements.length = 0
  expect((await test()).text).not.toEqual((await test()).text)
  expect(spy.statements.join()).not.toContain('"receipts"')
})

it('H1: repeats wait for the first request, which goes on after its caller has left', async () => {
  const test = repeatable('POST', `${await newWebhook()}/test`)
  const [gate, caller, before] = [createGate(), new AbortController(), sent]
  answering = gate.opened
  const first = test({ signal: caller.signal })
  await expect.poll(() => sent).toBe(before + 1)
  caller.abort()
  spy.statements.length = 0
  const repeats = Promise.all([test(), test()])
  await expect.poll(() => spy.statements.length).toBeGreaterThan(2)
  gate.open()
  const { text } = await first
  expect(JSON.parse(text)).toMatchObject({ delivered: true })
  expect([(await repeats).map((one) => one.text), sent]).toEqual([[text, text], before + 1])
})

it('H1: of requests that arrive together, one acts', async () => {
  const [test, before] = [repeatable('POST', `${await newWebhook()}/test`), sent]
  const all = await Promise.all([test(), test(), test()])
  expect([all.filter(({ replayed }) => replayed).length, sent]).toEqual([2, before + 1])
})

it('a key counts for one path and body, and is free again after a refusal', async () => {
  const [path, key] = [await newWebhook(), freshName()]
  const seek = repeatable('POST', `${path}/seek`, key)
  expect((await seek({ body: { offset: 1e12 } })).text).toContain('OFFSET_AHEAD')
  loseOnce('after', 'insert into "millrace"."receipts"')
  expect(await seek({ body: { offset: 0 } })).toMatchObject({ status: 503 })
  expect(await seek({ body: { offset: 0 } })).toMatchObject({ status: 200, replayed: null })
  expect((await seek({ body: { offset: 1 } })).text).toContain('IDEMPOTENCY_CONFLICT')
  expect(await repeatable('DELETE', path, key)()).toMatchObject({ status: 204, replayed: null })
})

it('H1: if the outcome is unknown, a repeat is refused, unless it can do no harm', async () => {
  const path = await newWebhook()
  const [seek, test, remove] = [
    repeatable('POST', `${path}/seek`),
    repeatable('POST', `${path}/test`),
    repeatable('DELETE', path),
  ]
  const refused = { status: 409, text: expect.stringContaining('was interrupted') }
  loseOnce('after', 'seek_webhook')
  expect(await seek({ body: { offset: 0 } })).toMatchObject({ status: 503 })
  expect(await seek({ body: { offset: 0 } })).toMatchObject(refused)
  // as if the server had died a minute ago
  loseOnce('before', 'update "millrace"."receipts"')
  expect(await test()).toMatchObject({ status: 200 })
  await runQuery(db, sql`update millrace.receipts set expires_at = expires_at - interval '61 seconds'`)
  expect(await test()).toMatchObject(refused)
  loseOnce('before', 'delete from "millrace"."webhooks"')
  expect(await remove()).toMatchObject({ status: 503 })
  expect(await remove()).toMatchObject({ status: 204 })
})

it('H1: a repeat is refused if the database was too busy after the change, but not before it', async () => {
  const tenant = freshName()
  const seek = repeatable('POST', `${await newWebhook(tenant)}/seek`)
  const { key: bearer } = await client.keys.create({
    name: 'own',
    tenant,
    streams: ['s'],
    scopes: ['manage', 'read'],
  })
  spy.after((text) => {
    if (!text.includes('seek_webhook')) return
    spy.after(() => {})
    loseOnce('before', 'lastTest', 'DATABASE_BUSY')
  })
  expect(await seek({ bearer, body: { offset: 0 } })).toMatchObject({ status: 503 })
  expect(await seek({ bearer, body: { offset: 0 } })).toMatchObject({ status: 409 })
  const again = await requestFor('POST /v1/webhooks/:id/seek', freshName())
  loseOnce('before', 'seek_webhook', 'DATABASE_BUSY')
  expect([(await again()).status, (await again()).status]).toEqual([503, 200])
})

it.each(['one', null])('a deletion with a body deletes nothing, with the key %s', async (key) => {
  const path = await newWebhook()
  const remove = repeatable('DELETE', path, key)
  const refused = { status: 400, text: expect.stringContaining('dryRun') }
  expect(await remove({ body: { dryRun: true } })).toMatchObject(refused)
  expect(await remove()).toMatchObject({ status: 204, replayed: null })
})

it("H2: a customer's repeat needs its rights, also for a webhook that it has deleted", async () => {
  const tenant = freshName()
  const [own, kept, foreign] = [await newWebhook(tenant), await newWebhook(tenant), await newWebhook()]
  const { id, key: bearer } = await client.keys.create({
    name: 'own',
    tenant,
    streams: ['s'],
    scopes: ['manage', 'read'],
  })
  const [remove, test] = [repeatable('DELETE', own), repeatable('POST', `${kept}/test`)]
  expect(await repeatable('DELETE', foreign)({ bearer })).toMatchObject({ status: 404 })
  expect(await repeatable('GET', foreign)()).toMatchObject({ status: 200 })
  for (const replayed of [null, 'true'])
    expect(await remove({ bearer })).toMatchObject({ status: 204, replayed })
  expect(await remove()).toMatchObject({ status: 404 })
  expect(await test({ bearer })).toMatchObject({ status: 200 })
  await client.keys.update(id, { streams: ['other'] })
  expect(await test({ bearer })).toMatchObject({ status: 404 })
  await client.keys.revoke(id)
  expect(await remove({ bearer })).toMatchObject({ status: 401 })
})

it.for([
  'POST /v1/webhooks/:id/test',
  'PATCH /v1/webhooks/:id',
  'PUT /v1/tenants/:tenant',
  'PATCH /v1/keys/:id',
  'PUT /v1/sources/:name',
  'PATCH /v1/queues/:queue/messages/:id',
  'POST /v1/tenants/:tenant/revoke-links',
])('H2: the response of %s is encrypted, and erased with its tenant', async (route) => {
  const name = freshName()
  const receipts = (): Promise<object[]> => runQuery(db, sql`select result, sealed from millrace.receipts`)
  await runQuery(db, sql`delete from millrace.receipts`)
  await (
    await requestFor(route, name)
  )()
  expect(await receipts()).toEqual([{ result: 'done', sealed: expect.not.stringContaining('"') }])
  await client.tenants.erase(name)
  expect(await receipts()).toEqual([])
})
