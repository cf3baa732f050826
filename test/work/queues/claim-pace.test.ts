import { inArray } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWaker } from '../../../src/base/ports/waker.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { ClaimPace } from '../../../src/work/queues/work/claim-pace.ts'
import { resolveOptions } from '../../../src/work/queues/work/options.ts'
import { runWorker } from '../../../src/work/queues/work/work-queue.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { spyOn } from './spied-db.ts'
import { openDb, type OpenDb } from './support.ts'

let open: OpenDb
beforeAll(async () => void (open = await openDb()))
afterAll(() => open.close())

/** A worker whose clock stands still, and that no send wakes. @param arrivals how many messages come before each claim */
function work(
  queue: string,
  arrivals: number[],
  { hasKeys = false, isListening = false, wakesDuringClaims = 0, busyMs = 0 } = {},
) {
  const clock = createDrivenClock()
  const ports = { ...createSystemPorts(), clock }
  const spied = spyOn(open.db)
  const [waker, stopping] = [createWaker({ ports }), new AbortController()]
  const handled: number[] = []
  async function inTurn<T>(claim: () => Promise<T>): Promise<T> {
    const messages = Array.from({ length: arrivals.shift() ?? 0 }, () => ({
      dataText: '1',
      key: hasKeys ? crypto.randomUUID() : undefined,
    }))
    if (messages.length > 0) await sendMessages(open.db, queue, messages)
    const claiming = claim()
    if (wakesDuringClaims-- > 0) waker.wake()
    return claiming
  }
  const usual = resolveOptions({ ports, concurrency: 10, prefetch: 10, pollMs: null })
  const options = { ...usual, inTurn, pace: new ClaimPace(), isListening: () => isListening }
  function handler({ id }: { id: number }): void {
    handled.push(id)
    if (busyMs > 0) void clock.advance(busyMs)
  }
  const ended = runWorker({ db: spied.db, queue, handler, options, stopping }, waker)
  const stop = (): Promise<void> => (stopping.abort(), ended)
  onTestFinished(stop)
  const claimed = (count: number): Promise<void> => spied.waitForCalls('claim_messages', count)
  return { clock, waker, handled, stop, claimed, arrivals }
}

it('N6: claims of a stream are 10 ms apart, and its last messages need no wake', async () => {
  const { clock, handled, claimed, arrivals } = work('stream', [1, 1, 1, 5, 2])
  await claimed(3)
  await clock.advance(9)
  expect([handled.length, arrivals]).toEqual([3, [5, 2]])
  await clock.advance(1)
  await claimed(4)
  expect([handled.length, arrivals]).toEqual([8, [2]])
  await clock.advance(10)
  // two weren't worth the pause, so the next claim follows at once
  await claimed(6)
  expect(handled).toHaveLength(10)
})

it('lone messages never wait, however quickly they follow each other', async () => {
  const { waker, handled, claimed } = work('lone', [1, 0, 1, 0, 1, 0, 1, 0, 1, 0])
  for (let claims = 2; claims <= 10; claims += 2) await claimed(claims).then(waker.wake)
  expect(handled).toHaveLength(5)
})

it('a worker that listens claims once for each wake, without a pause', async () => {
  const { clock, waker, handled, claimed, arrivals } = work('woken', [4, 4, 4, 4, 4], { isListening: true })
  for (let claims = 1; claims <= 5; claims++) {
    await claimed(claims)
    await clock.advance(0)
    expect([handled.length, arrivals.length]).toEqual([4 * claims, 5 - claims])
    waker.wake()
  }
})

it('N6: a wake during a claim brings another claim', async () => {
  const { handled, claimed } = work('overtaken', [1, 1], { isListening: true, wakesDuringClaims: 1 })
  await claimed(2)
  expect(handled).toHaveLength(2)
})

it('N6: a worker that listens comes back without a wake for a message that it had to skip', async () => {
  const { clock, waker, handled, claimed } = work('skipped', [], { isListening: true })
  await claimed(1)
  await sendMessages(open.db, 'skipped', [{ dataText: '1' }, { dataText: '2' }])
  const holder = await open.pool.connect()
  onTestFinished(() => holder.release())
  await holder.query('begin')
  await holder.query('select from millrace.messages order by id desc limit 1 for update')
  waker.wake()
  await claimed(2)
  await holder.query('rollback')
  await clock.advance(50)
  await claimed(3)
  expect(handled).toHaveLength(2)
})

it('N6: a handler that blocks the process does not put off the claim for a delayed message', async () => {
  await sendMessages(open.db, 'blocked', [{ dataText: '1', delayMs: 3_600_000 }])
  // the lease ends after the delay
  await sendMessages(open.db, 'blocked', [{ dataText: '2', leaseMs: 86_400_000 }])
  const { clock, handled, claimed } = work('blocked', [], { isListening: true, busyMs: 3_000_000 })
  await claimed(1)
  expect(handled).toHaveLength(1)
  await clock.advance(600_000)
  await claimed(2)
})

it('a backlog is claimed without a pause', async () => {
  const { handled } = work('backlog', [200])
  await expect.poll(() => handled.length).toBe(200)
})

it('messages with keys are claimed without a pause', async () => {
  const { handled } = work('keyed', [3, 3, 3, 3, 3], { hasKeys: true })
  await expect.poll(() => handled.length).toBe(15)
})

it('a worker that stops during a pause saves its results and claims no more', async () => {
  const { handled, claimed, stop, arrivals } = work('stopped', [1, 1, 1, 5])
  await claimed(3)
  await stop()
  expect([handled.length, arrivals]).toEqual([3, [5]])
  const { messages } = open.db.tables
  expect(await open.db.drizzle.$count(messages, inArray(messages.id, handled))).toBe(0)
})
