import { expect, it } from 'vitest'
import { z } from 'zod'
import { defineApp, giveUp, type EndedRun } from '../../../src/app/entries/node-app.ts'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import { declareVideos, videoTables } from '../../system/chaos/statuses/video-jobs.ts'
import { VideoLoad, wrongStatuses, type Call } from '../../system/chaos/statuses/video-load.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { installed, installsOf, removed, startEventApp, ways } from './support/event-app.ts'

const start = usePlatform()
const [minuteMs, hourMs] = [60_000, 3_600_000]

/** What the hooks have got, in their order. */
type Seen = (EndedRun & Record<string, unknown>)[]

function noting(seen: Seen) {
  return ({
    run,
    data,
    event,
    tenant,
    isDataValid,
  }: { run: EndedRun } & Partial<Record<string, unknown>>): void =>
    void seen.push({ ...run, data, event, tenant, isDataValid })
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

async function send(
  { store }: Pick<DrivenPlatform, 'store'>,
  job: string,
  data: unknown,
  more: object = {},
): Promise<number> {
  return (await store.queue(job).send({ data, ...more })).id
}

it('refuses an onEnd that is no function, or whose name would be too long or is taken', () => {
  const app = defineApp()
  const declaring = (name: string, onEnd: unknown) => () => app.job(name, { onEnd: onEnd as never }, () => {})
  expect(declaring('a', 'mark')).toThrow('onEnd must be a function')
  expect(declaring('a'.repeat(123), () => {})).toThrow('at most 122 characters')
  expect(declaring('a'.repeat(122), () => {})).not.toThrow()
  app.job('b.onEnd', {}, () => {})
  expect(declaring('b', () => {})).toThrow('already has a job "b.onEnd"')
})

describeInTurns(ways, 'in %s', ([, way], it) => {
  it('R21 Q13: a run that keeps its id in an overdue debounce ends once, and frees its former key', async () => {
    const seen: Seen = []
    const { platform } = await startEventApp(start, way, (app) => {
      app.job('index', { onEnd: noting(seen) }, ({ data }) => data)
    })
    const queue = platform.store.queue('index')
    const debounce = { dedupeKey: 'k', dedupeMode: 'debounce', delayMs: 1_000, maxDelayMs: 2_000 }
    await queue.configure({ paused: true })
    const id = await send(platform, 'index', 'old', { ...debounce, key: 'a' })
    const behind = await send(platform, 'index', 'behind', { key: 'a' })
    await platform.advance(3_000)
    expect(await send(platform, 'index', 'new', { ...debounce, key: 'b' })).toBe(id)
    await platform.advance(3_000)
    expect(seen).toEqual([])
    await queue.configure({ paused: false })
    await platform.advance(3_000)
    expect(seen.toSorted((a, b) => a.id - b.id)).toMatchObject([
      { id, state: 'succeeded', data: 'new' },
      { id: behind, state: 'succeeded' },
    ])
  })

  it('R21: gets each ending once, with the result or the error, and the data as the handler gets it', async () => {
    const seen: Seen = []
    let failures = 0
    const { platform } = await startEventApp(start, way, (app) => {
      const input = z.string().transform((text) => text.toLowerCase())
      const options = { input, timeoutMs: 5_000, onFailure: () => failures++ }
      app.job('sync', { ...options, onEnd: (ended) => noting(seen)({ ...ended }) }, async ({ data }) => {
        if (data === 'gives up') throw giveUp('no')
        if (data === 'hangs') await pause(hourMs)
        return data === 'empty' ? undefined : { text: data }
      })
    })
    const acme = { headers: { 'millrace-tenant': 'acme' } }
    const ids = [await send(platform, 'sync', 'GOOD "one"', acme)]
    for (const data of ['empty', 'gives up', 'hangs', 7])
      ids.push(await send(platform, 'sync', data, { maxAttempts: 1 }))
    for (const data of ['by run', 'by queue'])
      ids.push(await send(platform, 'sync', data, { delayMs: hourMs }))
    await platform.advance(minuteMs)
    await platform.call('POST', `/v1/jobs/sync/runs/${ids[5]}/cancel`, {})
    await platform.advance(2_000)
    expect(seen).toHaveLength(6)
    await platform.store.queue('sync').cancel([ids[6]!])
    await platform.advance(2_000)
    const usual = { result: undefined, error: null, event: undefined, tenant: null, isDataValid: true }
    expect(seen.toSorted((a, b) => a.id - b.id)).toEqual(
      [
        { state: 'succeeded', data: 'good "one"', result: { text: 'good "one"' }, tenant: 'acme' },
        { state: 'succeeded', data: 'empty' },
        { state: 'failed', data: 'gives up', error: 'no' },
        { state: 'failed', data: 'hangs', error: expect.stringContaining('5000 ms') },
        { state: 'failed', data: 7, error: expect.stringContaining('expected string'), isDataValid: false },
        { state: 'cancelled', data: 'by run' },
        { state: 'cancelled', data: 'by queue' },
      ].map((ending, place) => ({ ...usual, id: ids[place], ...ending })),
    )
    expect(failures).toBe(2)
  })

  it('R21: gets the event of a run, also if its runOptions fails or it is cancelled before it exists', async () => {
    const seen: Seen = []
    const app = await startEventApp(start, way, (app) => {
      const installs = installsOf(app)
      app.job(
        'sync',
        {
          ...{ on: installs.on('installed'), cancelOn: installs.on('removed') },
          runOptions: ({ data }) => (data.n === 1 ? Promise.reject(new Error('no options')) : true),
          onEnd: (ended) => noting(seen)({ ...ended }),
        },
        () => {},
      )
    })
    const large = 'X'.repeat(2_000)
    const events = [installed(0, large), installed(1), installed(2), removed(9)]
    await app.publish(...events.map((event, n) => ({ ...event, key: `k${Math.min(n, 2)}` })))
    // only events may start this job, so the hook doesn't get this one
    await send(app.platform, 'sync', { n: 3 })
    await app.platform.advance(2_000)
    const byKey = Object.fromEntries(seen.map((one) => [(one.event as { key: string }).key, one]))
    expect(byKey).toMatchObject({
      k0: { state: 'succeeded', data: { org: large.toLowerCase() }, event: { type: 'installed' } },
      k1: { state: 'failed', data: { n: 1 }, error: expect.stringContaining('no options') },
      k2: { state: 'cancelled', data: { n: 2 }, error: 'the event removed has cancelled it' },
    })
    expect(seen).toHaveLength(3)
  })

  it.inEveryWay(
    'R21 N6: starts at once while its job is at its limits or paused, with no later write',
    async () => {
      const seen: Seen = []
      const { platform } = await startEventApp(start, way, (app) => {
        const onEnd = (ended: { run: EndedRun }): void => noting(seen)(ended)
        app.job<number>('sync', { concurrency: 1, onEnd }, ({ data }) => pause(data))
        app.job('rare', { rateLimit: 0.001, onEnd }, () => {})
      })
      await platform.store.queue('sync').sendMany([1_500, 15_000, 1].map((data) => ({ data, key: 'k' })))
      await platform.advance(3_500)
      expect(seen).toHaveLength(1)
      await platform.store.queue('rare').sendMany([{ data: 1 }, { data: 2 }])
      await platform.advance(2_000)
      expect(seen).toHaveLength(2)
      await platform.store.queue('sync').configure({ paused: true })
      await platform.store.queue('sync').cancel([await send(platform, 'sync', 1)])
      await platform.advance(2_000)
      expect(seen.map(({ state }) => state)).toEqual(['succeeded', 'succeeded', 'cancelled'])
    },
  )

  it.inEveryWay('R21 N6: starts at once if a claim ends the run, while another run goes on', async () => {
    const seen: Seen = []
    const { platform } = await startEventApp(start, { ...way, env: { MILLRACE_LISTEN: '0' } }, (app) =>
      app.job('sync', { onEnd: ({ run }) => noting(seen)({ run }) }, () => pause(15_000)),
    )
    const id = await send({ store: platform.quietStore }, 'sync', null, { maxAttempts: 1, leaseMs: 1 })
    await platform.quietStore.queue('sync').claim()
    await platform.call('POST', '/v1/jobs/sync/runs', { data: null })
    await platform.advance(2_000)
    expect(seen).toMatchObject([{ id, state: 'failed' }])
  })

  it('R21: learns of a run that fails through a crash', async () => {
    const seen: Seen = []
    const { platform } = await startEventApp(start, way, (app) =>
      app.job('sync', { onEnd: ({ run }) => noting(seen)({ run }) }, () => pause(hourMs)),
    )
    const id = await send(platform, 'sync', null, { maxAttempts: 1 })
    for (let crashes = 0; crashes < 5 && seen.length === 0; crashes++) {
      await platform.advance(5_000)
      for (const process of platform.running) process.kill()
      await platform.advance(minuteMs)
    }
    expect(seen).toMatchObject([{ id, state: 'failed', error: 'the lease of attempt 1 of 1 ran out' }])
  })

  it('R21: the endings of a retried run arrive in order, and an outdated one is not repeated', async () => {
    const seen: string[] = []
    const is = { jobBroken: true, hookBroken: false }
    const { platform } = await startEventApp(start, way, (app) => {
      app.job(
        'sync',
        {
          async onEnd({ run, step }) {
            if (is.hookBroken) throw giveUp('the hook is broken')
            if (run.state === 'failed') await step.sleep('slow', minuteMs)
            await step.run('note', () => void seen.push(run.state))
          },
        },
        () => (is.jobBroken ? Promise.reject(giveUp('no')) : null),
      )
    })
    async function failAndRetry(): Promise<void> {
      is.jobBroken = true
      await send(platform, 'sync', null)
      await platform.advance(2_000)
      Object.assign(is, { jobBroken: false, hookBroken: false })
      await platform.store.queue('sync').redrive()
      await platform.advance(2 * minuteMs)
    }
    async function retryHooks(): Promise<string[]> {
      expect(await platform.store.queue('sync.onEnd').redrive()).toHaveLength(1)
      await platform.advance(2 * minuteMs)
      return seen.splice(0)
    }
    await failAndRetry()
    expect(seen.splice(0)).toEqual(['failed', 'succeeded'])
    is.hookBroken = true
    await failAndRetry()
    expect(await retryHooks()).toEqual(['succeeded'])
    is.hookBroken = true
    await send(platform, 'sync', null)
    await platform.advance(2_000)
    is.hookBroken = false
    expect(await retryHooks()).toEqual(['succeeded'])
  })

  it('R9 R21: erasing a tenant calls no hook, and deletes those that wait', async () => {
    const seen: Seen = []
    const { platform } = await startEventApp(start, way, (app) =>
      app.job('sync', { onEnd: ({ run }) => noting(seen)({ run }) }, () => {}),
    )
    const hooks = platform.store.queue('sync.onEnd')
    const acme = { headers: { 'millrace-tenant': 'acme' } }
    await hooks.configure({ paused: true })
    for (const delayMs of [0, hourMs]) await send(platform, 'sync', null, { ...acme, delayMs })
    await platform.advance(2_000)
    const lastId = 'select last_value from millrace.messages_id_seq'
    const before = await platform.sql(lastId)
    await platform.time.finish(platform.store.tenants.erase('acme'))
    await hooks.configure({ paused: false })
    await platform.advance(2_000)
    expect([seen, await platform.sql('table millrace.runs'), await platform.sql(lastId)]).toEqual([
      [],
      [],
      before,
    ])
  })

  it('R21 R25 N6: however runs end, their rows have their final states once it is quiet', async () => {
    const { platform } = await startEventApp(start, way, declareVideos)
    await platform.sql(`drop table if exists public.videos; ${videoTables}`)
    const [seed, web] = [testSeed(), defineApp({ db: platform.quietStore.db, log: silentLog })]
    const load = new VideoLoad(declareVideos(web), createRandom(seed))
    const { starts, later } = load.round()
    async function make(calls: Call[], ms: number): Promise<void> {
      for (const call of calls) await call()
      platform.store.deliver()
      await platform.advance(ms)
    }
    await make(starts, 1_200)
    for (const process of platform.running) process.kill()
    await platform.advance(minuteMs)
    await make(later, minuteMs)
    expect(await platform.sql(wrongStatuses), `seed ${seed}`).toEqual([])
    const callers = await platform.sql("select state from millrace.runs where data ->> 'does' like 'rely%'")
    expect(callers).toEqual([1, 2, 3].map(() => ({ state: 'succeeded' })))
    const reasons = await platform.sql('select distinct state, left(error, 24) from millrace.runs')
    expect(reasons.length).toBeGreaterThanOrEqual(10)
  })

  it('I4: nobody can send or change an ending', async () => {
    const seen: Seen = []
    const { platform } = await startEventApp(start, way, (app) =>
      app.job('sync', { onEnd: ({ run }) => noting(seen)({ run }) }, () => {}),
    )
    const hooks = platform.store.queue('sync.onEnd')
    const data = { run: { id: 99, state: 'succeeded' } }
    await hooks.configure({ paused: true })
    const id = await send(platform, 'sync', null)
    await platform.advance(2_000)
    const [waiting] = await platform.sql<{ id: number }>('select id::integer from millrace.messages')
    expect(await hooks.update(waiting!.id, { data })).toBe(false)
    await send(platform, 'sync.onEnd', data, { headers: { 'millrace-failed-run': '99' } })
    await hooks.configure({ paused: false })
    await platform.advance(2_000)
    expect(seen).toMatchObject([{ id }])
  })
})
