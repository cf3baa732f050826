import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { receiverRoutes } from '../../../src/server/http/handlers/receiver.ts'
import type { AppOptions } from '../../../src/server/http/context.ts'
import type { Log } from '../../../src/base/ports/ports.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { expectJson, expectProblem } from './suite/answers.ts'
import { createApi, freshName, type Api } from './suite/target.ts'
import { sealer } from '../../support/encryption.ts'

const rootKey = 'a-root-key-for-these-tests'
let database: TestDatabase
let db: Db

beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
})
afterAll(async () => {
  await db.close()
  await database.drop()
})

interface Line {
  level: string
  facts: object
  message: string
}

/** An app with a log that can be read, and the options that a test is about. */
function appWith(options: Partial<AppOptions>): { api: Api; lines: Line[] } {
  const lines: Line[] = []
  const write = (level: string) => (facts: object, message: string) =>
    void lines.push({ level, facts, message })
  const log: Log = { debug: write('debug'), info: write('info'), warn: write('warn'), error: write('error') }
  const app = createApp({
    db,
    rootKey,
    ports: createSystemPorts(log),
    targetPolicy: {},
    sealer,
    ...options,
  })
  const target = { fetch: async (request: Request) => app.fetch(request), db, rootKey, close: async () => {} }
  return { api: createApi(() => target), lines }
}

/** A database that was closed: whoever asks it fails. */
async function closedDb(): Promise<Db> {
  const closed = createNodePostgresDb({ url: database.url })
  await closed.close()
  return closed
}

/** A port where nothing listens. */
const unreachable = () => createNodePostgresDb({ url: 'postgres://someone:a-password@127.0.0.1:1/nowhere' })

const event = { type: 'a', data: 1 }

describe('the hooks of the app', () => {
  it('hear of each publish, also of a repeat, by the number of the stream', async () => {
    const heard: object[] = []
    const { api } = appWith({ onNewWork: (info) => void heard.push(info) })
    const stream = freshName()
    const key = { 'idempotency-key': 'k' }
    await api.call('POST', `/v1/streams/${stream}/events`, event, key)
    await api.call('POST', `/v1/streams/${stream}/events`, event, key)
    await api.call('POST', `/v1/streams/${stream}/events`, { type: 'a' })
    const [row] = await runQuery<{ id: number }>(
      db,
      sql`select s.id from ${db.tables.streams} s where s.name = ${stream}`,
    )
    const info = { wakes: 'stream', streamIds: [row?.id], context: expect.any(Object) }
    expect(heard).toEqual([info, info])
  })

  it('hear of every change of a webhook', async () => {
    const heard: object[] = []
    const { api } = appWith({ onWebhookChange: (info) => void heard.push(info) })
    const input = { stream: freshName(), url: 'https://example.com/' }
    const { id } = await expectJson<{ id: string }>(await api.call('POST', '/v1/webhooks', input), 201)
    await api.call('PATCH', `/v1/webhooks/${id}`, { timeoutMs: 2000 })
    await api.call('PATCH', `/v1/webhooks/${id}`, { timeoutMs: 1 })
    await api.call('DELETE', `/v1/webhooks/${id}`)
    await api.call('DELETE', `/v1/webhooks/${id}`)
    expect(heard).toEqual([
      { id, change: 'created' },
      { id, change: 'updated' },
      { id, change: 'deleted' },
    ])
  })

  it('do not fail the publish that is already stored when they throw', async () => {
    const onNewWork = () => {
      throw new Error('the queue is down')
    }
    const { api, lines } = appWith({ onNewWork })
    await expectJson(await api.call('POST', `/v1/streams/${freshName()}/events`, event), 201)
    expect(lines).toMatchObject([{ level: 'error', facts: { error: 'the queue is down' } }])
  })
})

describe('without the database', () => {
  it('S5: a read at limit 0 is answered all the same, since it never gets there', async () => {
    const { api } = appWith({ db: await closedDb() })
    const path = `/v1/streams/${freshName()}/events`
    expect(await expectJson(await api.call('GET', `${path}?limit=0&after=3`), 200)).toMatchObject({ next: 3 })
    expect(await expectJson(await api.call('GET', `${path}?limit=-5`), 200)).toMatchObject({ events: [] })
    await expectProblem(await api.call('GET', `${path}?limit=1`), 'STORE_CLOSED')
  })

  it('a publish to a read-only one is told to come back: a failover or a full disk passes', async () => {
    const readOnly = createNodePostgresDb({
      url: `${database.url}?options=${encodeURIComponent('-c default_transaction_read_only=on')}`,
    })
    const { api, lines } = appWith({ db: readOnly })
    const answer = await api.call('POST', `/v1/streams/${freshName()}/events`, event)
    expect([answer.status, answer.headers.get('retry-after')]).toEqual([503, '1'])
    expect(lines).toMatchObject([{ level: 'warn', facts: { code: 'DATABASE_UNAVAILABLE' } }])
    expect(JSON.stringify(lines)).not.toContain('stack')
    await readOnly.close()
  })

  it('a request is told when to come back, and nothing of where the database is', async () => {
    const { api, lines } = appWith({ db: unreachable() })
    const answer = await api.call('GET', `/v1/streams/${freshName()}/events?after=7`)
    expect(answer.headers.get('retry-after')).toBe('1')
    const problem = await expectProblem(answer, 'DATABASE_UNAVAILABLE')
    expect(JSON.stringify(problem)).not.toMatch(/127\.0\.0\.1|ECONNREFUSED|someone/)
    expect(lines).toMatchObject([{ level: 'warn', facts: { code: 'DATABASE_UNAVAILABLE', method: 'GET' } }])
    expect(JSON.stringify(lines)).toContain('ECONNREFUSED')
    for (const secret of [rootKey, 'a-password', 'after=7'])
      expect(JSON.stringify(lines)).not.toContain(secret)
  })

  it('/healthz answers and /readyz does not', async () => {
    const { api } = appWith({ db: unreachable() })
    await expectJson(await api.raw('/healthz'), 200)
    const report = { ready: false, database: 'DATABASE_UNAVAILABLE', migrations: 'unknown' }
    expect(await expectJson(await api.raw('/readyz'), 503)).toEqual(report)
  })
})

describe('/readyz', () => {
  it('says that the tables are missing', async () => {
    const empty = await createTestDatabase()
    const bare = createNodePostgresDb({ url: empty.url })
    const { api } = appWith({ db: bare })
    const report = { ready: false, database: 'ok', migrations: 'pending' }
    expect(await expectJson(await api.raw('/readyz'), 503)).toEqual(report)
    await expectProblem(await api.call('GET', '/v1/webhooks'), 'NOT_MIGRATED')
    await bare.close()
    await empty.drop()
  })

  it('reports what the host knows, and gives up on one that does not answer', async () => {
    const ready = async () => ({ ready: true, database: 'ok', migrations: 'ok', mode: 'listening' }) as const
    expect(await expectJson(await appWith({ ready }).api.raw('/readyz'), 200)).toMatchObject({
      mode: 'listening',
    })

    const timers: { fn: () => void; ms: number }[] = []
    const clock = {
      ...systemClock,
      setTimeout: (fn: () => void, ms: number) => timers.push({ fn, ms }),
      clearTimeout() {},
    }
    const ports = { ...createSystemPorts(), clock }
    const asked = appWith({ ready: () => new Promise(() => {}), ports }).api.raw('/readyz')
    await expect.poll(() => timers).toHaveLength(1)
    expect(timers[0]?.ms).toBe(5000)
    timers[0]?.fn()
    expect(await expectJson(await asked, 503)).toMatchObject({
      ready: false,
      database: 'DATABASE_UNAVAILABLE',
    })
  })
})

describe('an error that nobody foresaw', () => {
  it('is INTERNAL to the caller, and whole in the log', async () => {
    const broken = {
      ...db,
      get drizzle(): never {
        throw new TypeError('secret words')
      },
    }
    const { api, lines } = appWith({ db: broken })
    const problem = await expectProblem(await api.call('GET', '/v1/webhooks'), 'INTERNAL')
    expect(JSON.stringify(problem)).not.toContain('secret words')
    expect(lines).toMatchObject([
      {
        level: 'error',
        facts: { path: '/v1/webhooks', cause: { name: 'TypeError', message: 'secret words' } },
      },
    ])
  })
})

describe('the settings of the app', () => {
  it.each(['', '  '])('refuse the root key "%s", which would let everyone in', (key) => {
    expect(() => appWith({ rootKey: key })).toThrow(expect.objectContaining({ code: 'INVALID_SETTING' }))
  })

  it.each(['afterPublish', 'gate', 'maxBodyBytes'])('refuse %s, which would have no effect', (name) => {
    expect(() => appWith({ [name]: 1 })).toThrow(`${name} is not an option: use `)
  })

  it('store no secret where no sealer is given, and say how to set a key', async () => {
    const { api } = appWith({ sealer: null })
    const input = { stream: freshName(), url: 'https://example.com/' }
    const answer = await api.call('POST', '/v1/webhooks', input)
    expect(await expectProblem(answer, 'INVALID_SETTING')).toMatchObject({
      detail: expect.stringMatching(/MILLRACE_ENCRYPTION_KEY is not set.*openssl rand/),
    })
    const listed = await api.call('GET', `/v1/webhooks?stream=${input.stream}`)
    expect(await expectJson(listed, 200)).toMatchObject({ webhooks: [] })
  })
})

it('takes a session from a browser that names nothing but its origin, if that is its own', async () => {
  const { api } = appWith({})
  const logIn = (origin: string) =>
    api.raw('/v1/session', {
      method: 'POST',
      headers: { origin, 'content-type': 'application/json' },
      body: JSON.stringify({ key: rootKey }),
    })
  await expectJson(await logIn('http://millrace.test'), 200)
  await expectProblem(await logIn('http://millrace.test:8080'), 'FORBIDDEN')
})

it('shows what came to the receiver of a development server, to whoever waits for it', async () => {
  const { api } = appWith({ receiverRoutes })
  const waiting = api.call('GET', '/v1/receiver?wait=20')
  const json = { 'content-type': 'application/json' }
  const sent = await api.raw('/receiver', { method: 'POST', headers: json, body: '{"type":"t"}' })
  expect(sent.status).toBe(204)
  const page = await expectJson<{ received: object[]; last: number }>(await waiting, 200)
  expect(page).toMatchObject({ received: [{ number: 1, body: '{"type":"t"}', headers: json }], last: 1 })
  const rest = await expectJson(await api.call('GET', '/v1/receiver?after=1'), 200)
  expect(rest).toEqual({ received: [], last: 1 })
  await expectProblem(await api.raw('/v1/receiver'), 'UNAUTHORIZED')
})

describe('pages of other origins', () => {
  const origin = 'https://app.example.com'
  const preflight = {
    'access-control-request-method': 'GET',
    'access-control-request-headers': 'authorization',
  }

  it('may call the API where the operator names them, with a key or token but never with a session', async () => {
    const { api } = appWith({ allowedOrigins: [origin] })
    const asked = await api.raw('/v1/streams', { method: 'OPTIONS', headers: { origin, ...preflight } })
    expect(asked.status).toBe(204)
    expect(Object.fromEntries(asked.headers)).toMatchObject({
      'access-control-allow-origin': origin,
      'access-control-allow-headers': 'authorization',
    })
    for (const path of ['/v1/streams', '/v1/nothing']) {
      const { headers } = await api.call('GET', path, undefined, { origin })
      expect(headers.get('access-control-allow-origin')).toBe(origin)
      expect(headers.has('access-control-allow-credentials')).toBe(false)
    }
  })

  it('may not where it does not', async () => {
    for (const allowedOrigins of [undefined, [origin]]) {
      const { api } = appWith({ allowedOrigins })
      for (const other of ['https://app.example.com.evil.test', 'null']) {
        const headers = { origin: other, ...preflight }
        expect((await api.raw('/v1/streams', { method: 'OPTIONS', headers })).status).toBe(401)
        const answer = await api.call('GET', '/v1/streams', undefined, { origin: other })
        expect(answer.headers.has('access-control-allow-origin')).toBe(false)
      }
    }
  })
})

describe('a token', () => {
  it('ends with its time', async () => {
    const ports = createSystemPorts()
    let now = Date.now()
    const clock = { ...ports.clock, date: () => new Date(now) }
    const { api } = appWith({ ports: { ...ports, clock } })
    const { token } = await expectJson<{ token: string }>(
      await api.call('POST', '/v1/tokens', { stream: 's', expiresInSeconds: 60 }),
      201,
    )
    const read = () =>
      api.raw('/v1/streams/s/events?limit=0', { headers: { authorization: `Bearer ${token}` } })
    now += 59_999
    await expectJson(await read(), 200)
    now += 1
    await expectProblem(await read(), 'UNAUTHORIZED')
  })
})
