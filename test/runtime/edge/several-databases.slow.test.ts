import { describe, expect, it } from 'vitest'
import { urlOf } from './support/driven-endpoints.ts'
import { publicUrl, type DrivenPlatform, type PlatformOptions } from './support/driven-platform.ts'
import { expectEachOnce, numbered, usePlatform } from './support/use-platform.ts'
import { withObjects, withQueue } from './support/ways.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'

const startPlatform = usePlatform(['home', 'eu', 'us'])

/** Each of the other databases has a tenant of its name. */
async function start(way: PlatformOptions): Promise<DrivenPlatform> {
  const platform = await startPlatform(way)
  for (const name of ['eu', 'us']) await platform.call('PUT', `/v1/tenants/${name}?database=${name}`)
  return platform
}

const hook = (platform: DrivenPlatform, tenant?: string) =>
  platform.call<{ id: string }>(
    'POST',
    '/v1/webhooks',
    orAllTenants({
      stream: 'orders',
      url: urlOf(tenant ?? 'all'),
      tenant,
    }),
  )
const publish = (platform: DrivenPlatform, tenant: string, count = 1) =>
  platform.call(
    'POST',
    '/v1/streams/orders/events',
    numbered(count, () => ({ type: 'made', tenant })),
  )

describe.for([
  ['a queue', withQueue],
  ['its own doorbell', { subrequests: 50, env: { MILLRACE_PUBLIC_URL: publicUrl } }],
  ['only waitUntil, on Node', {}],
] as const)('with %s', ([, way]) => {
  it('W1: a burst continues in the database that it was published to', async () => {
    const platform = await start(way)
    platform.queue.batchMs = 500
    for (const name of ['eu', 'us']) await hook(platform, name)
    for (const name of ['eu', 'us']) await publish(platform, name, 45)
    await platform.advance(30_000)
    for (const name of ['eu', 'us']) expectEachOnce(platform.endpoints.at(name), 45)
  })

  it('a shared webhook is created, paused and resumed in all databases without a cron', async () => {
    const platform = await start(way)
    const { id } = await hook(platform)
    const arrived: number[] = []
    for (const step of ['publish', 'pause', 'publish', 'resume']) {
      await platform.advance(1_000)
      if (step === 'publish') for (const name of ['eu', 'us']) await publish(platform, name)
      else await platform.call('POST', `/v1/webhooks/${id}/${step}`)
      await platform.advance(1_000)
      arrived.push(platform.endpoints.arrivals.length)
    }
    expect(platform.logs).toEqual([])
    expect(arrived).toEqual([2, 2, 2, 4])
  })
})

it.for([50, 20])(
  'cron runs work off a backlog in each database within %i subrequests',
  async (subrequests) => {
    const platform = await start({ ...withQueue, subrequests, cronMs: 60_000 })
    platform.queue.copies = () => []
    platform.endpoints.answer = () => ({ afterMs: 5_000 })
    for (const name of ['eu', 'us']) await hook(platform, name)
    for (const name of ['eu', 'us']) await publish(platform, name, 10)
    await platform.untilArrived(20)
    expect(platform.excesses).toEqual([])
  },
)

it('a cron run keeps its budget if the databases are silent', async () => {
  const platform = await startPlatform({ budgetMs: 5_000 })
  platform.fault = () => 'silent'
  await expect(platform.cron()).rejects.toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
})

it('in Durable Objects, a drain that is full polls less often, as with one database', async () => {
  const platform = await start({ ...withObjects, subrequests: 2_000 })
  for (let n = 0; n < 5; n++) await platform.webhook(`c${n}`, { tenant: `c${n}` })
  const events = numbered(150, (n) => ({ type: 'made', tenant: `c${n % 5}` }))
  await platform.call('POST', '/v1/streams/orders/events', events)
  await platform.untilArrived(1)
  await platform.advance(1_500)
  expect(platform.statements.filter((text) => text.includes('find_work'))).toHaveLength(1)
})
