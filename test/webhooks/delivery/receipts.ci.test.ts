import { sql } from 'drizzle-orm'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createDelivery } from '../../../src/webhooks/engine/attempt/attempt.ts'
import { Successes } from '../../../src/webhooks/engine/save/successes.ts'
import { removeOldAttempts } from '../../../src/webhooks/registry/attempt-retention.ts'
import { continueScans } from '../../../src/webhooks/registry/daily-scans.ts'
import { listAttempts } from '../../../src/webhooks/registry/log/list-attempts.ts'
import { getDelivery, listDeliveries } from '../../../src/webhooks/registry/log/list-deliveries.ts'
import { listEventDeliveries } from '../../../src/webhooks/registry/log/list-event-deliveries.ts'
import { seekWebhook } from '../../../src/webhooks/registry/seek-webhook.ts'
import { updateWebhook } from '../../../src/webhooks/registry/update-webhook.ts'
import { createNodeSender } from '../../../src/webhooks/sending/node-sender.ts'
import { createNodeSigner } from '../../../src/webhooks/signing/node-sign.ts'
import { sealer } from '../../support/encryption.ts'
import { extent } from '../../support/extent.ts'
import { cheapestReadsOf, readsOf } from '../../support/reads-of.ts'
import { createGate } from '../../support/receiver.ts'
import { countStatements, kindOf } from './support/counting-db.ts'
import { drain } from './support/drain.ts'
import { createWorld, type World } from './support/world.ts'

let world: World
let store: Millrace
beforeEach(async () => {
  world = await createWorld()
  store = createMillrace({ db: world.db })
})
afterEach(() => world.close())

const rules = { policy: { allowInsecure: true }, sealer }

const stored = (count: number) =>
  world.until<{ count: number }>(
    'select coalesce(sum(count), 0)::integer as count from millrace.delivery_receipts',
    ([row]) => row!.count === count,
    extent(120_000, 500_000),
  )

/** VACUUM alone keeps dead rows while any database of the server has an older transaction open. */
async function dropDeadReceipts(): Promise<void> {
  await world.sql(`do $$ begin
    create temp table live on commit drop as table millrace.delivery_receipts;
    truncate millrace.delivery_receipts;
    insert into millrace.delivery_receipts overriding system value table live;
  end $$`)
  await world.sql('vacuum full millrace.delivery_receipts')
}

const receiptsOf = (offset: number) =>
  world.sql(`select webhook_id, status, attempt, url from millrace.event_receipts('orders', $1)`, [offset])

const formerUrls = async (): Promise<unknown[]> =>
  (await world.sql('select url from millrace.former_urls order by last_version')).map(({ url }) => url)

/** Runs a forwarder until there are this many receipts in all. */
async function deliver(count: number, db = world.db): Promise<void> {
  const delivery = world.start({ db })
  await stored(count)
  await delivery.stop({ withinMs: 5_000 })
}

/** The daily scans, a day later. */
async function scan(db = world.db): Promise<void> {
  await world.sql(`update millrace.scans set due_at = '-infinity' where name = 'receipts'`)
  await continueScans(db)
}

/** Publishes events in SQL, and saves their receipts as flushes of `each` would. Each delivery ends 1 ms before the next. */
async function flushed(id: string, count: number, each: number): Promise<number[]> {
  const [row] = await world.sql<{ offsets: number[] }>(
    `with published as (
      insert into millrace.events (stream_id, "offset", type, data, published_at)
        select w.stream_id, nextval('millrace.event_offset'), 'a', '1', now() from millrace.webhooks w, generate_series(1, $2::integer)
        where w.id = $1 returning "offset"::integer)
    select array_agg("offset" order by "offset") as offsets from published`,
    [id, count],
  )
  await world.sql(
    `select millrace.write_receipts(array[$1::text], '{1}', array[f.count], array[f.entries], null, '{}', null) from (
      select count(*)::integer, '[' || string_agg(format('[%s,200,1,%s]', o, $3 - 1 - (n - 1) % $3), ',' order by n) || ']' as entries
      from unnest($2::bigint[]) with ordinality as e (o, n) group by (n - 1) / $3::integer order by min(n)) f`,
    [id, row!.offsets, each],
  )
  // the flushes are as far apart as their deliveries have taken
  await world.sql(
    `update millrace.delivery_receipts set at = now() - ($1 - (last_offset - $2 + $3) / $3::integer * $3) * interval '1 ms'`,
    [count + each, row!.offsets[0], each],
  )
  await dropDeadReceipts()
  return row!.offsets
}

it('W26: an event has a receipt after a first attempt, a retry and a resend, with the URL that got it', async () => {
  const { id, url } = await world.webhook({ path: '/old', scheduleMs: [0, 10], ordering: 'stream' })
  world.receiver.answerNext({ status: 500 }, { status: 202 })
  world.receiver.answer({ status: 201 })
  const [retried = 0, plain = 0] = await world.publish(['a', 'b'])
  const begun = new Date().toISOString()
  world.start()
  await stored(2)
  const newUrl = `${world.receiver.url}/new`
  await updateWebhook(world.db, id, { url: newUrl }, rules)
  expect((await listEventDeliveries(world.db, 'orders', plain)).deliveries).toMatchObject([
    { state: 'delivered', url, receipts: [{ status: 201, attempt: 1, url }] },
  ])
  await seekWebhook(world.db, id, { offset: retried })
  await stored(3)
  const { deliveries } = await listDeliveries(world.db, id)
  const at = expect.toSatisfy((time: string) => time >= begun && time <= new Date().toISOString())
  expect(deliveries.map(({ receipts }) => receipts)).toEqual([
    [
      { at, status: 201, attempt: 1, url },
      { at, status: 201, attempt: 1, url: newUrl },
    ],
    [{ at, status: 202, attempt: 2, url }],
  ])
  for (const { offset, receipts } of deliveries) {
    expect((await getDelivery(world.db, id, offset)).receipts).toEqual(receipts)
    expect(await world.sql(`select * from millrace.event_receipts('orders', $1)`, [offset])).toEqual(
      receipts.map(({ at, ...rest }) => ({
        webhook_id: id,
        tenant: null,
        delivered_at: new Date(at),
        ...rest,
      })),
    )
  }
  expect((await listAttempts(world.db, id)).attempts).toHaveLength(4)
})

it('W26: a drain writes receipts', async () => {
  const { id, url } = await world.webhook()
  const offsets = await world.publish(['a', 'b'])
  const ports = createSystemPorts()
  const sender = createNodeSender({ policy: rules.policy })
  world.onClose(() => sender.close())
  const delivery = createDelivery({ sender, createSigner: createNodeSigner, sealer, ports })
  await drain({ db: world.db, ports, delivery, environment: null, budgetMs: 20_000 })
  for (const offset of offsets)
    expect(await receiptsOf(offset)).toEqual([{ webhook_id: id, status: 200, attempt: 1, url }])
})

it('W26: an early try that succeeds has a receipt', async () => {
  const { id, url } = await world.webhook()
  world.receiver.answerNext({ status: 503 }, { status: 503 })
  const [offset = 0] = await world.publish(['a'])
  await deliver(1)
  const { attempts } = await listAttempts(world.db, id)
  expect(attempts.map(({ early }) => early)).toEqual([undefined, true, undefined])
  expect(await receiptsOf(offset)).toEqual([{ webhook_id: id, status: 200, attempt: 2, url }])
})

it('W26: a flush whose answer is lost is repeated without a second receipt', async () => {
  await world.webhook({ scheduleMs: [0, 10], ordering: 'none' })
  const gate = createGate()
  const [retried = 0, plain = 0, slow = 0] = await world.publish(['a', 'b', 'c'])
  let failures = 1
  // the slow event keeps the lease, so that the repeat is written too
  world.receiver.answer(({ body }) => {
    if (String(body).includes('"n":2')) return { until: gate.opened }
    return { status: String(body).includes('"n":0') && failures-- > 0 ? 500 : 200 }
  })
  const counting = countStatements(world.db)
  let seen = 0
  counting.after(async (text) => {
    if (kindOf(text) !== 'flush') return
    const before = seen
    seen = (await receiptsOf(retried)).length + (await receiptsOf(plain)).length
    if (seen > before) throw new MillraceError('DATABASE_UNAVAILABLE', 'the connection was lost')
    if (seen >= 2) gate.open()
  })
  const delivery = world.start({ db: counting.db })
  await expect.poll(() => receiptsOf(slow), { timeout: 20_000 }).toHaveLength(1)
  await delivery.stop({ withinMs: 5_000 })
  expect(world.receiver.requests).toHaveLength(4)
  expect([await receiptsOf(retried), await receiptsOf(plain)]).toMatchObject([
    [{ attempt: 2 }],
    [{ attempt: 1 }],
  ])
})

it.for([1, 2])(
  "W26: a flush that waits for a migration's lock keeps the time of attempt %i",
  async (attempt) => {
    await world.webhook({ scheduleMs: [0, 10] })
    const gate = createGate()
    if (attempt === 2) world.receiver.answerNext({ status: 500 })
    world.receiver.answer({ until: gate.opened })
    const [offset = 0] = await world.publish(['a'])
    world.start()
    await expect.poll(() => world.receiver.requests, { timeout: 20_000 }).toHaveLength(attempt)
    const migration = world.sql(`do $$ begin
      lock table millrace.webhooks in exclusive mode;
      while not exists (select from pg_locks where relation = 'millrace.webhooks'::regclass and not granted) loop
        perform pg_sleep(0.01);
      end loop;
      perform pg_sleep(2);
    end $$`)
    await world.until(
      `select from pg_locks where relation = 'millrace.webhooks'::regclass and mode = 'ExclusiveLock' and granted`,
      (rows) => rows.length > 0,
    )
    gate.open()
    await migration
    const unlockedAt = Date.now()
    await stored(1)
    const [receipt] = await world.sql<{ at: Date }>(
      `select delivered_at as at from millrace.event_receipts('orders', $1)`,
      [offset],
    )
    expect(unlockedAt - +receipt!.at).toBeGreaterThan(1_000)
  },
)

it('W26: a worker keeps every success until it is saved, with the time at which it ended', () => {
  const successes = new Successes()
  const answer = { kind: 'answer', status: 200, retryAfter: null, body: '', durationMs: 1 } as const
  for (let offset = 1; offset <= 2_500; offset++) successes.add(offset, answer, 0)
  successes.take(10)
  successes.giveBack()
  expect(successes.take(700)).toMatchObject({
    count: 2_500,
    entries: expect.stringMatching(/^..1,200,1,700]/),
  })
})

it('W26: a request that is under way when the URL changes keeps its URL, without credentials', async () => {
  const url = `${world.receiver.url}/old`
  const { id } = await world.webhook({ url: url.replace('//', '//kim:hunter2@') })
  const [offset = 0] = await world.publish(['a'])
  const counting = countStatements(world.db)
  let isChanged = false
  counting.before(async (text) => {
    if (kindOf(text) !== 'flush' || isChanged || world.receiver.requests.length === 0) return
    isChanged = true
    await updateWebhook(world.db, id, { url: `${world.receiver.url}/new` }, rules)
    // no receipt names the old URL yet
    await scan()
  })
  const delivery = world.start({ db: counting.db })
  await expect
    .poll(async () => (await getDelivery(world.db, id, offset)).state, { timeout: 20_000 })
    .toBe('delivered')
  await delivery.stop({ withinMs: 5_000 })
  const { receipts } = await getDelivery(world.db, id, offset)
  expect(receipts[0]?.url).toBe(url)
  expect(receipts.map(({ url }) => url)).toEqual(
    world.receiver.requests.map(({ path }) => world.receiver.url + path),
  )
})

it('W26: a former URL goes with its last receipt', async () => {
  const { id } = await world.webhook({ path: '/a' })
  const at = (path: string): string => `${world.receiver.url}/${path}`
  const moveTo = (path: string) => updateWebhook(world.db, id, { url: at(path) }, rules)
  const [first = 0] = await world.publish(['a'])
  await deliver(1)
  await moveTo('unused')
  await moveTo('b')
  const [second = 0] = await world.publish(['a'])
  await deliver(2)
  await moveTo('c')
  await scan()
  expect(await formerUrls()).toEqual([at('a'), at('b')])
  expect([await receiptsOf(first), await receiptsOf(second)]).toMatchObject([
    [{ url: at('a') }],
    [{ url: at('b') }],
  ])
  await store.stream('orders').erase([second])
  await scan()
  expect(await formerUrls()).toEqual([at('a')])
  await store.stream('orders').trim(first)
  await scan()
  expect(await formerUrls()).toEqual([])
})

it('O3: an erasure deletes its receipts at once, and leaves the others', async () => {
  const shared = await world.webhook()
  for (const tenant of ['acme', 'globex']) await world.webhook({ tenant })
  await world.publishFor(['acme', 'globex', 'globex', 'acme'])
  await deliver(8)
  const offsets = (await store.stream('orders').read()).events.map(({ offset }) => offset)
  const left = async (): Promise<number[]> =>
    (
      await world.sql<{ offset: number }>(
        `select (e ->> 0)::integer as offset from millrace.delivery_receipts, json_array_elements(entries::json) e order by 1`,
      )
    ).map(({ offset }) => offset)
  await store.stream('orders').erase([offsets[1]!])
  expect(await left()).toEqual([0, 0, 2, 2, 3, 3].map((n) => offsets[n]))
  await store.tenants.erase('acme')
  expect(await left()).toEqual([offsets[2], offsets[2]])
  expect(await receiptsOf(offsets[2]!)).toHaveLength(2)
  expect((await listAttempts(world.db, shared.id)).attempts).toMatchObject([{ offset: offsets[2] }])
})

it("O3: erasing an event that was trimmed deletes its receipt at its tenant's webhook", async () => {
  await world.webhook({ tenant: 'acme' })
  await world.publishFor(['acme', 'acme'])
  await deliver(2)
  const { offset } = (await store.stream('orders').read()).events[0]!
  await store.stream('orders').trim(offset)
  await store.stream('orders').erase([offset])
  expect(await world.sql('select count from millrace.delivery_receipts')).toEqual([{ count: 1 }])
})

it("O3: a receipt that is committed while its tenant's erasure waits for the flush is swept", async () => {
  const { id } = await world.webhook()
  await world.publishFor(['acme'])
  const { offset } = (await store.stream('orders').read()).events[0]!
  const flush = world.sql(`do $$ begin
    update millrace.webhooks set "offset" = ${offset};
    perform millrace.write_receipts('{${id}}', '{1}', '{1}', array['[[${offset},200,1,0]]'], null, '{}', null);
    while not exists (select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))) loop
      perform pg_sleep(0.01);
    end loop;
  end $$`)
  await world.until(
    `select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`,
    (rows) => rows.length > 0,
  )
  await Promise.all([store.tenants.erase('acme'), flush])
  await world.sql('update millrace.erased_events set due_at = now()')
  await world.sql('select millrace.sweep_erased(100)')
  expect(await world.sql('select from millrace.delivery_receipts')).toEqual([])
})

it('D4: the daily scan reads few receipts for each former URL that is still named', async () => {
  const { id } = await world.webhook()
  await flushed(id, 3_000, 1)
  // the URL has changed after each 30 deliveries
  await world.sql(`update millrace.delivery_receipts r set version = n.version from (
    select id, (row_number() over (order by at) - 1) / 30 as version from millrace.delivery_receipts) n where n.id = r.id`)
  await world.sql(`insert into millrace.former_urls (webhook_id, last_version, url, replaced_at)
    select webhook_id, version, 'https://example.com/' || version, max(at) from millrace.delivery_receipts group by 1, 2`)
  await dropDeadReceipts()
  const { entries } = await readsOf(world.db, scan)
  expect(await formerUrls()).toHaveLength(100)
  expect(entries).toBeLessThan(2_000)
})

it("W26: a deleted webhook's receipts are hidden at once, and deleted by the next scan", async () => {
  const [gone, kept] = [await world.webhook(), await world.webhook()]
  const [offset = 0] = await world.publish(['a'])
  await deliver(2)
  await updateWebhook(world.db, gone.id, { url: `${world.receiver.url}/new` }, rules)
  await store.webhooks.delete(gone.id)
  expect(await formerUrls()).toEqual([])
  expect(await receiptsOf(offset)).toMatchObject([{ webhook_id: kept.id }])
  await scan()
  expect(await world.sql('select webhook_id from millrace.delivery_receipts')).toEqual([
    { webhook_id: kept.id },
  ])
})

it.for([1, 7, 2_500])(
  'the log pages through all successes, with %i in a flush, and those without a receipt',
  async (each) => {
    const { id } = await world.webhook()
    const offsets = await flushed(id, each === 2_500 ? 2_500 : 1_200, each)
    await world.sql(
      `insert into millrace.successes (webhook_id, id, at, count, entries) values ($1, 0, now() - interval '6 days', 1, '[[0,200,1,0]]')`,
      [id],
    )
    async function listAll(): Promise<number[]> {
      const listed: number[] = []
      for (let cursor: string | null = ''; cursor !== null;) {
        const page = await listAttempts(world.db, id, { cursor, limit: 100 })
        listed.unshift(...page.attempts.map(({ offset }) => offset).toReversed())
        cursor = page.next
      }
      return listed
    }
    expect(await listAll()).toEqual([0, ...offsets])
    expect((await listAttempts(world.db, id, { offset: offsets[5] })).attempts).toMatchObject([
      { offset: offsets[5] },
    ])
    // the receipts of trimmed events are hidden, although they are still stored
    await store.stream('orders').trim(offsets.at(-2)!)
    expect(await listAll()).toEqual([0, offsets.at(-1)])
  },
)

it.for([1, 10])('D4: with %i in a flush, receipts are cheap to find and to delete', async (each) => {
  const { id } = await world.webhook()
  const rows = extent(3_000, 30_000)
  const offsets = await flushed(id, rows * each, each)
  const find = sql`select r.status from millrace.event_receipts('orders', ${offsets[5]}::bigint) r`
  const found = await cheapestReadsOf(world.db, (db) => runQuery(db, find))
  const listed = await cheapestReadsOf(world.db, (db) => listAttempts(db, id))
  expect(found.buffers).toBeLessThanOrEqual(offsets.length <= 3_000 ? 25 : 80)
  expect(listed.entries).toBeLessThan(1_200)
  await store.stream('orders').trim(offsets.at(-1)!)
  const cleaned = await readsOf(world.db, scan)
  expect(cleaned.buffers / rows).toBeLessThanOrEqual(12)
  expect(await world.sql('select from millrace.delivery_receipts')).toEqual([])
})

it(
  "W26: after 25 days, a join gives the sixth invoice's receipt, and retention frees it with its event",
  { timeout: extent(120_000, 900_000) },
  async () => {
    const count = extent(1_200, 100_000)
    const { id } = await world.webhook({ ordering: 'none' })
    const orders = store.stream('orders')
    await orders.configure({ ageMs: 30 * 86_400_000 })
    await world.sql('create table public.invoices (number integer primary key, event_offset bigint)')
    for (let from = 0; from < count; from += 400)
      await world.sql(
        'insert into public.invoices select $2 + n, o from unnest($1::bigint[]) with ordinality as e (o, n)',
        [await world.publish(Array.from({ length: 400 }, () => null)), from],
      )
    world.receiver.answer({ status: 202 })
    const begun = Date.now()
    await deliver(count)
    const ended = Date.now()
    const retain = () => runRetention(world.db, { clock: createSystemPorts().clock, budgetMs: Infinity })
    async function pass(days: number): Promise<void> {
      await retain()
      for (const [table, column] of [
        ['events', 'published_at'],
        ['horizon_marks', 'at'],
        ['delivery_receipts', 'at'],
      ])
        await world.sql(`update millrace.${table} set ${column} = ${column} - $1 * interval '24 hours'`, [
          days,
        ])
      await retain()
      await removeOldAttempts(world.db)
    }
    const sixth = () =>
      world.sql<{
        at: Date | null
        status: number | null
      }>(`select r.delivered_at + 25 * interval '24 hours' as at, r.status
      from public.invoices i left join millrace.event_receipts('orders', i.event_offset) r on true where i.number = 6`)

    await pass(25)
    await scan()
    expect(await sixth()).toEqual([
      { at: expect.toSatisfy((at: Date) => +at >= begun && +at <= ended), status: 202 },
    ])
    expect(
      await world.sql(
        `select count(*)::integer from public.invoices i, millrace.event_receipts('orders', i.event_offset)`,
      ),
    ).toEqual([{ count }])

    await pass(6)
    expect(await sixth()).toEqual([{ at: null, status: null }])
    expect(await listAttempts(world.db, id)).toMatchObject({ attempts: [] })
    await scan()
    await world.sql('vacuum millrace.delivery_receipts')
    expect(await world.sql(`select pg_relation_size('millrace.delivery_receipts') as bytes`)).toEqual([
      { bytes: '0' },
    ])
  },
  600_000,
)
