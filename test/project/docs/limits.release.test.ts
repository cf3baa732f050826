// Tries each row of the page about limits, with the numbers and the error code that the page gives.
import { readFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { snooze } from '../../../src/work/steps/give-up.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { qualified, runQuery } from '../../../src/postgres/db/run.ts'
import { createEventTypes } from '../../../src/events/event-types/event-types-handle.ts'
import { createPlaces } from '../../../src/server/http/places.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { notify } from '../../../src/postgres/wakes/notify.ts'
import { removeOldAttempts } from '../../../src/webhooks/registry/attempt-retention.ts'
import { keptHeaders } from '../../../src/webhooks/sending/answer-headers.ts'
import { readAnswerText } from '../../../src/webhooks/sending/answer-text.ts'
import { withSentRequest } from '../../../src/webhooks/sending/formats/sent-request.ts'
import { useApps } from '../../app/support/apps.ts'
import { addRuns } from '../../work/jobs/support/many-runs.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

let server: ApiServer
let client: Client
beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
})
afterAll(() => server.close())
const apps = useApps()

const dayMs = 86_400_000
const units: Record<string, number> = {
  KiB: 1024,
  MiB: 1024 ** 2,
  ms: 1,
  second: 1000,
  hour: dayMs / 24,
  day: dayMs,
}
const page = readFileSync(new URL('../../../docs/reference/limits.md', import.meta.url), 'utf8')
// test/system/silence/silent-peers.release.test.ts tries the connections
const rows = (page.split('## Connections')[0]!.match(/^\| (?!what |-).*/gm) ?? []).map((line) => {
  const [, what = '', limit = '', past = ''] = line.split('|').map((cell) => cell.trim().replaceAll('`', ''))
  const [, about, min, minUnit, max, unit = ''] =
    /^(about )?(?:(\S+) (ms)? ?to )?(\d+) ?(KiB|MiB|second|hour|day)?/.exec(
      limit.replaceAll(',', '').replace('−', '-'),
    ) ?? []
  const [least, most] = [Number(min) * (units[minUnit ?? unit] ?? 1), Number(max) * (units[unit] ?? 1)]
  const code = /^[A-Z_]+\b/.exec(past)?.[0]
  return { what, past: code ?? past, least, most, slack: about ? most / 10 : 0, isError: code !== undefined }
})

const url = 'http://127.0.0.1/'
const event = { type: 't', data: 1 }
const fresh = (): string => crypto.randomUUID()
const text = (length: number): string => 'x'.repeat(length)
const times = <Item>(length: number, item: (index: number) => Item): Item[] =>
  Array.from({ length }, (_, index) => item(index))
const entries = (count: number): object => Object.fromEntries(times(count, (index) => [`h${index}`, 'v']))

/** Bypasses the client, which has checks of its own. Throws the server's problem. */
async function call(route: string, body?: object | string, headers = {}): Promise<Record<string, unknown[]>> {
  const [method, path] = route.split(' ')
  const answer = await fetch(`${server.url}/v1${path}`, {
    method,
    headers: { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json', ...headers },
    body: typeof body === 'object' ? JSON.stringify(body) : body,
  })
  const json = (await answer.json()) as Record<string, unknown[]>
  if (!answer.ok) throw Object.assign(new Error(JSON.stringify(json)), json)
  return json
}

const publish = (fields: object) => call('POST /streams/s/events', { ...event, ...fields })
const send = (fields: object) => call('POST /queues/q/messages', { data: 1, ...fields })
const configure = (fields: object) => call('PATCH /queues/configured', fields)
const hook = (fields: object) =>
  client.webhooks.create({ stream: 'hooked', url, ...fields, allTenants: true })
const filterOf = (bytes: number): object => ({ data: { a: [text(bytes - '{"data":{"a":[""]}}'.length)] } })

async function fill(count: number, dataText = '1', stream = fresh()): Promise<string> {
  await publishEvents(
    server.db,
    stream,
    times(count, () => ({ type: 't', dataText })),
  )
  return stream
}

async function declare(types: object[]): Promise<void> {
  const stream = fresh()
  for (const [index, fields] of types.entries())
    await createEventTypes(server.db).set(stream, `t${index}`, fields)
}

async function consume(options: object, name = 'c'): Promise<void> {
  const app = apps.create()
  app.consumer(name, { on: app.stream('s').on('t'), ...options }, () => {})
}

async function wait(
  count: number,
  who: (index: number) => [subject: string, issuer?: string],
): Promise<void> {
  const places = createPlaces()
  times(count, (index) => places.take(...who(index)))
}

/** Logs attempts, each `stepMs` older than the next and a minute short of that, and counts those that are kept. */
async function keptOf(log: 'attempts' | 'sentRequests', count: number, stepMs = 0): Promise<number> {
  const { db } = server
  const { id } = await hook({})
  const each = sql`${id}::text, n, now() - (n::float8 * ${stepMs}::float8 - 60000::float8) * interval '1 millisecond'`
  const series = sql`from generate_series(1, ${count}::integer) n`
  await runQuery(
    db,
    log === 'sentRequests'
      ? sql`insert into ${db.tables[log]} (webhook_id, "offset", at, attempt, at_once) select ${each}, 1, true ${series}`
      : sql`insert into ${db.tables[log]} (webhook_id, "offset", at, attempt, duration_ms, outcome)
          select ${each}, 1, 1, 'retry' ${series}`,
  )
  await removeOldAttempts(db)
  return (await runQuery(db, sql`select 1 from ${db.tables[log]} where webhook_id = ${id}::text`)).length
}

/** Each asks for an amount, in bytes or milliseconds if it has a unit. */
const refused: Record<string, (amount: number) => Promise<unknown>> = {
  contains: (n) => client.runs({ contains: text(n) }),
  async snooze(ms) {
    const app = apps.create({ name: fresh() })
    let thrown: unknown
    const job = app.job(fresh(), { maxAttempts: 1 }, () => Promise.reject((thrown = snooze(ms))))
    const { id } = await job.send(null)
    await app.start()
    await expect.poll(async () => thrown && (await job.get(id))!.state).toBeOneOf(['queued', 'failed'])
    if ((await job.get(id))!.state === 'failed') throw thrown
  },
  'data over HTTP': (n) => publish({ data: text(n - 2) }),
  'data from the library or SQL': (n) => fill(1, `"${text(n - 2)}"`),
  'nesting of data': (n) => publish({ data: JSON.parse('['.repeat(n) + ']'.repeat(n)) as unknown }),
  type: (n) => publish({ type: text(n) }),
  key: (n) => publish({ key: text(n) }),
  tenant: (n) => publish({ tenant: text(n) }),
  'headers of an event': (n) => publish({ headers: entries(n) }),
  "size of an event's headers": (n) => publish({ headers: { h: text(n - 1) } }),
  'events in a publish': (n) =>
    call(
      'POST /streams/s/events',
      times(n, () => event),
    ),
  async 'offsets in an erase'(n) {
    await call('POST /streams/erased/events', event)
    return call('POST /streams/erased/erase', { offsets: times(n, (index) => index + 1) })
  },
  'Idempotency-Key': (n) => call('POST /streams/s/events', event, { 'idempotency-key': text(n) }),
  'types of a stream': (n) => declare(times(n, () => ({}))),
  'a schema or an example': (n) => declare([{ example: text(n - 2) }]),
  'schemas and examples of a stream': (n) =>
    declare(times(128, (index) => ({ example: text(Math.floor((n + index) / 128) - 2) }))),
  'patterns of a stream, with a{1,1000} written out': (n) =>
    declare(times(n / 1000, () => ({ schema: { pattern: 'a{1,1000}' } }))),
  "a consumer's name": (n) => consume({}, text(n)),
  batchSize: (batchSize) => consume({ batchSize }),
  'timeoutMs of a batch': (timeoutMs) => consume({ timeoutMs }),
  'maxAttempts before the alert': (maxAttempts) => consume({ maxAttempts }),
  url: (n) => hook({ url: url.padEnd(n, 'x') }),
  async 'webhooks of a customer on a stream'(n) {
    const stream = await fill(1)
    const { key } = await client.keys.create({
      name: 'own',
      scopes: ['read', 'manage'],
      tenant: fresh(),
      streams: [stream],
    })
    for (let made = 0; made < n; made++)
      await call('POST /webhooks', { stream, url }, { authorization: `Bearer ${key}` })
  },
  'maxWebhooks, which replaces that': (maxWebhooks) => client.tenants.put(fresh(), { maxWebhooks }),
  "a portal link's user": (n) => client.createPortalLink({ tenant: 'a', stream: 'hooked', user: text(n) }),
  "a portal link's types": (n) =>
    client.createPortalLink({
      tenant: 'a',
      stream: 'hooked',
      types: [...times(14, () => text(197)), text(n - 2804)],
    }),
  'endpoints in one import call': (n) =>
    client.webhooks.import(
      'hooked',
      times(n, (id) => ({ id: `${id}`, url, tenant: 'a' })),
      { dryRun: true },
    ),
  types: (n) => hook({ types: times(n, (index) => `t${index}`) }),
  filter: (n) => hook({ filter: filterOf(n) }),
  async "a filter from a customer's key"(n) {
    const stream = await fill(1)
    const { key } = await client.keys.create({
      name: 'own',
      scopes: ['read', 'manage'],
      tenant: fresh(),
      streams: [stream],
    })
    const body = { stream, url, filter: filterOf(n) }
    await call('POST /webhooks', body, { authorization: `Bearer ${key}` })
  },
  'headers of a webhook': (n) => hook({ headers: entries(n) }),
  "size of a webhook's headers": (n) => hook({ headers: { h: text(n - 5) } }),
  'password or client secret': (n) => hook({ auth: { type: 'basic', username: 'a', password: text(n) } }),
  'entries of metadata': (n) => hook({ metadata: entries(n) }),
  'size of metadata': (n) => hook({ metadata: { h: text(n - 1) } }),
  'attempts for each event': (maxAttempts) => hook({ maxAttempts }),
  'entries of giveUpOn': (n) => hook({ giveUpOn: times(n, (index) => 500 + index) }),
  'a status in giveUpOn': (status) => hook({ giveUpOn: [status, '4xx'] }),
  disableAfterMs: (disableAfterMs) => hook({ disableAfterMs }),
  'time for a response': (timeoutMs) => hook({ timeoutMs }),
  'messages in a send': (n) =>
    call(
      'POST /queues/many/messages',
      times(n, () => event),
    ),
  concurrency: (concurrency) => configure({ concurrency }),
  keyConcurrency: (keyConcurrency) => configure({ keyConcurrency }),
  rateLimit: (rateLimit) => configure({ rateLimit }),
  'starts of a rate limit': (starts) => configure({ rateLimit: { starts, perMs: 1000 } }),
  'period of a rate limit': (perMs) => configure({ keyRateLimit: { starts: 1, perMs } }),
  "time for a target's response": (timeoutMs) => configure({ target: { url, timeoutMs } }),
  delayMs: (delayMs) => send({ delayMs }),
  maxDelayMs: (maxDelayMs) => send({ dedupeKey: 'k', dedupeMode: 'debounce', maxDelayMs }),
  'the year of at': (year) => send({ at: new Date(Date.UTC(year, 5)) }),
  lease: (leaseMs) => send({ leaseMs }),
  'deduplication window': (dedupeWindowMs) => send({ dedupeKey: 'k', dedupeWindowMs }),
  'attempts for each message': (maxAttempts) => send({ maxAttempts }),
  priority: (priority) => send({ priority }),
  'a body with events or messages': (n) => call('POST /queues/q/messages', '{"data":1}'.padEnd(n)),
  'a body with settings': (n) => call('PUT /streams/typed/types/t', '{}'.padEnd(n)),
  'a body with a webhook': (n) => call('POST /webhooks', JSON.stringify({ stream: 'hooked', url }).padEnd(n)),
  'names of streams, queues and the like': (n) => call(`POST /streams/${text(n)}/events`, event),
  'waiting requests of a key or token': (n) => wait(n, () => ['key']),
  'waiting requests of all tokens of a key': (n) => wait(n, (index) => [`token ${index}`, 'key']),
  'waiting requests in a process': (n) => wait(n, () => ['root']),
  'a long poll': async (ms) =>
    call(`GET /streams/${await fill(1)}/events?after=0&wait=${Math.ceil(ms / 1000)}`),
  'a waiting claim': (waitMs) => send({}).then(() => call('POST /queues/q/claim', { waitMs })),
  'a notification (notify)': (n) => notify(server.db, 'channel', text(n)),
}

async function read(stream: string, limit: number): Promise<number> {
  return (await call(`GET /streams/${stream}/events?after=0&wait=30&limit=${limit}`)).events!.length
}

/** Each asks for too much, and returns how much it got. */
const capped: Record<string, (amount: number) => Promise<number>> = {
  async 'inputs that a page searches'(n) {
    const after = 1e9
    for (const statement of addRuns(after, n).split(';')) await runQuery(server.db, sql.raw(statement))
    const { next } = await client.runs({ contains: 'nothing' })
    return after + n + 1 - Number(next!.split('.')[1])
  },
  'events in a read': async (n) => read(await fill(n), n),
  'size of a read': async (n) => 65_536 * (await read(await fill(n / 65_536, `"${text(65_534)}"`), 1000)),
  async 'size of a batch'(n) {
    const app = apps.create({ name: fresh() })
    const stream = app.stream(fresh())
    const sizes: number[] = []
    const consumer = app.consumer(fresh(), { on: stream.on('t') }, ({ events }) => sizes.push(events.length))
    const { offsets } = await stream.publishMany(times(n / 32_768, () => ({ type: 't', data: text(65_534) })))
    await app.start()
    await consumer.reached(offsets.at(-1)!)
    return 65_536 * Math.max(...sizes)
  },
  async 'logged responses to successes'(n) {
    const { db } = server
    const { id } = await hook({})
    for (let logged = 0; logged < n; logged += 100)
      await runQuery(
        db,
        sql`select ${qualified(db, 'keep_requests')}('[]', '[]', array_agg(${id}::text), array_agg(o), array_agg(1), array_agg(true),
          null, null, null, null, null) from generate_series(1::bigint, 100::bigint) o`,
      )
    return (await runQuery(db, sql`select 1 from ${db.tables.sentRequests} where webhook_id = ${id}::text`))
      .length
  },
  'age of a response to a success': async (ms) => dayMs * (await keptOf('sentRequests', ms / dayMs, dayMs)),
  'logged failures and retries': (n) => keptOf('attempts', n),
  'age of a logged failure or retry': async (ms) => dayMs * (await keptOf('attempts', ms / dayMs, dayMs)),
  "logged body of a format's request": async (n) => {
    const failure = { kind: 'error', reason: 'reset', message: '', durationMs: 0 } as const
    return withSentRequest(failure, { headers: {}, body: text(n) }, {}, String).sent!.body.length
  },
  "a response's body in onAnswer": async (n) =>
    (await readAnswerText(Readable.from([Buffer.from(text(n))]))).length,
  "a response's headers in onAnswer": async (n) =>
    1024 * Object.keys(keptHeaders(times(n / 1024, (index) => [`h${10 + index}`, text(1017)]))).length,
  async 'messages in a claim'(limit) {
    await call(
      'POST /queues/claimed/messages',
      times(limit, () => event),
    )
    return (await call('POST /queues/claimed/claim', { limit })).messages!.length
  },
  async 'counts in overviews'(n) {
    const stream = await fill(n / 2, '1', await fill(n / 2))
    const { lag, lagCapped } = await client.webhooks.get((await hook({ stream, from: 'start' })).id)
    expect(lagCapped).toBe(true)
    return lag
  },
}

const errors = rows.filter(({ isError }) => isError)
const caps = rows.filter(({ isError }) => !isError)

it('the page has the rows that are tried here, and no others', () => {
  expect(errors.map(({ what }) => what)).toEqual(Object.keys(refused))
  expect(caps.map(({ what }) => what)).toEqual(Object.keys(capped))
})

it.each(errors)('$what: accepted at the limit, $past past it', async ({ what, past, least, most, slack }) => {
  const ask = refused[what]!
  await ask(most - slack)
  await expect(ask(most + (slack || 1))).rejects.toMatchObject({ code: past })
  if (Number.isNaN(least)) return
  await ask(least)
  await expect(ask(Number.isInteger(least) ? least - 1 : least * 0.9)).rejects.toMatchObject({ code: past })
})

it.each(caps)('$what: past the limit, $past', async ({ what, most, slack }) => {
  expect(Math.abs((await capped[what]!(2 * most)) - most)).toBeLessThanOrEqual(slack)
})
