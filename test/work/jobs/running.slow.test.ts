import { describe, expect, it } from 'vitest'
import { eventOf } from '../../../src/work/jobs/event-of.ts'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { runRetention } from '../../../src/events/streams/retention.ts'
import {
  publicUrl,
  type DrivenPlatform,
  type PlatformOptions,
} from '../../runtime/edge/support/driven-platform.ts'
import { dataOf, numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { codeOf, onOrders, type NotingCode, type TestJob } from './support/code.ts'

const start = usePlatform()
const vercel = { budgetMs: 295_000, waitUntilMs: 295_000 }
const cloudflare = { queue: {}, budgetMs: 870_000 }

type Running = Pick<NotingCode, 'started' | 'done'> & {
  platform: DrivenPlatform
  until(count: number, withinMs?: number): Promise<void>
}

async function run(options: PlatformOptions, job: TestJob): Promise<Running> {
  const platform = await start(options)
  const code = codeOf({ job })
  if (options.forwarders === 0) platform.serve(code)
  else platform.code = code
  const { started, done } = code
  return {
    platform,
    started,
    done,
    until: (count, ms = 10_000) => platform.time.until(() => done.length >= count, ms),
  }
}

const ways = [
  ['drains', { queue: {} }],
  ['a long-lived process', { forwarders: 0 }],
]

describeInTurns(ways, 'in %s', ([, options], it) => {
  it('J3: each matching event starts one run, in order for its key, from the first one on', async () => {
    const { platform, done, until } = await run(options, {
      on: [
        { stream: 'orders', types: ['made'] },
        { stream: 'orders', types: ['ma*'] },
      ],
      work: ({ data, message }) => (data === 0 && message.attempt === 1 ? { outcome: 'retry' } : undefined),
    })
    await platform.publish(numbered(4, (n) => ({ key: `k${n % 2}` })))
    await until(4)
    const orders = platform.store.stream('orders')
    await orders.publish({ type: 'other', data: 9 })
    const event = { type: 'mailed', tenant: 'acme', key: 'k', headers: { a: '}' } }
    const { offset } = await orders.publish({
      ...event,
      data: 4,
      headers: { ...event.headers, 'millrace-tenant': 'other', 'millrace-steps': '1' },
    })
    await platform.advance(1_000)
    expect(dataOf(done)).toEqual([1, 3, 0, 2, 4])
    const publishedAt = new Date(platform.time.clock.date().getTime() - 1_000)
    expect(eventOf(done[4]!.message)).toEqual({ ...event, stream: 'orders', offset, publishedAt })
  })

  it("Q10: a tenant's run starts among the first, although another tenant has sent many before", async () => {
    const { platform, started, until } = await run(options, { concurrency: 2 })
    const runsOf = (tenant: string, count: number) =>
      numbered(count, () => ({ headers: { [tenantHeader]: tenant } }))
    await platform.store.queue('job').sendMany([...runsOf('large', 30), ...runsOf('acme', 1)])
    await until(31)
    expect(started.slice(0, 2).map(({ message }) => message.headers?.[tenantHeader])).toEqual([
      'large',
      'acme',
    ])
  })

  it('J3: an event that commits late is not passed', async () => {
    const { platform, done, until } = await run(options, { on: onOrders })
    await platform.publish([{ data: 0 }])
    await until(1)
    let commit = (): void => {}
    let committed: Promise<void> | undefined
    await new Promise<void>((published) => {
      committed = platform.quietStore.transaction(async (tx) => {
        await platform.quietStore.stream('orders').publish({ type: 'made', key: 'k', data: 1 }, { tx })
        published()
        await new Promise<void>((resolve) => (commit = resolve))
      })
    })
    await platform.publish([{ data: 2, key: 'k' }])
    await platform.advance(1_000)
    commit()
    await committed
    await until(3)
    expect(dataOf(done)).toEqual([0, 1, 2])
  })

  it('runs what a cron, SQL and a handler send, with the options of the job', async () => {
    const { platform, done, until } = await run(options, {
      ...{ cron: '@hourly', on: onOrders, maxAttempts: 3 },
      async work({ data }) {
        if (data === 1) await platform.sql(`select millrace.publish_event('orders', 'made', '2')`)
        if (data === 2) await platform.sql(`select millrace.send_message('job', '3')`)
      },
    })
    await platform.publish([{ data: 1 }])
    await until(4, 3_601_000)
    expect(done.map(({ message }) => `${message.dataText} ${message.maxAttempts}`).sort()).toEqual([
      '1 3',
      '2 3',
      '3 3',
      'null 3',
    ])
  })

  it('logs errors and timeouts, retries, and then sends no statements', async () => {
    const { platform, started, until } = await run(options, {
      timeoutMs: 1_000,
      async work({ message: { attempt }, process }, { signal, mayContinue }) {
        if (attempt === 1) throw new Error('broken')
        await sleep(process.ports.clock, 900)
        if (attempt === 3) mayContinue()
        await sleep(process.ports.clock, 900, signal)
      },
    })
    await platform.call('POST', '/v1/queues/job/messages', { data: 1 })
    await until(1)
    const errors = started.map(({ message }) => message.lastError)
    expect(errors).toEqual([null, 'broken', 'the handler took longer than 1000 ms'])
    expect(platform.logs.map(({ message }) => message)).toEqual(
      expect.arrayContaining(['The handler of a run failed', 'The handler of a run timed out']),
    )
    await platform.advance(600_000)
    platform.statements.length = 0
    await platform.advance(3_600_000)
    expect(platform.statements).toEqual([])
  })
})

it.each([
  ['Vercel', vercel],
  ['Cloudflare', { ...cloudflare, subrequests: 10_000 }],
  ["Cloudflare's free plan", { ...cloudflare, subrequests: 50 }],
])('J4: a job without options can take four minutes on %s', async (_name, options) => {
  const { platform, started, until } = await run(options, { takesMs: 240_000 })
  await platform.store.queue('job').send({ data: 1 })
  await until(1, 241_000)
  await platform.advance(1_000)
  expect(started).toHaveLength(1)
  expect(await platform.store.queue('job').stats()).toMatchObject({ ready: 0, leased: 0, delayed: 0 })
})

it('J4: a job that could be cut off is left to a new drain', async () => {
  const { platform, started, until } = await run({ queue: {}, budgetMs: 20_000 }, { takesMs: 12_000 })
  await platform.store.queue('job').sendMany(numbered(2, () => ({ key: 'k' })))
  await until(2, 26_000)
  expect(started).toHaveLength(2)
})

it('J4: without a queue, short jobs go on through the drain, and one that is cut off gets a whole one', async () => {
  const { platform, started, until } = await run(
    { env: { MILLRACE_PUBLIC_URL: publicUrl } },
    {
      takesMs: 2_000,
      work: ({ data, process }, { signal }) => sleep(process.ports.clock, data === 8 ? 15_000 : 0, signal),
    },
  )
  await platform.store.queue('job').sendMany(numbered(9, () => ({ key: 'k' })))
  await platform.advance(26_000)
  expect(new Set(started.slice(0, 9).map(({ process }) => process)).size).toBe(1)
  await platform.cron()
  await until(9, 20_000)
  expect(started.slice(9).map(({ message }) => message.lastError)).toEqual([
    expect.stringContaining("does not fit into the drain's budget"),
  ])
})

it('J4: a run whose next step does not fit continues in a new drain', async () => {
  const { platform, started, until } = await run(cloudflare, {
    async work({ process }, { mayContinue }) {
      if (started.length > 1) return
      await sleep(process.ports.clock, 10_000)
      return mayContinue(860_000) ? undefined : { outcome: 'return' }
    },
  })
  await platform.store.queue('job').send({ data: 1 })
  await until(1, 12_000)
  expect(started.map(({ process, message }) => [process === started[0]!.process, message.attempt])).toEqual([
    [true, 1],
    [false, 1],
  ])
})

it('Q2: the job of a killed invocation comes back when its short lease ends', async () => {
  const { platform, started } = await run({ ...cloudflare, subrequests: 10_000 }, { takesMs: 240_000 })
  await platform.store.queue('job').send({ data: 1 })
  await platform.advance(40_000)
  expect(started).toHaveLength(1)
  started[0]!.process.kill()
  await platform.time.until(() => started.length === 2, 31_000)
})

it.each([undefined, 25])('handlers get their subrequests (%s) and connections', async (subrequests) => {
  const { platform, started, until } = await run(
    { ...cloudflare, subrequests: 50 },
    {
      subrequests,
      async work({ process }) {
        for (let n = 0; n < (subrequests ?? 5); n++)
          await process.request(() => sleep(process.ports.clock, 20))
      },
    },
  )
  const count = subrequests === undefined ? 20 : 3
  await platform.store.queue('job').sendMany(numbered(count))
  await until(count)
  expect([started.length, platform.excesses]).toEqual([count, []])
})

it('a drain runs no more than localConcurrency at once', async () => {
  const { platform, started } = await run(vercel, { localConcurrency: 2, takesMs: 20_000 })
  await platform.store.queue('job').send({ data: 0 })
  await platform.advance(1_000)
  await platform.quietStore.queue('job').sendMany(numbered(5))
  await platform.advance(15_000)
  expect(started).toHaveLength(2)
})

it('J3: retention keeps events until their runs exist, however many pages that takes', async () => {
  const { platform } = await run({}, { on: [{ stream: 'orders', types: ['wanted'] }] })
  const { quietStore: store, time } = platform
  await store.queue('job').configure({ paused: true })
  await platform.cron()
  await store.stream('orders').configure({ count: 0 })
  await store
    .stream('orders')
    .publishMany(numbered(1_201, (n) => ({ type: n % 100 === 0 ? 'wanted' : 'other' })))
  await runRetention(store.db, time)
  expect(await platform.sql('select type from millrace.events')).toEqual(
    Array.from({ length: 13 }, () => ({ type: 'wanted' })),
  )
  await platform.cron()
  await runRetention(store.db, time)
  expect(await store.queue('job').stats()).toMatchObject({ ready: 13 })
  expect(await platform.sql('select from millrace.events')).toEqual([])
})

describe('beside a forwarder', () => {
  const env = { MILLRACE_PUBLIC_URL: publicUrl }

  it('the app is woken for events from SQL, delays and its cron, and not otherwise', async () => {
    const { platform, done, until } = await run({ env }, { on: onOrders, cron: '@yearly' })
    platform.serve()
    await platform.cron()
    await platform.sql(`select millrace.publish_event('orders', 'made', '1')`)
    await platform.quietStore.queue('job').send({ data: 2, delayMs: 60_000 })
    await until(2, 61_000)
    await platform.sql(
      `update millrace.schedules set cron = '* * * * *', next_at = now(); notify "millrace.wake", 't'`,
    )
    await until(3, 62_000)
    expect(done.map(({ process }) => process)).toEqual(platform.processes.slice(2))
  })

  it('an app that refuses the request is asked less and less often', async () => {
    const { platform, done } = await run(
      { env, deployments: [{ MILLRACE_ROOT_KEY: 'the-key-of-another-installation' }, ...numbered(20)] },
      {},
    )
    platform.serve()
    await platform.cron()
    await platform.quietStore.queue('job').send({ data: 1 })
    await platform.advance(60_000)
    expect(done).toEqual([])
    expect(platform.logs.filter(({ message }) => message.startsWith('Could not wake'))).toHaveLength(5)
  })

  it('a write that rings its doorbell still gets its jobs run', async () => {
    const doorbell = {
      MILLRACE_DOORBELL_URL: 'https://forwarder.example',
      MILLRACE_DOORBELL_SECRET: '7f3a9c1e5b8d2046af91c3e7d5b08642',
    }
    const { platform, until } = await run({ env: doorbell }, { on: onOrders })
    const rung: string[] = []
    platform.fetch = async ({ url }) => Response.json(rung.push(url), { status: 202 })
    await platform.publish([{ data: 1 }])
    await until(1)
    expect(rung).toEqual(['https://forwarder.example/doorbell'])
  })
})
