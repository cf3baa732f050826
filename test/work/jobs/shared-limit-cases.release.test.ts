// Shared limits beside deploys, crashes and the other options of jobs, in driven time.
import { describe, expect, it } from 'vitest'
import { giveUp, retryAfter, type App, type JobRun } from '../../../src/app/entries/node-app.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { cancelRun } from '../../../src/work/steps/control-runs.ts'
import { mostAtOnce } from '../../runtime/edge/support/driven-endpoints.ts'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startEventApp, ways } from './support/event-app.ts'

const start = usePlatform()
const [second, minute, hour] = [1_000, 60_000, 3_600_000]

interface Span {
  name: string
  begun: number
  ended: number
}

/** Declares the jobs. `work` takes that long, and notes the run's data as its name. */
type Code = (app: App, work: (ms: number) => (run: Pick<JobRun, 'data'>) => Promise<void>) => unknown

async function open(way: PlatformOptions, first: Code) {
  const spans: Span[] = []
  let code = first
  const work: Parameters<Code>[1] = (ms) => (run) => {
    spans.push({ name: String(run.data), begun: Date.now(), ended: Date.now() + ms })
    return new Promise((resolve) => setTimeout(resolve, ms))
  }
  const { platform } = await startEventApp(start, way, (app) => void code(app, work))
  const killAll = (): void => platform.running.forEach((process) => process.kill())
  return {
    platform,
    spans,
    names: () => spans.map(({ name }) => name),
    /** Each name starts with the letter of its job. */
    async send(names: string, options: object = {}, thenMs = 0): Promise<number> {
      let id = 0
      for (const data of names.split(' '))
        id = (await platform.store.queue(data[0]!).send({ data, ...options })).id
      await platform.advance(thenMs)
      return id
    },
    async deploy(next: Code): Promise<void> {
      code = next
      killAll()
      if (way.forwarders === undefined) await platform.cron()
      await platform.advance(3 * second)
    },
  }
}

/** The jobs `a` and `b` under one limit. */
function both(limit: Parameters<App['limit']>[1], ms: number, options: object = {}): Code {
  return (app, work) => {
    const shared = app.limit('shared', limit)
    for (const name of ['a', 'b']) app.job(name, { ...options, limit: shared }, work(ms))
  }
}

const hourly = { starts: 1, perMs: hour }
const keyed = { key: 'k' }

describe.each(ways)('in %s', (_name, way) => {
  it.each([6, 10, 18])('Q14: six jobs that wait share each period of %i starts', async (starts) => {
    const jobs = [...'abcdef']
    const { names, platform } = await open(way, (app, work) => {
      const limit = app.limit('shared', { rateLimit: { starts, perMs: minute } })
      for (const name of jobs) app.job(name, { limit, concurrency: 20 }, work(10))
    })
    for (const name of jobs) {
      await platform.store.queue(name).sendMany(Array.from({ length: 40 }, () => ({ data: name })))
      await platform.advance(2 * second)
    }
    for (let period = 1; period <= 2; period++) {
      await platform.advance(minute)
      const begun = names().slice(period * starts)
      const counts = jobs.map((job) => begun.filter((name) => name === job).length)
      expect([begun.length, Math.min(...counts), Math.max(...counts)]).toEqual([
        starts,
        Math.floor(starts / 6),
        Math.ceil(starts / 6),
      ])
    }
  })

  it.each([{ keyConcurrency: 1 }])(
    'N6: a crash frees its place of %j, also if no code has the job since',
    async (limit) => {
      const { send, deploy, names, platform } = await open(
        way,
        both(limit, 10 * second, { leaseMs: 5 * second }),
      )
      await send('a1', keyed, second)
      await send('a2 b1', keyed, second)
      await deploy((app, work) => app.job('b', { limit: app.limit('shared', limit) }, work(10)))
      await platform.advance(5 * second)
      expect(names()).toEqual(['a1', 'b1'])
    },
  )

  it.each([{ keyConcurrency: 1 }])(
    'Q14: a run keeps its place of %j for longer than its lease',
    async (limit) => {
      const { send, spans } = await open(way, both(limit, 8 * second, { leaseMs: 3 * second }))
      await send('a1 b1', keyed, 20 * second)
      expect([spans.length, mostAtOnce(spans)]).toEqual([2, 1])
    },
  )

  it.each([{ concurrency: 1 }])(
    'R4: under %j, calls, retries and hooks all get their turn',
    async (limit) => {
      const { send, names, spans } = await open(way, (app, work) => {
        const options = { limit: app.limit('shared', limit) }
        const onEnd = ({ data }: JobRun) => work(100)({ data: `end of ${data}` })
        const child = app.job('b', { ...options, onEnd, atMostOnce: true }, async (run) => {
          await work(100)(run)
          if (run.data === 'b2') throw giveUp('no')
        })
        app.job('a', options, async ({ step }) => {
          await step.run('retried', ({ attempt }) => (attempt === 1 ? Promise.reject(retryAfter(500)) : null))
          await step.call('one', child, 'b1', keyed)
          await step.call('other', child, 'b2', keyed).catch(() => {})
          await step.run('last', () => work(100)({ data: 'a' }))
        })
      })
      await send('a', keyed, 15 * second)
      expect(names().toSorted()).toEqual(['a', 'b1', 'b2', 'end of b1', 'end of b2'])
      expect(mostAtOnce(spans.filter(({ name }) => !name.startsWith('end')))).toBe(1)
    },
  )

  it.each([{ keyConcurrency: 1 }, { keyRateLimit: { starts: 1, perMs: 300 } }])(
    'Q12: under %j, a backlog starves no other job, and keeps its priorities',
    async (limit) => {
      const { send, names } = await open(way, both(limit, 200, { keyOrder: false }))
      await send('a1 a2 a3 a4 a5 a6 a7 a8 a9', keyed, 500)
      await send('a-urgent', { ...keyed, priority: -1 })
      await send('b1', keyed, 8 * second)
      expect(names()).toHaveLength(11)
      expect(names().slice(0, 7)).toEqual(expect.arrayContaining(['a-urgent', 'b1']))
    },
  )

  it('Q12, Q14: workers stop claiming if a deploy turns on keyOrder while a later run waits', async () => {
    const limit = { keyRateLimit: hourly }
    const { send, deploy, names, platform } = await open(way, both(limit, 10, { keyOrder: false }))
    await send('a1 a2', keyed, second)
    await send('a-urgent', { ...keyed, priority: -1 }, second)
    // slow responses, so that a worker that never rests makes few claims, and the test fails soon
    platform.fault = () => 100
    await deploy(both(limit, 10))
    const before = platform.statements.length
    await platform.advance(10 * second)
    expect(platform.statements.slice(before).filter((text) => text.includes('claim_messages'))).toEqual([])
    await platform.advance(2 * hour)
    expect(names()).toEqual(['a1', 'a2', 'a-urgent'])
  })

  it('Q14: a run that waits for a distant start leaves its key to other jobs', async () => {
    const { send, names } = await open(way, (app, work) => {
      const [account, quota] = [
        app.limit('account', { keyConcurrency: 1 }),
        app.limit('quota', { rateLimit: hourly }),
      ]
      app.job('a', { limit: [account, quota] }, work(10))
      app.job('b', { limit: account }, work(2 * second))
    })
    await send('b1 b2', keyed, 500)
    await send('a1', keyed, 500)
    await send('a-none', {}, 6 * second)
    expect(names()).toEqual(['b1', 'a-none', 'b2'])
  })

  it('Q10: tenants take turns under a shared limit', async () => {
    const { send, names } = await open(way, both({ concurrency: 1 }, 200))
    await send('a1 a2 a3 a4 a5 b1 b2 b3', { headers: { [tenantHeader]: 'large' } })
    await send('a-small', { headers: { [tenantHeader]: 'small' } }, 6 * second)
    expect(names().slice(0, 6)).toContain('a-small')
  })

  it('Q11, Q13: a debounced run that waits gets the newest data, and keys count apart', async () => {
    const { send, names, platform } = await open(
      way,
      both({ keyRateLimit: { starts: 1, perMs: minute } }, 10),
    )
    await send('b1', keyed, second)
    for (const name of ['a1', 'a2'])
      await send(name, { ...keyed, dedupeKey: 'd', dedupeMode: 'debounce' }, second)
    await send('a-other', { key: 'other' }, second)
    await send('b-none', {}, second)
    await send('b2', keyed, second)
    expect(names()).toEqual(['b1', 'a-other', 'b-none'])
    await platform.advance(2 * minute)
    expect(names().slice(3).toSorted()).toEqual(['a2', 'b2'])
  })

  it('N6: if a debounced run that waits gets another key, the next one waits for the old key', async () => {
    const { send, names, platform } = await open(way, (app, work) => {
      const limit = app.limit('shared', { keyConcurrency: 1 })
      app.job('a', { limit, keyOrder: false }, work(10))
      app.job('b', { limit }, work(8 * second))
      app.job('c', { limit }, work(20 * second))
    })
    const debounce = { dedupeKey: 'd', dedupeMode: 'debounce', delayMs: 100, maxDelayMs: 500 }
    await send('b', { key: 'old' })
    await send('c', { key: 'new' }, second)
    await send('a1', { key: 'old', ...debounce }, second)
    await send('a2', { key: 'old' }, second)
    await send('a3', { key: 'new', ...debounce }, 7 * second)
    expect(names().slice(2)).toEqual(['a2'])
    await platform.advance(12 * second)
    expect(names().slice(2)).toEqual(['a2', 'a3'])
  })

  it('N6: a job whose own start limit is used up while it waits for a key is passed in time', async () => {
    const { send, spans } = await open(way, (app, work) => {
      const limit = app.limit('shared', { keyConcurrency: 1 })
      app.job('a', { limit, rateLimit: hourly }, work(10))
      app.job('b', { limit, keyConcurrency: 2 }, work(5 * second))
    })
    await send('b1', keyed, second)
    await send('a1', keyed, second)
    await send('b2', keyed, second)
    await send('a2', {}, 5 * second)
    expect(spans.map(({ name }) => name)).toEqual(['b1', 'a2', 'b2'])
    expect(spans[2]!.begun - spans[0]!.ended).toBeLessThanOrEqual(2 * second)
  })

  it('N6: a run that waits for a shared key starts soon after a newer run has used its turn', async () => {
    const { send, names } = await open(way, (app, work) => {
      const limit = app.limit('shared', { keyConcurrency: 2 })
      app.job('h', { limit, keyConcurrency: 2, leaseMs: minute }, work(5 * second))
      app.job('b', { limit, localConcurrency: 1 }, work(minute))
      app.job('a', { limit, keyOrder: false }, work(10))
      app.job('c', { limit }, work(10))
    })
    await send('h1 h2', keyed, second)
    for (const name of ['b1', 'a1', 'c1']) await send(name, keyed, second)
    // the first job in the line gets busy, so it can't pass the wake on when the slots become free
    await send('b-none', {}, 1.3 * second)
    await send('a2', keyed, 4 * second)
    expect(names()).toEqual(expect.arrayContaining(['a1', 'a2', 'c1']))
  })

  it('N6: two limits in either order neither deadlock nor hold a place while they wait', async () => {
    const { send, names, spans, platform } = await open(way, (app, work) => {
      const [places, quota] = [
        app.limit('places', { concurrency: 1 }),
        app.limit('quota', { rateLimit: hourly }),
      ]
      app.job('a', { limit: [places, quota] }, work(100))
      app.job('b', { limit: [quota, places] }, work(100))
      app.job('c', { limit: places }, work(100))
    })
    await send('a1 b1 c1 c2', {}, 4 * second)
    expect(names()).toEqual(expect.arrayContaining(['c1', 'c2']))
    const { length } = platform.statements
    await platform.advance(30 * second)
    expect(platform.statements.length - length).toBeLessThan(10)
    await platform.advance(hour)
    expect([spans.length, mostAtOnce(spans)]).toEqual([4, 1])
  })

  it.each([{ keyConcurrency: 1 }])(
    'R5: a cancelled run that waits for %j, or has it, leaves it to the others',
    async (limit) => {
      const { send, names, platform } = await open(way, both(limit, 3 * second))
      const running = await send('a1', keyed, second)
      const waiting = await send('b1', keyed, 200)
      await send('b2', keyed, 200)
      await cancelRun(platform.store.db, 'b', waiting)
      await cancelRun(platform.store.db, 'a', running)
      await platform.advance(4 * second)
      expect(names()).toEqual(['a1', 'b2'])
    },
  )

  it('Q12: a run that waits for a shared key keeps the order of its job, and holds up no other key', async () => {
    const { send, names, spans } = await open(way, both({ keyConcurrency: 1 }, second))
    await send('b1', keyed, 500)
    await send('a1 a2 a3', keyed)
    await send('a-other', { key: 'other' }, 8 * second)
    expect(names()).toEqual(['b1', 'a-other', 'a1', 'a2', 'a3'])
    expect(mostAtOnce(spans.filter(({ name }) => name !== 'a-other'))).toBe(1)
  })

  it.each([{ keyConcurrency: 1 }])(
    'N6: a job that was paused while %j became free starts when it is resumed',
    async (limit) => {
      const { send, names, platform } = await open(way, both(limit, 3 * second))
      await send('b1', keyed, second)
      await send('a1', keyed, second)
      for (const paused of [true, false]) {
        await platform.store.queue('a').configure({ paused })
        await platform.advance(2 * second)
      }
      expect(names()).toEqual(['b1', 'a1'])
    },
  )

  it.each([{ concurrency: 1 }, { rateLimit: { starts: 1, perMs: 4 * second } }])(
    'Q14: a job gets its turn under %j and a shared key, which are both always full',
    async (limit) => {
      const { send, names } = await open(way, (app, work) => {
        const [one, other] = [app.limit('one', { keyConcurrency: 1 }), app.limit('other', limit)]
        app.job('a', { limit: [one, other] }, work(10))
        app.job('b', { limit: one }, work(4 * second))
        app.job('c', { limit: other }, work(4 * second))
      })
      await send('b1 b2 b3 b4 b5 b6', keyed, 2 * second)
      await send('c1 c2 c3 c4 c5 c6', {}, second)
      await send('a1', keyed, 16 * second)
      expect(names()).toContain('a1')
    },
  )

  it('N6: a job that its own limit holds back leaves the shared places to others', async () => {
    const { send, spans } = await open(way, (app, work) => {
      const limit = app.limit('shared', { concurrency: 4 })
      app.job('a', { limit, concurrency: 1 }, work(10 * second))
      app.job('b', { limit, localConcurrency: 1 }, work(10 * second))
      app.job('c', { limit }, work(10 * second))
    })
    await send('a1 a2 a3 b1 b2 b3', {}, second)
    await send('c1 c2 c3', {}, 3 * second)
    expect(spans).toHaveLength(4)
  })
})
