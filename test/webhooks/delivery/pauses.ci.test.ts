import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { beginPause } from './support/begin-pause.ts'
import { drivenWays } from './support/driven-ways.ts'

const second = 1_000
const startPlatform = usePlatform()

/** A webhook in a pause, and two events that wait for its end. */
async function paused(way: PlatformOptions, tenant: string | undefined) {
  const platform = await startPlatform(way)
  const { id } = await platform.webhook('shop', { tenant })
  await beginPause(platform, tenant)
  await platform.publish([1, 2].map((data) => ({ data, key: `k${data}`, tenant })))
  await platform.advance(second)
  const [row] = await platform.sql(`
    select saturated, extract(epoch from slowed_until - now())::float8 * 1000 as ms, lease_version::integer as version,
      (select min("offset")::integer from millrace.deliveries) as refused, millrace.last_offset()::integer as last
    from millrace.webhooks`)
  expect(row.ms).toBeGreaterThan(20 * second)
  return { ...row, platform, id, tenant, webhooks: platform.store.webhooks, endsAt: platform.now + row.ms }
}
type Paused = Awaited<ReturnType<typeof paused>>

async function expectArrivalAt({ platform }: Paused, at: number): Promise<void> {
  await platform.advance(at + 2 * second - platform.now)
  const arrival = platform.endpoints.arrivals.find(({ data }) => data === 1)
  expect(arrival?.begun).toBeGreaterThan(at - second)
}

const setDueAt = (value: string) => (one: Paused) =>
  one.platform.sql(
    `update millrace.webhooks set due_at = ${value}, saturated = false returning millrace.wake_webhook(id)`,
  )

const calls: [string, (one: Paused) => Promise<unknown>][] = [
  [
    'an erasure of another event',
    ({ platform, id, last }) =>
      platform.sql(
        `select millrace.forget_deliveries_to(millrace.ensure_stream('orders'), array[${last}], array['${id}'])`,
      ),
  ],
  ['giveUp', ({ webhooks, id, refused }) => webhooks.giveUp(id, refused)],
  ['retry', ({ webhooks, id, refused }) => webhooks.retry(id, refused)],
  ['recover', ({ webhooks, id }) => webhooks.recover(id)],
  ['retryAll', ({ webhooks, id }) => webhooks.retryAll(id)],
  ['a seek', ({ webhooks, id }) => webhooks.seek(id, { offset: 0 })],
  ['a new schedule', ({ webhooks, id }) => webhooks.update(id, { scheduleMs: [0, second] })],
  ['any statement that clears the due time', setDueAt('null')],
  ['any statement that postpones the due time', setDueAt(`now() + interval '1 hour'`)],
]

describeInTurns(drivenWays, 'a pause, with %s', ([, way, tenant], it) => {
  it.for(calls)('W19: ends on time, and costs no claim before, after %s', async ([, call]) => {
    const one = await paused(way, tenant)
    const { platform, endsAt } = one
    const version = () => platform.sql('select lease_version from millrace.webhooks')
    await call(one)
    const before = await version()
    await platform.publish([{ data: 3, key: 'k3', tenant }])
    await platform.advance(5 * second)
    const statements = platform.statements.length
    await platform.advance(endsAt - 2 * second - platform.now)
    expect(await version()).toEqual(before)
    expect(platform.statements.length - statements).toBeLessThanOrEqual(4)
    await expectArrivalAt(one, endsAt)
  })

  it('W19: is not stored as saturated', async () => {
    expect((await paused(way, tenant)).saturated).toBe(false)
  })

  it.inEveryWay('W19: that 0.7.0 has prolonged ends after the migration', async () => {
    const one = await paused(way, tenant)
    const { platform, endsAt } = one
    await platform.sql(`
      begin;
      set local session_replication_role = replica;
      update millrace.webhooks set saturated = true, due_at = now() + interval '1 hour';
      update millrace.backlog set due_at = (select due_at from millrace.webhooks);
      commit`)
    await platform.advance(endsAt + 10 * second - platform.now)
    expect(platform.endpoints.arrivals.filter(({ data }) => data === 1)).toEqual([])
    const migration = readFileSync(
      new URL('../../../drizzle/0086_endpoints_pauses_and_takeovers.sql', import.meta.url),
      'utf8',
    )
    await platform.sql(/^UPDATE "millrace"."routed_streams".*/m.exec(migration)![0])
    const migratedAt = platform.now
    if (way.forwarders === undefined) await platform.cron()
    else platform.serve()
    await expectArrivalAt(one, migratedAt)
  })
})

it('W19: a webhook counts as stalled once it outlasts its pause, and not before', async () => {
  // without a queue or a cron, nothing delivers at the end of the pause
  const { platform, id, last, endsAt } = await paused({ waitUntilMs: 15 * second }, undefined)
  const stalled = () =>
    platform.sql(`select o_id as id from millrace.stalled_webhooks(now() - interval '10 seconds', 100)
      union select o_id from millrace.stalled_among(array['${id}'], now() - interval '10 seconds')`)
  await platform.sql(
    `select millrace.forget_deliveries_to(millrace.ensure_stream('orders'), array[${last}], '{}')`,
  )
  await platform.advance(endsAt + 5 * second - platform.now)
  expect(await stalled()).toEqual([])
  await platform.advance(10 * second)
  expect(await stalled()).toEqual([{ id }])
})

it('W19: an erasure after the end of a pause that 0.7.0 has stored holds nothing back', async () => {
  const one = await paused({ waitUntilMs: 15 * second }, undefined)
  const { platform, last, endsAt } = one
  await platform.sql('update millrace.webhooks set saturated = true')
  await platform.advance(endsAt + 5 * second - platform.now)
  await platform.sql(
    `select millrace.forget_deliveries_to(millrace.ensure_stream('orders'), array[${last}], '{}')`,
  )
  const erasedAt = platform.now
  await platform.cron()
  await expectArrivalAt(one, erasedAt)
})
