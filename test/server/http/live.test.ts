import { eq, sql, type SQL } from 'drizzle-orm'
import { PgDialect } from 'drizzle-orm/pg-core'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import { revokeKey } from '../../../src/admin/keys/revoke-key.ts'
import { createApiApp } from '../../../src/runtime/node/api-app.ts'
import { processResources, startListener } from '../../../src/runtime/node/process.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import type { Notifier } from '../../../src/postgres/wakes/notifier.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { eraseTenant } from '../../../src/admin/tenants/erase-tenant.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { expectProblem } from './suite/answers.ts'
import { createApi, freshName, type Api } from './suite/target.ts'
import { sealer } from '../../support/encryption.ts'

const rootKey = 'a-root-key-for-these-tests'
const clock = createDrivenClock()
let database: TestDatabase
let db: Db
let notifier: Notifier
let api: Api

let whenClaimed = (): void => {}

/**
 * What was published is looked for once more, in case its wake was lost (N5). Passes the time in which that happens, once
 * all notifications that were sent so far have arrived: one that comes later would set a timer in the middle of a test.
 */
async function lookOnceMore(): Promise<void> {
  const last = 's999999999'
  const arrived = new Promise<void>((resolve) => {
    const leave = notifier.onWake((subject) => {
      if (subject !== last) return
      leave()
      resolve()
    })
  })
  await db.drizzle.execute(sql`select pg_catalog.pg_notify('millrace.wake', ${last}::text)`)
  await arrived
  await clock.advance(90_000)
}

/** Calls `whenClaimed` between a claim and its answer. */
function tellingOfClaims(real: Db): Db {
  const { drizzle } = real
  async function execute(statement: SQL): Promise<unknown> {
    const answer = await drizzle.execute(statement)
    if (new PgDialect().sqlToQuery(statement).sql.includes('claim_messages')) whenClaimed()
    return answer
  }
  const telling = new Proxy(drizzle, {
    get: (target, property) => (property === 'execute' ? execute : Reflect.get(target, property, target)),
  })
  return Object.assign(Object.create(real) as Db, { drizzle: telling })
}

beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
  const ports = { ...createSystemPorts(), clock }
  const settings = readSettings({ MILLRACE_ROOT_KEY: rootKey })
  const resources = processResources({ db: tellingOfClaims(db), settings, ports, sealer })
  const listener = startListener(resources)
  notifier = listener.notifier
  await notifier.waitFor('listening')
  const { app } = await createApiApp(resources, listener)
  const target = { fetch: async (request: Request) => app.fetch(request), db, rootKey, close: async () => {} }
  api = createApi(() => target)
})
afterAll(async () => {
  await notifier.close()
  await db.close()
  await database.drop()
})

/** Reads a body of server-sent events message by message. */
function messagesOf(response: Response): { next(): Promise<string>; leave(): Promise<void> } {
  const reader = response.body!.getReader()
  const decoder = new TextDecoder()
  let text = ''
  return {
    async next() {
      while (!text.includes('\n\n')) {
        const { done, value } = await reader.read()
        if (done) return 'the end'
        text += decoder.decode(value, { stream: true })
      }
      const end = text.indexOf('\n\n')
      const message = text.slice(0, end)
      text = text.slice(end + 2)
      return message
    },
    leave: () => reader.cancel(),
  }
}

const sse = { accept: 'text/event-stream' }

describe('server-sent events', () => {
  it('are one message an event, follow the stream, and resume after Last-Event-ID', async () => {
    const path = `/v1/streams/${freshName()}/events`
    const publish = async (data: unknown) =>
      ((await (await api.call('POST', path, { type: 't', data })).json()) as { offset: number }).offset
    const first = await publish('one\ntwo')
    const response = await api.call('GET', path, undefined, sse)
    expect(response.headers.get('content-type')).toContain('text/event-stream')
    const messages = messagesOf(response)
    expect(await messages.next()).toBe(': open\nevent: position\nid: 0\ndata: 0')
    expect(await messages.next()).toMatch(
      new RegExp(`^id: ${first}\ndata: {"offset":${first},.*"one\\\\ntwo".*}$`),
    )
    const second = await publish(2)
    expect(await messages.next()).toContain(`id: ${second}\n`)
    await messages.leave()
    const resumed = messagesOf(
      await api.call('GET', `${path}?after=0`, undefined, { ...sse, 'last-event-id': `${first}` }),
    )
    await resumed.next()
    expect(await resumed.next()).toContain(`id: ${second}\n`)
    await resumed.leave()
  })

  it('begin with what is published next if asked to, also after a cut before the first of it', async () => {
    const path = `/v1/streams/${freshName()}/events`
    const publish = (data: unknown) => api.call('POST', path, { type: 't', data })
    await publish('old')
    const live = `${path}?from=now`
    const messages = messagesOf(await api.call('GET', live, undefined, sse))
    const [, start] = /^: open\nevent: position\nid: (\d+)\n/.exec(await messages.next()) ?? []
    await messages.leave()
    await publish('missed')
    const resumed = messagesOf(await api.call('GET', live, undefined, { ...sse, 'last-event-id': start! }))
    await resumed.next()
    expect(await resumed.next()).toContain('"missed"')
    await resumed.leave()
  })

  it('give a key that is bound to a tenant its own events, by numbers that resume', async () => {
    const stream = freshName()
    const path = `/v1/streams/${stream}/events`
    const made = await api.call('POST', '/v1/keys', {
      name: 'n',
      scopes: ['read'],
      tenant: 'acme',
      streams: [stream],
    })
    const { key } = (await made.json()) as { key: string }
    const events = ['acme', 'globex', 'acme'].map((tenant, data) => ({ type: 't', data, tenant }))
    await api.call('POST', path, events)
    const bound = { ...sse, authorization: `Bearer ${key}` }
    const messages = messagesOf(await api.call('GET', path, undefined, bound))
    await messages.next()
    const [, id, offset] = /^id: (\d+)\ndata: {"offset":(\d+),.*"data":0/.exec(await messages.next()) ?? []
    expect([Number(id) > 1e6, offset]).toEqual([true, id])
    expect(await messages.next()).toContain('"data":2')
    await messages.leave()
    const resumed = messagesOf(await api.call('GET', path, undefined, { ...bound, 'last-event-id': id! }))
    await resumed.next()
    expect(await resumed.next()).toContain('"data":2')
    await resumed.leave()
  })

  it('say every 15 s that they are still there, until the client leaves', async () => {
    const idle = clock.pending()
    const messages = messagesOf(await api.call('GET', `/v1/streams/${freshName()}/events`, undefined, sse))
    expect(await messages.next()).toBe(': open\nevent: position\nid: 0\ndata: 0')
    for (let beat = 0; beat < 2; beat++) {
      const next = messages.next()
      await clock.advance(15_000)
      expect(await next).toBe(': still here')
    }
    await messages.leave()
    await expect.poll(() => clock.pending()).toBe(idle)
  })

  it('answer a bad position with a status, and a HEAD with no timer left', async () => {
    const path = `/v1/streams/${freshName()}/events`
    await expectProblem(
      await api.call('GET', `${path}?after=900000000000`, undefined, sse),
      'OFFSET_AHEAD',
      'after',
    )
    const bad = api.call('GET', path, undefined, { ...sse, 'last-event-id': 'x' })
    await expectProblem(await bad, 'INVALID_INPUT', 'Last-Event-ID')
    const idle = clock.pending()
    expect((await api.call('HEAD', path, undefined, sse)).status).toBe(200)
    expect(clock.pending()).toBe(idle)
  })
})

describe('a long poll', () => {
  it('is woken by a publish, and ends when its client goes, with no timer left', async () => {
    const path = `/v1/streams/${freshName()}/events`
    const { offset } = (await (await api.call('POST', path, { type: 't', data: 0 })).json()) as {
      offset: number
    }
    await lookOnceMore()
    const idle = clock.pending()
    const waiting = api.call('GET', `${path}?after=${offset}&wait=30`)
    await clock.waitForTimers(idle + 1)
    await api.call('POST', path, { type: 't', data: 1 })
    expect(((await (await waiting).json()) as { events: unknown[] }).events).toHaveLength(1)
    await lookOnceMore()
    const gone = new AbortController()
    const left = api.raw(`${path}?wait=30&type=other`, {
      headers: { authorization: `Bearer ${rootKey}` },
      signal: gone.signal,
    })
    await clock.waitForTimers(idle + 1)
    gone.abort()
    expect(((await (await left).json()) as { events: unknown[] }).events).toEqual([])
    expect(clock.pending()).toBe(idle)
  })
})

describe('a claim that waits', () => {
  const post = (path: string, body: object, signal: AbortSignal): Promise<Response> =>
    api.raw(path, {
      method: 'POST',
      headers: { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' },
      body: JSON.stringify(body),
      signal,
    })

  it('is woken by a send, and ends when its client goes, with no timer left', async () => {
    const path = `/v1/queues/${freshName('q')}`
    await api.call('PATCH', path, { retainFinishedMs: null })
    await lookOnceMore()
    const idle = clock.pending()
    const waiting = api.call('POST', `${path}/claim`, { waitMs: 30_000 })
    await clock.waitForTimers(idle + 1)
    await api.call('POST', `${path}/messages`, { data: 1 })
    expect(((await (await waiting).json()) as { messages: unknown[] }).messages).toHaveLength(1)
    await lookOnceMore()
    const gone = new AbortController()
    const left = post(`${path}/claim`, { waitMs: 30_000, types: ['other'] }, gone.signal)
    await clock.waitForTimers(idle + 1)
    gone.abort()
    expect(((await (await left).json()) as { messages: unknown[] }).messages).toEqual([])
    expect(clock.pending()).toBe(idle)
  })

  it('creates no queue, because its key may have no right to', async () => {
    const path = `/v1/queues/${freshName('q')}`
    await lookOnceMore()
    const idle = clock.pending()
    const gone = new AbortController()
    const waiting = post(`${path}/claim`, { waitMs: 30_000 }, gone.signal)
    await clock.waitForTimers(idle + 1)
    gone.abort()
    expect(await (await waiting).json()).toMatchObject({ messages: [] })
    await expectProblem(await api.call('GET', path), 'NOT_FOUND')
  })

  it('Q2: gives back what it claimed for a client that has gone meanwhile', async () => {
    const path = `/v1/queues/${freshName('q')}`
    await api.call('POST', `${path}/messages`, { data: 1, maxAttempts: 1 })
    const gone = new AbortController()
    whenClaimed = () => gone.abort()
    await (await post(`${path}/claim`, { waitMs: 30_000 }, gone.signal)).text()
    whenClaimed = () => {}
    const next = await api.call('POST', `${path}/claim`)
    expect(await next.json()).toMatchObject({ messages: [{ data: 1, attempt: 1 }] })
  })
})

describe('a channel', () => {
  it('brings what is posted to it from the moment it answers, and refuses a bad name', async () => {
    const path = `/v1/channels/${freshName('c')}`
    await lookOnceMore()
    const idle = clock.pending()
    const messages = messagesOf(await api.call('GET', path))
    expect((await api.call('POST', path, { payload: 'hello\n' })).status).toBe(204)
    expect(await messages.next()).toBe(': open')
    expect(await messages.next()).toBe('data: {"payload":"hello\\n"}')
    await messages.leave()
    await expectProblem(await api.call('GET', `/v1/channels/${'c'.repeat(64)}`), 'INVALID_NAME')
    await expectProblem(await api.call('POST', path, { payload: 'x'.repeat(8000) }), 'PAYLOAD_TOO_LARGE')
    // If time jumped during the UNLISTEN, it would time out, and the listener would reconnect in the middle of a later test.
    await expect.poll(() => clock.pending()).toBe(idle)
  })
})

describe('an event stream that was opened with a token', () => {
  it('ends with it', async () => {
    const stream = freshName()
    const input = { stream, expiresInSeconds: 60 }
    await lookOnceMore()
    const { token } = (await (await api.call('POST', '/v1/tokens', input)).json()) as { token: string }
    const idle = clock.pending()
    const messages = messagesOf(
      await api.raw(`/v1/streams/${stream}/events?token=${token}`, { headers: sse }),
    )
    expect(await messages.next()).toContain('position')
    await clock.advance(60_000)
    let last = ''
    while (last !== 'the end') last = await messages.next()
    await expect.poll(() => clock.pending()).toBe(idle)
  })
})

describe('a request that waits', () => {
  const start = async () => {
    const { id, key } = await createKey(db, { name: 'n', scopes: ['read', 'work'] })
    const headers = { authorization: `Bearer ${key}` }
    const path = `/v1/streams/${freshName()}/events`
    const messages = messagesOf(await api.raw(path, { headers: { ...headers, ...sse } }))
    expect(await messages.next()).toContain('position')
    return { id, headers, path, messages }
  }

  it('ends as soon as its key is revoked, whichever process does it', async () => {
    const { id, headers, path, messages } = await start()
    const claimed = new Promise<void>((resolve) => (whenClaimed = resolve))
    const timers = vi.spyOn(clock, 'setTimeout')
    const body = JSON.stringify({ waitMs: 30_000 })
    const claim = api.raw(`/v1/queues/${freshName('q')}/claim`, {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
      body,
    })
    const poll = api.raw(`${path}?wait=29`, { headers })
    // A request only hears of a revocation once it waits. A count of timers can't tell, because statements have timers too.
    await claimed
    await vi.waitUntil(() => timers.mock.calls.some(([, ms]) => ms === 29_000), { timeout: 60_000 })
    timers.mockRestore()
    const kept = messagesOf(await api.call('GET', path, undefined, sse))
    await revokeKey(db, id)
    expect(await messages.next()).toBe('the end')
    expect(await (await poll).json()).toMatchObject({ events: [] })
    expect(await (await claim).json()).toMatchObject({ messages: [] })
    expect(await kept.next()).toContain('position')
    await clock.advance(15_000)
    expect(await kept.next()).toBe(': still here')
    await kept.leave()
  })

  it('ends as soon as the tenant that its token is for is erased', async () => {
    const tenant = freshName('tenant')
    const stream = freshName()
    const issued = await api.call('POST', '/v1/tokens', { stream, tenant })
    const { token } = (await issued.json()) as { token: string }
    const headers = { ...sse, authorization: `Bearer ${token}` }
    const messages = messagesOf(await api.raw(`/v1/streams/${stream}/events`, { headers }))
    expect(await messages.next()).toContain('position')
    await eraseTenant(db, tenant, { clock })
    expect(await messages.next()).toBe('the end')
  })

  it('ends within ten seconds when the word of it is lost', async () => {
    const { id, messages } = await start()
    await db.drizzle.delete(db.tables.apiKeys).where(eq(db.tables.apiKeys.id, id))
    await clock.advance(10_000)
    expect(await messages.next()).toBe('the end')
  })
})
