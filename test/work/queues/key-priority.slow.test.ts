import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { QueueChange } from '../../../src/base/api/queue.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import type { QueueHandle } from '../../../src/work/queues/queue-handle.ts'
import { ackMessages } from '../../../src/work/queues/settle-messages.ts'
import { sweepQueues } from '../../../src/work/queues/sweep-queues.ts'
import type { ClaimedMessage } from '../../../src/work/queues/message.ts'
import { stopAutovacuum } from '../../postgres/db/support/statistics.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { installed, installsOf, startEventApp, ways } from '../jobs/support/event-app.ts'
import { extent } from '../../support/extent.ts'
import { readsOf } from '../../support/reads-of.ts'
import { openDb, passTime, type OpenDb } from './support.ts'

const hour = 3_600_000
type Queue = QueueHandle<string>

let open: OpenDb
let store: Millrace
let count = 0
beforeAll(async () => {
  open = await openDb()
  // Autovacuum's ANALYZE holds a snapshot, and the VACUUM in the test of costs would then keep the dead index entries.
  await open.pool.query(stopAutovacuum)
  store = createMillrace({ db: open.db })
})
afterAll(async () => {
  await store.close()
  await open.close()
})

async function fresh(limits: QueueChange): Promise<Queue> {
  const queue = store.queue<string>(`urgent-${++count}`)
  await queue.configure(limits)
  return queue
}

const send = (queue: Queue, priority: number, times = 1) =>
  queue.sendMany(Array.from({ length: times }, () => ({ data: 'x', key: 'a', priority })))

/** Claims until nothing more can start. */
async function claimAll({ name }: Queue, limit = 10, db: Db = open.db): Promise<ClaimedMessage[]> {
  const claimed: ClaimedMessage[] = []
  for (;;) {
    const { messages, nextDueMs } = await claimMessages(db, name, { limit, leaseMs: 24 * hour })
    claimed.push(...messages)
    if (nextDueMs !== 0) return claimed
  }
}

/** Finishes the messages that are running, and lets an hour pass, until so many others have started. */
async function nextStarts(queue: Queue, running: ClaimedMessage[], starts: number, limit?: number) {
  const started: ClaimedMessage[] = []
  for (let round = 0; started.length < starts && round < 2 * starts; round++) {
    await ackMessages(open.db, queue.name, running.splice(0))
    await passTime(open, queue.name, hour)
    running.push(...(await claimAll(queue, limit)))
    started.push(...running)
  }
  return started.slice(0, starts)
}

const prioritiesOf = (messages: ClaimedMessage[]): number[] => messages.map(({ priority }) => priority)

const hourly = { starts: 2, perMs: hour }
const unordered: QueueChange[] = [
  { keyOrder: false },
  { keyConcurrency: 2 },
  { keyOrder: false, keyRateLimit: hourly },
  { keyConcurrency: 100, keyRateLimit: hourly },
  { keyOrder: false, keyRateLimit: 0.001 },
  { keyConcurrency: 100, keyRateLimit: 0.001 },
]

describe.each(unordered)('with %j', (limits) => {
  it.each([1, 10])('Q12: urgent messages pass the backlog of their key, in claims of %i', async (limit) => {
    const queue = await fresh(limits)
    await send(queue, 0, 300)
    const running = await claimAll(queue, limit)
    for (const priority of [1, 0, -1, 0, -2]) {
      await send(queue, priority, priority < 0 ? 3 : 1)
      running.push(...(await claimAll(queue, limit)))
    }
    expect(prioritiesOf(await nextStarts(queue, running, 8, limit))).toEqual([-2, -2, -2, -1, -1, -1, 0, 0])
  })
})

it('Q12: an urgent message passes those that came one by one, and are due with it', async () => {
  const queue = await fresh({ keyConcurrency: 100, keyRateLimit: hourly })
  for (let sent = 0; sent < 250; sent++) await send(queue, 0).then(() => claimAll(queue, 1))
  await send(queue, -1)
  await claimAll(queue, 1)
  expect(prioritiesOf(await nextStarts(queue, [], 1, 1))).toEqual([-1])
})

it('Q7: a backlog follows the rate of its key while earlier messages run, and all start when the rate is removed', async () => {
  const queue = await fresh({ keyConcurrency: 100, keyRateLimit: 0.001 })
  await send(queue, 0, 20)
  for (let starts = 0; starts < 5; starts++) {
    expect(await claimAll(queue, 1 + (starts % 2))).toHaveLength(1)
    await passTime(open, queue.name, hour)
  }
  await queue.configure({ keyRateLimit: null })
  expect(await claimAll(queue)).toHaveLength(15)
})

it('Q1: a key with an order keeps it, whatever the priorities', async () => {
  const queue = await fresh({})
  for (const priority of [1, 0, -1]) await send(queue, priority)
  expect(prioritiesOf(await nextStarts(queue, [], 3))).toEqual([1, 0, -1])
})

it('Q12: a blocked message goes by its changed priority, and by age among equals', async () => {
  const queue = await fresh({ keyOrder: false })
  const ids = (await send(queue, 0, 6)).map(({ id }) => id)
  const running = await claimAll(queue)
  await queue.update(ids[1]!, { priority: 1 })
  await queue.update(ids[5]!, { priority: -1 })
  await queue.cancel([ids[2]!])
  const started = await nextStarts(queue, running, 4)
  expect(started.map(({ id }) => ids.indexOf(id))).toEqual([5, 3, 4, 1])
  expect(
    (await open.pool.query('select from millrace.blocked_priorities where id = any ($1)', [ids])).rows,
  ).toEqual([])
})

it('Q12: messages that were blocked while their key had an order still start, after urgent ones', async () => {
  const queue = await fresh({})
  await send(queue, 0, 4)
  const running = await claimAll(queue)
  await queue.configure({ keyConcurrency: 2 })
  await send(queue, -1, 3)
  running.push(...(await claimAll(queue)))
  expect(prioritiesOf(await nextStarts(queue, running, 5))).toEqual([-1, -1, 0, 0, 0])
})

it('a sweep forgets the priorities of messages that are no longer blocked', async () => {
  const queue = await fresh({ keyOrder: false })
  const ids = (await send(queue, 0, 5)).map(({ id }) => id)
  await claimAll(queue)
  const noted = async () =>
    (await open.pool.query('select from millrace.blocked_priorities where id = any ($1)', [ids])).rowCount
  await sweepQueues(open.db)
  expect(await noted()).toBe(4)
  await queue.configure({ keyOrder: true })
  await sweepQueues(open.db)
  expect(await noted()).toBe(0)
})

it.each([unordered[0]!, unordered[5]!])(
  'Q12: with %j, the next message costs the same behind any backlog',
  async (limits) => {
    const buffers: number[] = []
    for (const backlog of [100, extent(10_000, 100_000)]) {
      const queue = await fresh(limits)
      await send(queue, -1)
      for (let sent = 0; sent < backlog; sent += 1000) await send(queue, 5, Math.min(backlog, 1000))
      let running = await claimAll(queue)
      await send(queue, 0, 2)
      await claimAll(queue)
      // blocking has left empty pages in the index of ready messages
      await open.pool.query('vacuum millrace.messages')
      await nextStarts(queue, running, 1)
      const started: number[] = []
      const costs: number[] = []
      for (let round = 0; round < 6; round++) {
        await passTime(open, queue.name, hour)
        const reads = await readsOf(open.db, async (db) => {
          await ackMessages(db, queue.name, running)
          running = await claimAll(queue, 10, db)
        })
        started.push(...prioritiesOf(running))
        costs.push(reads.buffers)
      }
      expect(started).toEqual([0, 5, 5, 5, 5, 5])
      // The first round starts an urgent message. Of the others, any may have had to plan again, so the cheapest counts.
      buffers.push(Math.min(...costs.slice(1)))
    }
    expect(buffers[1]).toBeLessThan(2 * buffers[0]!)
  },
)

describe('a job', () => {
  const start = usePlatform()

  it.each(ways)('Q12: in %s, an urgent run is the next of its key', async (_name, way) => {
    const started: number[] = []
    const app = await startEventApp(start, way, (declaring) => {
      declaring.job(
        'sync',
        {
          ...{ on: installsOf(declaring).on('installed'), keyOrder: false },
          runOptions: ({ data }) => ({ key: data.org, priority: data.n === 99 ? -1 : 0 }),
        },
        ({ data }) => new Promise((resolve) => started.push(data.n) && setTimeout(resolve, 10_000)),
      )
    })
    await app.publish(...[1, 2, 3, 4].map((n) => installed(n)))
    await app.publish(installed(99))
    await app.platform.time.until(() => started.length === 3)
    expect(started).toEqual([1, 99, 2])
  })
})
