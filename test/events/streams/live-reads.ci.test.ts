import { setImmediate as turn } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWaker, type Waker } from '../../../src/base/ports/waker.ts'
import { createLiveReads } from '../../../src/events/streams/live/live-reads.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import type { ReadRange } from '../../../src/events/streams/read-events.ts'
import { trimStream } from '../../../src/events/streams/trim-stream.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { openDb, type OpenDb } from '../../work/queues/support.ts'
import { createDrivenClock } from '../../support/clock.ts'

let open: OpenDb
let streams = 0
beforeAll(async () => {
  open = await openDb()
})
afterAll(() => open.close())

/** Readers of a new stream that has one event, and the means to drive them. */
async function setUp(mode: 'wakes' | 'polls') {
  const stream = `live-${++streams}`
  const clock = createDrivenClock()
  const ports = { ...createSystemPorts(), clock }
  const counting = countStatements(open.db)
  const wakers = new Set<Waker>()
  function attach(): Waker {
    const waker = createWaker({ ports, onClose: () => wakers.delete(waker) })
    wakers.add(waker)
    return waker
  }
  const openReader = createLiveReads(counting.db, ports, mode === 'wakes' ? attach : undefined)

  async function settle(): Promise<void> {
    for (let before = -1; before !== counting.statements.length || counting.underWay() > 0;) {
      before = counting.statements.length
      await turn()
      await turn()
    }
  }
  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 500) {
      await settle()
      await clock.advance(500)
    }
    await settle()
  }
  async function publish(tenants: (string | null)[], { bytes = 0, type = 't', to = stream } = {}) {
    const events = tenants.map((tenant) => ({ type, tenant, dataText: `"${'x'.repeat(bytes)}"` }))
    return (await publishEvents(open.db, to, events)).offsets
  }
  /** Follows until the test ends. It stands still after its next page while `paused` is pending. */
  async function follow(range: ReadRange, from = stream) {
    const stop = new AbortController()
    onTestFinished(() => stop.abort())
    const reader = openReader(from, { after: start, ...range })
    const seen = (await reader.first()).events.map(({ offset }) => offset)
    const page = { seen, errors: [] as unknown[], paused: Promise.resolve(), stop: () => stop.abort() }
    const next = reader.follow(stop.signal)
    void (async () => {
      for (let read; (read = await next()) !== null; await page.paused)
        seen.push(...read.events.map(({ offset }) => offset))
    })().catch((error: unknown) => page.errors.push(error))
    return page
  }
  const [start] = await publish([null])
  return {
    ...{ stream, clock, counting, openReader, publish, follow, pass },
    /** Lets the readers find what was published, and returns how many statements they have sent for it. */
    async deliver(): Promise<number> {
      const before = counting.statements.length
      for (const waker of Array.from(wakers)) waker.wake()
      await pass(mode === 'wakes' ? 0 : 2_000)
      return counting.statements.length - before
    },
  }
}

const tenants = Array.from({ length: 30 }, (_, at) => `tenant-${at}`)

describe.each(['wakes', 'polls'] as const)('readers that wait, with %s', (mode) => {
  it('S1: share their statements, and each gets only what it asked for', async () => {
    const { publish, follow, deliver } = await setUp(mode)
    const pages = await Promise.all(tenants.map((tenant) => follow({ tenant })))
    const [all, typed] = [await follow({}), await follow({ tenant: 'tenant-1', types: ['rare.*'] })]
    await deliver()
    const each = await publish(tenants)
    const [unwatched, nobodys] = await publish(['other', null])
    const [rare] = await publish(['tenant-1'], { type: 'rare.one' })
    expect(await deliver()).toBeLessThanOrEqual(4)
    expect(pages.map(({ seen }) => seen)).toEqual(each.map((own, at) => (at === 1 ? [own, rare] : [own])))
    expect(all.seen).toEqual([...each, unwatched, nobodys, rare])
    expect(typed.seen).toEqual([rare])
  })

  it('fetch no data of tenants that nobody follows', async () => {
    const { publish, follow, deliver, counting } = await setUp(mode)
    await Promise.all([follow({ tenant: 'a' }), follow({ tenant: 'b' })])
    await publish(['other'], { bytes: 1000 })
    await deliver()
    expect(JSON.stringify(counting.answers)).not.toContain('xxx')
  })

  it('S1: are not held back by a flood, a large event, or a reader that stands still', async () => {
    const { publish, follow, deliver, pass, counting } = await setUp(mode)
    const [quiet, busy, large, slow] = await Promise.all(
      ['quiet', 'busy', 'large', 'busy'].map((tenant) => follow({ tenant })),
    )
    await deliver()
    let resume = (): void => {}
    slow!.paused = new Promise((resolve) => (resume = resolve))
    const many = Array.from({ length: 600 }, () => 'busy')
    const flood = [...(await publish(many)), ...(await publish(many))]
    const big = await publish(['large'], { bytes: 600_000 })
    const own = await publish(['quiet'])
    let answer = (): void => {}
    const answered = new Promise<void>((resolve) => (answer = resolve))
    counting.before((text) => (text.includes('read_tenant_events') ? answered : undefined))
    await deliver()
    expect([quiet!.seen, busy!.seen]).toEqual([own, []])
    answer()
    await deliver()
    expect([busy!.seen, large!.seen]).toEqual([flood, big])
    const later = await publish(['busy'])
    await deliver()
    // until memory has forgotten it
    await pass(11_000)
    const last = await publish(['busy'])
    await deliver()
    expect(slow!.seen).toHaveLength(100)
    resume()
    await deliver()
    expect(slow!.seen).toEqual([...flood, ...later, ...last])
  })

  it('S1: keep a bounded amount in memory, and read again what they have dropped', async () => {
    const { publish, follow, deliver, counting } = await setUp(mode)
    const some = tenants.slice(0, 8)
    const [slow] = await Promise.all(['tenant-0', ...some].map((tenant) => follow({ tenant })))
    let resume = (): void => {}
    slow!.paused = new Promise((resolve) => (resume = resolve))
    const own = await publish(['tenant-0'])
    for (let round = 0; round < 3; round++) {
      await deliver()
      own.push((await publish(some, { bytes: 450_000 }))[0]!)
    }
    await deliver()
    counting.statements.length = 0
    resume()
    await deliver()
    expect(slow!.seen).toEqual(own)
    expect(counting.statements.filter((text) => text.includes('read_tenant_events'))).toHaveLength(1)
  })

  it('S1: wait for an open transaction, and go on when it rolls back', async () => {
    const { stream, publish, follow, deliver, pass } = await setUp(mode)
    const [page] = await Promise.all([follow({ tenant: 'a' }), follow({ tenant: 'b' })])
    let behind: number[] = []
    const undone = open.db.transaction(async (tx) => {
      await publishEvents(open.db, stream, [{ type: 't', tenant: 'a', dataText: '1' }], { tx: tx.drizzle })
      behind = await publish(['a'])
      await deliver()
      expect(page.seen).toEqual([])
      throw new Error('undone')
    })
    await expect(undone).rejects.toThrow('undone')
    await pass(2_000)
    expect(page.seen).toEqual(behind)
  })

  it('S1: miss nothing if they join during a shared read', async () => {
    const { publish, follow, deliver, counting, clock } = await setUp(mode)
    await Promise.all([follow({ tenant: 'a' }), follow({ tenant: 'b' })])
    await deliver()
    let joined: Promise<[Awaited<ReturnType<typeof follow>>, number[]]> | undefined
    counting.before(async (text) => {
      if (!text.includes('read_tails') || joined !== undefined) return
      joined = follow({ tenant: 'late' }).then(async (page) => [page, await publish(['late'])])
      await joined
    })
    await (mode === 'wakes' ? deliver() : clock.advance(1_500))
    const [page, own] = await joined!
    await expect.poll(() => deliver().then(() => page.seen)).toEqual(own)
  })

  it('follow a stream that does not exist yet', async () => {
    const { stream, publish, follow, pass } = await setUp(mode)
    const page = await follow({ tenant: 'a' }, `${stream}-new`)
    await pass(1_000)
    const own = await publish(['a'], { to: `${stream}-new` })
    await pass(5_000)
    expect(page.seen).toEqual(own)
  })

  it('come back without a statement, but never get an event that was deleted meanwhile', async () => {
    const { stream, publish, follow, deliver, counting, openReader } = await setUp(mode)
    await Promise.all([follow({ tenant: 'a' }), follow({ tenant: 'b' })])
    const [own] = await publish(['a', 'other'])
    await deliver()
    counting.statements.length = 0
    expect(await openReader(stream, { tenant: 'a', after: own }).first()).toMatchObject({ last: own })
    expect(counting.statements).toEqual([])
    await expect(openReader(stream, { tenant: 'a', after: 1e12 }).first()).rejects.toMatchObject({
      code: 'OFFSET_AHEAD',
    })
    await trimStream(open.db, stream, own! + 1)
    const page = await follow({ tenant: 'a', after: 0 })
    const next = await publish(['a'])
    await deliver()
    expect(page.seen).toEqual(next)
  })
})

describe('readers that poll', () => {
  it('send one statement a second for all streams, one in four for a single reader, and none after the last', async () => {
    const { stream, follow, pass, counting, clock } = await setUp('polls')
    const [last, ...others] = await Promise.all(
      tenants.map((tenant, at) => follow({ tenant }, stream + (at % 3))),
    )
    const countIn = async (ms: number): Promise<number> => {
      await pass(4_000)
      counting.statements.length = 0
      await pass(ms)
      return counting.statements.length
    }
    expect(await countIn(8_000)).toBe(8)
    for (const page of others) page.stop()
    expect(await countIn(16_000)).toBe(4)
    last!.stop()
    expect([await countIn(5_000), clock.pending()]).toEqual([0, 0])
  })

  it.each(['hangs', 'fails'])('take over if the poll of another one %s', async (what) => {
    const { publish, follow, pass, counting } = await setUp('polls')
    const pages = [await follow({ tenant: 'a' }), await follow({ tenant: 'a' })]
    await pass(2_000)
    counting.before(() => {
      counting.before(() => {})
      return what === 'hangs' ? new Promise(() => {}) : Promise.reject(new Error('Too many subrequests.'))
    })
    const own = await publish(['a'])
    await pass(4_000)
    expect(pages.map(({ seen }) => seen).toSorted()).toEqual([[], own])
  })
})
