import { setImmediate as turn } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import { describe, expect, it, vi } from 'vitest'
import { sha256Hex } from '../../../src/postgres/db/sha256-hex.ts'
import { createKeyWatch } from '../../../src/server/http/key-watch.ts'
import { createKnownKeys } from '../../../src/server/http/known-keys.ts'
import { createLiveRuns } from '../../../src/server/http/live-runs.ts'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import { revokeKey } from '../../../src/admin/keys/revoke-key.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { useJobs } from '../../work/steps/support/manual-job.ts'
import { createDrivenClock } from '../../support/clock.ts'

const { open, define } = useJobs()

function setUp() {
  const clock = createDrivenClock()
  const counting = countStatements(open().db)
  /** Moves the clock in steps, and only while no statement is under way. */
  async function pass(ms: number, stepMs = 500): Promise<void> {
    for (let passed = 0; ; passed += stepMs) {
      do await turn()
      while (counting.underWay() > 0)
      if (passed >= ms) return
      await clock.advance(stepMs)
    }
  }
  return { clock, counting, db: counting.db, pass }
}

function createKeys(count: number): Promise<{ id: string; hash: string }[]> {
  return Promise.all(
    Array.from({ length: count }, async (_, at) => {
      const { id, key } = await createKey(open().db, {
        name: 'n',
        scopes: ['read'],
        tenant: `t${at}`,
        streams: ['orders'],
      })
      return { id, hash: await sha256Hex(key) }
    }),
  )
}

describe('the keys of many pages', () => {
  it('are confirmed with one statement, which finds the revoked ones', async () => {
    const { db, clock, counting } = setUp()
    const keys = await createKeys(20)
    const known = createKnownKeys(db, clock)
    const valid = async (): Promise<boolean[]> =>
      (await Promise.all(keys.map(({ hash }) => known.lookUp(hash)))).map((grant) => grant !== null)
    await valid()
    counting.statements.length = 0
    for (let seconds = 0; seconds < 32; seconds++) await clock.advance(1_000).then(valid)
    expect(counting.statements).toHaveLength(4)
    // all at once, when their time is over
    await clock.advance(25_000).then(valid)
    expect(counting.statements).toHaveLength(5)
    await revokeKey(open().db, keys[3]!.id)
    for (let seconds = 0; seconds < 9; seconds++) await clock.advance(1_000).then(valid)
    expect(await valid()).toEqual(keys.map((_, at) => at !== 3))
  })

  it('get the new secrets of a database that was adopted', async () => {
    const { db, clock } = setUp()
    const [one, other] = await createKeys(2)
    const known = createKnownKeys(db, clock)
    const [before] = await Promise.all([known.lookUp(one!.hash), known.lookUp(other!.hash)])
    await open().db.drizzle.execute(sql`update millrace.installation set id = gen_random_uuid()`)
    await clock.advance(8_000)
    expect((await known.lookUp(one!.hash))!.tenant!.secret).not.toBe(before!.tenant!.secret)
  })

  it.for(['with', 'without'])(
    'H9: end a request within ten seconds of a revocation that the cache has hidden from it, %s wakes',
    async (wakes) => {
      const { db, clock, pass } = setUp()
      const { id, hash } = (await createKeys(1))[0]!
      const known = createKnownKeys(db, clock)
      // the wake has passed before the request arrives
      const silent = () => ({ wait: () => new Promise(() => {}), close() {} })
      const attach = wakes === 'with' ? (silent as never) : undefined
      const watch = createKeyWatch({ ports: { ...createSystemPorts(), clock }, attach }, known, 10_000)
      await known.lookUp(hash)
      await revokeKey(open().db, id)
      await pass(7_000)
      expect(await known.lookUp(hash)).not.toBeNull()
      const end = vi.fn<() => void>()
      const leave = watch(hash, end)
      await pass(3_000)
      leave()
      expect(end).toHaveBeenCalled()
    },
  )

  it('are watched with one statement without wakes, also after the first request has vanished', async () => {
    const { db, clock, counting, pass } = setUp()
    const [first, ...keys] = await createKeys(20)
    let isAlive = false
    // as in workerd, where the timers of a request end with it
    const setTimeout: typeof clock.setTimeout = (run, ms) => clock.setTimeout(isAlive ? run : () => {}, ms)
    const ports = { ...createSystemPorts(), clock: { ...clock, setTimeout } }
    const watch = createKeyWatch({ ports }, createKnownKeys(db, clock), 10_000)
    watch(first!.hash, () => {})
    isAlive = true
    const ends = keys.map(() => vi.fn<() => void>())
    const stops = keys.map(({ hash }, at) => watch(hash, ends[at]!))
    await pass(24_000)
    expect(counting.statements).toHaveLength(3)
    await revokeKey(open().db, keys[5]!.id)
    await pass(10_000)
    expect(ends.map(({ mock }) => mock.calls.length > 0)).toEqual(keys.map((_, at) => at === 5))
    for (const stop of stops) stop()
    expect(clock.pending()).toBe(0)
  })
})

describe('the runs of many pages', () => {
  async function setUpRuns() {
    const parts = setUp()
    const job = await define(async ({ message, step, progress }) => {
      progress(message.id)
      return (await step.waitFor('go'))?.value
    })
    const ids = await Promise.all(Array.from({ length: 30 }, () => job.send()))
    await job.work()
    const read = createLiveRuns(parts.db, parts.clock)
    const readAll = () => Promise.all(ids.map((id) => read({ job: job.name, id })))
    return { ...parts, job, ids, read, readAll }
  }

  it('share their statements, and each page gets the current state of its own', async () => {
    const { job, ids, read, readAll, pass, counting } = await setUpRuns()
    const first = readAll()
    await pass(1_000)
    await first
    counting.statements.length = 0
    for (let round = 0; round < 4; round++) {
      const reading = readAll()
      await pass(1_000)
      expect((await reading).map((run) => run?.progress)).toEqual(ids)
    }
    expect(counting.statements.length).toBeLessThanOrEqual(12)
    await job.signal(ids[29]!, 'go', 'done')
    await job.work()
    const reading = Promise.all([
      readAll(),
      read({ job: 'other', id: ids[29]! }),
      read({ job: job.name, id: 0 }),
    ])
    await pass(1_000)
    const [runs, ...unknown] = await reading
    expect(runs.slice(28)).toMatchObject([{ state: 'waiting' }, { state: 'succeeded', result: 'done' }])
    expect(unknown).toEqual([undefined, undefined])
  })

  it('are read more often while output flows, and only then', async () => {
    const { job, ids, read, pass, counting } = await setUpRuns()
    job.run = ({ emit, step }) => emit('a').then(() => step.waitFor('go'))
    const { id } = await job.start()
    /** The statements for a page that asks again as soon as it has its answer. */
    async function countFor(run: { id: number; after: number }): Promise<number> {
      let isOver = false
      const polling = (async () => {
        for (; !isOver;) await read({ job: job.name, ...run })
      })()
      await pass(3_000, 100)
      counting.statements.length = 0
      await pass(1_000, 100)
      const { length } = counting.statements
      isOver = true
      await pass(1_000, 100).then(() => polling)
      return length
    }
    expect(await countFor({ id, after: 0 })).toBeGreaterThanOrEqual(5)
    expect(await countFor({ id: ids[0]!, after: 0 })).toBeLessThanOrEqual(24)
    expect(await countFor({ id: ids[0]!, after: 0 })).toBeLessThanOrEqual(3)
  })

  it('are read by another request if the one that reads for them never returns', async () => {
    const { job, ids, read, readAll, pass, counting } = await setUpRuns()
    void readAll()
    await pass(0)
    counting.before(() => {
      counting.before(() => {})
      return new Promise(() => {})
    })
    const reading = read({ job: job.name, id: ids[0]! })
    await pass(3_500)
    expect(await reading).toMatchObject({ id: ids[0], state: 'waiting' })
  })
})
