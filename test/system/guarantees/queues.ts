import { expect, it } from 'vitest'
import { mostAtOnce } from '../../runtime/edge/support/driven-endpoints.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { dataOf, expectEachOnce, numbered } from '../../runtime/edge/support/use-platform.ts'

const minute = 60_000

export function testQueues(start: () => Promise<DrivenPlatform>): void {
  it('Q1: the messages of a key run one after the other, however many workers are woken', async () => {
    const platform = await start()
    const jobs = await platform.target('jobs')
    platform.endpoints.answer = () => ({ afterMs: 6_000 })
    for (const message of numbered(6)) await jobs.send({ ...message, key: 'same' })
    await platform.advance(40_000)
    expect(dataOf(platform.endpoints.arrivals)).toEqual([0, 1, 2, 3, 4, 5])
    expect(mostAtOnce(platform.endpoints.arrivals)).toBe(1)
  })

  it('Q1: a worker that thaws after its lease has ended cannot finish the message', async () => {
    const platform = await start()
    const jobs = await platform.target('jobs')
    platform.endpoints.answer = (_, attempt) => ({ status: attempt === 1 ? 200 : 500 })
    await jobs.send({ data: 0, backoff: { baseMs: 10 * minute, maxMs: 10 * minute } })
    await platform.untilArrived(1)
    platform.senderOf(0).freeze(40_000)
    await platform.advance(31_000)
    await jobs.send({ data: 1 })
    await platform.advance(30_000)
    expect(await jobs.peek('delayed')).toMatchObject([{ data: 0, attempts: 2 }])
  })

  it('Q1: a worker that was frozen during its claim does not start the message after its lease', async () => {
    const platform = await start()
    const jobs = await platform.target('jobs', 2_000)
    platform.fault = (statement, process) => {
      if (!statement.includes('claim_messages')) return
      process.freeze(35_000)
      platform.fault = () => undefined
    }
    await jobs.send({ data: 0 })
    await platform.advance(32_000)
    await jobs.send({ data: 1 })
    await platform.advance(10_000)
    expect(platform.processes.flatMap(({ failures }) => failures)).toHaveLength(1)
    expectEachOnce(platform.endpoints.arrivals, 2)
  })

  it('Q2: a message is retried until it succeeds, or becomes a dead letter that says why', async () => {
    const platform = await start()
    const jobs = await platform.target('jobs')
    platform.endpoints.answer = ({ data }, attempt) => ({ status: data === 0 && attempt === 2 ? 200 : 503 })
    await jobs.sendMany(numbered(2, () => ({ maxAttempts: 3 })))
    await platform.advance(3 * minute)
    expect(dataOf(platform.endpoints.arrivals).toSorted()).toEqual([0, 0, 1, 1, 1])
    expect(await jobs.deadLetters()).toMatchObject([
      { data: 1, reason: expect.stringContaining('answered 503') },
    ])
  })

  it('Q1 Q2: the message of a killed worker runs again, but not beside itself', async () => {
    const platform = await start()
    const jobs = await platform.target('jobs', 18_000)
    platform.endpoints.answer = () => ({ afterMs: 17_000 })
    await jobs.send({ data: 0 })
    await platform.untilArrived(1)
    platform.senderOf(0).kill()
    await platform.advance(2 * minute)
    expect(platform.endpoints.arrivals).toHaveLength(2)
    expect(mostAtOnce(platform.endpoints.arrivals)).toBe(1)
    expect(await jobs.stats()).toMatchObject({ ready: 0, delayed: 0, leased: 0, dead: 0 })
  })

  it('Q3: what a transaction writes is delivered if and only if it commits', async () => {
    const platform = await start()
    const { store, endpoints } = platform
    await platform.webhook('customer')
    const jobs = await platform.target('jobs')
    const write = (data: number, end: () => unknown): Promise<void> =>
      store.transaction(async (tx) => {
        await store.stream('orders').publish({ type: 'made', data }, { tx })
        await jobs.send({ data }, { tx })
        await platform.advance(minute + 1_000)
        expect(endpoints.arrivals).toEqual([])
        await end()
      })
    await expect(write(1, () => Promise.reject(new Error('rolled back')))).rejects.toThrow('rolled back')
    await write(0, () => {})
    // the wake after a commit is sent by the real clock
    await expect.poll(() => platform.advance(1_000).then(() => dataOf(endpoints.arrivals))).toEqual([0, 0])
  })

  it('Q4: a lock has one holder, and the fence grows even after a run has cleaned up', async () => {
    const platform = await start()
    const lock = platform.store.lock('report')
    const first = await lock.tryAcquire({ ttlMs: 90_000 })
    await platform.advance(89_000)
    expect(await lock.tryAcquire({ ttlMs: 1_000 })).toBeNull()
    platform.time.clock.moveDate(40 * 24 * 60 * minute)
    await platform.cron()
    expect(await platform.sql('select from millrace.locks')).toEqual([])
    expect((await lock.tryAcquire({ ttlMs: 1_000 }))!.fence).toBeGreaterThan(first!.fence)
    expect(await lock.release(first!)).toBe(false)
  })

  it('Q5: a schedule fires once for each due time, even if every wake comes twice', async () => {
    const platform = await start()
    await platform.target('jobs')
    platform.queue.copies = () => [0, 0]
    await platform.store.schedules.put('often', {
      target: { kind: 'queue', name: 'jobs' },
      data: 0,
      everyMs: 2 * minute,
    })
    await platform.advance(7.5 * minute)
    expect(platform.endpoints.arrivals.map(({ begun }) => Math.floor(begun / (2 * minute)))).toEqual([
      1, 2, 3,
    ])
  })

  it.for([-60, 60])(
    'Q6: a message is due by the clock of the database, if ours is off by %i minutes',
    async (off) => {
      const platform = await start()
      platform.aheadMs = off * minute
      const jobs = await platform.target('jobs')
      await jobs.send({ data: 0, delayMs: 119_000 })
      await platform.advance(118_999)
      expect(platform.endpoints.arrivals).toEqual([])
      await platform.advance(2_000)
      expectEachOnce(platform.endpoints.arrivals, 1)
    },
  )

  it('Q7: concurrency, keyConcurrency and rateLimit hold for all workers together', async () => {
    const platform = await start()
    const limits = { few: { concurrency: 3 }, keyed: { keyConcurrency: 2 }, paced: { rateLimit: 2 } }
    platform.endpoints.answer = () => ({ afterMs: 1_500 })
    for (const [name, limit] of Object.entries(limits)) {
      const queue = await platform.target(name, 10_000, limit)
      await queue.sendMany(numbered(8, () => ({ key: name === 'keyed' ? 'same' : null })))
    }
    await platform.advance(20_000)
    for (const name of Object.keys(limits)) expectEachOnce(platform.endpoints.at(name), 8)
    expect(mostAtOnce(platform.endpoints.at('few'))).toBe(3)
    expect(mostAtOnce(platform.endpoints.at('keyed'))).toBe(2)
    expect(
      mostAtOnce(platform.endpoints.at('paced').map(({ begun }) => ({ begun, ended: begun + 950 }))),
    ).toBe(2)
  })
}
