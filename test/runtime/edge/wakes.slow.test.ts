import { describe, expect, it } from 'vitest'
import { expectEachOnce, numbered, usePlatform } from './support/use-platform.ts'
import { withQueue } from './support/ways.ts'

const start = usePlatform()
const minute = 60_000

it.for([
  ['repeated', { copies: () => [0, 300] }],
  ['late', { copies: () => [20_000] }],
  ['batched', { batchMs: 1_000 }],
] as const)(
  'W1 Q2: with wakes that are %s, everything is sent once, and then the app rests',
  async ([, habit]) => {
    const platform = await start(withQueue)
    Object.assign(platform.queue, habit)
    await platform.webhook('customer')
    const jobs = await platform.target('jobs')
    await platform.publish(numbered(50))
    await jobs.sendMany(numbered(3, (n) => ({ delayMs: n * 10_000 })))
    await platform.advance(2 * minute)
    expectEachOnce(platform.endpoints.at('customer'), 50)
    expectEachOnce(platform.endpoints.at('jobs'), 3)
    expect([...platform.queue.waiting(), ...platform.running]).toEqual([])
  },
)

it('W1 Q2: the cron makes up for a lost wake and a lost timer', async () => {
  const platform = await start({ ...withQueue, cronMs: 10 * minute })
  platform.queue.copies = ({ all }) => (all ? [0] : [])
  await platform.webhook('customer')
  await (await platform.target('jobs')).send({ data: 1, delayMs: minute })
  await platform.advance(1_000)
  await platform.publish(numbered(1))
  await platform.advance(9 * minute)
  expect(platform.endpoints.arrivals).toEqual([])
  await platform.advance(minute)
  expectEachOnce(platform.endpoints.arrivals, 2)
})

it('the copies of a repeated timer die out', async () => {
  const platform = await start(withQueue)
  platform.queue.copies = ({ all }) => (all ? [0] : [0, 0, 0, 0])
  await platform.store.schedules.put('often', {
    target: { kind: 'queue', name: 'jobs' },
    data: 0,
    everyMs: minute,
  })
  await platform.advance(30_000)
  platform.queue.copies = () => [0]
  await platform.advance(20 * minute)
  expect(platform.queue.waiting()).toHaveLength(1)
})

it('a batch of early timers takes few subrequests, and each of them still starts a drain', async () => {
  const platform = await start({ ...withQueue, subrequests: 20 })
  platform.queue.batchMs = 100
  const now = platform.time.clock.date().getTime()
  for (let n = 1; n <= 25; n++) platform.queue.add({ timer: { at: now + n * minute, row: now + n * minute } })
  await platform.advance(26 * minute)
  expect(platform.excesses).toEqual([])
  expect(platform.statements).toHaveLength(25)
})

it('waits twice as long after each run that fails', async () => {
  const platform = await start(withQueue)
  platform.fault = () => 'refused'
  platform.store.deliver()
  await platform.advance(100_000)
  expect(platform.processes.slice(1).map(({ begun }) => Math.floor(begun / 1000))).toEqual([0, 10, 30, 70])
})

describe('beside a deployment of the last release', () => {
  it.for(['stream', 'timer', 'retry', 'all'] as const)(
    'its wake of the kind %s starts a drain',
    async (kind) => {
      const platform = await start(withQueue)
      await platform.webhook('customer')
      await platform.quietStore.stream('orders').publish({ type: 'made', data: 0 })
      const streams = await platform.sql<{ id: number }>(
        `select id from millrace.streams where name = 'orders'`,
      )
      const at = platform.time.clock.date().getTime()
      const wakes = {
        stream: { streamIds: streams.map(({ id }) => id) },
        timer: { timer: { at, row: at } },
        all: { all: true, timer: { at, row: 0 } },
        retry: { timer: { at, row: 0 }, failures: 2 },
      }
      platform.queue.add(wakes[kind])
      await platform.advance(1_000)
      expectEachOnce(platform.endpoints.arrivals, 1)
    },
  )
})
