import { sql } from 'drizzle-orm'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { deliveryStates } from '../../../src/base/api/delivery.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { trimStream } from '../../../src/events/streams/trim-stream.ts'
import { publishGrantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { listEventDeliveries } from '../../../src/webhooks/registry/log/list-event-deliveries.ts'
import { redriveWebhook } from '../../../src/webhooks/registry/redrive.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { updateWebhook } from '../../../src/webhooks/registry/update-webhook.ts'
import { anySeed, createRandom, testSeed } from '../../support/random.ts'
import { cheapestReadsOf, type Reads } from '../../support/reads-of.ts'
import { addEvents, addWebhooks } from './support/customers.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
beforeEach(async () => {
  world = await createWorld()
})
afterEach(() => world.close())

const rowsOf = (offset: number | null, stream = 'orders') =>
  world.sql('select * from millrace.event_deliveries(stream => $1, event_offset => $2)', [stream, offset])

/** Compares with what the HTTP API lists, and returns the states. */
async function expectAgreement(offset: number): Promise<unknown[]> {
  const rows = await rowsOf(offset)
  const { deliveries } = await listEventDeliveries(world.db, 'orders', offset).catch((error: unknown) => {
    expect(error).toMatchObject({ code: 'NOT_FOUND' })
    return { deliveries: [] }
  })
  const byId = Object.fromEntries(rows.map((row) => [row.webhook_id, row]))
  const listed = deliveries.filter(({ state, webhookId }) => state !== 'skipped' || webhookId in byId)
  expect(rows).toHaveLength(listed.length)
  for (const { webhookId, state, attempts, trouble } of listed)
    expect(byId[webhookId]).toMatchObject({
      state,
      attempts,
      last_status: trouble?.status ?? null,
      next_attempt_at: trouble?.dueAt ? new Date(trouble.dueAt) : null,
    })
  return rows.map(({ state }) => state)
}

describe('event_deliveries', () => {
  it('shows what a forwarder has done, at the webhooks that select the event', async () => {
    await world.publishFor(['acme'])
    const offset = Number((await world.sql('select millrace.last_offset()'))[0]!.last_offset)
    for (const other of [
      { tenant: 'other' },
      { types: ['b'] },
      { filter: { data: [1] } },
      { from: 'now' as const },
    ])
      await world.webhook(other)
    const own = await world.webhook({ tenant: 'acme', filter: { data: [0] } })
    const late = await world.webhook({ path: '/late', scheduleMs: [0, 1] })
    const dead = await world.webhook({ path: '/dead', maxAttempts: 1 })
    const moved = await world.webhook()
    await seekWebhook(world.db, moved.id, { offset })
    let failures = 1
    world.receiver.answer(({ path }) => ({
      status: path === '/dead' || (path === '/late' && failures-- > 0) ? 500 : 200,
    }))
    world.start()
    const usual = { tenant: null, state: 'delivered', attempts: 0, last_status: null, next_attempt_at: null }
    await world.until(
      `select from millrace.event_deliveries('orders', ${offset}) where state in ('waiting', 'retrying')`,
      (rows) => rows.length === 0,
    )
    expect(new Set(await rowsOf(offset))).toEqual(
      new Set([
        { ...usual, webhook_id: own.id, tenant: 'acme' },
        { ...usual, webhook_id: late.id, attempts: 2 },
        { ...usual, webhook_id: dead.id, state: 'dead', attempts: 1, last_status: 500 },
        { ...usual, webhook_id: moved.id, state: 'skipped' },
      ]),
    )
    await expectAgreement(offset)
    expect([await rowsOf(null), await rowsOf(1e9), await rowsOf(offset, 'none')]).toEqual([[], [], []])
  })

  it('agrees with the HTTP API across filters, seeks, skips, retries and retention', async () => {
    const { pick, chance, whole } = createRandom(testSeed())
    const selection = () => ({
      types: pick([['*'], ['a*'], ['a', 'b']]),
      filter: pick([null, null, { key: ['k'] }, { data: { n: [{ numeric: ['>' as const, 0] }] } }]),
    })
    const events = Array.from({ length: 60 }, () => ({
      type: pick(['a', 'ab', 'b']),
      key: pick(['k', null]),
      tenant: pick(['x', 'y', null]),
      dataText: `{"n":${whole(0, 3)}}`,
    }))
    const { offsets } = await publishEvents(world.db, 'orders', events)
    const ids: string[] = []
    for (const owner of [{}, {}, { tenant: 'x' }, { tenant: 'y' }]) ids.push((await world.webhook(owner)).id)
    const someOffsets = () => offsets.filter(() => chance(0.3))
    // The statements store what a forwarder would, so that a seed repeats its history.
    const steps: ((id: string, offset: number) => Promise<unknown>)[] = [
      (id) => updateWebhook(world.db, id, selection(), { policy: {} }),
      (id, offset) => seekWebhook(world.db, id, { offset }),
      (id) => redriveWebhook(world.db, id),
      (id, offset) =>
        world.sql(
          'update millrace.webhooks set "offset" = greatest("offset", $2), settled = $3 where id = $1',
          [
            id,
            offset - 1,
            { to: offset + 2, open: someOffsets(), ...(chance(0.5) && { done: someOffsets() }) },
          ],
        ),
      (id, offset) =>
        world.sql(
          `insert into millrace.skipped_events (webhook_id, "offset", stream_id)
            select id, $2, stream_id from millrace.webhooks where id = $1 on conflict do nothing`,
          [id, offset],
        ),
      ...['retrying', 'blocked', 'dead'].map(
        (state) => (id: string, offset: number) =>
          world.sql(
            `insert into millrace.deliveries (webhook_id, "offset", state, attempts, last_status, due_at, planned_at)
            values ($1, $2, $3, $4, $5, '2100-01-01', $6) on conflict do nothing`,
            [id, offset, state, whole(1, 5), pick([null, 500]), pick([null, '2100-01-02'])],
          ),
      ),
      (id) =>
        world.sql(
          `with done as (delete from millrace.deliveries where webhook_id = $1 returning *)
            insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
            select webhook_id, "offset", attempts, now(), 1, 'delivered' from done`,
          [id],
        ),
    ]
    const seen: unknown[] = []
    for (let first = 0; first < 54; first++) {
      const recent = offsets.slice(first, first + 6)
      await trimStream(world.db, 'orders', recent[0]!)
      for (let step = 0; step < 8; step++) await pick(steps)(pick(ids), pick(recent.slice(1)))
      for (const offset of recent) seen.push(...(await expectAgreement(offset)))
    }
    expect(new Set(seen)).toEqual(new Set(deliveryStates))
  })

  it('needs its own grant and nothing else, also after a restore without privileges', async () => {
    await world.webhook()
    const [offset] = await world.publish([null])
    const role = `reader_${anySeed()}`
    const client = await world.transaction(
      `create role ${role}; ${publishGrantStatements(role).join(';')}; savepoint s`,
    )
    const callAfterGrant = async (to: string) => {
      await client.query(`rollback to s; grant execute on function millrace.event_deliveries to ${to};
        set local role ${role}; set transaction read only`)
      return client.query(`select state from millrace.event_deliveries('orders' collate "C", $1)`, [offset])
    }
    for (const other of ['current_user', 'public'])
      await expect(callAfterGrant(other)).rejects.toThrow(/permission denied for function .*event_deliveries/)
    expect((await callAfterGrant(role)).rows).toEqual([{ state: 'waiting' }])
  })

  it('reads the same rows for 50 invoices with 500 and 50,000 customers, and with ten times the history', async () => {
    const customers = { name: 'c', count: 500 }
    const addHistory = async () => {
      await addEvents(world, customers)
      await world.sql(`insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
        select 'c' || n, 0, 1, now() - interval '48 hours', 1, 'retry' from generate_series(1, 500) n`)
    }
    const readPage = async (): Promise<Reads> => {
      await world.sql(`insert into millrace.webhook_spans (webhook_id, after) select id, 0 from millrace.webhooks on conflict do nothing;
        analyze millrace.webhooks, millrace.events, millrace.attempts`)
      const page = sql`select d.* from public.invoices i, millrace.event_deliveries('orders', i.event_offset) d`
      return cheapestReadsOf(world.db, async (db) => expect(await runQuery(db, page)).toHaveLength(100))
    }
    await world.webhook()
    await addWebhooks(world, customers)
    await addHistory()
    await world.sql(
      `create table public.invoices as select "offset" as event_offset from millrace.events where tenant is not null limit 50`,
    )
    const small = await readPage()
    for (let round = 1; round < 10; round++) await addHistory()
    const older = await readPage()
    await addWebhooks(world, { name: 'more', count: 49_500 })
    const large = await readPage()
    expect([older.entries, large.entries]).toEqual([small.entries, small.entries])
    // larger indexes have one more level
    expect(Math.max(older.buffers, large.buffers)).toBeLessThan(small.buffers * 1.25)
  })
})
