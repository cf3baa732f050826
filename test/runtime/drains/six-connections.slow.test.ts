// Cloudflare queues the seventh request of an invocation, so a renewal or a save must never be that one. Each test also
// fails if an invocation has asked for a seventh connection.
import { expect, it } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { openInvocationScope } from '../../../src/postgres/db/drivers/invocation-scope.ts'
import { inDrain } from '../../../src/runtime/edge/workerd-scope.ts'
import type { Step } from '../../../src/work/steps/step.ts'
import { mostAtOnce } from '../edge/support/driven-endpoints.ts'
import type { DrivenPlatform, PlatformOptions } from '../edge/support/driven-platform.ts'
import { apiUrl } from '../edge/support/driven-process.ts'
import { expectEachOnce, numbered, usePlatform } from '../edge/support/use-platform.ts'
import { warmEdge } from '../edge/support/warm-edge.ts'
import { withObjects, withQueue } from '../edge/support/ways.ts'
import { withKey } from '../../support/encryption.ts'

const start = usePlatform()
const paid = { subrequests: 2_000, budgetMs: 870_000 }
const inObjects = { ...withObjects, ...paid }
/** No other invocation comes to help. */
const inOneDrain = { ...inObjects, env: { MILLRACE_MAX_DRAINS: '1' } }

async function call(data: number): Promise<number> {
  await fetch(apiUrl, { method: 'POST', body: JSON.stringify({ data }) })
  return data
}

function inParallel(step: Step, count: number, from = 0, options = {}): Promise<number[]> {
  return Promise.all(
    numbered(count).map(({ data }) => step.run(`call ${data}`, () => call(from + data), options)),
  )
}

/** Each call of the API takes `callMs`. */
async function startApp(
  options: PlatformOptions,
  callMs: number,
  app: (app: App) => unknown,
): Promise<DrivenPlatform> {
  const platform = await start({ ...options, app })
  platform.endpoints.answer = ({ to }) => (to === 'api' ? { afterMs: callMs } : {})
  return platform
}

/** So many runs have succeeded, and nothing has failed or lost its lease. */
async function expectSuccess(platform: DrivenPlatform, runs: number): Promise<void> {
  expect(platform.logs.filter(({ message }) => /lease|fail|timed out/i.test(message))).toEqual([])
  expect(await platform.sql('select state from millrace.runs')).toEqual(
    numbered(runs).map(() => ({ state: 'succeeded' })),
  )
}

it.for([
  ['Durable Objects', inObjects],
  ['a queue', { ...withQueue, ...paid }],
  ['a queue on the free plan', { ...withQueue, budgetMs: 870_000 }],
  ['a cron', { ...paid, cronMs: 60_000 }],
] as const)(
  'R1: six parallel steps that each wait 45 seconds make no call twice, with %s',
  async ([, way]) => {
    const platform = await startApp(way, 45_000, (app) =>
      app.job('fan', {}, ({ step }) => inParallel(step, 6)),
    )
    await ('queue' in way ? platform.store : platform.quietStore).queue('fan').send({ data: 0 })
    await platform.untilArrived(1)
    await platform.advance(35_000)
    // this starts another drain, which would take the run over if its lease had ended
    await platform.publish(numbered(1))
    await platform.advance(60_000)
    expectEachOnce(platform.endpoints.at('api'), 6)
    expect(mostAtOnce(platform.endpoints.at('api'))).toBe(4)
    await expectSuccess(platform, 1)
  },
)

it('J4: the timeouts of a step and of its job only start when it has a connection', async () => {
  const platform = await startApp(inObjects, 4_000, (app) =>
    app.job('fan', { timeoutMs: 5_000 }, ({ step }) =>
      inParallel(step, 13, 0, { timeoutMs: 4_500, maxAttempts: 1 }),
    ),
  )
  await platform.store.queue('fan').send({ data: 0, maxAttempts: 1 })
  await platform.advance(18_000)
  expectEachOnce(platform.endpoints.at('api'), 13)
  await expectSuccess(platform, 1)
})

it('R1: runs with parallel steps share an invocation with deliveries, targets and a burst of schedules', async () => {
  const platform = await startApp(inOneDrain, 20_000, (app) => {
    for (const name of ['one', 'other'])
      app.job(name, {}, ({ step, data }) => inParallel(step, 3, 3 * Number(data)))
  })
  await platform.webhook('shop')
  const pushed = await platform.target('pushed')
  for (const { data } of numbered(10))
    await platform.quietStore.schedules.put(`tick-${data}`, {
      everyMs: 30_000,
      target: { kind: 'queue', name: 'pushed' },
      data,
    })
  await platform.quietStore.queue('one').sendMany([{ data: 0 }, { data: 1 }])
  await platform.store.queue('other').send({ data: 2 })
  await platform.advance(3_000)
  await platform.publish(numbered(10))
  await platform.advance(10_000)
  // while the first steps still wait
  expectEachOnce(platform.endpoints.at('shop'), 10)
  await pushed.sendMany(numbered(5, () => ({})))
  await platform.advance(70_000)
  expectEachOnce(platform.endpoints.at('api'), 9)
  expect(platform.endpoints.at('pushed').length).toBeGreaterThanOrEqual(15)
  expect(platform.logs.filter(({ message }) => /lease/i.test(message))).toEqual([])
})

it('the drains that several writes of one request start share its connections', async () => {
  const platform = await start(paid)
  platform.endpoints.answer = () => ({ afterMs: 3_000 })
  await platform.target('target')
  await platform.quietStore.queue('target').sendMany(numbered(12))
  const deliver = warmEdge(platform, 2_000).deliver(
    { ...withKey, DATABASE_URL: platform.databaseUrl },
    () => {},
  )
  const write = async (afterMs: number): Promise<void> => {
    if (afterMs > 0) await sleep(platform.time.clock, afterMs)
    await inDrain(async () => deliver({ streamIds: 'all' }))
  }
  await platform.time.finish(openInvocationScope().run(() => Promise.all([0, 300, 600].map(write))))
  expectEachOnce(platform.endpoints.arrivals, 12)
  expect(mostAtOnce(platform.endpoints.arrivals)).toBe(5)
  // each drain sends its own statements, which only wait for each other
  platform.processes[0]!.mostConnections = 0
})

it('a job that is due gets the next connection that the steps of another give back', async () => {
  const platform = await startApp(inOneDrain, 5_000, (app) => {
    app.job('fan', {}, ({ step }) => inParallel(step, 16))
    app.job('single', {}, () => call(16))
  })
  await platform.store.queue('fan').send({ data: 0 })
  await platform.advance(1_000)
  await platform.store.queue('single').send({ data: 0 })
  await platform.advance(30_000)
  expect(platform.endpoints.at('api').findIndex(({ data }) => data === 16)).toBeLessThan(8)
  await expectSuccess(platform, 2)
})

it('sleeps need no connection, and steps that the code has not awaited still run', async () => {
  const platform = await startApp(inObjects, 5_000, (app) =>
    app.job('fan', {}, async ({ step }) => {
      void inParallel(step, 6)
      await Promise.all(numbered(8).map(({ data }) => step.sleep(`rest ${data}`, 1_000)))
    }),
  )
  await platform.store.queue('fan').send({ data: 0 })
  await platform.advance(3_000)
  expect(await platform.sql(`select from millrace.steps where state = 'succeeded'`)).toHaveLength(8)
  await platform.advance(9_000)
  expectEachOnce(platform.endpoints.at('api'), 6)
  await expectSuccess(platform, 1)
})

it('steps that await another one lend it their connection, so its retry does not wait for them', async () => {
  const platform = await startApp(inObjects, 1_000, (app) =>
    app.job('fan', {}, ({ step }) => {
      const first = step.run(
        'first',
        ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('once')) : call(6)),
        {
          backoff: { baseMs: 1_000 },
        },
      )
      return Promise.all(
        numbered(6).map(({ data }) => step.run(`call ${data}`, () => first.then(() => call(data)))),
      )
    }),
  )
  await platform.store.queue('fan').send({ data: 0 })
  await platform.advance(8_000)
  expectEachOnce(platform.endpoints.at('api'), 7)
})

it('a step that awaits many others lends them only one connection', async () => {
  const platform = await startApp(inObjects, 1_000, (app) =>
    app.job('fan', {}, ({ step }) => {
      const parts = numbered(10).map(({ data }) => step.run(`call ${data}`, () => call(data)))
      void step.run('sum', () => Promise.all([...parts, ...later]))
      const later = numbered(10).map(({ data }) => step.run(`later ${data}`, () => call(10 + data)))
      return Promise.all(later)
    }),
  )
  await platform.store.queue('fan').send({ data: 0 })
  await platform.advance(8_000)
  expectEachOnce(platform.endpoints.at('api'), 20)
  expect(mostAtOnce(platform.endpoints.at('api'))).toBe(4)
})

it.for([
  { leaseMs: undefined, isRepeated: true },
  { leaseMs: 120_000, isRepeated: false },
])(
  'a handler that makes six slow requests itself needs a long lease: $leaseMs',
  async ({ leaseMs, isRepeated }) => {
    const platform = await startApp(inObjects, 45_000, (app) =>
      app.job('greedy', { leaseMs }, () => Promise.all(numbered(6).map(({ data }) => call(data)))),
    )
    await platform.store.queue('greedy').send({ data: 0 })
    await platform.advance(35_000)
    await platform.publish(numbered(1))
    await platform.advance(15_000)
    expect(platform.endpoints.at('api').length > 6).toBe(isRepeated)
    expect(platform.excesses).not.toEqual([])
    for (const process of platform.processes) process.mostConnections = 0
  },
)
