import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { checkOut } from '../../upgrade/old-databases/support/releases.ts'
import { beginPause } from './support/begin-pause.ts'

const second = 1_000
const minute = 60 * second
const startPlatform = usePlatform()

it('W18: while 1,000 keys fail, a new event still finds the endpoint back', async () => {
  const platform = await startPlatform({ forwarders: 1 })
  const { id } = await platform.webhook('shop', { tenant: 'acme' })
  const { endpoints } = platform
  endpoints.answer = () => ({ status: 530, afterMs: 0 })
  await platform.publish(numbered(1_000, (n) => ({ key: `k${n}`, tenant: 'acme' })))
  await platform.advance(minute)
  const before = endpoints.arrivals.length
  await platform.publish([{ data: 1_000, key: 'new', tenant: 'acme' }])
  await platform.advance(minute)
  // at once, and after five seconds
  expect(endpoints.arrivals).toHaveLength(before + 2)
  endpoints.answer = () => ({ afterMs: 0 })
  await platform.publish([{ data: 1_001, key: 'new', tenant: 'acme' }])
  await platform.advance(3 * second)
  expect(await platform.store.webhooks.get(id)).toMatchObject({ retrying: 0, unread: 0 })
})

it('W18: once 1,000 events wait, a dead endpoint gets one early try a second, however many keys are busy', async () => {
  const platform = await startPlatform({ forwarders: 1 })
  await platform.webhook('shop', { tenant: 'acme' })
  const { endpoints } = platform
  const publish = (count) => platform.publish(numbered(count, (n) => ({ key: `k${n % 20}`, tenant: 'acme' })))
  endpoints.answer = () => ({ status: 530, afterMs: 0 })
  await publish(1_000)
  await platform.advance(minute)
  const before = endpoints.arrivals.length
  for (let n = 0; n < 20; n++) {
    await publish(20)
    await platform.advance(500)
  }
  expect(endpoints.arrivals.length - before).toBeLessThanOrEqual(11)
  endpoints.answer = () => ({ afterMs: 0 })
  await publish(1)
  await platform.advance(5 * second)
  expect(endpoints.arrivals.filter(({ status }) => status === 200)).toHaveLength(1_401)
})

describe('a forwarder of 0.6.0', () => {
  let release
  beforeAll(() => void (release = checkOut(9)), 900_000)
  afterAll(() => release.remove())

  async function startBoth(input) {
    const earlierDelivery = await import(`${release.folder}/src/runtime/node/start-delivery.ts`)
    const platform = await startPlatform({})
    const { id } = await platform.webhook('shop', input)
    const today = platform.serve()
    const deployEarlier = () => {
      today.end()
      platform.serve(undefined, earlierDelivery)
    }
    return { platform, id, deployEarlier }
  }

  it.for(['key', 'stream'])(
    'W18: makes an early try in %s order, and uses up no attempt',
    async (ordering) => {
      const { platform, id, deployEarlier } = await startBoth({ ordering })
      const { endpoints, quietStore } = platform
      const publish = (data) => quietStore.stream('orders').publish({ type: 'made', key: 'a', data })
      const head = async () => ({
        ...(await quietStore.webhooks.deliveries(id)).deliveries.at(-1).trouble,
        nextRequestAt: null,
        // 0.6.0 has other words for a 530
        error: null,
      })
      endpoints.answer = () => ({ status: 530 })
      await publish(0)
      await platform.advance(10 * second)
      const before = await head()
      deployEarlier()
      await publish(1)
      await platform.advance(minute)
      expect([endpoints.arrivals.length, await head()]).toEqual([3, before])
      const claims = () => platform.statements.filter((text) => text.includes('claim_webhooks')).length
      const claimsBefore = claims()
      await platform.advance(minute)
      expect(claims()).toBe(claimsBefore)
      endpoints.answer = () => ({})
      await platform.advance(4 * minute)
      expect(endpoints.arrivals.slice(3).map(({ data }) => data)).toEqual([0, 1])
    },
  )

  it('W19: keeps to a pause that an endpoint has asked for', async () => {
    const { platform, deployEarlier } = await startBoth({})
    const { endpoints, quietStore } = platform
    const publish = (data) => quietStore.stream('orders').publish({ type: 'made', data })
    await beginPause(platform, undefined)
    const { length } = endpoints.arrivals
    deployEarlier()
    await publish(1)
    await platform.advance(26 * second)
    expect(endpoints.arrivals).toHaveLength(length)
    await platform.advance(4 * second)
    expect(endpoints.arrivals).toHaveLength(length + 1)
  })
})
