// Limits that jobs share, with driven time. Nothing but the limit's own wakes starts a run that has waited.
import { describe, expect, it } from 'vitest'
import { giveUp, type App, type JobRun, type LimitOptions } from '../../../src/app/entries/node-app.ts'
import { leaseMessages } from '../../../src/work/queues/claim-messages.ts'
import { cancelRun } from '../../../src/work/steps/control-runs.ts'
import type { DrivenPlatform, PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startEventApp } from './support/event-app.ts'

const start = usePlatform()
const hourMs = 3_600_000
const ways: [string, PlatformOptions][] = [
  ['two started apps', { forwarders: 2 }],
  ['drains', { queue: {} }],
]

interface Work {
  ms: number
  key?: string
  /** What the run does after its work. */
  ending?: 'sleep' | 'fail' | 'retry'
}

interface Span {
  job: string
  key: string | undefined
  from: number
  to: number
}

/** An app whose jobs note when they work. */
interface Shop {
  platform: DrivenPlatform
  spans: Span[]
  /** Returns the id of the first. */
  send(job: string, count: number, work: Work): Promise<number>
  /** Moves time on until so many runs have done their work. */
  until(count: number, withinMs?: number): Promise<void>
}

type Worker = (job: string) => (run: JobRun<Work>) => Promise<void>

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

async function open(way: PlatformOptions, declare: (app: App, worker: Worker) => void): Promise<Shop> {
  const spans: Span[] = []
  const worker: Worker =
    (job) =>
    async ({ data, step, attempt }) => {
      if (attempt > 1) return
      const work = async (): Promise<void> => {
        const span = { job, key: data.key, from: platform.now, to: Infinity }
        spans.push(span)
        await pause(data.ms)
        span.to = platform.now
      }
      await (data.ending === 'sleep' ? step.run('work', work).then(() => step.sleep('rest', hourMs)) : work())
      if (data.ending === 'fail') throw giveUp('no')
      if (data.ending === 'retry') throw new Error('later')
    }
  const { platform } = await startEventApp(start, way, (app) => declare(app, worker))
  return {
    platform,
    spans,
    async send(job, count, data) {
      const runs = Array.from({ length: count }, () => ({ data, key: data.key, backoff: { baseMs: hourMs } }))
      return (await platform.store.queue(job).sendMany(runs))[0]!.id
    },
    until: (count, withinMs = 60_000) =>
      platform.time.until(() => spans.filter(({ to }) => to < Infinity).length >= count, withinMs),
  }
}

/** The jobs `a`, `b` and `c` under one limit. */
function sharing(way: PlatformOptions, options: LimitOptions, own: object = {}): Promise<Shop> {
  return open(way, (app, worker) => {
    const limit = app.limit('api', options)
    for (const name of ['a', 'b', 'c']) app.job<Work>(name, { ...own, limit }, worker(name))
  })
}

function mostAtOnce(spans: readonly Span[]): number {
  return Math.max(...spans.map(({ from }) => spans.filter((one) => one.from <= from && from < one.to).length))
}

function mostStartsIn(ms: number, spans: readonly Span[]): number {
  return Math.max(
    ...spans.map(({ from }) => spans.filter((one) => one.from >= from && one.from < from + ms).length),
  )
}

const ofKey = (spans: readonly Span[], key: string): Span[] => spans.filter((span) => span.key === key)
const jobsOf = (spans: readonly Span[]): string => spans.map(({ job }) => job).join('')

describe.each(ways)('in %s', (_name, way) => {
  it('Q14: jobs fill a concurrency together, never exceed it, and take turns', async () => {
    const { send, until, spans } = await sharing(way, { concurrency: 3 })
    await send('a', 20, { ms: 700 })
    await until(1)
    await send('b', 3, { ms: 500 })
    await send('c', 3, { ms: 900 })
    await until(26)
    expect(mostAtOnce(spans)).toBe(3)
    expect(jobsOf(spans)).toMatch(/a{5}$/)
  })

  it.each([{}, { keyConcurrency: Infinity }])(
    'Q14: a key has its places across jobs with %o, which take turns, and holds up no other key',
    async (own) => {
      const { send, until, spans } = await sharing(way, { keyConcurrency: 2 }, own)
      await send('a', 10, { ms: 700, key: 'big' })
      await send('b', 10, { ms: 600, key: 'big' })
      await until(1)
      await send('c', 2, { ms: 500, key: 'big' })
      await send('a', 1, { ms: 10, key: 'small' })
      await until(23, 15_000)
      expect(mostAtOnce(ofKey(spans, 'big'))).toBe(2)
      expect(spans.findIndex(({ key }) => key === 'small')).toBeLessThan(7)
      expect(jobsOf(spans)).toMatch(/[ab]{5}$/)
    },
  )

  it.each(['rateLimit', 'keyRateLimit'])(
    'Q14: a %s counts the first starts of all jobs, in turns and in silence',
    async (option) => {
      const options = { [option]: { starts: 2, perMs: hourMs } }
      const { platform, send, until, spans } = await sharing(way, options, { keyOrder: false })
      await send('a', 6, { ms: 10, key: 'k' })
      await until(2)
      await send('b', 1, { ms: 10, key: 'k' })
      await platform.advance(200_000)
      const { length } = platform.statements
      await platform.advance(600_000)
      expect(platform.statements.slice(length).filter((text) => /claim_messages/.test(text))).toEqual([])
      expect(
        await platform.sql(`select * from millrace.stalled_queues(now() - interval '1 minute', 10)`),
      ).toEqual([])
      await until(7, 3 * hourMs)
      expect(mostStartsIn(hourMs - 500, spans)).toBe(2)
      expect(jobsOf(spans)).toMatch(/^a+ba+$/)
    },
  )

  it.each(['rateLimit', 'keyRateLimit'])('Q14: a %s per second paces all jobs, in turns', async (option) => {
    const { send, until, spans } = await sharing(way, { [option]: 2 }, { keyConcurrency: 5 })
    await send('a', 8, { ms: 10, key: 'k' })
    await send('b', 2, { ms: 10, key: 'k' })
    await until(10, 7_000)
    expect(mostStartsIn(800, spans)).toBe(2)
    expect(jobsOf(spans)).toMatch(/aaa$/)
  })

  describe.each([
    ['concurrency', undefined],
    ['keyConcurrency', 'k'],
  ])('with a %s of 1', (option, key) => {
    it('Q14, N6: a run that succeeds, fails, is retried or sleeps wakes the next job', async () => {
      const { platform, send, until, spans } = await sharing(way, { [option]: 1 }, { keyOrder: false })
      for (const [index, ending] of ([undefined, 'fail', 'retry', 'sleep'] as const).entries()) {
        await send('a', 1, { ms: 2_300, key, ending })
        await platform.time.until(() => spans.length > 2 * index)
        await send('b', 1, { ms: 10, key })
        await until(2 * index + 2)
        // sooner than a worker's own next look
        expect(spans.at(-1)!.from - spans.at(-2)!.to, ending).toBeLessThan(500)
        await platform.advance(2_000)
      }
      expect(mostAtOnce(spans)).toBe(1)
    })

    it('Q14, N6: the expired lease of a job without workers, and its place in line, hold nobody up', async () => {
      const { platform, send, until, spans } = await sharing(way, { [option]: 1 })
      const { quietStore } = platform
      await platform.sql(`
        insert into millrace.job_limits
          select millrace.ensure_queue(job), limit_id, name, option, per_key, kind, amount, per_ms
            from (select * from millrace.job_limits limit 1) l, unnest('{crashed,gone}'::text[]) job;
        update millrace.queues set limit_options = '{${option}}' where name in ('crashed', 'gone')`)
      for (const name of ['crashed', 'gone']) {
        await quietStore.queue(name).send({ data: 0, key })
        await leaseMessages(quietStore.db, name, { limit: 1, leaseMs: 5_000 })
      }
      await send('a', 1, { ms: 10, key })
      await platform.advance(4_500)
      expect(spans).toEqual([])
      await until(1, 2_500)
    })

    it('Q14: a run can call jobs with its own limit, also beside a step', async () => {
      const { platform, spans } = await open(way, (app, worker) => {
        const limit = app.limit('api', { [option]: 1 })
        const child = app.job<Work>('child', { limit }, worker('child'))
        app.job<Work>('parent', { limit }, (run) =>
          Promise.all([
            run.step.call('one', child, run.data, { key }),
            run.step.call('two', child, run.data, { key }),
            run.step.run('own', () => worker('parent')(run)),
          ]),
        )
      })
      const run = { data: { ms: 300 }, key }
      await platform.store.queue('parent').sendMany([run, run])
      await platform.advance(8_000)
      expect(await platform.sql('select id from millrace.messages')).toEqual([])
      expect([spans.length, mostAtOnce(spans)]).toEqual([6, 1])
    })
  })

  it('Q14, R5: a cancelled run keeps the place of its key until its code has stopped', async () => {
    const { platform, send, until, spans } = await sharing(way, { keyConcurrency: 1 })
    const id = await send('a', 1, { ms: 8_000, key: 'k' })
    await platform.advance(1_000)
    await send('b', 1, { ms: 10, key: 'k' })
    await platform.advance(1_000)
    await cancelRun(platform.quietStore.db, 'a', id)
    await until(2, 8_000)
    expect(mostAtOnce(spans)).toBe(1)
  })

  it('Q14: a job with two limits gets its turn while other jobs keep both full', async () => {
    const { send, until, spans } = await open(way, (app, worker) => {
      const [one, two] = ['one', 'two'].map((name) => app.limit(name, { concurrency: 1 }))
      const limits = { a: [one!], b: [two!], x: [one!, two!], y: [two!, one!] }
      for (const [name, limit] of Object.entries(limits)) app.job<Work>(name, { limit }, worker(name))
    })
    await send('a', 8, { ms: 700 })
    await send('b', 8, { ms: 530 })
    await until(1)
    await send('x', 1, { ms: 100 })
    await send('y', 1, { ms: 100 })
    await until(18)
    for (const other of 'ab') expect(mostAtOnce(spans.filter(({ job }) => job !== other))).toBe(1)
    expect(jobsOf(spans)).toMatch(/[ab]{6}$/)
  })

  it('Q14: a job that waits for a quota keeps no place from runs that continue, or from other jobs', async () => {
    const { platform, send, until, spans } = await open(way, (app, worker) => {
      const places = app.limit('places', { concurrency: 1 })
      const quota = app.limit('quota', { rateLimit: { starts: 1, perMs: 24 * hourMs } })
      app.job<Work>('a', { limit: [places, quota] }, worker('a'))
      app.job<Work>('b', { limit: places }, worker('b'))
    })
    const id = await send('a', 2, { ms: 100, ending: 'sleep' })
    await send('b', 2, { ms: 100 })
    await until(3, 2_000)
    await platform.advance(hourMs + 2_000)
    expect(await platform.sql('select state from millrace.runs where id = $1', [id])).toEqual([
      { state: 'succeeded' },
    ])
    expect(spans).toHaveLength(3)
  })
})

describe('a deploy', () => {
  const quota = { starts: 1, perMs: hourMs }
  it.each<[LimitOptions, LimitOptions | undefined]>([
    [{ concurrency: 1 }, { concurrency: 4 }],
    [{ keyConcurrency: 1 }, undefined],
    [{ rateLimit: quota }, { concurrency: 4 }],
    [{ keyRateLimit: quota }, { keyRateLimit: { ...quota, starts: 4 } }],
    [{ rateLimit: 0.001 }, { rateLimit: 100 }],
  ])('Q14, N6: that changes %o to %o starts the runs that waited', async (before, after) => {
    let options: LimitOptions | undefined = before
    const { platform, send, spans } = await open({ queue: {} }, (app, worker) => {
      const limit = options && app.limit('api', options)
      for (const name of ['a', 'b']) app.job<Work>(name, { limit, keyConcurrency: 5 }, worker(name))
    })
    for (const job of ['a', 'b']) await send(job, 2, { ms: 10_000, key: 'k' })
    await platform.advance(3_000)
    expect(spans).toHaveLength(1)
    options = after
    platform.store.deliver()
    await platform.advance(2_000)
    expect(spans).toHaveLength(4)
  })

  it('Q14: that adds a limit counts the runs that are under way', async () => {
    let hasLimit = false
    const { platform, send, until, spans } = await open({ queue: {} }, (app, worker) => {
      const limit = hasLimit ? app.limit('api', { concurrency: 1 }) : []
      for (const name of ['a', 'b']) app.job<Work>(name, { limit }, worker(name))
    })
    await send('a', 1, { ms: 5_000 })
    await platform.advance(1_000)
    hasLimit = true
    await send('b', 1, { ms: 10 })
    await until(2)
    expect(mostAtOnce(spans)).toBe(1)
  })
})
