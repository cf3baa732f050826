import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createClient, type ImportedEndpoint, type ImportResult } from '../../../src/client/client.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { countStatements, type CountingDb } from '../delivery/support/counting-db.ts'
import { freshName } from '../../server/http/suite/target.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { stubNetwork } from '../../support/stub-network.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'
import { sealer } from '../../support/encryption.ts'

let server: ApiServer
let counting: CountingDb
let store: Millrace
beforeAll(async () => {
  server = await startApiServer()
  counting = countStatements(server.db)
  store = createMillrace({ db: counting.db })
})
afterAll(() => server.close())

const url = 'https://a.example/'
const secret = `whsec_${Buffer.alloc(32, 'a').toString('base64')}`
const endpoint = (id: string, fields: object = {}): ImportedEndpoint => ({
  id,
  url,
  tenant: 'acme',
  secret,
  ...fields,
})
const many = (count: number): ImportedEndpoint[] =>
  Array.from({ length: count }, (_, n) => endpoint(`e${n}`, { tenant: `t${n % 50}` }))
const outcomes = (results: ImportResult[]): string[] =>
  results.map(({ result, error }) => error?.code ?? result)

async function countIn(stream: string): Promise<number> {
  const { webhooks, streams } = server.db.tables
  const all = sql`select 1 from ${webhooks} w join ${streams} s on s.id = w.stream_id where s.name = ${stream}`
  return (await runQuery(server.db, all)).length
}

it('stores what create stores, with sealed secrets', async () => {
  const stream = freshName()
  const fields = {
    ...{ url: 'https://ada:pw@a.example', tenant: 'acme', secret, types: ['a.*', 'b "c"'], paused: true },
    ...{
      filter: { data: { a: ['\u0000'] } },
      scheduleMs: [0, 5],
      giveUpOn: [501, '4xx'],
      disableAfterMs: null,
      headers: { a: 'b' },
      secretHeaders: { k: 'v' },
    },
    ...{ format: 'raw', ordering: 'none', description: 'é😀', metadata: { importedFrom: '7', a: 'b' } },
  } satisfies Partial<ImportedEndpoint>
  const [result] = await store.webhooks.import(stream, [{ ...fields, id: '7', metadata: { a: 'b' } }])
  expect(result).toEqual({ result: 'created', id: expect.stringMatching(/^wh_/) })
  const id = result!.id!
  const { secret: _, ...created } = await store.webhooks.create({ ...fields, stream })
  expect(await store.webhooks.get(id)).toEqual({ ...created, id, createdAt: expect.any(String) })
  const { webhooks, webhookSecrets, webhookSpans } = server.db.tables
  const [row] = await runQuery<Record<string, string>>(
    server.db,
    sql`select k.sealed, w.sealed_auth as auth, w.credentials_origin as origin, s.types::text from ${webhooks} w
      join ${webhookSecrets} k on k.webhook_id = w.id join ${webhookSpans} s on s.webhook_id = w.id where w.id = ${id}`,
  )
  expect(await sealer.open(row!.sealed!, id)).toBe(secret)
  expect(await sealer.open(row!.auth!, `${id} auth`)).toContain('"pw"')
  expect(row).toMatchObject({ origin: url, types: String.raw`{a.*,"b \"c\""}` })
})

it('takes one statement for 1,000 endpoints, and a repeat finds them all', async () => {
  const [stream, endpoints] = [freshName(), many(1000)]
  const before = counting.statements.length
  const first = await store.webhooks.import(stream, endpoints)
  expect(counting.statements.length - before).toBe(1)
  expect(await store.webhooks.import(stream, endpoints)).toEqual(
    first.map(({ id }) => ({ result: 'exists', id })),
  )
  expect(await countIn(stream)).toBe(1000)
})

it('creates nothing twice while another import has not committed', async () => {
  const [stream, endpoints] = [freshName(), many(20)]
  await store.webhooks.import(stream, endpoints.slice(0, 1))
  let start = (): void => {}
  const second = new Promise<void>((resolve) => (start = resolve)).then(() =>
    store.webhooks.import(stream, endpoints.toReversed()),
  )
  await store.transaction(async (tx) => {
    await store.webhooks.import(stream, endpoints, { tx })
    start()
    const waiting = sql`select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
    await expect.poll(() => runQuery(server.db, waiting), { timeout: 30_000 }).toHaveLength(1)
  })
  expect(new Set(outcomes(await second))).toEqual(new Set(['exists']))
  expect(await countIn(stream)).toBe(20)
})

it('gives each endpoint its own result, and a dry run the same', async () => {
  stubNetwork()
  const stream = freshName()
  await store.tenants.put('erased', {})
  await runQuery(
    server.db,
    sql`update ${server.db.tables.tenants} set erasing_since = now() where name = 'erased'`,
  )
  await store.webhooks.import(stream, [
    orAllTenants(endpoint('for all', { tenant: null })),
    endpoint('of acme'),
  ])
  const cases: [string, unknown][] = [
    ['created', endpoint('a')],
    ['TARGET_FORBIDDEN', endpoint('b', { url: 'https://10.0.0.1/' })],
    ['INVALID_INPUT', endpoint('c', { tenant: undefined })],
    ['INVALID_INPUT', endpoint('c', { tenant: null })],
    ['INVALID_INPUT', endpoint('c', { allTenants: true })],
    ['INVALID_INPUT', endpoint('d', { tenant: undefined, teamId: 'acme' })],
    ['INVALID_INPUT', endpoint('e', { types: [] })],
    ['INVALID_INPUT', endpoint('f', { metadata: 'text' })],
    ['INVALID_INPUT', endpoint('g\0')],
    ['INVALID_INPUT', endpoint('h', { stream })],
    ['INVALID_INPUT', null],
    ['OFFSET_AHEAD', endpoint('i', { from: 1e12 })],
    ['CONFLICT', endpoint('j', { tenant: 'erased' })],
    ['CONFLICT', endpoint('a')],
    ['CONFLICT', endpoint('a', { tenant: 'globex' })],
    ['CONFLICT', endpoint('for all')],
    ['CONFLICT', endpoint('of acme', { tenant: 'globex' })],
    ['created', endpoint('a', { tenant: 'initech', url: 'https://b.example/' })],
    ['created', endpoint('of acme', { tenant: 'initech', shared: true })],
  ]
  const endpoints = cases.map(([, one]) => one as ImportedEndpoint)
  const tried = outcomes(await store.webhooks.import(stream, endpoints, { dryRun: true }))
  expect(tried).toEqual(cases.map(([outcome]) => outcome.replace('created', 'new')))
  expect(await countIn(stream)).toBe(2)
  const results = await store.webhooks.import(stream, endpoints)
  expect(outcomes(results)).toEqual(cases.map(([outcome]) => outcome))
  expect(results.at(-1)).toMatchObject({ sharedWith: { tenant: 'acme' } })
  expect(await countIn(stream)).toBe(5)
})

it('leaves no stream or tenant after a dry run', async () => {
  const name = freshName()
  await store.webhooks.import(name, [endpoint('a', { tenant: name })], { dryRun: true })
  await expect(store.tenants.get(name)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  expect((await store.streams({ prefix: name })).streams).toEqual([])
})

it('returns a secret that it has generated, once, and says what differs later', async () => {
  const stream = freshName()
  const [{ id, secret: made } = {}] = await store.webhooks.import(stream, [endpoint('a', { secret: null })])
  expect(made).toMatch(/^whsec_/)
  expect(await store.webhooks.import(stream, [endpoint('a', { secret: made })])).toEqual([
    { result: 'exists', id },
  ])
  const changed = endpoint('a', { url: `${url}b`, types: ['a'], filter: { type: ['a'] }, format: 'raw' })
  expect(await store.webhooks.import(stream, [changed])).toEqual([
    { result: 'exists', id, differs: ['url', 'types', 'filter', 'format', 'secret'] },
  ])
  expect(await store.webhooks.get(id!)).toMatchObject({ url, types: null })
})

it('suspends the webhooks of a suspended tenant', async () => {
  await store.tenants.put('suspended', {})
  await store.tenants.suspend('suspended')
  const results = await store.webhooks.import(freshName(), [
    endpoint('a', { tenant: 'suspended' }),
    endpoint('b'),
  ])
  const webhooks = await Promise.all(results.map(({ id }) => store.webhooks.get(id!)))
  expect(webhooks.map(({ suspended }) => suspended)).toEqual([true, false])
})

it("holds a tenant's key to its tenant and its limit, and tells it nothing about others", async () => {
  const stream = freshName()
  await store.webhooks.import(stream, [
    orAllTenants(endpoint('e0', { tenant: null })),
    endpoint('e1', { tenant: 'other' }),
  ])
  const { key } = await store.keys.create({
    name: 'own',
    scopes: ['read', 'manage'],
    tenant: 'bound',
    streams: [stream],
  })
  const { webhooks } = createClient({ url: server.url, key })
  const own = many(501).map((one) => ({ ...one, tenant: null }))
  const results = await webhooks.import(stream, [endpoint('x', { tenant: 'other' }), ...own])
  expect(outcomes(results)).toEqual(['FORBIDDEN', ...own.slice(1).map(() => 'created'), 'FORBIDDEN'])
  expect(results.filter(({ sharedWith }) => sharedWith)).toEqual([])
  expect(await webhooks.get(results[1]!.id!)).toMatchObject({ tenant: 'bound' })
  expect(outcomes(await webhooks.import(stream, own.slice(-2)))).toEqual(['exists', 'FORBIDDEN'])
  expect(outcomes(await webhooks.import('millrace.webhooks', own.slice(-1)))).toEqual(['INVALID_NAME'])
})

it('keeps importedFrom when metadata is replaced, so a repeat creates nothing', async () => {
  const [stream, importedFrom] = [freshName(), 'a "7" \\ é']
  const id = (await store.webhooks.import(stream, [endpoint(importedFrom)]))[0]!.id!
  for (const metadata of [{ zebra: 'null}', a: '' }, {}, null]) {
    const updated = await store.webhooks.update(id, { metadata })
    expect(Object.entries(updated.metadata)).toEqual(Object.entries({ ...metadata, importedFrom }))
    expect(await store.webhooks.import(stream, [endpoint(importedFrom)])).toEqual([{ result: 'exists', id }])
  }
  const renamed = { importedFrom: '8' }
  expect((await store.webhooks.update(id, { metadata: renamed })).metadata).toEqual(renamed)
  const other = await store.webhooks.create({ stream, url, metadata: { a: 'b' }, allTenants: true })
  expect((await store.webhooks.update(other.id, { metadata: { c: 'd' } })).metadata).toEqual({ c: 'd' })
})
