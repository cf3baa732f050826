import { sql } from 'drizzle-orm'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { missingCleanUp } from '../../../src/admin/findings/clean-up-findings.ts'
import { eraseTenant } from '../../../src/admin/tenants/erase-tenant.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { continueScans } from '../../../src/webhooks/registry/daily-scans.ts'
import { createWorld, type World } from '../../webhooks/delivery/support/world.ts'
import { drainOnce } from '../../postgres/environment/support/original.ts'
import { createGate } from '../../support/receiver.ts'
import { rowsWith } from '../../support/rows-with.ts'

const { clock } = createSystemPorts()
let world: World
let store: Millrace
beforeEach(async () => {
  world = await createWorld()
  store = createMillrace({ db: world.db })
})
afterEach(() => world.close())

async function publish(...tenants: string[]): Promise<number[]> {
  const events = tenants.map((tenant) => ({ type: 'a', key: tenant, tenant, dataText: `"${tenant}"` }))
  return (await publishEvents(world.db, 'orders', events)).offsets
}

const trim = (through = Number.MAX_SAFE_INTEGER) =>
  world.sql(`select millrace.trim_stream('orders', $1, 10000)`, [through])
const untilNotices = (count: number) =>
  world.until(`select from millrace.events where type = 'webhook.exhausted'`, (rows) => rows.length === count)

async function nextDay(): Promise<void> {
  await world.sql(`update millrace.scans set due_at = now() where due_at < 'infinity'`)
  await continueScans(world.db)
}

async function expectErasure(): Promise<void> {
  const others = await rowsWith(world.db, ['globex'])
  expect(await rowsWith(world.db, ['acme'])).not.toEqual([])
  expect(await eraseTenant(world.db, 'acme', { clock })).toEqual({ done: true, events: 0, webhooks: 0 })
  expect(await rowsWith(world.db, ['acme'])).toEqual([])
  expect(await rowsWith(world.db, ['globex'])).toEqual(others)
}

it('O3: erases the answers about an event that was deleted during its first attempt', async () => {
  const gate = createGate()
  await world.webhook({ maxAttempts: 1 })
  world.receiver.answer(({ body }) => ({ status: 400, body: String(body), until: gate.opened }))
  await publish('acme', 'globex')
  world.start()
  await world.receiver.waitFor(2)
  await trim()
  gate.open()
  await untilNotices(2)
  await expectErasure()
})

it('O3: erases the answers about an alert that quoted its event, after the alert has expired', async () => {
  for (const stream of ['orders', 'millrace.webhooks']) await world.webhook({ stream, maxAttempts: 1 })
  world.receiver.answer(({ body }) => ({ status: 400, body: String(body) }))
  await publish('acme', 'globex')
  world.start()
  await world.until(`select from millrace.deliveries where state = 'dead'`, (rows) => rows.length === 4)
  await trim()
  await world.sql(`select millrace.trim_stream('millrace.webhooks', millrace.last_offset(), 10)`)
  await expectErasure()
})

it('O3: traces the rows of earlier releases in steps, so that an erasure finds each kind after its event', async () => {
  const { id } = await world.webhook()
  const offsets = await publish(...Array.from({ length: 1000 }, () => 'globex'), 'acme', 'acme', 'acme')
  const [delivery, attempt, notice] = offsets.slice(1000)
  const many = offsets.slice(0, 1000)
  await world.sql(
    `insert into millrace.deliveries (webhook_id, "offset", state, last_answer)
      select $1, o, 'dead', case when o = $3 then 'acme' else 'globex' end from unnest($2::bigint[]) o`,
    [id, [...many, delivery], delivery],
  )
  // the event of the last one is gone already, but its request was logged
  await world.sql(
    `insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome, answer)
      select $1, o, 1, now(), 1, 'dead', case when o in ($3, 0) then 'acme' else 'globex' end from unnest($2::bigint[]) o`,
    [id, [...many, attempt, 0], attempt],
  )
  await world.sql(
    `insert into millrace.sent_requests (webhook_id, at_once, at, "offset", attempt, tenant)
      select $1, false, now() - o * interval '1 second', o, 1, case when o = 0 then 'acme' else 'globex' end from unnest($2::bigint[]) o`,
    [id, [...many, 0]],
  )
  await world.sql(
    `select millrace.append('millrace.webhooks', array_agg('webhook.exhausted'::text), array_agg('wh_deleted'::text),
        array_agg(json_build_object('stream', 'orders', 'offset', o, 'key', case when o = $2 then 'acme' end)::text),
        array_agg(null::text), null, null) from unnest($1::bigint[]) o`,
    [[...many, notice], notice],
  )
  await world.sql(`update millrace.scans set due_at = '-infinity'`)
  await continueScans(world.db)
  expect(await world.sql(`select from millrace.scans where due_at <= now()`)).toEqual([])
  await trim()
  await expectErasure()
})

it('O3: ends the retries of a stopped webhook with their events, and lets those behind them go on', async () => {
  const { id } = await world.webhook({ scheduleMs: [0, 600_000] })
  world.receiver.answer({ status: 500, body: 'quoted' })
  const [, second] = await publish('acme', 'acme', 'acme')
  world.start()
  await world.until('select from millrace.deliveries', (rows) => rows.length === 3)
  await store.webhooks.pause(id)
  await world.until('select from millrace.webhooks where lease_token is null', (rows) => rows.length === 1)
  await trim(second)
  await nextDay()
  expect(await world.sql('select state, last_answer from millrace.deliveries order by "offset"')).toEqual(
    ['dead', 'dead', 'retrying'].map((state) => ({ state, last_answer: null })),
  )
  world.receiver.answer({ status: 200 })
  await store.webhooks.resume(id)
  await world.until('select from millrace.deliveries', (rows) => rows.length === 2)
})

it('D4: ends few retries in one step, because each takes several statements', async () => {
  const { id } = await world.webhook({ paused: true })
  await world.sql(
    `insert into millrace.deliveries (webhook_id, "offset", state, due_at) select $1, o, 'retrying', now() from generate_series(1, 25) o`,
    [id],
  )
  const dead = `select from millrace.deliveries where state = 'dead'`
  await world.sql('select millrace.continue_scans(100)')
  expect(await world.sql(dead)).toHaveLength(10)
  await nextDay()
  expect(await world.sql(dead)).toHaveLength(25)
})

it('O3: a cron with the fewest subrequests gets to the daily scans, and finishes', async () => {
  const { id } = await world.webhook({ paused: true })
  await world.sql(
    `insert into millrace.deliveries (webhook_id, "offset", state, updated_at) values ($1, 1, 'dead', now() - interval '31 days')`,
    [id],
  )
  await store.stream('held').configure({ count: 0, keepUnread: true })
  await world.webhook({ stream: 'held', paused: true })
  await world.publish([null], 'held')
  const cron = () => drainOnce(world.db, { cause: 'cron', maxRequests: 20 })
  await cron()
  expect(await cron()).toMatchObject({ cut: false })
  expect(await world.sql('select from millrace.deliveries')).toEqual([])
})

it('O3: deletes old dead letters behind an event that is held', async () => {
  await store.stream('orders').configure({ count: 0, keepUnread: true })
  await world.webhook({ tenant: 'acme', paused: true })
  const { id } = await world.webhook({ tenant: 'globex' })
  const [, later] = await publish('acme', 'globex')
  await world.sql(
    `insert into millrace.deliveries (webhook_id, "offset", state, updated_at) values ($1, $2, 'dead', now() - interval '31 days')`,
    [id, later],
  )
  expect(await runRetention(world.db, { clock })).toMatchObject({ deleted: 1 })
  expect(await continueScans(world.db)).toBe(1)
})

it('O3: forgets deleted readers that have missed events, and holds whose events were trimmed', async () => {
  const orders = store.stream('orders')
  await orders.configure({ count: 0, keepUnread: true })
  const { id } = await world.webhook()
  await publish('acme')
  for (const name of ['retired', 'slow']) await orders.consumer(name).save(0)
  await runRetention(world.db, { clock })
  await trim()
  await runRetention(world.db, { clock })
  expect(await world.sql('select from millrace.held_ranges')).toEqual([])
  await store.webhooks.delete(id)
  await orders.consumer('retired').delete()
  await nextDay()
  expect(await world.sql('select name, missed, holds_from from millrace.reader_states')).toEqual([
    { name: 'slow', missed: '1', holds_from: null },
  ])
})

it('U3: a trim and retention that meet at the same readers both finish', async () => {
  const { db } = world
  await store.stream('orders').configure({ count: 0, keepUnread: true })
  await world.webhook({ tenant: 'holder', paused: true })
  const [first, , third] = await publish('loser', 'loser', 'holder', 'loser', 'holder')
  await saveOffset(db, { stream: 'orders', consumer: 'reader', tenant: 'loser' }, 0)
  await trim(first)
  const waiting = async (): Promise<number> =>
    (
      await world.sql(
        `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
      )
    ).length
  const calls: Promise<unknown>[] = []
  // both come to the loser's row while it is locked: the trim first, and retention with the holder's row
  await db.transaction(async ({ drizzle }) => {
    await drizzle.execute(sql`select from millrace.reader_states for update`)
    calls.push(trim(third))
    await expect.poll(waiting).toBe(1)
    let hasEnded = false
    calls.push(runRetention(db, { clock }).finally(() => (hasEnded = true)))
    await expect.poll(async () => hasEnded || (await waiting()) === 2).toBe(true)
  })
  await Promise.all(calls)
})

it('O3: doctor says that nobody cleans up after the library, unless a process or a cron does', async () => {
  const warns = async (): Promise<boolean> => (await missingCleanUp(world.db)).length > 0
  await world.sql(`update millrace.installation set created_at = now() - interval '3 days'`)
  await store.queue('mails').send({ data: 1, dedupeKey: 'once' })
  expect(await warns()).toBe(false)
  await world.sql(`update millrace.dedupe_keys set expires_at = now()`)
  expect(await missingCleanUp(world.db)).toEqual([
    { level: 'warn', topic: 'clean-up', text: expect.stringContaining('millrace forward') },
  ])
  await world.sql(`insert into millrace.drain_slots (slot, until) values (0, now() - interval '25 hours')`)
  expect(await warns()).toBe(false)
  await world.sql(`update millrace.drain_slots set until = now() - interval '49 hours'`)
  await world.sql(`insert into millrace.workers (name, kind, version, jobs, database_identity, seen_at)
    values ('drain:a', 'drain', '', '{}', millrace.database_identity(), now())`)
  expect(await warns()).toBe(true)
  await world.sql(`insert into millrace.workers (name, kind, version, jobs, database_identity, seen_at, sleeps_until)
    values ('forwarder:a', 'forwarder', '', '{}', millrace.database_identity(), now() - interval '9 days', 'infinity')`)
  expect(await warns()).toBe(false)
})
