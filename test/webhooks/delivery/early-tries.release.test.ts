import { expect, it } from 'vitest'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'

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
