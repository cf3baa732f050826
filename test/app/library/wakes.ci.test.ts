import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { ConsumerHandle } from '../../../src/events/streams/stream-handle.ts'
import { inTransactionOf } from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { createNeonHttpDb } from '../../../src/postgres/db/drivers/neon-http.ts'
import type { TxOption } from '../../../src/postgres/db/port.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import type { Written } from '../../../src/base/ports/written.ts'
import type { ClaimedOf, QueueHandle } from '../../../src/work/queues/queue-handle.ts'
import { storeCalls } from '../../../src/store.ts'
import { appWith } from '../support/apps.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { startGateway } from '../../support/gateway.ts'

let world: World
let store: Millrace
let listener: pg.Client
let ownPool: pg.Pool
const delivered: Written[] = []
const notified: string[] = []
const deliver = (written: Written): void => void delivered.push(written)

beforeAll(async () => {
  world = await createWorld()
  const db = { ...world.db, close: async () => {} }
  store = createMillrace({ db, deliver, webhooks: { targets: { allowInsecure: true } } })
  ownPool = new pg.Pool({ connectionString: world.url, max: 1 }).on('error', () => {})
  listener = new pg.Client(world.url)
  await listener.connect()
  listener.on('notification', ({ payload = '' }) => notified.push(payload))
  await listener.query('listen "millrace.wake"')
})
afterAll(async () => {
  await Promise.all([store.close(), listener.end(), ownPool.end()])
  await world.close()
})

const event = { type: 'made', key: 'k', data: 1 }

/** A call, and the notification that the one who does its work listens for. */
type Prepared = { call(options?: TxOption): Promise<unknown>; subject(): Promise<string> | string }
type Case = (name: string) => Promise<Prepared>

async function subjectOf(table: 'streams' | 'queues', name: string): Promise<string> {
  const [row] = await world.sql<{ id: number }>(`select id from millrace.${table} where name = $1`, [name])
  return `${table[0]}${row?.id}`
}

function onStream(call: (name: string, options?: TxOption) => Promise<unknown>): Case {
  return async (name) => {
    await store.stream(name).publish(event)
    return { call: (options) => call(name, options), subject: () => subjectOf('streams', name) }
  }
}

/** An app has declared the consumer, and it has an event to read. */
function onConsumer(
  call: (
    consumer: ConsumerHandle<Record<string, unknown>>,
    offset: number,
    options?: TxOption,
  ) => Promise<unknown>,
): Case {
  return async (name) => {
    const app = appWith({ DATABASE_URL: world.url }, { name })
    await app.consumer(name, { on: { stream: name, types: ['made'] } }, () => {}).offset()
    await app.close()
    const { offset } = await store.stream(name).publish(event)
    return {
      call: (options) => call(store.stream(name).consumer(name), offset, options),
      subject: () => subjectOf('queues', `${name}.consumer`),
    }
  }
}

type Queue = { queue: QueueHandle<unknown>; held: ClaimedOf<unknown>[]; waiting: number }

/** The queue has a target, a dead letter, a claimed message, and two more with its key. A topic of its name leads to it. */
function onQueue(call: (given: Queue, options?: TxOption) => Promise<unknown>): Case {
  return async (name) => {
    const queue = store.queue(name)
    await store.topic(name).bind(name)
    const sent = await queue.sendMany([event, event, event, event])
    await queue.fail((await queue.claim()).messages.map((message) => ({ ...message, reason: 'no' })))
    const given = { queue, held: (await queue.claim()).messages, waiting: sent[2]!.id }
    await queue.configure({ target: { url: world.receiver.url } })
    return { call: (options) => call(given, options), subject: () => subjectOf('queues', name) }
  }
}

type Hook = { id: string; tenant: string; offset: number }

/** The webhook is paused and has a dead letter, and its tenant is suspended. */
function onWebhook(
  call: (given: Hook, options?: TxOption) => Promise<unknown>,
  subject?: Prepared['subject'],
): Case {
  return async (tenant) => {
    const { id } = await world.webhook({ stream: tenant, tenant })
    const { offset } = await store.stream(tenant).publish({ ...event, tenant })
    await world.sql(`insert into millrace.deliveries (webhook_id, "offset", state) values ($1, $2, 'dead')`, [
      id,
      offset,
    ])
    await store.webhooks.pause(id)
    await store.tenants.suspend(tenant)
    return { call: (options) => call({ id, tenant, offset }, options), subject: subject ?? (() => `w${id}`) }
  }
}

/** For the calls whose only work is their event on `millrace.audit`. The webhook is active, and belongs to an agent's key. */
function onAudited(
  call: (given: { id: string; name: string; keyId: string }, options?: TxOption) => Promise<unknown>,
): Case {
  return async (name) => {
    const { id } = await world.webhook({ stream: name, tenant: name })
    const { id: keyId } = await store.keys.create({ name, scopes: ['read'] })
    await world.sql(`update millrace.webhooks set owner = $2, subscription = '{}' where id = $1`, [id, keyId])
    return {
      call: (options) => call({ id, name, keyId }, options),
      subject: () => subjectOf('streams', 'millrace.audit'),
    }
  }
}

const operational = (): Promise<string> => subjectOf('streams', 'millrace.webhooks')
const hourly = (name: string) => ({ target: { kind: 'queue', name }, cron: '@hourly', data: 1 }) as const

const cases: Record<string, Case> = {
  'stream.publish': onStream((name, tx) => store.stream(name).publish(event, tx)),
  'stream.publishMany': onStream((name, tx) => store.stream(name).publishMany([event], tx)),
  'stream.consumer.delete': async (name) => {
    const { subject } = await onStream(async () => {})(name)
    const consumer = store.stream(name).consumer('old')
    await consumer.save(0)
    return { call: (options) => consumer.delete(options), subject }
  },
  'stream.consumer.save': onConsumer((consumer, offset, tx) => consumer.save(offset, tx)),
  'stream.consumer.seek': onConsumer((consumer, offset, tx) => consumer.seek(offset, tx)),
  'stream.configure': onStream((name, tx) => store.stream(name).configure({ ageMs: 3_600_000 }, tx)),
  'queue.send': onQueue(({ queue }, tx) => queue.send({ data: 1, delayMs: 60_000 }, tx)),
  'queue.sendMany': onQueue(({ queue }, tx) => queue.sendMany([{ data: 1 }], tx)),
  'queue.update': onQueue(({ queue, waiting }, tx) => queue.update(waiting, { delayMs: 0 }, tx)),
  'queue.redrive': onQueue(({ queue }, tx) => queue.redrive(tx)),
  'queue.configure': onQueue(({ queue }, tx) => queue.configure({ keyConcurrency: 2 }, tx)),
  'queue.giveBack': onQueue(({ queue, held }, tx) => queue.giveBack(held, tx)),
  'queue.retry': onQueue(({ queue, held }, tx) => queue.retry(held, tx)),
  'queue.ack': onQueue(({ queue, held }, tx) => queue.ack(held, tx)),
  'queue.fail': onQueue(({ queue, held }, tx) => queue.fail([{ ...held[0]!, reason: 'no' }], tx)),
  'queue.cancel': onQueue(({ queue, waiting }, tx) => queue.cancel([waiting], tx)),
  'topic.publish': onQueue(({ queue }, tx) => store.topic(queue.name).publish([{ data: 1 }], tx)),
  'webhooks.create': async (stream) => ({
    call: (tx) => store.webhooks.create({ stream, url: world.receiver.url, from: 'start' }, tx),
    subject: async () => `w${(await store.webhooks.list({ stream })).webhooks[0]?.id}`,
  }),
  'webhooks.import': async (stream) => ({
    call: (tx) =>
      store.webhooks.import(
        stream,
        [{ id: '1', allTenants: true, url: world.receiver.url, from: 'start' }],
        tx,
      ),
    subject: async () => `w${(await store.webhooks.list({ stream })).webhooks[0]?.id}`,
  }),
  'webhooks.update': onWebhook(({ id }, tx) => store.webhooks.update(id, { rateLimit: 100 }, tx)),
  'webhooks.resume': onWebhook(({ id }, tx) => store.webhooks.resume(id, tx)),
  'webhooks.seek': onWebhook(({ id }, tx) => store.webhooks.seek(id, { offset: 0 }, tx)),
  'webhooks.stopResend': async (name) => {
    const prepared = await onWebhook(({ id }, tx) => store.webhooks.stopResend(id, tx))(name)
    await world.sql(
      `update millrace.webhooks set "offset" = 0, resend = jsonb_build_object('after', 0, 'origin', millrace.last_offset()) where tenant = $1`,
      [name],
    )
    return prepared
  },
  'webhooks.redrive': onWebhook(({ id }, tx) => store.webhooks.redrive(id, tx)),
  'webhooks.retry': onWebhook(({ id, offset }, tx) => store.webhooks.retry(id, offset, tx)),
  'webhooks.giveUp': async (name) => {
    const prepared = await onWebhook(({ id, offset }, tx) => store.webhooks.giveUp(id, offset, tx))(name)
    await world.sql(
      `update millrace.deliveries d set state = 'retrying' from millrace.webhooks w where w.id = d.webhook_id and w.tenant = $1`,
      [name],
    )
    return prepared
  },
  'webhooks.recover': onWebhook(({ id }, tx) => store.webhooks.recover(id, tx)),
  'webhooks.retryAll': onWebhook(({ id }, tx) => store.webhooks.retryAll(id, tx)),
  'webhooks.rotateSecret': onWebhook(({ id }, tx) => store.webhooks.rotateSecret(id, tx), operational),
  'webhooks.pause': onAudited(({ id }, tx) => store.webhooks.pause(id, tx)),
  'webhooks.delete': onAudited(({ id }, tx) => store.webhooks.delete(id, tx)),
  'keys.update': onAudited(({ keyId }, tx) => store.keys.update(keyId, { scopes: ['publish'] }, tx)),
  'keys.revoke': onAudited(({ keyId }, tx) => store.keys.revoke(keyId, tx)),
  'stream.openToAgents': onAudited(({ name }, tx) => store.stream(name).openToAgents(false, tx)),
  'tenants.suspend': onAudited(({ name }, tx) => store.tenants.suspend(name, tx)),
  'tenants.resume': onWebhook(({ tenant }, tx) => store.tenants.resume(tenant, tx)),
  'schedules.put': async (name) => ({
    call: (tx) => store.schedules.put(name, hourly(name), tx),
    subject: () => 't',
  }),
  async 'schedules.resume'(name) {
    await store.schedules.put(name, { ...hourly(name), paused: true })
    return { call: (tx) => store.schedules.resume(name, tx), subject: () => 't' }
  },
  async 'schedules.runNow'(name) {
    await store.schedules.put(name, hourly(name))
    return { call: (tx) => store.schedules.runNow(name, tx), subject: () => subjectOf('queues', name) }
  },
}

const casesWithoutTx: Record<string, Case> = {
  'tenants.erase': onWebhook(({ tenant }) => store.tenants.erase(tenant), operational),
  'stream.erase': onWebhook(({ tenant, offset }) => store.stream(tenant).erase([offset])),
  batch: onQueue(({ queue, held }) =>
    store.batch((tx) => [queue.ack(held, { tx }), queue.send(event, { tx })]),
  ),
  async 'queue.work'(name) {
    await store.queue(name).sendMany([event, event])
    const stopping = new AbortController()
    return {
      call: () => store.queue(name).work(() => stopping.abort(), { signal: stopping.signal }).stopped,
      subject: () => subjectOf('queues', name),
    }
  },
}

const ways: Record<string, (call: Prepared['call']) => Promise<unknown>> = {
  'on its own': (call) => call(),
  'after the commit of its transaction': (call) =>
    store.transaction(async (tx) => {
      await call({ tx })
      expect(delivered).toEqual([])
    }),
  'from a savepoint': (call) => store.transaction((outer) => outer.transaction((tx) => call({ tx }))),
  async "after the commit of the caller's transaction, without a statement for its id"(call) {
    const sent: string[] = []
    await inTransactionOf(ownPool, async (client) => {
      await call({ tx: { query: (text, values) => (sent.push(text), client.query(text, values)) } })
      expect(delivered).toEqual([])
    })
    await expect.poll(() => delivered, { interval: 5 }).not.toEqual([])
    expect(sent.filter((text) => text.includes('pg_current_xact_id()::text as id'))).toEqual([])
  },
}

async function expectWakes(prepare: Case, run: (call: Prepared['call']) => Promise<unknown>): Promise<void> {
  const { call, subject } = await prepare(`n${randomUUID()}`)
  // notifications arrive in order, so those of the preparation come before this one's answer
  await listener.query(`notify "millrace.wake", 'prepared'`)
  delivered.length = notified.length = 0
  await run(call)
  const wanted = await subject()
  expect(delivered).toEqual([{ streamIds: expect.toBeOneOf(['all', [Number(wanted.slice(1))]]) }])
  await expect.poll(() => notified, { interval: 5 }).toContain(wanted)
}

function waking(table: object, prefix = ''): string[] {
  return Object.entries(table).flatMap(([name, { calls, wakes = 'nobody' }]) => {
    if (calls !== undefined) return waking(calls, `${prefix}${name}.`)
    return wakes === 'nobody' ? [] : [prefix + name]
  })
}

describe('N5: a call that makes work due notifies, and calls `deliver`', () => {
  describe.each(Object.entries(ways))('%s', (_, run) => {
    it.each(Object.keys(cases))('%s', (name) => expectWakes(cases[name]!, run))
  })

  it.each(Object.keys(casesWithoutTx))('%s', (name) => expectWakes(casesWithoutTx[name]!, (call) => call()))

  it('also if its `tx` is the database itself', () =>
    expectWakes(cases['queue.send']!, (call) => call({ tx: store.db.drizzle })))

  it('also in a batch over HTTP that rejects after its commit', async () => {
    const gateway = await startGateway(world.url)
    onTestFinished(() => gateway.close())
    const edge = createMillrace({ db: createNeonHttpDb({ url: world.url, gateway }), deliver })
    const prepare = onStream((name) =>
      edge.batch((tx) => [edge.stream(name).publish(event, { tx }), edge.schedules.pause('unknown', { tx })]),
    )
    await expectWakes(prepare, (call) => expect(call()).rejects.toMatchObject({ code: 'NOT_FOUND' }))
  })

  it('has a case here', () => {
    const tested = Object.keys({ ...cases, ...casesWithoutTx })
    // a worker returns no promise, and wakes when it stops
    expect([...waking(storeCalls), 'queue.work'].toSorted()).toEqual(tested.toSorted())
  })
})

it("doesn't call `deliver` for a read, a refused call, or a list without messages", async () => {
  const queue = store.queue('idle')
  delivered.length = 0
  await queue.ack((await queue.claim()).messages)
  await expect(queue.send({ data: 1, delayMs: -1 })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  expect(delivered).toEqual([])
})

it.each(['ack', 'giveBack', 'retry', 'fail'] as const)(
  "doesn't call `deliver` after %s in a queue without a target",
  async (call) => {
    const queue = store.queue(call)
    await queue.send(event)
    const more = call === 'fail' ? { reason: 'no' } : {}
    const held = (await queue.claim()).messages.map((message) => ({ ...message, ...more }))
    delivered.length = 0
    expect(await queue[call](held)).toHaveLength(1)
    expect(delivered).toEqual([])
  },
)
