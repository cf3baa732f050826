import type { SQL } from 'drizzle-orm'
import { PgDialect } from 'drizzle-orm/pg-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { workQueue } from '../../../src/work/queues/work/work-queue.ts'
import { createDrivenClock, type DrivenClock } from '../../support/clock.ts'
import { createRandom, type Random } from '../../support/random.ts'
import { openDb, type OpenDb } from './support.ts'

let open: OpenDb
beforeAll(async () => {
  open = await openDb()
})
afterAll(() => open.close())

const dialect = new PgDialect()
/** How far the clock of the database is from that of the workers. */
const aheadOfUsMs = 1_800_000_000_000

const carried = {
  ...{ o_lease: 'lease', o_attempt: 1, o_max_attempts: 10, o_lease_ms: 30_000, o_priority: 0 },
  ...{ o_type: null, o_key: null, o_data: '1', o_headers: null, o_last_error: null },
}

/** A queue that always has messages, in a database whose time is driven. The times that it gives them are the real function's. */
function createBusyQueue(clock: DrivenClock, random: Random, rate: number) {
  const waiting: (() => Promise<void>)[] = []
  let nextAt: string | null = null
  let id = 0

  async function claim(limit: number, aheadMs: number): Promise<object[]> {
    const now = aheadOfUsMs + clock.now()
    const { rows } = await open.pool.query<{ count: number; startsInMs: number; next: string }>(
      `select s.o_count as count, greatest(0, extract(epoch from s.o_first_at - t.now) * 1000)::float8 as "startsInMs",
          (s.o_first_at + s.o_count * interval '1 second' / $3::float8)::text as next
        from (select to_timestamp($2::float8 / 1000) as now) t,
          millrace.next_starts($1::timestamptz, t.now, $3, $4, $5) s`,
      [nextAt, now, rate, aheadMs, limit],
    )
    const { count, startsInMs, next } = rows[0]!
    nextAt = next
    const messages = Array.from({ length: count }, (_, index) => ({
      ...carried,
      o_id: ++id,
      o_sent_at: new Date(now),
      o_next_ms: Math.ceil(startsInMs + (index * 1000) / rate),
    }))
    const isLimited = count < limit
    const lookInMs = isLimited ? Math.max(1, Date.parse(next) - now - aheadMs / 2) : 0
    const end = { o_id: null, o_type: isLimited ? 'rate' : null, o_next_ms: Math.ceil(lookInMs) }
    return [...messages, { ...end, o_sent_at: new Date(now) }]
  }

  /**
   * Once a second and a half the answers to the first worker stop, then those to the second, and so on. All arrive together
   * when that is over: the worst that can happen, for each has messages whose times were others.
   */
  function answersInMs(worker: number): number {
    const leftMs = 1_500 - (clock.now() % 1_500)
    return leftMs < 25 * worker ? leftMs : random.whole(1, 4)
  }
  const dbOf = (worker: number): Db => {
    const execute = (statement: SQL): Promise<object[]> => {
      const { sql, params } = dialect.sqlToQuery(statement)
      return new Promise((resolve) => {
        clock.setTimeout(
          () => {
            waiting.push(async () => {
              const isClaim = sql.includes('claim_messages')
              const rows = isClaim
                ? await claim(Number(params[1]), Number(params[5]))
                : [{ id: 1, held: '{0}' }]
              clock.setTimeout(() => resolve(rows), answersInMs(worker))
            })
          },
          random.whole(1, 4),
        )
      })
    }
    return { schema: 'millrace', environment: null, capabilities: {}, drizzle: { execute } } as unknown as Db
  }
  return {
    dbOf,
    async runUntil(isOver: () => boolean) {
      while (!isOver()) {
        for (const answer of waiting.splice(0)) await answer()
        await clock.advance(waiting.length > 0 ? 0 : (clock.nextIn() ?? 1))
      }
    },
  }
}

/** The most that began in any second, of what began at these times. */
function busiestSecond(starts: readonly number[]): number {
  let from = 0
  return Math.max(
    ...starts.map((at, index) => {
      while (starts[from]! <= at - 1000) from++
      return index - from + 1
    }),
  )
}

it('Q7: a rate is never exceeded by more than 50 ms allow, however late answers and timers are', async () => {
  const rate = 500
  const clock = createDrivenClock()
  const random = createRandom('a rate')
  const queue = createBusyQueue(clock, random, rate)
  const starts: number[] = []
  /** Whose timers are late now and then, as when the process collects garbage or has no processor. */
  const stalling = {
    ...clock,
    setTimeout: (fn: () => void, ms: number) =>
      clock.setTimeout(fn, ms + (random.chance(0.01) ? random.whole(10, 400) : 0)),
  }
  const workers = Array.from({ length: 30 }, (_, worker) =>
    workQueue(
      queue.dbOf(worker),
      'busy',
      async () => {
        starts.push(clock.now())
        await new Promise<void>((resolve) => clock.setTimeout(resolve, random.whole(1, 100)))
      },
      { ports: { ...createSystemPorts(), clock: stalling, random: random.next }, concurrency: 20 },
    ),
  )
  await queue.runUntil(() => clock.now() > 2_600)
  let running = workers.length
  for (const worker of workers) void worker.stop().then(() => running--)
  await queue.runUntil(() => running === 0)
  // 4 ms: the fastest answers differ by so much
  expect(busiestSecond(starts)).toBeLessThanOrEqual(rate * 1.054 + 1)
  // what comes too late loses its time, and nothing else does
  expect(starts.length).toBeGreaterThan(rate * 2.5 * 0.75)
})
