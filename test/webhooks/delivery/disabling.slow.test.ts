import { expect, expectTypeOf, it } from 'vitest'
import { days, defineApp, hours, type App } from '../../../src/app/entries/node-app.ts'
import type { DrivenPlatform, PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startedApps, withObjects } from '../../runtime/edge/support/ways.ts'
import { extent } from '../../support/extent.ts'

const start = usePlatform()

let told: unknown[]

function declare(app: App): void {
  app.job('tell', { on: app.alerts.on('webhook.disabled') }, ({ event, data }) => {
    told.push([event.tenant, data.reason])
  })
}

/** Moves the beginning of all failures back. */
function age(platform: DrivenPlatform, ms: number): Promise<unknown> {
  const back = `interval '${ms} milliseconds'`
  return platform.sql(
    `update millrace.webhooks set failing_since = failing_since - ${back}, disable_after = disable_after - ${back}`,
  )
}

async function open(way: PlatformOptions, status: number): Promise<DrivenPlatform> {
  told = []
  const platform = await start({ ...way, app: declare })
  await platform.advance(1_000)
  await platform.call('GET', '/v1/webhooks')
  platform.endpoints.answer = () => ({ status })
  return platform
}

const quick = { tenant: 'acme', maxAttempts: 2, scheduleMs: [0, 10_000] }

async function publish(platform: DrivenPlatform, forMs: number): Promise<void> {
  await platform.publish([{ data: 0, tenant: 'acme' }])
  await platform.advance(forMs)
}

const ways: [string, PlatformOptions][] = [
  ['started apps', startedApps],
  ['drains', withObjects],
]

it.for(extent(ways.slice(0, 1), ways))(
  'W17: in %s, a quiet endpoint is only disabled when an event has used all its attempts, and a job is told',
  async ([, way]) => {
    const platform = await open(way, 503)
    const { id } = await platform.webhook('shop', quick)
    await publish(platform, 15_000)
    await age(platform, days(6))
    await publish(platform, 5_000)
    expect(await platform.store.webhooks.get(id)).toMatchObject({ state: 'active', retrying: 1 })
    await platform.advance(10_000)
    expect(await platform.store.webhooks.get(id)).toMatchObject({ state: 'disabled', dead: 2 })
    expect(told).toEqual([['acme', 'every attempt has failed for 5 days']])
  },
)

it.for(ways)('W17: in %s, an event that retention deletes has had its last attempt', async ([, way]) => {
  const platform = await open(way.queue ? { ...way, cronMs: hours(1) } : way, 503)
  const slow = { tenant: 'acme', maxAttempts: 4, scheduleMs: [0, hours(0.2), hours(4), days(1)] }
  const ids: string[] = []
  // the last request to the second one comes before its time is up, so it may have recovered
  for (const disableAfterMs of [hours(0.1), hours(2), null])
    ids.push((await platform.webhook(`after${disableAfterMs}`, { ...slow, disableAfterMs })).id)
  await platform.store.stream('orders').configure({ ageMs: hours(1), keepUnread: false })
  await publish(platform, hours(4.5))
  expect(platform.endpoints.arrivals).toHaveLength(6)
  expect(await Promise.all(ids.map((id) => platform.store.webhooks.get(id)))).toMatchObject(
    ['disabled', 'active', 'active'].map((state) => ({ state, dead: 1 })),
  )
  expect(told).toEqual([['acme', 'every attempt has failed for 6 minutes']])
})

it('W17: disableAfterMs sets the time, also of a webhook that is failing already', async () => {
  const platform = await open(withObjects, 503)
  const times = { hour: hours(1), week: days(7), never: null, changed: null }
  const ids: string[] = []
  for (const [name, disableAfterMs] of Object.entries(times))
    ids.push((await platform.webhook(name, { ...quick, maxAttempts: 1, disableAfterMs })).id)
  await publish(platform, 5_000)
  await age(platform, days(6))
  const { failingSince } = await platform.store.webhooks.get(ids[3]!)
  const changed = await platform.store.webhooks.update(ids[3]!, { disableAfterMs: hours(36) })
  expect(changed).toMatchObject({ failingSince })
  await publish(platform, 5_000)
  const reasons = await Promise.all(
    ids.map(async (id) => (await platform.store.webhooks.get(id)).stateReason),
  )
  expect(reasons).toEqual([
    'every attempt has failed for 1 hour',
    null,
    null,
    'every attempt has failed for 36 hours',
  ])
})

it('W17: with null, a 410 is a failure like any other', async () => {
  const platform = await open(withObjects, 410)
  const { id } = await platform.webhook('never', { ...quick, disableAfterMs: null })
  await platform.webhook('week', { ...quick, disableAfterMs: days(7) })
  await publish(platform, 15_000)
  expect(platform.endpoints.at('never')).toHaveLength(2)
  expect(await platform.store.webhooks.get(id)).toMatchObject({ state: 'active', dead: 1 })
  expect(told).toEqual([['acme', 'answered 410 Gone']])
})

it('selects alerts from the stream that has them, and without a type those of jobs', () => {
  const app = defineApp()
  const [jobs, webhooks] = ['millrace.jobs', 'millrace.webhooks']
  expect(app.alerts.on()).toEqual({ stream: jobs, types: [] })
  expect(app.alerts.on('*')).toEqual({ stream: jobs, types: ['*'] })
  expect(app.alerts.on('webhook.*')).toEqual({ stream: webhooks, types: ['webhook.*'] })
  expect(() => app.alerts.on('webhook.exhausted', 'job.failed')).toThrow('use a list')
  const on = [app.alerts.on('webhook.exhausted'), app.alerts.on('job.failed')]
  app.job('both', { on }, ({ event }) => {
    expectTypeOf(event.type).toEqualTypeOf<'job.failed' | 'webhook.exhausted'>()
    if (event.type === 'webhook.exhausted') expectTypeOf(event.data.attempts).toEqualTypeOf<number>()
  })
  app.job('all', { on: app.alerts.on() }, ({ data }) => expectTypeOf(data.job).toEqualTypeOf<string>())
  // @ts-expect-error there is no such alert
  expect(() => app.alerts.on('webhook.gone')).toThrow('webhook.gone')
})
