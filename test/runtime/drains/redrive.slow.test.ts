import { expect, it } from 'vitest'
import type { RedriveProgress } from '../../../src/base/api/redrive.ts'
import { dataOf, expectEachOnce, numbered, usePlatform } from '../edge/support/use-platform.ts'
import { serverlessWays, swappedWays, withQueue } from '../edge/support/ways.ts'

const start = usePlatform()
const count = 120

/** Gives each event a row in `deliveries`, as if the webhook had read them all. */
const store = (state: string): string => `
  with w as (update millrace.webhooks set "offset" = millrace.last_offset() returning id)
  insert into millrace.deliveries (webhook_id, "offset", unit, state, due_at, updated_at)
    select w.id, e."offset", e.key, ${state}, case when ${state} = 'retrying' then '2999-01-01'::timestamptz end, '2020-01-01'
    from w, millrace.events e where e.type = 'made'`
const events = numbered(count, (n) => ({ type: 'made', key: `k${n % 4}` }))

it.for([...serverlessWays, ...swappedWays])(
  'W1: a redrive stays within the limits of %s',
  async ([, way]) => {
    const platform = await start(way)
    const { id } = await platform.webhook('customer')
    await platform.quietStore.stream('orders').publishMany(events)
    await platform.sql(store(`'dead'`))
    const path = `/v1/webhooks/${id}/redrive`
    const { until } = await platform.call<RedriveProgress>('POST', path, { limit: count / 2 })
    expect(await platform.call('POST', path, { limit: count / 2, until })).toMatchObject({ remaining: 0 })
    await platform.untilArrived(count, 600_000)
    await platform.advance(5_000)
    expectEachOnce(platform.endpoints.arrivals, count)
  },
)

it('W3: blocked keys stay in order from one drain to the next', async () => {
  const platform = await start(withQueue)
  const { id } = await platform.webhook('customer')
  await platform.quietStore.stream('orders').publishMany(events)
  await platform.sql(store(`case when e.data::text::integer < 4 then 'retrying' else 'blocked' end`))
  await platform.store.webhooks.retryAll(id)
  await platform.untilArrived(count)
  await platform.advance(5_000)
  const byKey = (data: number[]): number[] => data.toSorted((a, b) => (a % 4) - (b % 4))
  expect(byKey(dataOf(platform.endpoints.arrivals))).toEqual(byKey(dataOf(events)))
})
