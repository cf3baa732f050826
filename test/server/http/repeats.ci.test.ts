import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Route } from '../../../src/base/api/routes/route.ts'
import { routes } from '../../../src/base/api/routes/routes.ts'
import type { Client } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { openApiDocument } from '../../../src/server/http/openapi/document.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { retentionIsDue, runRetention } from '../../../src/events/streams/retention.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { freshName } from './suite/target.ts'
import { clientOf, repeatCases, testRepeats, url } from './support/repeat-cases.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

let database: TestDatabase
let db: Db
let app: ReturnType<typeof wholeApp>
let client: Client
beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
  app = wholeApp({ db })
  client = clientOf(app)
})
afterAll(async () => {
  await db.close()
  await database.drop()
})

const freshKey = (): { idempotencyKey: string } => ({ idempotencyKey: freshName() })
const receipts = (): Promise<object[]> => runQuery(db, sql`select * from millrace.receipts`)
const routesWhere = (test: (route: Route, name: string) => boolean): string[] =>
  Object.entries<Route>(routes)
    .flatMap(([name, route]) => (test(route, name) ? [name] : []))
    .toSorted()

async function post(path: string, key: string, body = '{"data":1}'): Promise<Response> {
  const headers = {
    authorization: `Bearer ${rootKey}`,
    'content-type': 'application/json',
    'idempotency-key': key,
  }
  return app.request(path, { method: 'POST', headers, body })
}

it('every changing route says what a repeat does, and OpenAPI shows it', () => {
  expect(routesWhere(({ repeat }, name) => !repeat !== name.startsWith('GET'))).toEqual([])
  expect(routesWhere(({ repeat }) => repeat === 'replays')).toEqual(Object.keys(repeatCases).toSorted())
  const keyed = routesWhere(
    ({ repeat, keepsResponse }) => keepsResponse ?? repeat?.startsWith('replays') === true,
  )
  const creating = routesWhere(({ answers }, name) => name.startsWith('POST') && 201 in answers)
  expect(keyed).toEqual(expect.arrayContaining(creating))
  for (const [path, methods] of Object.entries(openApiDocument('1').paths))
    for (const [method, { description = '', parameters = [], responses }] of Object.entries(methods)) {
      const name = `${method.toUpperCase()} ${path.replace(/\{(\w+)\}/g, ':$1')}`
      expect(description.includes('A repeat'), name).toBe(method !== 'get')
      expect(JSON.stringify(parameters).includes('Idempotency-Key'), name).toBe(keyed.includes(name))
      expect(JSON.stringify(responses).includes('Idempotent-Replayed'), name).toBe(keyed.includes(name))
    }
})

testRepeats(() => db)

it('H1: concurrent repeats send one message, and all but one are marked', async () => {
  const queue = freshName()
  const answers = await Promise.all([1, 2, 3].map(() => post(`/v1/queues/${queue}/messages`, queue)))
  expect(
    answers.map(({ status, headers }) => `${status} ${headers.get('idempotent-replayed')}`).toSorted(),
  ).toEqual(['201 null', '201 true', '201 true'])
  expect(await client.queue(queue).peek('ready')).toHaveLength(1)
})

it('refuses an invalid key, and a used one with another body, address or root key', async () => {
  const [path, key] = ['/v1/queues/first/messages', freshName()]
  const field = 'Idempotency-Key'
  for (const invalid of ['', 'k'.repeat(257)])
    expect(await (await post(path, invalid)).json()).toMatchObject({ code: 'INVALID_INPUT', field })
  expect((await post(path, key, ' '.repeat(2_000_000))).status).toBe(413)
  expect((await post(path, key)).status).toBe(201)
  for (const other of [await post(path, key, '{"data":2}'), await post('/v1/queues/second/messages', key)])
    expect(await other.json()).toMatchObject({ status: 409, code: 'IDEMPOTENCY_CONFLICT', field })
  const rotated = clientOf(wholeApp({ db, rootKey: 'new' }), 'new')
  await expect(rotated.queue('first').send({ data: 1 }, { idempotencyKey: key })).rejects.toThrow(
    'root key changed',
  )
})

it('a request that was refused leaves its key free', async () => {
  const [lock, key] = [client.lock(freshName()), freshKey()]
  await expect(client.webhooks.create({ stream: 's', url, from: 1e9 }, key)).rejects.toMatchObject({
    code: 'OFFSET_AHEAD',
  })
  const { token } = await lock.acquire({ ttlMs: 600_000 })
  await expect(lock.acquire({ ttlMs: 600_000, ...key })).rejects.toMatchObject({ code: 'CONFLICT' })
  await lock.release(token)
  expect(await lock.acquire({ ttlMs: 600_000, ...key })).toMatchObject({ name: lock.name })
})

it('H2: each caller has its own keys', async () => {
  const options = freshKey()
  const ids = new Set([(await client.webhooks.create({ stream: 's', url }, options)).id])
  for (const tenant of [undefined, 'acme', 'acme', 'globex']) {
    const { key } = await client.keys.create({
      name: 'caller',
      scopes: ['manage', 'read'],
      ...(tenant && { tenant, streams: ['s'] }),
    })
    ids.add((await clientOf(app, key).webhooks.create({ stream: 's', url }, options)).id)
  }
  expect(ids.size).toBe(5)
})

it('H2: stores no secret or key in the clear, and erases what it stores with the tenant', async () => {
  const left = []
  for (const [route, prepare] of Object.entries(repeatCases)) {
    await runQuery(db, sql`delete from millrace.receipts`)
    const [tenant, options] = [freshName(), freshKey()]
    const { secret, key, token } = Object(await (await prepare(client, tenant, db))(options))
    const stored = JSON.stringify(await receipts())
    for (const hidden of [secret ?? key ?? token ?? 'mr_token_', options.idempotencyKey])
      expect(stored).not.toContain(hidden)
    await client.tenants.erase(tenant)
    if ((await receipts()).length > 0) left.push(route)
  }
  // these belong to no tenant
  expect(left).toEqual(['PATCH /v1/queues/:queue', 'POST /v1/locks/:name', 'POST /v1/schedules/:name/run'])
})

it('forgets a key after 24 hours, and deletes it with later requests or with retention', async () => {
  const pass = (hours: number): Promise<unknown> =>
    runQuery(db, sql`update millrace.receipts set expires_at = expires_at - make_interval(hours => ${hours})`)
  const [queue, key] = [client.queue(freshName()), freshKey()]
  await runQuery(db, sql`delete from millrace.receipts`)
  await runQuery(
    db,
    sql`insert into millrace.receipts (id, result, sealed, expires_at) select n, '', '', now() + interval '23.5 hours' from generate_series(1, 12) n`,
  )
  const first = await queue.send({ data: 1 }, key)
  await pass(23)
  expect(await queue.send({ data: 1 }, key)).toEqual(first)
  await pass(1)
  expect(await queue.send({ data: 2 }, key)).not.toEqual(first)
  expect(await receipts()).toHaveLength(3)
  expect(await runQuery(db, sql`select ${retentionIsDue(db)} as due`)).toEqual([{ due: true }])
  const { nextDueInMs } = await runRetention(db, { clock: systemClock })
  // no wake for the receipt that is left
  expect(nextDueInMs ?? Infinity).toBeGreaterThan(86_400_000)
  expect(await receipts()).toHaveLength(1)
})

it('N5: a repeat reports its work again, with the request that the host has passed', async () => {
  const heard: Request[] = []
  const passed: Request[] = []
  const { fetch } = wholeApp({ db, onNewWork: ({ context }) => void heard.push(context.req.raw) })
  const { webhooks } = clientOf({ fetch: (request) => (passed.push(request), fetch(request)) })
  const key = freshKey()
  for (const options of [key, key]) await webhooks.create({ stream: 's', url, allTenants: true }, options)
  expect(heard.map((request) => passed.indexOf(request))).toEqual([0, 1])
})

it('a send takes one statement without a key, two with one, and one for a repeat', async () => {
  const spy = countStatements(db)
  const [queue, key] = [clientOf(wholeApp({ db: spy.db })).queue('counted'), freshKey()]
  const sent = []
  for (const options of [{}, key, key]) {
    await queue.send({ data: 1 }, options)
    sent.push(spy.statements.splice(0).map((text) => text.includes('receipts')))
  }
  expect(sent).toEqual([[false], [true, true], [true]])
})
