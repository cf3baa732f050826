import { describe, expect, it } from 'vitest'
import { defineApp, type ChosenOptions } from '../../../src/app/entries/node-app.ts'
import { readStalls } from '../../../src/admin/health/stalls.ts'
import { sleep } from '../../../src/base/ports/sleep.ts'
import { retryRun } from '../../../src/work/steps/control-runs.ts'
import type { Declare } from '../../runtime/edge/support/driven-app.ts'
import { publicUrl } from '../../runtime/edge/support/driven-platform.ts'
import type { DrivenProcess } from '../../runtime/edge/support/driven-process.ts'
import { numbered, usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { installed, installsOf, removed, startEventApp, ways } from './support/event-app.ts'

const start = usePlatform()

describeInTurns(ways, 'in %s', ([, way], it) => {
  it('J6: runOptions gives each run its options or skips its event, and the app is silent afterwards', async () => {
    const given = new Map<number, unknown>()
    const ran: { n: number; event: unknown }[] = []
    const answers: Record<number, ChosenOptions | true | false | null | 0 | ''> = {
      ...{ 1: { key: 'org', priority: 5 }, 2: { key: null, priority: -1 }, 3: true, 4: { key: undefined } },
      ...{ 5: false, 6: null, 7: 0, 8: '' },
      ...{ 9: { dedupeKey: 'once' }, 10: { dedupeKey: 'once' }, 11: { key: null, delayMs: 60_000 } },
    }
    const { platform, publish, runs } = await startEventApp(start, way, (app) => {
      app.job(
        'sync',
        {
          on: installsOf(app).on('installed'),
          localConcurrency: 1,
          async runOptions({ data, event }) {
            given.set(data.n, event)
            return answers[data.n]!
          },
        },
        ({ data, event }) => void ran.push({ n: data.n, event }),
      )
    })
    const more = { key: 'own', tenant: 'acme', headers: { trace: 't' } }
    await publish(...numbered(11).map(({ data }) => installed(data + 1, 'ACME', more)), removed(12))
    expect(ran.map(({ n }) => n)).toEqual([2, 3, 1, 4, 9])
    expect(ran.map(({ event }) => event)).toEqual(ran.map(({ n }) => given.get(n)))
    expect(given.get(1)).toMatchObject({ ...more, data: { n: 1, org: 'acme', live: true } })
    await platform.advance(60_000)
    expect((await runs()).map(({ n, key, state }) => `${n} ${key} ${state}`)).toEqual(
      ['1 org', '2 null', '3 own', '4 own', '9 own', '11 null'].map((run) => `${run} succeeded`),
    )
    await platform.advance(5_000)
    const sent = platform.statements.length
    await platform.advance(30_000)
    expect(
      platform.statements.slice(sent).filter((text) => /offer_events|find_work_for_drain/.test(text)),
    ).toEqual([])
  })

  it('J6: if runOptions throws, hangs or returns nonsense, only that run fails, and a retry asks again', async () => {
    const ran: string[] = []
    const hooks: number[] = []
    let answers: Record<number, () => unknown> = {
      1: () => Promise.reject(new Error('no plan\0')),
      2: () => new Promise(() => {}),
      3: () => undefined,
      4: () => ({ kye: 'typo' }),
      5: () => ({ key: 7 }),
      6: () => 'acme',
    }
    const { platform, publish, runs } = await startEventApp(start, way, (app) => {
      app.job(
        'sync',
        {
          on: installsOf(app).on('installed'),
          runOptions: ({ data }) => (answers[data.n] ?? (() => ({ key: data.org })))() as never,
          onFailure: ({ data }) => void hooks.push(data.n),
        },
        ({ data, event }) => void ran.push(`${data.n} ${event.key}`),
      )
    })
    const events = numbered(7).map(({ data }) => installed(data + 1, 'acme', { key: 'own', tenant: 'acme' }))
    await platform.quietStore.stream('installs').publishMany(events.slice(0, -1))
    await platform.sql(`select millrace.publish_event('installs', 'installed', '{"n":8}'::json)`)
    await publish(events.at(-1)!)
    await platform.advance(6_000)
    const failed = (await runs()).filter(({ state }) => state === 'failed')
    expect(failed.map(({ error }) => error)).toEqual([
      'runOptions threw: no plan\u{fffd}',
      'runOptions took longer than 5000 ms',
      expect.stringMatching(/^runOptions returned a bad value: undefined\. .* false to skip/),
      expect.stringMatching(/^runOptions returned a bad value: .*kye.* is not a known field/),
      expect.stringMatching(/^runOptions returned a bad value: .*key.* must be a string/),
      expect.stringContaining('must be an object of options'),
      expect.stringMatching(/^event "installed": data at .*org/),
    ])
    expect([ran, hooks.toSorted()]).toEqual([['7 own'], [1, 2, 3, 4, 5, 6]])

    answers = {
      1: () => ({ key: 'fixed', dedupeKey: 'once', delayMs: 10_000 }),
      2: () => ({ dedupeKey: 'once' }),
      3: () => false,
      4: answers[4]!,
      5: () => true,
    }
    for (const { id } of failed.slice(0, 5)) {
      await retryRun(platform.store.db, 'sync', id)
      platform.store.deliver()
      await platform.advance(1_000)
    }
    expect(ran).toEqual(['7 own', '5 own'])
    await platform.advance(10_000)
    expect((await runs()).filter(({ n }) => n <= 5)).toEqual([
      { ...failed[0], key: 'fixed', state: 'succeeded', error: null },
      { ...failed[1], state: 'cancelled', error: 'another run has its dedupe key' },
      { ...failed[2], state: 'cancelled', error: 'runOptions has skipped its event' },
      failed[3],
      { ...failed[4], key: 'own', state: 'succeeded', error: null },
    ])
  })

  it('J6: under steady events, a debounce runs the latest one after its longest wait', async () => {
    const ran: number[] = []
    const { platform, publish } = await startEventApp(start, way, (app) => {
      const debounce = { dedupeMode: 'debounce', delayMs: 3_000, maxDelayMs: 5_000 } as const
      app.job(
        'sync',
        {
          on: installsOf(app).on('installed'),
          runOptions: ({ data }) => ({ dedupeKey: data.org, ...debounce }),
        },
        ({ data }) => void ran.push(data.n),
      )
    })
    for (const n of [1, 3, 5, 7]) await publish(installed(n), installed(n + 1))
    await platform.advance(5_000)
    expect(ran).toEqual([6, 8])
  })

  it('J6: a slow runOptions holds up no other job, and its own first runs start before its page is done', async () => {
    const ran: string[] = []
    const { platform, publish } = await startEventApp(start, way, (app) => {
      const on = installsOf(app).on('installed')
      const slowly = (): Promise<true> => sleep(platform.time.clock, 1_500).then(() => true)
      app.job('slow', { on, runOptions: slowly }, () => void ran.push('slow'))
      app.job('quick', { on, runOptions: () => true }, () => void ran.push('quick'))
    })
    await publish(...numbered(25).map(({ data }) => installed(data)))
    expect([ran.lastIndexOf('quick'), ran.length]).toEqual([24, 35])
    await platform.advance(5_000)
    expect(ran).toHaveLength(50)
  })
})

it('J6: a run whose event type the code does not know waits for a deployment that does', async () => {
  let knows = false
  const { platform, runs } = await startEventApp(start, { queue: {} }, (app) => {
    const stream = knows ? app.stream('installs') : installsOf(app)
    app.job('sync', { on: stream.on(), runOptions: () => ({ key: 'chosen' }) }, () => {})
  })
  await platform.sql(`select millrace.publish_event('installs', 'newer', '{"n":1}'::json, key => 'own')`)
  await platform.cron()
  expect(await runs()).toMatchObject([{ key: 'own', state: null }])
  knows = true
  await platform.advance(10_000)
  expect(await runs()).toMatchObject([{ key: 'chosen', state: 'succeeded' }])
})

it('J6: on Durable Objects, more asynchronous calls than subrequests are spread over invocations', async () => {
  const ran: number[] = []
  let processes: DrivenProcess[] = []
  const way = { queue: { scalesAtOnce: true }, subrequests: 50 }
  const { platform, publish } = await startEventApp(start, way, (app) => {
    const process = processes.at(-1)
    app.job(
      'sync',
      {
        on: installsOf(app).on('installed'),
        runOptions: ({ data }) => process!.request(async () => data.n % 20 === 0 && { key: data.org }),
      },
      ({ data }) => void ran.push(data.n),
    )
  })
  processes = platform.processes
  await publish(...numbered(61).map(({ data }) => installed(data)))
  await platform.time.until(() => ran.length >= 4, 30_000)
  expect(ran).toEqual([0, 20, 40, 60])
})

describe('without the code', () => {
  const ran: string[] = []
  const appWith =
    (runOptions?: () => ChosenOptions): Declare =>
    (app) =>
      void app.job('sync', { on: installsOf(app).on('installed'), runOptions }, ({ data }) => {
        ran.push(`${data.n} ${runOptions ? 'new' : 'old'}`)
      })
  const [older, newer] = [appWith(), appWith(() => ({ key: 'chosen' }))]

  it('J6: a forwarder wakes the app only for the events of its job', async () => {
    const { platform, runs } = await startEventApp(start, { env: { MILLRACE_PUBLIC_URL: publicUrl } }, newer)
    platform.serve()
    await platform.advance(5_000)
    const invocations = platform.processes.length
    await platform.quietStore.stream('installs').publish(removed(1))
    await platform.advance(5_000)
    expect(platform.processes).toHaveLength(invocations)
    await platform.quietStore.stream('installs').publish(installed(2))
    await platform.advance(2_000)
    expect(await runs()).toMatchObject([{ n: 2, key: 'chosen', state: 'succeeded' }])
  })

  it('J6: an older deployment passes the wake on, stalled work says why, and a rollback loses nothing', async () => {
    let code = older
    const { platform, publish, runs } = await startEventApp(start, { queue: {} }, (app) => code(app))
    code = newer
    await platform.cron()
    code = older
    await publish(installed(1))
    expect(await runs()).toEqual([])
    code = newer
    await platform.advance(3_000)
    expect(await runs()).toMatchObject([{ n: 1, key: 'chosen', state: 'succeeded' }])

    await platform.quietStore.stream('installs').publish(installed(2))
    await platform.advance(130_000)
    expect((await readStalls(platform.store.db)).oldest).toMatchObject([
      { name: 'sync', advice: expect.stringContaining('`runOptions` or `cancelOn`') },
    ])
    code = older
    await platform.cron()
    await platform.advance(605_000)
    await platform.cron()
    expect((await runs())[1]).toMatchObject({ n: 2, key: null, state: 'succeeded' })
  })

  it('U1: a stalled run is not blamed on events that its job does not select', async () => {
    const { platform } = await startEventApp(start, {}, newer)
    await platform.quietStore.queue('sync').send({ data: { n: 1 } })
    await platform.quietStore.stream('installs').publish(removed(1))
    await platform.advance(130_000)
    expect((await readStalls(platform.store.db)).oldest).toMatchObject([
      { name: 'sync', advice: expect.stringContaining("The app doesn't run this job") },
    ])
  })
})

it.each([
  [{ runOptions: () => true }, 'runOptions', 'can only be used with on'],
  [{ runOptions: { key: 'a' } }, 'runOptions', 'must be a function'],
  [{ cancelKey: () => 'a' }, 'cancelKey', 'can only be used with cancelOn'],
  [{ cancelKey: 'data.org' }, 'cancelKey', 'must be a function'],
  [{ cancelOn: 'removed' }, 'cancelOn', 'must come from a stream'],
])('refuses %o when the job is declared', (options, field, problem) => {
  expect(() => defineApp().job('sync', options as object, () => {})).toThrow(
    expect.objectContaining({ details: { field }, message: expect.stringContaining(problem) }),
  )
})
