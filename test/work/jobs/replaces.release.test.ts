// Renames of a job, through `defineApp`.
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { defineApp, type App } from '../../../src/app/entries/node-app.ts'
import type { JobOptions } from '../../../src/app/jobs/job-types.ts'
import { run } from '../../cli/support/run.ts'
import type { PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { ways } from './support/event-app.ts'

const start = usePlatform()
const hourMs = 3_600_000
const Cart = z.object({ n: z.number() })
const cartsOf = (app: App) => app.stream('carts', { events: { paid: Cart, refunded: Cart } })

/** The jobs of a version. `on` and `cancelOn` are event types. */
type Jobs = Record<string, Omit<JobOptions, 'on' | 'cancelOn'> & { on?: Type; cancelOn?: Type }>
type Type = 'paid' | 'refunded'

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, n) => from + n)

async function startShop(options: PlatformOptions) {
  const ran: [job: string, n: number][] = []
  const deployments = [{ MILLRACE_DEPLOYMENT: '0' }]
  let jobs: Jobs = {}
  const platform = await start({
    ...options,
    deployments,
    app(app) {
      const carts = cartsOf(app)
      for (const [name, { on, cancelOn, ...rest }] of Object.entries(jobs)) {
        const events = { ...(on && { on: carts.on(on) }), ...(cancelOn && { cancelOn: carts.on(cancelOn) }) }
        const handler = ({ data }: { data: { n: number } | null }): void =>
          void ran.push([name, data?.n ?? 0])
        app.job(name, { ...rest, ...events } as never, handler as never)
      }
    },
  })
  const settle = (): Promise<unknown> => (options.forwarders ? platform.advance(5_000) : platform.cron())
  /** Ends the running version. A started app comes back after a second. */
  function stop(): void {
    for (const process of platform.running) process.kill()
  }
  await settle()
  return {
    platform,
    ran,
    stop,
    settle,
    numbers: () => ran.map(([, n]) => n).toSorted((one, other) => one - other),
    warnings: () => platform.logs.filter(({ level }) => level !== 'info').map(({ message }) => message),
    async deploy(next: Jobs) {
      stop()
      await platform.advance(500)
      jobs = next
      deployments[0] = { MILLRACE_DEPLOYMENT: String(platform.processes.length) }
      await settle()
    },
    /** Wakes no invocation. */
    publish: (numbers: number[], type: Type = 'paid') =>
      platform.quietStore
        .stream('carts')
        .publishMany(numbers.map((n) => ({ type, key: `k${n}`, data: { n } }))),
  }
}

const on = 'paid'

describe.each(ways)('J13: with %s', (_, options) => {
  it.each([
    ['with runOptions', { runOptions: () => true as const }, 30],
    ['in more than a page', { runOptions: undefined, localConcurrency: 500 }, 1_200],
  ])('the events that wait at a rename get their runs %s', async (_, more, count) => {
    const shop = await startShop(options)
    await shop.deploy({ receipt: { on, ...more } })
    shop.stop()
    await shop.publish(range(0, count))
    await shop.deploy({ 'receipt-2': { on, replaces: 'receipt', ...more } })
    await shop.platform.advance(10_000)
    expect(shop.numbers()).toEqual(range(0, count))
    expect(shop.warnings()).toEqual([])
  })

  it.each([0, 48])('a revert after %i hours repeats no event, and misses none', async (hours) => {
    const shop = await startShop(options)
    await shop.deploy({ receipt: { on } })
    await shop.deploy({ receipt: {}, 'receipt-2': { on, replaces: 'receipt' } })
    await shop.publish([1, 2])
    await shop.settle()
    await shop.platform.advance(hours * hourMs)
    shop.stop()
    await shop.publish([3])
    await shop.deploy({ receipt: { on } })
    expect(shop.ran.toSorted()).toEqual([
      ['receipt', 3],
      ['receipt-2', 1],
      ['receipt-2', 2],
    ])
  })

  it('a job can get its first name back, while the second finishes its runs', async () => {
    const shop = await startShop(options)
    const later = { on, runOptions: () => ({ delayMs: hourMs }) } as const
    await shop.deploy({ receipt: { on } })
    await shop.deploy({ 'receipt-2': { ...later, replaces: 'receipt' } })
    await shop.publish([1])
    await shop.settle()
    await shop.deploy({ receipt: { on, replaces: 'receipt-2' }, 'receipt-2': later })
    await shop.publish([2])
    await shop.settle()
    await shop.platform.advance(hourMs + 60_000)
    expect(shop.ran).toEqual([
      ['receipt', 2],
      ['receipt-2', 1],
    ])
  })

  it('an old job that keeps its `on` gets no more events', async () => {
    const shop = await startShop(options)
    await shop.deploy({ receipt: { on } })
    await shop.deploy({ receipt: { on }, 'receipt-2': { on, replaces: 'receipt' } })
    await shop.publish([1])
    await shop.settle()
    expect(shop.ran).toEqual([['receipt-2', 1]])
  })

  it('J7: `cancelOn` reaches the runs of the old name, and the events that it has left', async () => {
    const shop = await startShop(options)
    const remind = { on, cancelOn: 'refunded', runOptions: () => ({ delayMs: hourMs }) } as const
    await shop.deploy({ remind })
    await shop.publish([1, 2, 3])
    await shop.settle()
    shop.stop()
    await shop.publish([4, 5])
    await shop.publish([1, 4], 'refunded')
    await shop.deploy({ remind: {}, 'remind-2': { ...remind, replaces: 'remind' } })
    await shop.publish([2], 'refunded')
    await shop.settle()
    await shop.platform.advance(hourMs + 60_000)
    expect(shop.ran).toEqual([
      ['remind', 3],
      ['remind-2', 5],
    ])
  })

  it('a cron fires once for each time, through a rename and its revert', async () => {
    const shop = await startShop(options)
    const cron = '0 * * * *'
    const makeDue = (): Promise<unknown> =>
      shop.platform.sql(`update millrace.schedules set next_at = next_at - interval '1 hour'`)
    await shop.platform.advance(hourMs - (shop.platform.time.clock.date().getTime() % hourMs) + 60_000)
    await shop.deploy({ report: { cron } })
    shop.stop()
    await makeDue()
    await shop.deploy({ report: { cron }, 'report-2': { cron, replaces: 'report' } })
    await shop.deploy({ 'report-2': { cron, replaces: 'report' } })
    await shop.platform.advance(hourMs)
    await shop.deploy({ report: { cron } })
    await shop.platform.advance(hourMs)
    expect(shop.ran.map(([job]) => job)).toEqual(['report-2', 'report-2', 'report'])
  })

  it('a deploy without `replaces` says that it leaves events without a run', async () => {
    const shop = await startShop(options)
    const chosen = { on, runOptions: () => true } as const
    await shop.deploy({ receipt: chosen, quiet: { on: 'refunded', runOptions: () => true } })
    shop.stop()
    await shop.publish([1, 2, 3])
    await shop.deploy({ receipt: {}, 'receipt-2': chosen })
    expect(shop.warnings()).toEqual([
      expect.stringMatching(/3 events of the stream "carts" without a run of the job "receipt".*`replaces`/),
    ])
  })
})

it('J7, J13: a cancellation that the old name has noted reaches an event of the backlog', async () => {
  const shop = await startShop({ queue: {} })
  const remind = { on, cancelOn: 'refunded' } as const
  await shop.deploy({ remind })
  await shop.publish([1, 2])
  await shop.publish([1], 'refunded')
  // as a drain does whose time ends after the cancelling events
  await shop.platform.sql(
    `select millrace.route_chosen('remind', t.routing, jsonb_build_array(jsonb_build_object('streamId', t.stream_id,
        'cancels', true, 'through', e.offset, 'choices', jsonb_build_array(jsonb_build_object('offset', e.offset, 'key', e.key)))))
      from millrace.job_triggers t, millrace.events e where t.cancels and e.type = 'refunded'`,
  )
  await shop.deploy({ 'remind-2': { ...remind, replaces: 'remind' } })
  expect(shop.ran).toEqual([['remind-2', 2]])
})

describe('J13: a deploy says', () => {
  const drains = { queue: {} }

  it('that the new job does not select events which waited for the old one', async () => {
    const shop = await startShop(drains)
    await shop.deploy({ receipt: { on } })
    await shop.publish([1])
    await shop.deploy({ 'receipt-2': { on: 'refunded', replaces: 'receipt' } })
    expect(shop.warnings()).toEqual([expect.stringContaining('1 event of the stream "carts" without a run')])
  })

  it('that `replaces` names a job which never existed, unless the database is new', async () => {
    const shop = await startShop(drains)
    await shop.deploy({ receipt: { on, replaces: 'long-gone' } })
    expect(shop.warnings()).toEqual([])
    await shop.deploy({ 'receipt-2': { on, replaces: 'reciept' } })
    expect(shop.warnings()).toEqual([expect.stringContaining('"receipt-2" replaces "reciept", which')])
  })

  it('that runs wait under the name that a rollback removes', async () => {
    const shop = await startShop(drains)
    await shop.deploy({ receipt: { on } })
    await shop.deploy({ 'receipt-2': { on, replaces: 'receipt', runOptions: () => ({ delayMs: hourMs }) } })
    await shop.publish([1])
    await shop.settle()
    const env = { DATABASE_URL: shop.platform.databaseUrl }
    const [first] = await shop.platform.sql<{ id: number }>(
      `select deployment_id as id from millrace.jobs where declaration ->> 'name' = 'receipt'`,
    )
    const { err } = await run(['deployments', 'use', String(first!.id)], { env })
    expect(err).toContain('The job "receipt-2" still has runs')
  })
})

it.each([
  [{ b: 7 }, 'replaces must be the name of a job'],
  [{ b: ['a'] }, 'replaces must be the name of a job'],
  [{ b: '' }, 'replaces must be the name of a job'],
  [{ b: 'a b' }, 'replaces must be the name of a job'],
  [{ b: 'b' }, 'replaces leads back to the job "b"'],
  [{ a: 'c', b: 'a', c: 'b' }, 'replaces leads back to the job "c"'],
  [{ b: 'a', c: 'a' }, 'replaces names "a", which the job "b" already replaces'],
])('J13: `replaces` refuses %j', (jobs, message) => {
  const app = defineApp()
  expect(() => {
    for (const [name, replaces] of Object.entries(jobs)) app.job(name, { replaces } as never, () => {})
  }).toThrow(expect.objectContaining({ code: 'INVALID_INPUT', message: expect.stringContaining(message) }))
})
