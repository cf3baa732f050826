import { sql } from 'drizzle-orm'
import pg from 'pg'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import type { AppOptions, NewWork } from '../../../src/server/http/context.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { countUnreadable } from '../../../src/webhooks/sealing/readable-secrets.ts'
import { resealSecrets } from '../../../src/webhooks/sealing/reseal-secrets.ts'
import { createSealer } from '../../../src/webhooks/sealing/seal.ts'
import { countStatements } from '../delivery/support/counting-db.ts'
import { wholeApp } from '../../server/http/support/whole-app.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { createTcpProxy } from '../../support/tcp-proxy.ts'
import { createSender } from './support/senders.ts'
import { siteOf, useDatabase, type Site } from './support/site.ts'
import { encryptionKey } from '../../support/encryption.ts'

const shared = useDatabase()
/** Stands for another process. */
const open = (options?: Partial<AppOptions>): Site => siteOf(wholeApp({ db: shared.db, ...options }))
let site: Site
beforeAll(() => void (site = open()))

it('a new stream keeps 30 days and what is unread, and an existing one stays as it is', async () => {
  const { name } = await site.add('stripe')
  expect((await site.client.stream(name).info()).retention).toEqual({
    ageMs: 30 * 86_400_000,
    count: null,
    keepUnread: true,
  })
  await site.client.stream('older').publish({ type: 'a', data: 1 })
  await site.add('stripe', { stream: 'older' })
  expect((await site.client.stream('older').info()).retention.ageMs).toBeNull()
})

it('I2: sources that share a stream have their own ids, tenants and last events', async () => {
  for (const tenant of ['acme', 'globex', null]) {
    const { name, send } = await site.add('github', { stream: 'code', ...(tenant && { tenant }) })
    await send({ id: 'same', type: name })
    expect((await site.client.sources.get(name)).lastEvents).toMatchObject([{ type: name }])
  }
  expect((await site.client.stream('code').read()).events.map(({ tenant }) => tenant)).toEqual([
    'acme',
    'globex',
    null,
  ])
})

it.each([
  ['provider', { provider: 'toString' }],
  ['secret', { secret: ' ' }],
  ['secret', { secret: [] }],
  ['secret', { secret: ['a', 'b', 'c'] }],
  ['secret', { provider: 'clerk' }],
  ['secret', { provider: 'discord' }],
  ['stream', { stream: 'millrace.webhooks' }],
  ['tenant', { tenant: '' }],
  ['verifyToken', { verifyToken: 'a' }],
  ['endpointId', { endpointId: 'a' }],
  ['hmac', { provider: 'hmac' }],
  ['hmac.header', { provider: 'hmac', hmac: { header: 'a b' } }],
  ['hmac.prefix', { provider: 'hmac', hmac: { header: 'a', prefix: 'v1,' } }],
  ['hmac.content', { provider: 'hmac', hmac: { header: 'a', content: 'nothing' } }],
  ['hmac.content', { provider: 'hmac', hmac: { header: 'a', timestampHeader: 't' } }],
])('a wrong %s is refused: %j', async (field, wrong: object) => {
  await expect(
    site.client.sources.put('wrong', { provider: 'stripe', secret: 's', ...wrong }),
  ).rejects.toMatchObject({ status: 400, details: { field } })
})

it('N5: a request takes one statement and reports its stream, also if it is a repeat, but not for a handshake', async () => {
  const { db, statements } = countStatements(shared.db)
  const woken: NewWork['streamIds'][] = []
  const other = open({ db, onNewWork: ({ streamIds }) => void woken.push(streamIds) })
  const { send } = await site.add('slack')
  await send({ fields: { type: 'url_verification' } }, other)
  statements.length = 0
  for (const id of ['a', 'a']) await send({ id }, other)
  expect(statements).toHaveLength(2)
  expect(woken).toEqual([[expect.any(Number)], woken[0]])
})

it('I2: concurrent repeats in several processes store each event once', async () => {
  const { send, events } = await site.add('stripe', { tenant: 'busy' })
  const ids = Array.from({ length: 12 }, (_, n) => `e${n}`)
  const sent = [site, open(), open()].flatMap((to, n) =>
    [...(n === 1 ? ids.toReversed() : ids), ...ids].map((id) => send({ id, type: id }, to)),
  )
  expect(new Set(await Promise.all(sent))).toEqual(new Set([200]))
  expect((await events()).map(({ type }) => type).sort()).toEqual(ids.sort())
})

it.each([
  ['commit', 'first'],
  ['rollback', 'second'],
])('I1, I2: a repeat waits for the %s of the first request', async (end, type) => {
  const { name, send, events } = await site.add('stripe')
  const first = new pg.Client(shared.url)
  await first.connect()
  onTestFinished(() => first.end())
  await first.query('begin')
  await first.query(`select millrace.append_received($1, null, $1, null, '{a}', '{first}', '{1}', null)`, [
    name,
  ])
  const second = send({ id: 'a', type: 'second' })
  const waiting = sql`select 1 from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'`
  await expect.poll(() => runQuery(shared.db, waiting)).toHaveLength(1)
  await first.query(end)
  expect(await second).toBe(200)
  expect(await events()).toMatchObject([{ type }])
})

it('I2: an id outlives its event and 31 days, and is then forgotten', async () => {
  const { name, send, events } = await site.add('stripe')
  await send({ id: 'a' })
  await site.client.stream(name).trim((await events())[0]!.offset)
  for (const [hours, stored] of [
    [745, 0],
    [24, 1],
  ] as const) {
    await runQuery(
      shared.db,
      sql`update millrace.publish_keys set expires_at = expires_at - make_interval(hours => ${hours})`,
    )
    await runRetention(shared.db, { clock: systemClock })
    expect(await send({ id: 'a' })).toBe(200)
    expect(await events()).toHaveLength(stored)
  }
})

it('I1: a change or deletion counts at once in every process', async () => {
  const { name, send } = await site.add('stripe')
  const [one, two] = [open(), open()]
  for (const to of [one, two]) await send({}, to)
  const next = await createSender('stripe', name)
  await site.client.sources.put(name, next.input)
  expect(await send({}, one)).toBe(401)
  expect((await two.post(name, await next.sample())).status).toBe(200)
  await site.client.sources.delete(name)
  expect((await two.post(name, await next.sample())).status).toBe(404)
})

it('I1: without the database, the answer is a 503, and the retry is stored', async () => {
  const { hostname, port } = new URL(shared.url)
  const proxy = await createTcpProxy({ host: hostname, port: Number(port) })
  const db = createNodePostgresDb({ url: proxy.through(shared.url) })
  onTestFinished(() => db.close().then(() => proxy.close()))
  const { send, events } = await site.add('stripe')
  const warm = open({ db })
  await send({}, warm)
  proxy.refuse()
  for (const to of [warm, open({ db })]) expect(await send({ id: 'a' }, to)).toBe(503)
  await send({ id: 'a' })
  expect(await events()).toHaveLength(2)
})

it('I3: rejections are counted by reason, and written at most once in ten seconds', async () => {
  const { db, statements } = countStatements(shared.db)
  const clock = createDrivenClock(new Date())
  const other = open({ db, ports: { ...createSystemPorts(), clock } })
  const { name, send, signed } = await site.add('stripe')
  expect((await other.post(name, await signed('private words'))).status).toBe(400)
  await Promise.all(Array.from({ length: 50 }, () => send({ secret: 'wrong' }, other)))
  expect(statements.filter((text) => text.includes('insert'))).toHaveLength(1)
  await clock.advance(10_000)
  await send({}, other)
  const { rejections } = await site.client.sources.get(name)
  expect(Object.fromEntries(rejections.map(({ reason, count }) => [reason, count]))).toEqual({
    bad_body: 1,
    no_match: 50,
  })
  expect(JSON.stringify(rejections)).not.toContain('private')
})

it('I3: a body over the limit gets a 413 without being read to its end', async () => {
  const limit = 4 * 1024 * 1024
  const { name, signed } = await site.add('github')
  expect((await site.post(name, await signed(`"${'x'.repeat(limit - 2)}"`))).status).toBe(200)
  for (const [bytes, headers] of [
    [1, { 'content-length': String(limit + 1) }],
    [limit + 1, {}],
  ] as const) {
    const body = new ReadableStream({ start: (controller) => controller.enqueue(new Uint8Array(bytes)) })
    expect(
      (await site.post(name, { method: 'POST', headers, body, duplex: 'half' } as RequestInit)).status,
    ).toBe(413)
  }
  expect((await site.client.sources.get(name)).rejections).toMatchObject([{ reason: 'too_large', count: 2 }])
})

it('erasing a tenant closes its sources, and forgets their ids', async () => {
  const { send } = await site.add('stripe', { tenant: 'leaves' })
  await send()
  await site.client.tenants.erase('leaves')
  expect(await send()).toBe(404)
  expect(await runQuery(shared.db, sql`select 1 from millrace.publish_keys where tenant = 'leaves'`)).toEqual(
    [],
  )
})

it('secrets are encrypted, reported if their key is missing, and resealed', async () => {
  const [old, current] = ['the passphrase of last year', 'the passphrase of this year']
  const { name, input, send } = await open({ sealer: await createSealer({ current: old }) }).add('meta', {
    verifyToken: 'my-token',
  })
  const shown = JSON.stringify([
    await runQuery(shared.db, sql`select * from millrace.sources`),
    await site.client.sources.list(),
  ])
  for (const secret of [input.secret, 'my-token']) expect(shown).not.toContain(secret)
  // the sources of the other tests have the usual key
  const sealer = await createSealer({ current, previous: [encryptionKey] })
  const renewed = open({ sealer })
  expect(await send({}, renewed)).toBe(500)
  expect(await countUnreadable(shared.db, sealer.keyIds)).toBe(1)
  expect((await resealSecrets(shared.db, sealer)).unreadable).toEqual([`source ${name}`])
  expect(await resealSecrets(shared.db, await createSealer({ current, previous: [old] }))).toMatchObject({
    resealed: 1,
  })
  expect(await send({}, renewed)).toBe(200)
})
