import { expect, it } from 'vitest'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { drivenWays } from './support/driven-ways.ts'

const second = 1_000
const minute = 60 * second
const startPlatform = usePlatform()

/** Each attempt, oldest first, as its event's data and its status. A `!` stands for `afterTakeover`. */
async function logOf(platform: DrivenPlatform, id: string): Promise<string[]> {
  const events = await platform.sql('select "offset"::integer, data from millrace.events')
  const dataAt = new Map(events.map(({ offset, data }) => [offset, data]))
  const { attempts } = await platform.store.webhooks.attempts(id, { limit: 100 })
  return attempts
    .map(({ offset, status, afterTakeover }) => `${dataAt.get(offset)}: ${status}${afterTakeover ? '!' : ''}`)
    .toReversed()
}

async function killSenderOf(platform: DrivenPlatform, arrival: number): Promise<void> {
  await platform.untilArrived(arrival + 1)
  platform.senderOf(arrival).kill()
}

const warningsOf = ({ logs }: DrivenPlatform) =>
  logs.filter(({ message }) => message.includes('lost its lease'))

describeInTurns(drivenWays, 'the log of attempts, with %s', ([, usual, tenant], it) => {
  const way = { ...usual, cronMs: usual.forwarders === undefined ? minute : undefined }

  it('W1: marks the success that repeats a request of a lost worker, and no other', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant })
    await platform.publish([{ data: 0, tenant }])
    await platform.advance(5 * second)
    await platform.publish([{ data: 1, tenant }])
    await killSenderOf(platform, 1)
    await platform.advance(2 * minute)
    await platform.publish([{ data: 2, tenant }])
    await platform.advance(5 * second)
    const { attempts } = await platform.store.webhooks.attempts(id)
    await platform.store.webhooks.retry(id, attempts[1]!.offset)
    await platform.advance(5 * second)
    expect(platform.endpoints.arrivals.map(({ data }) => data)).toEqual([0, 1, 1, 2, 1])
    expect(await logOf(platform, id)).toEqual(['0: 200', '1: 200!', '2: 200', '1: 200'])
    expect(attempts[0]).not.toHaveProperty('afterTakeover')
    expect(warningsOf(platform)).toMatchObject([{ level: 'warn', facts: { webhookId: id } }])
  })

  it('W1: marks a retry that was due and the event behind it, but no retry that had to wait', async () => {
    const platform = await startPlatform(way)
    const { id } = await platform.webhook('shop', { tenant, scheduleMs: [0, 5 * minute, 5 * minute] })
    platform.endpoints.answer = () => ({ status: 500 })
    await platform.publish([0, 1].map((data) => ({ data, key: 'a', tenant })))
    await platform.advance(3 * minute)
    await platform.publish([{ data: 2, key: 'b', tenant }])
    await platform.advance(minute + 50 * second)
    await killSenderOf(platform, 2)
    await platform.advance(2 * minute)
    platform.endpoints.answer = () => ({})
    await platform.advance(6 * minute)
    expect((await logOf(platform, id)).toSorted()).toEqual([
      '0: 200',
      '0: 500',
      '0: 500!',
      '1: 200!',
      '2: 200',
      '2: 500',
    ])
  })
})

it("W1: doesn't mark an event that was published after the lost worker's lease", async () => {
  const platform = await startPlatform()
  const { id } = await platform.webhook('shop', { ordering: 'stream' })
  await platform.publish([{ data: 0 }])
  await killSenderOf(platform, 0)
  await platform.advance(5 * minute)
  await platform.publish([{ data: 1 }])
  await platform.advance(5 * second)
  expect(await logOf(platform, id)).toEqual(['0: 200!', '1: 200'])
})

it("W1: doesn't mark the part of a backlog that the lost worker can't have read", async () => {
  const platform = await startPlatform({ forwarders: 1 })
  const { id } = await platform.webhook('shop')
  await platform.publish(numbered(1_000))
  await platform.publish(numbered(50, (n) => ({ data: 1_000 + n })))
  await killSenderOf(platform, 0)
  await platform.advance(minute)
  expect(await logOf(platform, id)).toEqual(expect.arrayContaining(['1023: 200!', '1024: 200']))
})

it('W5: a worker warns once of all the leases that it has lost, and so does the one that takes over', async () => {
  const platform = await startPlatform({ forwarders: 1 })
  for (const name of ['a', 'b', 'c']) await platform.webhook(name)
  await platform.publish([{ data: 0 }])
  await platform.untilArrived(3)
  platform.senderOf(0).freeze(minute)
  platform.serve()
  await platform.advance(50 * second)
  expect(platform.endpoints.arrivals).toHaveLength(6)
  expect(warningsOf(platform)).toHaveLength(1)
  await platform.advance(20 * second)
  expect(warningsOf(platform)).toHaveLength(2)
})

it('W5: a seek ends a lease without a warning', async () => {
  const platform = await startPlatform({ forwarders: 1 })
  const { id } = await platform.webhook('shop')
  await platform.publish([{ data: 0 }])
  await platform.untilArrived(1)
  await platform.store.webhooks.seek(id, { offset: 0 })
  await platform.advance(minute)
  expect(warningsOf(platform)).toEqual([])
})
