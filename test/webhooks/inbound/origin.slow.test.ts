import { integer, pgTable, timestamp } from 'drizzle-orm/pg-core'
import pg from 'pg'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import type { App, JobRun } from '../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../src/app/lifecycle/runtime.ts'
import { publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { reviewSources } from '../../../src/postgres/db/migrate/review/sources.ts'
import { steeringHeaders } from '../../../src/work/queues/run-headers.ts'
import { call, rootKey, useApps } from '../../app/support/apps.ts'
import { openTransaction } from '../../work/jobs/support/open-transaction.ts'
import { createGate } from '../../support/receiver.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { createSender } from './support/senders.ts'
import { siteOf } from './support/site.ts'

const apps = useApps()
const stripe = await createSender('stripe', 'stripe')
const declaration = { provider: 'stripe', secret: stripe.input.secret } as const
const type = 'invoice.paid'

let session: pg.Client
beforeAll(async () => {
  session = new pg.Client({ connectionString: apps.url(), options: '-c search_path=public' })
  await session.connect()
})
afterAll(() => session.end())

async function receive(app: App, source: string, id: string): Promise<void> {
  const answer = await siteOf(app).post(source, await stripe.sample({ id, type }))
  expect(answer.status).toBe(200)
}

/** Waits until the jobs have run for everything that is stored. */
async function settle(app: App, mode = 'in drains'): Promise<void> {
  await vi.waitFor(
    async () => {
      if (mode === 'in drains') await runtimeOf(app).drainAll(60_000)
      const { rows } = await session.query(`
        select from millrace.job_triggers t join millrace.events e using (stream_id)
          where t.retired_at is null and e."offset" > t."offset"
        union all select from millrace.messages where state <> 'done'`)
      expect(rows).toHaveLength(0)
    },
    { timeout: 30_000, interval: 20 },
  )
}

const modes = ['started', 'in drains']

describeInTurns(modes, '%s', (mode, it) => {
  const name = mode.replace(' ', '_')
  async function open(app: App): Promise<void> {
    await (mode === 'started' ? app.start() : runtimeOf(app).ready())
  }

  it('I4: a job on a source only runs for what that source has verified', async () => {
    const app = apps.create()
    const own = app.source<{ [type]: { id: string } }>(name, declaration)
    const other = app.source<Record<string, { id: string }>>(`${name}-other`, {
      ...declaration,
      stream: name,
    })
    const whole = app.stream(name)
    const ran = { own: [] as string[], mixed: [] as string[], whole: [] as string[] }
    const note = (list: string[]) => (run: { data: unknown }) =>
      void list.push((run.data as { id: string }).id)
    app.job(`${name}-own`, { on: own.on(type) }, note(ran.own))
    app.job(`${name}-mixed`, { on: [other.on(), own.on('refund'), whole.on('note')] }, note(ran.mixed))
    app.job(`${name}-whole`, { on: whole.on() }, note(ran.whole))
    await open(app)

    const { key } = await app.store.keys.create({
      name,
      scopes: ['publish'],
      tenant: 'acme',
      streams: [name],
    })
    const path = `/v1/streams/${name}/events`
    const claims = { 'source-id': 'evt_1', 'millrace-origin': `source:${name}`, source: 'crm' }
    expect((await call(app, path, { type, data: { id: 'key' }, headers: claims }, key)).ok).toBe(true)
    const standIn = { 'millrace-stand-in': JSON.stringify({ origin: `source:${name}` }) }
    await whole.publish({ type, data: { id: 'library' }, headers: standIn })
    await whole.publish({ type: 'note', data: { id: 'note' } })
    const byHand = { type, data: { id: 'handle' } } as const
    const refusal = `would not reach the job "${name}-own"`
    await expect(own.publish(byHand)).rejects.toThrow(refusal)
    await expect(own.publishMany([byHand])).rejects.toThrow(refusal)
    // no job waits for this type from the source, and one that selects it from anybody gets it
    await own.publish({ type: 'memo', data: { id: 'handle' } } as never)
    await other.publish({ type: 'note', data: { id: 'both' } })
    await session.query(`select millrace.publish_event($1, $2, '{"id":"sql"}')`, [name, type])
    await receive(app, `${name}-other`, 'other')
    await receive(app, name, 'own')

    const forged = {
      type,
      data: { id: 'sent' },
      headers: { 'millrace-stream': name, 'millrace-offset': '1' },
    }
    expect((await call(app, `/v1/queues/${name}-own/messages`, forged)).ok).toBe(true)
    await app.store.queue(`${name}-own`).send(forged)
    await session.query(`select millrace.send_message($1, $2::json, $3, headers => $4)`, [
      ...[`${name}-own`, forged.data, type, forged.headers],
    ])
    await settle(app, mode)
    expect(ran.own).toEqual(['own'])
    expect(ran.mixed.sort()).toEqual(['both', 'note', 'other'])
    expect(ran.whole.sort()).toEqual(['both', 'handle', 'key', 'library', 'note', 'other', 'own', 'sql'])
    expect((await siteOf(app, rootKey).client.sources.get(name)).lastEvents).toHaveLength(1)
  })

  it("a sender's headers don't steer a run, however it is sent", async () => {
    const [app, job] = [apps.create(), `${name}-steered`]
    const ran: unknown[] = []
    const onFailure = ({ data }: JobRun): void => void ran.push(['onFailure', data])
    const steered = app.job(job, { onFailure }, ({ data, event, tenant }) => {
      ran.push([data, event, tenant])
    })
    const [queue, topic] = [app.store.queue(job), app.store.topic(job)]
    await topic.bind(job)
    const headers = { 'millrace-failed-run': '42', 'millrace-stream': name, 'millrace-tenant': 'acme' }
    const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`
    await steered.send('job', { headers })
    await queue.send({ type, data: 'traced', headers }, { traceparent })
    await topic.publish([{ type, data: 'topic', headers }])
    await call(app, `/v1/queues/${job}/messages`, { type, data: 'http', headers })
    await queue.update((await queue.send({ type, data: 'updated' })).id, { headers })
    await session.query(`select millrace.send_message($1, to_jsonb('sql'::text), headers => $2)`, [
      job,
      headers,
    ])
    await open(app)
    await settle(app, mode)
    const sent = ['http', 'job', 'sql', 'topic', 'traced', 'updated']
    expect(ran.sort()).toEqual(sent.map((data) => [data, undefined, 'acme']))
  })

  it("I4: a job on a table only runs for that table's changes", async () => {
    const [table, app] = [`${name}_orders`, apps.create()]
    await session.query(`create table ${table} (id integer primary key); insert into ${table} values (1);
      create table ${table}_2 (id integer primary key);
      select millrace.watch_table('${table}', '{id}'), millrace.watch_table('${table}_2', '{id}', stream => '${table}')`)
    const changes = app.table(pgTable(table, { id: integer() }), { columns: ['id'] })
    const ran: string[] = []
    app.job(table, { on: changes.on() }, ({ event }) => void ran.push(`${event.type} ${event.key}`))
    await open(app)

    const forged = { type: `${table}.inserted`, key: '9', data: { new: { id: 9 } } }
    expect((await call(app, `/v1/streams/${table}/events`, forged)).ok).toBe(true)
    await app.store.stream(table).publish(forged)
    await session.query(`
      create function ${table}_forge() returns trigger language plpgsql as
        $$ begin perform millrace.publish_event('${table}', '${table}.inserted', '{}', '9');
          perform millrace.publish_on_commit('${table}', '${table}.inserted', '{}', '9'); return null; end $$;
      create trigger forge after insert on ${table}_2 for each row execute function ${table}_forge();
      insert into ${table}_2 values (9)`)
    await session.query(`select millrace.backfill_rows('${table}', 10)`)
    await session.query(`insert into ${table} values (2)`)
    await session.query(`truncate ${table}`)
    await settle(app, mode)
    expect(ran.sort()).toEqual(
      ['backfilled 1', 'inserted 2', 'truncated null'].map((end) => `${table}.${end}`),
    )
  })

  it('I4 C1: a consumer only gets what its source has verified, or the decoded changes of its table', async () => {
    const [table, app] = [`${name}_visits`, apps.create()]
    await session.query(`create table ${table} (id integer primary key, seen_at timestamptz);
      select millrace.watch_table('${table}', '{id,seen_at}')`)
    const visits = pgTable(table, { id: integer(), seenAt: timestamp('seen_at', { withTimezone: true }) })
    const changes = app.table(visits, { columns: ['id', 'seenAt'] })
    const source = app.source(`${name}-consumed`, declaration)
    const got = { source: [] as unknown[], table: [] as unknown[] }
    const note = (list: unknown[]) => (batch: { events: { data: unknown }[] }) =>
      void list.push(...batch.events.map(({ data }) => data))
    app.consumer(`${name}-source`, { on: source.on(), batchSize: 1 }, note(got.source))
    app.consumer(`${name}-table`, { on: changes.on() }, note(got.table))
    await open(app)

    await expect(source.publish({ type, data: { id: 'handle' } })).rejects.toThrow(
      `would not reach the consumer "${name}-source"`,
    )
    await app.stream(source.name).publish({ type, data: { id: 'library' } })
    await receive(app, source.name, 'own')
    await session.query(`select millrace.publish_event($1, $2, '{"id":"sql"}')`, [source.name, type])
    await app.store.stream(table).publish({ type: `${table}.inserted`, data: { new: { id: 9 } } })
    await session.query(`insert into ${table} values (1, '2030-01-01 12:00Z')`)
    await settle(app, mode)
    expect(got).toMatchObject({
      source: [{ id: 'own' }],
      table: [{ new: { id: 1, seenAt: expect.stringMatching(/^2030-01-01T/) } }],
    })
    expect((await source.info())!.consumers).toMatchObject([{ unread: 0 }])
  })

  it('C1: a consumer of a table gets a change that commits while its batch is being read', async () => {
    const [table, app] = [`${name}_clicks`, apps.create()]
    await session.query(`create table ${table} (id integer primary key);
      select millrace.watch_table('${table}', '{id}')`)
    const changes = app.table(pgTable(table, { id: integer() }), { columns: ['id'] })
    const writer = await openTransaction(apps.url())
    const keys: unknown[] = []
    const gate = createGate()
    app.consumer(table, { on: changes.on(), batchSize: 1 }, async ({ events }) => {
      keys.push(events[0]!.key)
      await gate.opened
    })
    await open(app)
    await session.query(`insert into ${table} values (1)`)
    const draining = mode === 'in drains' && runtimeOf(app).drainAll(60_000)
    await expect.poll(() => keys).toEqual(['1'])

    // the lock stops the next read after it has begun, and before it takes the horizon
    const locking = writer.query(`insert into public.${table} values (2); lock millrace.streams`)
    const locks = `select from pg_locks join pg_stat_activity using (pid)
      where datname = current_database() and relation = 'millrace.streams'::regclass`
    const untilLock = (condition: string) =>
      expect.poll(async () => (await session.query(`${locks} and ${condition}`)).rowCount).toBe(1)
    await untilLock(`mode = 'AccessExclusiveLock'`)
    gate.open()
    await locking
    await untilLock(`not granted and query like '%read_batch%'`)
    await writer.query('commit')
    await draining
    await settle(app, mode)
    expect(keys).toEqual(['1', '2'])
  })
})

it('I4: callers cannot name a source of the stream in a header, and keep that header for anything else', async () => {
  const app = apps.create()
  const source = app.source('named', declaration)
  await runtimeOf(app).ready()
  const refusal = 'must not name named, which is a source of this stream'
  for (const headers of [{ source: 'named' }, { Source: ' named' }] as Record<string, string>[]) {
    const event = { type, data: 1, headers }
    const answer = await call(app, '/v1/streams/named/events', [{ type, data: 1 }, event])
    expect([answer.status, await answer.text()]).toEqual([400, expect.stringContaining(refusal)])
    await expect(source.publish(event)).rejects.toThrow(refusal)
    await expect(
      session.query(`select millrace.publish_event('named', 't', '1', headers => $1)`, [headers]),
    ).rejects.toThrow(refusal)
    await session.query('begin')
    await expect(
      session.query(`select millrace.publish_on_commit('named', 't', '1', headers => $1)`, [headers]),
    ).rejects.toThrow(refusal)
    await session.query('rollback')
  }
  expect((await source.read()).events).toEqual([])

  // concurrent publishes share a statement
  const publish = (stream: string, source: string): Promise<unknown> =>
    app.store.stream(stream).publish({ type, data: 1, headers: { source } })
  const sources = ['crm', 'named', 'crm', 'crm']
  const outcomes = await Promise.allSettled(sources.map((source) => publish('named', source)))
  expect(outcomes.map(({ status }) => status === 'fulfilled')).toEqual([true, false, true, true])
  await publish('plain', 'named')
  expect((await app.store.stream('plain').read()).events).toMatchObject([{ headers: { source: 'named' } }])
})

it('I4: a stored source on the same stream starts the jobs of a declared one only if it has the same provider', async () => {
  const app = apps.create()
  const ran: string[] = []
  app.job(
    'accounts',
    { on: app.source('accounts', declaration).on() },
    ({ event }) => void ran.push(event.type),
  )
  for (const provider of ['stripe', 'github'] as const) {
    const { send } = await siteOf(app, rootKey).add(provider, { stream: 'accounts' })
    expect(await send({ type: provider })).toBe(200)
  }
  await settle(app)
  expect(ran).toEqual(['stripe'])
})

it("I4: a customer's source never passes for the declared one", async () => {
  const app = apps.create()
  const ran = { own: [] as unknown[], whole: [] as unknown[] }
  const own = app.source('shops', declaration)
  app.job('shops-own', { on: own.on() }, ({ event }) => void ran.own.push(event.tenant))
  app.job('shops-whole', { on: app.stream('shops').on() }, ({ event }) => void ran.whole.push(event.tenant))
  const input = { ...declaration, stream: 'shops' }
  await app.store.sources.put('acme-shop', { ...input, tenant: 'acme' })

  const refused = { code: 'INVALID_INPUT', details: { field: 'tenant' } }
  for (const { sources } of [app.store, siteOf(app, rootKey).client]) {
    for (const tenant of [null, undefined, ''] as never[])
      await expect(sources.put('nobodys', { ...input, tenant })).rejects.toMatchObject(refused)
    for (const lost of [input, { ...input, tenant: null }])
      await expect(sources.put('acme-shop', lost)).rejects.toMatchObject(refused)
    const { stream, tenant } = await sources.put('second-shop', input)
    expect(await sources.put('second-shop', { ...input, stream, tenant })).toMatchObject({ tenant: null })
    await sources.put('acme-shop', { ...input, tenant: 'acme' })
  }
  await receive(app, 'acme-shop', 'signed-by-acme')
  await receive(app, 'shops', 'real')
  await settle(app)
  expect(ran.own).toEqual([null])
  expect(ran.whole.sort()).toEqual(['acme', null])

  const connection = { query: async (text: string) => (await session.query(text)).rows } as never
  expect(await reviewSources({ connection, schema: 'millrace' })).toEqual([
    expect.stringMatching(/\(acme-shop\) stop .* your source "shops"/),
  ])
})

it('I4: a role that only publishes cannot give an origin', async () => {
  const app = apps.create()
  app.source('guarded', declaration)
  await runtimeOf(app).ready()
  const role = `publisher_${crypto.randomUUID().slice(0, 8)}`
  await session.query([`create role ${role}`, ...publishGrantStatements(role)].join(';'))
  onTestFinished(async () => void (await session.query(`drop owned by ${role}; drop role ${role}`)))
  const append = (headers: string, origin: string): Promise<unknown> =>
    session.query(`set local role ${role};
      select millrace.append('guarded', '{t}', null, '{1}', array[${headers}], null, ${origin})`)
  for (const origin of ["'source:guarded'", "'table'", "'unknown'"])
    await expect(append('null', origin)).rejects.toMatchObject({ code: '42501' })
  await expect(append(`'{"\\u0073ource":"guarded"}'`, 'null')).rejects.toMatchObject({ code: '22023' })
  await append(`'{"source":"crm"}'`, 'null')
})

it('I4: a waiting run keeps its event, and no edit gives a message one', async () => {
  const app = apps.create()
  const events: unknown[] = []
  const on = [app.source('edited', declaration).on(), app.stream('ordinary').on()]
  app.job('edited', { on }, ({ event, data }) => void events.push([event.stream, data]))
  await receive(app, 'edited', 'evt_1')
  await settle(app)
  const queue = app.store.queue('edited')
  await session.query(`update millrace.queues set paused = true where name = 'edited'`)
  await receive(app, 'edited', 'evt_2')
  await app.store.stream('ordinary').publish({ type, data: 1 })
  const ids = await vi.waitFor(
    async () => {
      await runtimeOf(app).drainAll(60_000)
      const { rows } = await session.query(`select id::integer from millrace.messages where state = 'ready'
        order by headers ->> 'millrace-stream'`)
      expect(rows).toHaveLength(2)
      return rows.map(({ id }) => id as number)
    },
    { timeout: 30_000 },
  )
  const sent = await queue.send({ type, data: 3 })
  const headers = { 'millrace-stream': 'edited' }
  expect(await queue.update(ids[0]!, { data: 'changed' })).toBe(false)
  expect(await queue.update(ids[0]!, { priority: 1 })).toBe(true)
  expect(await queue.update(ids[1]!, { data: 2, headers })).toBe(true)
  expect(await queue.update(sent.id, { headers })).toBe(true)
  await session.query(`update millrace.queues set paused = false where name = 'edited'`)
  await settle(app)
  expect(events).toHaveLength(3)
  expect(events).toContainEqual(['ordinary', 2])
  expect(events).toContainEqual(['edited', expect.objectContaining({ id: 'evt_2' })])
})

it('a send in SQL drops the same headers as the library', async () => {
  const headers = { ...Object.fromEntries(steeringHeaders.map((name) => [name, '1'])), a: '1' }
  const queue = apps.create().store.queue('from-sql')
  await session.query(`select millrace.send_message('from-sql', to_jsonb(1), headers => $1)`, [headers])
  const { messages } = await queue.claim()
  expect(messages.map((message) => message.headers)).toEqual([{ a: '1' }])
  await queue.ack(messages)
})

it('an update replaces the headers of a failure hook, but not those that steer it', async () => {
  const queue = apps.create().store.queue('hook')
  const { id } = await queue.send({ data: 1 })
  const own = { 'millrace-failed-run': '1', 'millrace-error': 'broken' }
  await session.query('update millrace.messages set headers = $1 where id = $2', [{ ...own, a: '1' }, id])
  const stored = async (): Promise<unknown> =>
    (await session.query('select headers from millrace.messages where id = $1', [id])).rows[0].headers
  await queue.update(id, { headers: { 'millrace-failed-run': '42', 'millrace-steps': '1', b: '2' } })
  expect(await stored()).toEqual({ ...own, b: '2' })
  await queue.update(id, { headers: null })
  expect(await stored()).toEqual(own)
  await queue.cancel([id])
})

it('events that an earlier release has stored start the jobs that their headers point to', async () => {
  const app = apps.create()
  const ran: unknown[] = []
  const table = app.table(pgTable('rows', { id: integer() }), { columns: ['id'], stream: 'early' })
  app.job(
    'early',
    { on: [app.source('early', declaration).on(), table.on()] },
    ({ data }) => void ran.push(data),
  )
  await runtimeOf(app).ready()
  await session.query(`insert into millrace.events (stream_id, "offset", type, data, headers, published_at)
    select s.id, nextval('millrace.event_offset'), e.type, e.data::json, e.headers::json, now()
    from millrace.streams s, (values ('a', '1', '{"source":"early","source-id":"1"}'), ('rows.deleted', '2', null),
      ('a', '3', null), ('a', '4', '{"source":"other","source-id":"1"}')) e (type, data, headers) where s.name = 'early'`)
  await settle(app)
  expect(ran.sort()).toEqual([1, 2])
})

it("I2: a caller's idempotency key never counts as the id of a source's event", async () => {
  const app = apps.create()
  const source = app.source('keys', declaration)
  await runtimeOf(app).ready()
  const publish = async (idempotencyKey: string): Promise<unknown> =>
    app.store.stream('keys').publish({ type: 'own', data: 1 }, { idempotencyKey })
  await session.query(`select millrace.publish_event('keys', 'own', '1', idempotency_key => $1)`, [
    'keys\nsql',
  ])
  for (const key of ['keys\nlibrary', 'keys\nlibrary', '\nkeys\nlibrary', 'keys\nearlier']) await publish(key)
  // as an earlier release stored it
  await session.query(`update millrace.publish_keys set key = $1 where key = $2`, [
    'keys\nearlier',
    '\nkeys\nearlier',
  ])
  await publish('keys\nearlier')
  for (const id of ['sql', 'library', 'earlier', 'earlier', 'first']) await receive(app, 'keys', id)
  await publish('keys\nfirst')
  await receive(app, 'keys', 'first')
  const { events } = await source.read()
  expect(events.map(({ headers }) => headers?.['source-id'] ?? '-').join(' ')).toBe(
    '- - - - sql library earlier first -',
  )
})
