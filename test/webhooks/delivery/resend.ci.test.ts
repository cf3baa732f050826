import { randomUUID } from 'node:crypto'
import { sql } from 'drizzle-orm'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import type { WebhookInput } from '../../../src/base/api/webhook.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { scansAreDue } from '../../../src/webhooks/registry/daily-scans.ts'
import { dataOf, numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'

const startPlatform = usePlatform()
const hour = 3_600_000

/** A webhook of `acme` with one key. It has delivered its events, except the refused ones, which are dead letters. */
async function start(count: number, input: Partial<WebhookInput> = {}, refused: number[] = []) {
  const platform = await startPlatform({ forwarders: 1 })
  const { webhooks } = platform.store
  const settings = { tenant: 'acme', giveUpOn: [422], scheduleMs: [0, hour], ...input }
  const { id } = await platform.webhook('acme', settings)
  platform.endpoints.answer = ({ data }) => ({ status: refused.includes(data) ? 422 : 200 })
  const publish = (...all: number[]) =>
    platform.publish(all.map((data) => ({ data, key: 'k', tenant: 'acme' })))
  await publish(...dataOf(numbered(count)))
  await platform.advance(count * 1_000 + 3_000)
  platform.endpoints.answer = () => ({})
  const log = async () => (await webhooks.deliveries(id, { limit: 100 })).deliveries.toReversed()
  let seen = platform.endpoints.arrivals.length
  return {
    platform,
    webhooks,
    id,
    publish,
    offsets: (await log()).map(({ offset }) => offset),
    states: async () => (await log()).map(({ state }) => state).join(' '),
    pause: () => platform.time.finish(webhooks.pause(id)),
    /** The data that arrives in this time. */
    async arriving(ms = 10_000): Promise<number[]> {
      await platform.advance(ms)
      return dataOf(platform.endpoints.arrivals.slice(seen, (seen = platform.endpoints.arrivals.length)))
    },
  }
}

it('a dry run counts the events of its tenant and types, and changes nothing', async () => {
  const { platform, webhooks, id, offsets, arriving } = await start(5, { types: ['ma*'] })
  await platform.publish([{ data: 9, tenant: 'other' }])
  await platform.store.stream('orders').publish({ type: 'other', data: 9, tenant: 'acme' })
  await platform.advance(3_000)
  const before = [await webhooks.get(id), await webhooks.history(id)]
  expect(await webhooks.seek(id, { offset: offsets[0]!, dryRun: true })).toMatchObject({
    count: 4,
    capped: false,
  })
  expect(await webhooks.seek(id, { time: new Date('2999-01-01'), dryRun: true })).toMatchObject({ count: 0 })
  await expect(webhooks.seek(id, { offset: 1e12, dryRun: true })).rejects.toMatchObject({
    code: 'OFFSET_AHEAD',
  })
  await expect(webhooks.seek(id, { offset: 0, dryRun: 'no' as never })).rejects.toMatchObject({
    code: 'INVALID_INPUT',
  })
  expect([await webhooks.get(id), await webhooks.history(id)]).toEqual(before)
  expect(await arriving()).toEqual([])
})

it('a dry run counts what a seek skips and gives up', async () => {
  const { platform, webhooks, id, publish, pause, states } = await start(2, {}, [1])
  platform.endpoints.answer = () => ({ status: 500 })
  await publish(2, 3)
  await platform.advance(5_000)
  await pause()
  await publish(4, 5, 6, 7)
  await platform.publish([{ data: 9, tenant: 'other' }])
  await platform.advance(3_000)
  const { deliveries } = await webhooks.deliveries(id)
  const { offset } = deliveries[1]!
  await platform.time.finish(webhooks.giveUp(id, deliveries[2]!.offset))
  const skipped = async (skipRetries: boolean): Promise<number> =>
    (await webhooks.seek(id, { offset, skipRetries, dryRun: true })).skipped
  expect([await skipped(false), await skipped(true)]).toEqual([2, 4])
  await webhooks.seek(id, { offset, skipRetries: true })
  expect(await states()).toBe('delivered dead dead dead skipped dead skipped waiting')
})

it('a skip during a resend counts only the new events, and keeps the dead letters', async () => {
  const { platform, webhooks, id, publish, pause, states, arriving } = await start(3, {}, [1])
  await pause()
  await publish(3, 4, 5)
  await platform.advance(3_000)
  const { offset } = (await webhooks.deliveries(id)).deliveries[1]!
  await webhooks.seek(id, { offset: 0, direction: 'back' })
  const skip = { offset, direction: 'forward', skipRetries: true } as const
  expect(await webhooks.seek(id, { ...skip, dryRun: true })).toMatchObject({ count: 0, skipped: 2 })
  await webhooks.seek(id, skip)
  expect(await states()).toBe('delivered dead delivered skipped skipped waiting')
  await webhooks.resume(id)
  expect(await arriving()).toEqual([5])
})

it.for(['active', 'sending', 'resending'])(
  'W13: a skip forward spares the retries after its place, which go on in order: %s',
  async (state) => {
    const { platform, webhooks, id, publish, pause, states, arriving } = await start(1)
    platform.endpoints.answer = () => ({ status: 503 })
    await publish(1, 2, 3, 4)
    await platform.publish([{ data: 5, key: 'other', tenant: 'acme' }])
    await arriving()
    expect(await webhooks.get(id)).toMatchObject({ retrying: 2, blocked: 3 })
    const { offset } = (await webhooks.deliveries(id)).deliveries[3]!
    const target = { offset, skipRetries: true, direction: 'forward' } as const
    expect(await webhooks.seek(id, { ...target, dryRun: true })).toMatchObject({ skipped: 2 })
    if (state === 'sending') {
      platform.endpoints.answer = () => ({ status: 503, afterMs: 5_000 })
      await webhooks.recover(id)
      expect(await arriving(2_000)).toContain(1)
    } else if (state === 'resending') {
      await webhooks.seek(id, { offset: 0 })
      expect(await arriving()).toContain(0)
      await pause()
    }
    platform.endpoints.answer = () => ({})
    await platform.time.finish(webhooks.seek(id, target))
    if (state === 'resending') await webhooks.resume(id)
    expect((await arriving(60_000)).filter((data) => data !== 5)).toEqual([3, 4])
    await arriving(2 * hour)
    expect(await states()).toBe('delivered dead dead delivered delivered delivered')
  },
)

it('a seek with a direction never moves the other way', async () => {
  const { platform, webhooks, id, publish, pause, arriving } = await start(2)
  await pause()
  await publish(2, 3)
  await platform.advance(3_000)
  await webhooks.seek(id, { time: new Date('2999-01-01'), direction: 'back' })
  await webhooks.seek(id, { offset: 0, direction: 'forward' })
  // a resend that has not begun is as far back as it gets, and the skip only ends it
  await webhooks.seek(id, { offset: 0, direction: 'back' })
  expect((await webhooks.get(id)).resend).toMatchObject({ total: 2 })
  await webhooks.seek(id, { offset: 0, direction: 'forward' })
  await webhooks.resume(id)
  expect(await arriving()).toEqual([2, 3])
  await expect(webhooks.seek(id, { offset: 0, direction: 'up' as never })).rejects.toMatchObject({
    details: { field: 'direction' },
  })
})

it.for([{}, { rateLimit: 2 }])('a dry run says how long a new event then waits (%o)', async (input) => {
  const { platform, webhooks, id, publish } = await start(30, input)
  const { waitMs } = await webhooks.seek(id, { offset: 0, dryRun: true })
  const begun = platform.now
  await webhooks.seek(id, { offset: 0 })
  await publish(30)
  await platform.untilArrived(61, 60_000)
  expect((platform.now - begun) / waitMs!).toBeCloseTo(1, 0.4)
})

it('a dry run says when it has stopped counting, and when it knows no pace', async () => {
  const { platform, webhooks, id } = await start(1, { paused: true })
  await platform.sql(`insert into millrace.events (stream_id, "offset", type, tenant, data, published_at)
    select stream_id, nextval('millrace.event_offset'), type, tenant, data, now() from millrace.events, generate_series(1, 100000) where type = 'made'`)
  expect(await webhooks.seek(id, { time: new Date('2999-01-01'), dryRun: true })).toMatchObject({
    skipped: 100_000,
    skippedCapped: true,
  })
  await webhooks.seek(id, { time: new Date('2999-01-01') })
  expect(await webhooks.seek(id, { offset: 0, dryRun: true })).toEqual({
    count: 100_000,
    capped: true,
    waitMs: null,
    skipped: 0,
    skippedCapped: false,
  })
  await webhooks.seek(id, { offset: 0 })
  expect((await webhooks.get(id)).resend).toMatchObject({
    total: 100_000,
    totalCapped: true,
    left: 10_000,
    leftCapped: true,
  })
})

it('a resend shows its progress until it is done, and then a stop changes nothing', async () => {
  const { platform, webhooks, id } = await start(20)
  await webhooks.seek(id, { offset: 0 })
  expect((await webhooks.get(id)).resend).toMatchObject({ total: 20, left: 20, leftCapped: false })
  await platform.advance(2_500)
  const { total, left } = (await webhooks.get(id)).resend!
  expect([total, left > 0 && left < 20]).toEqual([20, true])
  await platform.advance(10_000)
  const history = await webhooks.history(id)
  expect(await webhooks.stopResend(id)).toMatchObject({ resend: null })
  expect(await webhooks.history(id)).toEqual(history)
})

it('W21: the history tells a resend, its end and a skip apart', async () => {
  const { platform, webhooks, id, offsets, publish, pause } = await start(3)
  const sought = async (offset: number, skipRetries = false): Promise<string> => {
    await webhooks.seek(id, { offset, skipRetries })
    return (await webhooks.history(id))[0]!.fields.join()
  }
  await pause()
  const { offset: origin } = await webhooks.get(id)
  await publish(3)
  const end = (await platform.store.stream('orders').search({})).events[0]!.offset
  expect(await sought(0)).toBe('offset,resent')
  expect(await sought(offsets[0]!)).toBe('offset,resent')
  expect(await sought(0, true)).toBe('offset,resent,skipped')
  expect(await sought(end)).toBe('offset,resendStopped,skipped')
  expect(await sought(end, true)).toBe('offset,skipped')
  expect(await sought(origin)).toBe('offset,resent')
})

it('W21: the history has a disabling with its reason, which outlasts the next start', async () => {
  const { platform, webhooks, id, publish } = await start(1)
  platform.endpoints.answer = () => ({ status: 410 })
  await publish(1, 2)
  await platform.advance(5_000)
  const { stateReason: reason } = await webhooks.get(id)
  expect(reason).toContain('410')
  platform.endpoints.answer = () => ({})
  await webhooks.resume(id)
  const [resumed, disabled, created] = await webhooks.history(id)
  const by = { kind: 'system', name: null, isCustomer: false }
  expect(disabled).toMatchObject({
    type: 'webhook.updated',
    fields: ['state'],
    state: 'disabled',
    reason,
    by,
  })
  expect([resumed!.state, 'reason' in resumed!, created!.type]).toEqual(['active', false, 'webhook.created'])
})

it('W23: a stop ends a resend that waits behind a failure, so that new events go on', async () => {
  const { platform, webhooks, id, publish, states, arriving } = await start(4, {}, [2])
  platform.endpoints.answer = ({ data }) => ({ status: data === 1 ? 500 : 200 })
  await webhooks.seek(id, { offset: 0 })
  await publish(4)
  expect(await arriving()).toEqual([0, 1])
  expect((await webhooks.get(id)).resend).toMatchObject({ total: 4, left: 3 })
  await webhooks.stopResend(id)
  expect(await arriving()).toEqual([4])
  expect(await states()).toBe('delivered delivered dead delivered delivered')
  expect((await webhooks.history(id)).map(({ fields }) => fields.join())).toEqual([
    'offset,resendStopped',
    'offset,resent',
    '',
  ])
})

it.for([
  ['waits for its retry', { status: 500 }, 3_000],
  ['is under way, and then fails', { status: 500, afterMs: 900 }, 200],
  ['is under way, and then fails for good', { status: 422, afterMs: 900 }, 200],
] as const)('W1, W23: a stop repeats no new event while a repeat %s', async ([, answer, beforeMs]) => {
  const { platform, webhooks, id, publish, states, arriving } = await start(2)
  const publishNew = (from: number) =>
    platform.publish(numbered(20, (n) => ({ data: from + n, key: `new ${n % 4}`, tenant: 'acme' })))
  platform.endpoints.answer = ({ data }) => (data === 0 ? answer : { afterMs: 50 })
  await webhooks.seek(id, { offset: 0 })
  await platform.advance(beforeMs)
  await publish(2)
  await publishNew(10)
  await platform.advance(160)
  expect((await webhooks.get(id)).resend).not.toBeNull()
  await platform.time.finish(webhooks.stopResend(id))
  await publishNew(30)
  const arrived = (await arriving(2 * hour)).filter((data) => data !== 1).toSorted((a, b) => a - b)
  expect(arrived).toEqual([0, 2, ...Array.from({ length: 40 }, (_, n) => 10 + n)])
  expect(await states()).toMatch(/^(delivered ?){43}$/)
})

it('U3: an event that is deleted during a resend only counts as missed if it has never arrived', async () => {
  const { platform, webhooks, id, publish, pause, arriving } = await start(4, {}, [1])
  const orders = platform.store.stream('orders')
  await pause()
  await publish(4)
  await webhooks.resume(id, { skipWaiting: true })
  await publish(5)
  await arriving()
  await pause()
  await webhooks.seek(id, { offset: 0 })
  await publish(6)
  const missed: number[] = []
  for (const { offset } of (await orders.read()).events) {
    await platform.time.finish(orders.trim(offset))
    missed.push((await webhooks.get(id)).missed)
  }
  // the dead letter, the skipped event and the new one
  expect(missed).toEqual([0, 1, 1, 1, 2, 2, 3])
})

it('W23: a stop keeps apart what was sent and what was not, from before the webhook existed', async () => {
  const { platform, webhooks, arriving } = await start(0)
  await platform.publish(numbered(4, (n) => ({ key: n === 1 ? 'failing' : 'k', tenant: 'new' })))
  const { id } = await platform.webhook('new', { tenant: 'new', from: 'now', scheduleMs: [0, hour] })
  platform.endpoints.answer = ({ data }) => ({ status: data === 1 ? 500 : 200 })
  await webhooks.seek(id, { offset: 0 })
  await arriving()
  await webhooks.stopResend(id)
  const { deliveries } = await webhooks.deliveries(id)
  expect(deliveries.map(({ state }) => state).toReversed()).toEqual([
    'delivered',
    'skipped',
    'delivered',
    'delivered',
  ])
})

it('W23: a skip during a resend only skips the new events', async () => {
  const { webhooks, id, publish, states, pause } = await start(3, {}, [1])
  await pause()
  await webhooks.seek(id, { offset: 0 })
  await publish(3)
  expect(await webhooks.resume(id, { skipWaiting: true })).toMatchObject({ resend: null, dead: 1 })
  expect(await states()).toBe('delivered dead delivered skipped')
})

it('W23: a skip drops the repeats that wait behind a failure, and makes no dead letters of them', async () => {
  const { platform, webhooks, id, publish, states, arriving, pause } = await start(3, {}, [1])
  platform.endpoints.answer = () => ({ status: 500 })
  await webhooks.seek(id, { offset: 0 })
  await arriving()
  await pause()
  await publish(3)
  await webhooks.resume(id, { skipWaiting: true })
  expect(await states()).toBe('delivered dead delivered skipped')
})

it("W23: a second seek keeps the first one's origin, also if it moves forward", async () => {
  const { webhooks, id, offsets, states, pause } = await start(4, {}, [0, 3])
  await pause()
  await webhooks.seek(id, { offset: 0 })
  await webhooks.seek(id, { offset: offsets[1]! })
  expect(await states()).toBe('dead delivered waiting waiting')
  expect((await webhooks.get(id)).resend).toMatchObject({ total: 2 })
  await webhooks.stopResend(id)
  expect(await states()).toBe('dead delivered delivered dead')
})

it('W23: a stop restores a retry that the resend has left out after a change of types', async () => {
  const { platform, webhooks, id, publish, states, arriving } = await start(1)
  platform.endpoints.answer = ({ data }, attempt) => ({ status: data === 1 && attempt === 1 ? 500 : 200 })
  await publish(1)
  await platform.store.stream('orders').publishMany(
    numbered(30, () => ({ type: 'other', key: 'o', tenant: 'acme' })).map((event) => ({
      ...event,
      data: 7,
    })),
  )
  await arriving()
  await webhooks.update(id, { types: ['other'] })
  await webhooks.seek(id, { offset: 0 })
  await arriving(2_000)
  expect(await webhooks.stopResend(id)).toMatchObject({ retrying: 1, types: ['other'] })
  await arriving(5_000)
  await publish(2)
  expect(await arriving(hour)).toEqual([1])
  expect(await states()).toMatch(/^(delivered ){32}skipped$/)
})

it.for(['recover', 'redrive'] as const)(
  'W23: a stop sends the dead letters that %s has asked for',
  async (call) => {
    const { webhooks, id, pause, arriving } = await start(3, {}, [0, 2])
    await pause()
    await webhooks.seek(id, { offset: 0 })
    await webhooks[call](id)
    await webhooks.stopResend(id)
    await webhooks.resume(id)
    expect(await arriving()).toEqual([0, 2])
  },
)

it('W23: a stop keeps a retry by hand', async () => {
  const { platform, webhooks, id, offsets, pause, arriving } = await start(30)
  await webhooks.seek(id, { offset: 0 })
  await platform.advance(2_000)
  await pause()
  await arriving()
  await webhooks.retry(id, offsets[0]!)
  await webhooks.stopResend(id)
  await webhooks.resume(id)
  expect(await arriving()).toEqual([0])
})

it('W23: a stop loses no new event after a seek from beyond the last offset, as after a failover', async () => {
  const { platform, webhooks, id, publish, arriving, pause } = await start(2)
  await pause()
  await platform.sql('update millrace.webhooks set "offset" = 1000000')
  await webhooks.seek(id, { offset: 0 })
  await publish(2)
  await webhooks.stopResend(id)
  await webhooks.resume(id)
  expect(await arriving()).toEqual([2])
})

it('a stop brings back nothing of an erased event', async () => {
  const { platform, webhooks, id, offsets, pause } = await start(3, {}, [0, 1])
  await pause()
  await webhooks.seek(id, { offset: 0 })
  await platform.time.finish(platform.store.stream('orders').erase([offsets[0]!]))
  expect(await webhooks.stopResend(id)).toMatchObject({ dead: 1 })
})

it('W23: a stop brings back no retry or dead letter of a trimmed event that the resend has sent', async () => {
  const { platform, webhooks, id, publish, arriving } = await start(1, {}, [0])
  const orders = platform.store.stream('orders')
  platform.endpoints.answer = ({ data }) => ({ status: data === 1 ? 500 : 200 })
  await publish(1)
  await platform.publish([{ data: 2, key: 'other', tenant: 'acme' }])
  await arriving()
  platform.endpoints.answer = ({ data }) => ({ status: data === 2 ? 500 : 200 })
  await webhooks.seek(id, { offset: 0 })
  expect((await arriving()).toSorted((a, b) => a - b)).toEqual([0, 1, 2])
  await platform.time.finish(orders.trim((await orders.read()).events[1]!.offset))
  expect(await webhooks.stopResend(id)).toMatchObject({ dead: 0, retrying: 0 })
  await publish(3)
  expect(await arriving()).toEqual([3])
})

it.for(['events', 'saved_deliveries'])('a role without grants on %s can still seek', async (table) => {
  const { platform, id, offsets, pause } = await start(3, {}, [1])
  await pause()
  const tx = new pg.Client({ connectionString: platform.databaseUrl })
  await tx.connect()
  onTestFinished(() => tx.end())
  const role = `"${randomUUID()}"`
  await tx.query(`begin; create role ${role}; grant usage on schema millrace, public to ${role};
    grant all on all tables in schema millrace to ${role}; grant all on all sequences in schema millrace, public to ${role};
    grant execute on all routines in schema millrace to ${role}; revoke all on millrace.${table} from ${role}; set local role ${role}`)
  try {
    for (const offset of [0, offsets[2]!])
      expect(await platform.quietStore.webhooks.seek(id, { offset }, { tx })).toBe(offset)
  } finally {
    await tx.query('rollback')
  }
})

it.for([[[1]], [[]]])(
  'the clean-up forgets a resend once it is over, and not before (dead: %j)',
  async ([dead]) => {
    const { platform, webhooks, id, pause } = await start(3, {}, dead)
    const savedAfterScan = async (): Promise<unknown> => {
      await platform.sql(`update millrace.scans set due_at = now() where name = 'deliveries'`)
      const { db } = platform.quietStore
      await platform.sql(`update millrace.scans set due_at = 'infinity' where name <> 'deliveries'`)
      const [scans] = await runQuery<{ due: boolean }>(db, sql`select ${scansAreDue(db)} as due`)
      if (scans!.due) await platform.sql('select millrace.continue_scans(100)')
      const [saved] = await platform.sql(`select count(*)::int as rows, count(delivery)::int as deliveries,
      (select count(resend)::int from millrace.webhooks) as resends from millrace.saved_deliveries`)
      return saved
    }
    await platform.sql(
      `insert into millrace.scans (name, due_at) values ('deliveries', now()) on conflict do nothing`,
    )
    await pause()
    await webhooks.seek(id, { offset: 0 })
    expect(await savedAfterScan()).toMatchObject({ deliveries: dead!.length, resends: 1 })
    await webhooks.resume(id)
    await platform.advance(10_000)
    expect(await savedAfterScan()).toEqual({ rows: 0, deliveries: 0, resends: 0 })
  },
)

it('a second webhook backfills with the same ids, and delays no new event', async () => {
  const { platform, webhooks, id, publish } = await start(30, { rateLimit: 2 })
  const { stream, tenant, url, types, filter } = await webhooks.get(id)
  const copy = await webhooks.create(orAllTenants({ stream, tenant, url, types, filter, rateLimit: 2 }))
  await webhooks.seek(copy.id, { time: new Date(0) })
  await publish(30)
  await platform.advance(1_000)
  expect(dataOf(platform.endpoints.arrivals)).toContain(30)
  expect((await webhooks.get(copy.id)).resend).toMatchObject({ total: 30 })
  await platform.advance(20_000)
  expect((await webhooks.get(copy.id)).resend).toBeNull()
  const ids = platform.endpoints.arrivals.map(({ headers }) => headers['webhook-id'])
  expect([ids.length, new Set(ids).size]).toEqual([62, 31])
})
