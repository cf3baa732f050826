import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createNeonGateway, type NeonGateway } from '../../../src/postgres/gateway/neon-gateway.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { startGateway } from '../../support/gateway.ts'
import { stubDns } from '../../support/stub-network.ts'

let database: TestDatabase
let gateway: NeonGateway

beforeAll(async () => {
  database = await createTestDatabase()
  gateway = await startGateway(database.url)
})

// the connection strings of requests name other hosts
beforeEach(stubDns)

afterAll(async () => {
  await gateway.close()
  await database.drop()
})

interface Answer {
  status: number
  body: Record<string, unknown>
}

async function post(body: unknown, headers: Record<string, string> = {}, to = gateway): Promise<Answer> {
  const response = await fetch(`http://${to.host}:${to.port}/sql`, {
    method: 'POST',
    headers: { 'Neon-Connection-String': database.url, ...headers },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

describe('POST /sql', () => {
  it('sets no time after which it closes an idle connection', async () => {
    const { headers } = await fetch(`http://${gateway.host}:${gateway.port}/sql`, {
      method: 'POST',
      headers: { 'Neon-Connection-String': database.url },
      body: '{"query":"select 1"}',
    })
    expect([headers.get('connection'), headers.get('keep-alive')]).toEqual(['keep-alive', null])
  })

  it('gives objects and JSON values unless asked for arrays and text', async () => {
    const query = `select 1::int4 as i, 2::int8 as b, true as t, '{"x":[1]}'::jsonb as j, 'NaN'::float8 as n,
      array[1,2]::int4[] as a, null::int4 as z`
    expect((await post({ query })).body).toMatchObject({
      rows: [{ i: 1, b: '2', t: true, j: { x: [1] }, n: 'NaN', a: [1, 2], z: null }],
      rowAsArray: false,
    })
    const raw = await post({ query }, { 'Neon-Array-Mode': 'true', 'Neon-Raw-Text-Output': 'true' })
    expect(raw.body.rows).toEqual([['1', '2', 't', '{"x": [1]}', 'NaN', '{1,2}', null]])
  })

  it('takes numbers, booleans, lists and objects as parameters', async () => {
    const params = [5, false, [1, 2], { a: 1 }]
    const { body } = await post({
      query: 'select $1::int4 as n, $2::bool as b, $3::int4[] as l, $4::jsonb as o',
      params,
    })
    expect(body.rows).toEqual([{ n: 5, b: false, l: [1, 2], o: { a: 1 } }])
  })

  it('answers an empty batch', async () => {
    expect(await post({ queries: [] })).toEqual({ status: 200, body: { results: [] } })
  })

  it.each([
    [
      'no connection string',
      { query: 'select 1' },
      { 'Neon-Connection-String': '' },
      'is not a postgres:// URL',
    ],
    [
      'one of another kind',
      { query: 'x' },
      { 'Neon-Connection-String': 'http://a:b@c/d' },
      'is not a postgres:// URL',
    ],
    ['one without a user', { query: 'x' }, { 'Neon-Connection-String': 'postgres://c/d' }, 'names no user'],
    ['a body that is not JSON', '{', {}, 'The body is not JSON'],
    ['a body that is no object', '3', {}, 'not a JSON object'],
    ['no query', { params: [] }, {}, '"query" is missing in the body'],
    [
      'parameters that are no list',
      { query: 'select 1', params: 'x' },
      {},
      '"params" in the body is not an array',
    ],
    ['queries that are no list', { queries: {} }, {}, '"queries" is not an array'],
    ['a bad query in a batch', { queries: [{ query: 'select 1' }, null] }, {}, 'missing in queries[1]'],
    ['an unknown isolation level', { queries: [] }, { 'Neon-Batch-Isolation-Level': 'Chaos' }, 'is none of'],
    ['an auth token', { query: 'select 1' }, { Authorization: 'Bearer x' }, 'takes no auth tokens'],
  ])('refuses %s with 400', async (_what, body, headers, message) => {
    const answer = await post(body, headers)
    expect(answer.status).toBe(400)
    expect(answer.body.message).toContain(message)
  })

  it('refuses a body over 64 MiB with 413', async () => {
    const answer = await post('x'.repeat(64 * 1024 * 1024 + 1)).catch((error: Error) => error)
    // The answer can arrive while the rest is still being sent, which fetch reports as a failure.
    if (!(answer instanceof Error))
      expect(answer).toMatchObject({ status: 413, body: { message: expect.stringContaining('over') } })
    expect((await post({ query: 'select 1::int4 as one' })).body.rows).toEqual([{ one: 1 }])
  })

  it('answers 500 without a SQLSTATE when there is no Postgres', async () => {
    const taken = createServer().listen(0, '127.0.0.1')
    await new Promise((resolve) => taken.once('listening', resolve))
    const { port } = taken.address() as AddressInfo
    await new Promise((resolve) => taken.close(resolve))
    const nowhere = await createNeonGateway({
      connectionString: `postgres://x@127.0.0.1:${port}/x`,
      log: silentLog,
    })
    expect(await post({ query: 'select 1' }, {}, nowhere)).toMatchObject({
      status: 500,
      body: { code: '', severity: '', detail: null },
    })
    await nowhere.close()
  })

  it('answers 500 with the SQLSTATE when Postgres refuses the connection', async () => {
    const url = Object.assign(new URL(database.url), { pathname: '/missing' })
    expect(await post({ query: 'select 1' }, { 'Neon-Connection-String': url.href })).toMatchObject({
      status: 500,
      body: { code: '3D000', severity: 'FATAL' },
    })
  })

  it('answers 507 and rolls a batch back when its results are over 64 MiB together', async () => {
    const big = { query: "select repeat('x', 33 * 1024 * 1024)" }
    const { status } = await post({ queries: [{ query: 'create table public.lost ()' }, big, big] })
    expect(status).toBe(507)
    expect((await post({ query: "select to_regclass('public.lost') as t" })).body.rows).toEqual([{ t: null }])
  })

  it('lets each query of a batch choose between arrays and objects', async () => {
    const query = 'select 1 as one'
    const { body } = await post({ queries: [{ query, arrayMode: true }, { query }] })
    expect(body.results).toMatchObject([{ rows: [[1]], rowAsArray: true }, { rows: [{ one: 1 }] }])
  })

  it("keeps the session's default unless a flag is exactly true", async () => {
    const url = new URL(database.url)
    url.searchParams.set('options', '-c default_transaction_read_only=on')
    const { body } = await post(
      { queries: [{ query: 'show transaction_read_only' }] },
      { 'Neon-Connection-String': url.href, 'Neon-Batch-Read-Only': 'false', 'Neon-Array-Mode': 'maybe' },
    )
    expect(body.results).toMatchObject([{ rows: [{ transaction_read_only: 'on' }] }])
  })

  it('answers 404 elsewhere', async () => {
    const base = `http://${gateway.host}:${gateway.port}`
    expect((await fetch(`${base}/`)).status).toBe(404)
    expect((await fetch(`${base}/sql`)).status).toBe(404)
  })
})

describe('createNeonGateway', () => {
  it('ignores application_name as Neon does, and warns once of settings that Neon would ignore', async () => {
    const warn = vi.fn<() => void>()
    const own = await createNeonGateway({ connectionString: database.url, log: { ...silentLog, warn } })
    onTestFinished(own.close)
    async function show(setting: string, search: string) {
      const response = await fetch(`http://${own.host}:${own.port}/sql`, {
        method: 'POST',
        headers: { 'Neon-Connection-String': `${database.url}?${search}` },
        body: JSON.stringify({ query: `show ${setting}` }),
      })
      return (await response.json()).rows[0][setting]
    }
    expect(await show('application_name', 'application_name=shop')).toBe('')
    expect(warn).not.toHaveBeenCalled()
    for (const path of ['a', 'b'])
      expect(await show('search_path', `options=-csearch_path%3D${path}`)).toBe(path)
    expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('Neon ignores settings')]])
  })

  it('refuses a target that wants TLS', async () => {
    const refused = createNeonGateway({
      connectionString: 'postgres://a:b@localhost/c?ssl=true',
      log: silentLog,
    })
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_SETTING' })
  })

  it('refuses a port that is taken', async () => {
    const refused = createNeonGateway({ connectionString: database.url, port: gateway.port, log: silentLog })
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_SETTING' })
  })

  it('closes while a query runs', async () => {
    const other = await startGateway(database.url)
    const slow = post({ query: 'select pg_sleep(60)' }, {}, other).catch((error: unknown) => error)
    await expect.poll(() => other.connections()).toBe(1)
    await other.close()
    expect(await slow).toBeInstanceOf(Error)
    expect(other.connections()).toBe(0)
  })
})
