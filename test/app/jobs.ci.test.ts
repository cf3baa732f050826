import pg from 'pg'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { defineApp, giveUp, type App, type JobRun } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import type { Log } from '../../src/base/ports/ports.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { createInvocation } from './adapters/support/host.ts'
import { createGate } from '../support/receiver.ts'
import { call, useApps } from './support/apps.ts'

const apps = useApps()
const events = { placed: z.number(), paid: z.number() }
const isStarted = (app: App): boolean => runtimeOf(app).running !== undefined

it('Q3: concurrent sends share commits, except those that are invalid or belong to a transaction', async () => {
  const app = apps.create()
  const job = app.job('shared', { input: z.number() }, () => {})
  await job.send(0, { tenant: 'gone' })
  await app.store.tenants.erase('gone')
  const numbers = Array.from({ length: 20 }, (_, n) => n + 1)
  const [sent] = await Promise.all([
    Promise.all(numbers.map((n) => job.send(n, { tenant: n % 2 === 0 ? 'gone' : 'acme' }))),
    expect(job.send('none' as never)).rejects.toMatchObject({ code: 'INVALID_INPUT' }),
    expect(
      app.store.transaction((tx) => job.send(-1, { tx }).then(() => job.send(-2))),
    ).rejects.toMatchObject({ details: { field: 'tx' } }),
  ])
  const { rows } = (await app.store.db.drizzle.execute(
    `select m.id::integer, m.data, m.xmin::text as commit from millrace.messages m
      join millrace.queues q on q.id = m.queue_id where q.name = 'shared' order by m.data::text::integer`,
  )) as { rows: { commit: string }[] }
  expect(rows).toMatchObject(sent.map(({ id }, index) => ({ id, data: numbers[index] })))
  expect(new Set(rows.map(({ commit }) => commit)).size).toBeLessThan(numbers.length / 2)
})

it("keeps a run's tenant and its schema's output if an update replaces its headers", async () => {
  const app = apps.create({ name: 'edited' })
  const input = z.number().transform((n) => n * 2)
  const job = app.job('edited', { input }, ({ data, tenant }) => ({ data, tenant }))
  const { id } = await job.send(1, { tenant: 'acme' })
  expect(await app.store.queue('edited').update(id, { headers: { note: 'urgent' } })).toBe(true)
  await runtimeOf(app).drainAll(30_000)
  expect(await job.get(id)).toMatchObject({ result: { data: 2, tenant: 'acme' } })
})

describe('a started app', () => {
  it('retries a job, logs its failure by default, and keeps its result', async () => {
    const warn = vi.spyOn(console, 'warn').mockReturnValue()
    onTestFinished(() => warn.mockRestore())
    const app = apps.create({ log: undefined }, { GREETING: 'hello' })
    const error = new Error('not yet')
    const job = app.job('retried', { backoff: { baseMs: 0 } }, ({ data, attempt, tenant, env, id }) => {
      if (attempt === 1) throw error
      return { data, tenant, id, greeting: env.GREETING, outcome: 'fail' }
    })
    await app.start()
    const { id } = await job.send(1, { tenant: 'acme' })
    const result = { data: 1, tenant: 'acme', id, greeting: 'hello' }
    await expect.poll(() => job.get(id)).toMatchObject({ state: 'succeeded', result })
    expect(warn.mock.calls.flat()).toContain(error)
  })

  it('runs jobs for events and crons, calls other jobs, and tells the failure hook', async () => {
    const app = apps.create()
    const orders = app.stream('orders', { events })
    const onFailure = vi.fn<(run: object) => void>()
    const double = app.job('double', { input: z.number().transform((n) => n * 2) }, ({ data }) => data)
    app.job('receipt', { on: orders.on('paid'), onFailure }, async ({ data, step }) => {
      throw giveUp(`got ${await step.call('double', double, data)}`)
    })
    const reports: string[] = []
    app.job('report', { cron: '@yearly', input: z.string().default('all') }, ({ data }) => reports.push(data))
    await app.start()
    await orders.publishMany([
      { type: 'placed', data: 1 },
      { type: 'paid', data: 2, key: 'o_1', tenant: 'acme' },
    ])
    await app.store.schedules.runNow('report')
    const event = { stream: 'orders', type: 'paid', key: 'o_1' }
    await expect
      .poll(() => onFailure.mock.calls)
      .toMatchObject([[{ data: 2, tenant: 'acme', event, error: expect.stringContaining('got 4') }]])
    await expect.poll(() => reports).toEqual(['all'])
  })

  it("R1: shows an event's own headers after a wait and in the failure hook, so that they can be passed on", async () => {
    const app = apps.create()
    const notes = app.stream('notes')
    const seen: unknown[] = []
    const alert = app.job('alert', {}, () => seen.push('alerted'))
    const onFailure = ({ event }: JobRun) => alert.send(null, { headers: event!.headers! })
    app.job('noted', { on: notes.on(), onFailure }, async ({ event, step }) => {
      await step.sleep('pause', 0)
      seen.push(event.headers)
      throw giveUp('no use')
    })
    await app.start()
    await notes.publish({ type: 'made', data: 1, headers: { request: 'r1' } })
    await expect.poll(() => seen).toEqual([{ request: 'r1' }, 'alerted'])
  })

  it('starts a later job with the next start, if its declaration could not be stored at first', async () => {
    const error = vi.fn<() => void>()
    const app = apps.create({ log: { ...silentLog, error } })
    await app.store.schedules.put('late', {
      target: { kind: 'queue', name: 'other' },
      cron: '@yearly',
      data: 1,
    })
    await app.start()
    const job = app.job('late', { cron: '@yearly' }, () => 'done')
    await expect.poll(() => error).toHaveBeenCalled()
    await expect(app.start()).rejects.toThrow('has another target')
    await app.store.schedules.delete('late')
    await app.start()
    const { id } = await job.send()
    await expect.poll(() => job.get(id)).toMatchObject({ result: 'done' })
  })

  it('stops its loops if the start fails after they have begun', async () => {
    const session = new pg.Client(apps.url())
    await session.connect()
    onTestFinished(() => session.end())
    const listening = `select from pg_stat_activity where datname = current_database() and (query ilike 'listen%' or query like '%worker_lock%')
      and pid <> pg_backend_pid()`
    const listeners = async (): Promise<number | null> => (await session.query(listening)).rowCount
    const { query } = pg.Pool.prototype
    let declarations = 0
    const spy = vi.spyOn(pg.Pool.prototype, 'query').mockImplementation(async function (
      this: pg.Pool,
      ...given: unknown[]
    ): Promise<unknown> {
      if (!JSON.stringify(given[0]).includes('declare_app') || ++declarations !== 2)
        return Reflect.apply(query, this, given)
      await expect.poll(listeners).toBe(1)
      throw new Error('injected')
    })
    onTestFinished(() => spy.mockRestore())
    // on the database of another environment, it asks again once its loops run
    const app = apps.create({}, { MILLRACE_ENVIRONMENT: 'preview' })
    app.job('unstarted', {}, () => {})
    await expect(app.start()).rejects.toThrow('injected')
    await expect.poll(listeners).toBe(0)
  })

  it('lets a running job finish, and publish, while it closes', async () => {
    const app = apps.create()
    const [notes, started, finish] = [app.stream('closing'), createGate(), createGate()]
    const job = app.job('closing', {}, async () => {
      started.open()
      await finish.opened
      return notes.publish({ type: 'done', data: null })
    })
    await app.start()
    const { id } = await job.send()
    await started.opened
    const closed = app.close()
    await expect.poll(async () => (await call(app, '/readyz')).json()).toMatchObject({ mode: 'closed' })
    finish.open()
    await closed
    expect(await job.get(id)).toMatchObject({ state: 'succeeded' })
  })

  it('is replaced by the next start, and follows a job that is declared again', async () => {
    const [old, next] = [apps.create(), apps.create()]
    const job = old.job('reloaded', {}, () => 'old')
    next.job('reloaded', {}, () => 'next')
    async function expectResult(result: string): Promise<void> {
      const { id } = await job.send()
      await expect.poll(() => job.get(id)).toMatchObject({ result })
    }
    await old.start()
    await next.start()
    expect(runtimeOf(old).running).toBeUndefined()
    await expectResult('next')
    const before = runtimeOf(next).running
    next.job('reloaded', {}, () => 'edited')
    await expect.poll(() => runtimeOf(next).running === before).toBe(false)
    await expectResult('edited')
  })

  it('runs beside an unnamed app with other jobs, until one with a job in common replaces it', async () => {
    const log = { ...silentLog, warn: vi.fn<Log['warn']>() }
    const all = [apps.create(), apps.create({ log }), apps.create({ log })] as const
    const [shop, blog, reloaded] = all
    const job = shop.job('sell', {}, () => 'sold')
    shop.job('refund', {}, () => {})
    blog.job('post', {}, () => {})
    reloaded.job('sell', {}, () => {})
    await shop.start()
    await blog.start()
    expect(all.map(isStarted)).toEqual([true, true, false])
    const { id } = await job.send()
    await expect.poll(() => job.get(id)).toMatchObject({ result: 'sold' })
    await reloaded.start()
    expect(all.map(isStarted)).toEqual([false, true, true])
    expect(log.warn.mock.calls).toEqual([[{ stoppedJobs: ['refund'] }, expect.stringContaining('Replaced')]])
  })

  it('without jobs is replaced by one with a format in common, or by any if it has no formats', async () => {
    const all = [[], ['xml'], ['csv'], ['xml']].map((names) => {
      const app = apps.create()
      const formats = Object.fromEntries(names.map((name) => [name, () => ({ body: name })]))
      app.stream('formatted', { formats })
      return app
    })
    for (const app of all) await app.start()
    expect(all.map(isStarted)).toEqual([false, false, true, true])
  })
})

it.each(['commit', 'rollback'])(
  'stores its declarations after a first write and a %s, on a pool of one',
  async (end) => {
    const pool = new pg.Pool({ connectionString: apps.url(), max: 1 })
    onTestFinished(() => pool.end())
    const app = apps.create({ db: createNodePostgresDb({ pool }) })
    const orders = app.stream(end, { events, retention: { count: 7 } })
    const seen: number[] = []
    app.job(end, { on: orders.on() }, ({ data }) => seen.push(data))
    const tx = await pool.connect()
    await tx.query('begin')
    await orders.publish({ type: 'placed', data: 1, key: 'a' }, { tx })
    await tx.query(end)
    tx.release()
    await orders.publish({ type: 'placed', data: 2, key: 'a' })
    await expect.poll(() => app.store.stream(end).info()).toMatchObject({ retention: { count: 7 } })
    // a process that only writes runs nothing
    expect(seen).toEqual([])
    await app.start()
    await expect.poll(() => seen).toEqual(end === 'commit' ? [1, 2] : [2])
  },
)

it('runs a job after the write in a serverless function, and what that job sends in the same drain', async () => {
  const { db, env } = runtimeOf(apps.create()).open()
  const app = apps.create({ db })
  const pending: Promise<unknown>[] = []
  runtimeOf(app).setHost(() => ({ env, waitUntil: (promise) => pending.push(promise) }))
  const second = app.job('second', {}, () => 'done')
  await app.job('first', {}, () => second.send(null, { dedupeKey: 'a' })).send()
  await pending[0]
  expect(await second.get({ dedupeKey: 'a' })).toMatchObject({ result: 'done' })
  expect(pending).toHaveLength(1)
})

it('wakes the other app if a job in a drain sends a job of that app', async () => {
  const { db, env } = runtimeOf(apps.create()).open()
  const [shop, mail] = [apps.create({ db, name: 'shop' }), apps.create({ db, name: 'mail' })]
  const { waitUntil, ended } = createInvocation()
  for (const app of [shop, mail]) runtimeOf(app).setHost(() => ({ env, waitUntil }))
  const receipt = mail.job('receipt', {}, () => 'sent')
  const ship = shop.job('ship', {}, () => 'shipped')
  const order = shop.job('order', {}, async () => {
    await receipt.send(null, { dedupeKey: 'a' })
    await mail.store.queue('ship').send({ data: null, dedupeKey: 'a' })
  })
  await order.send()
  await ended()
  expect(await receipt.get({ dedupeKey: 'a' })).toMatchObject({ result: 'sent' })
  expect(await ship.get({ dedupeKey: 'a' })).toMatchObject({ result: 'shipped' })
})

it.each([
  ['rateLimit', 'startLimit'],
  ['keyRateLimit', 'keyStartLimit'],
])("J1: a declared %s replaces an operator's %s, in a process and in a drain", async (rate, starts) => {
  const queue = apps.create().store.queue(rate)
  async function deployed(limit: number | null, run: (app: App) => Promise<void>): Promise<unknown> {
    await queue.configure({ [rate]: { starts: 1, perMs: 60_000 } })
    const app = apps.create({ name: rate })
    app.job(rate, { [rate]: limit }, () => {})
    await run(app)
    await app.close()
    return queue.stats()
  }
  const drain = async (app: App): Promise<void> => void (await runtimeOf(app).drainAll(30_000))
  expect(await deployed(10, (app) => app.start())).toMatchObject({ [rate]: 10, [starts]: null })
  expect(await deployed(20, drain)).toMatchObject({ [rate]: 20, [starts]: null })
  expect(await deployed(null, drain)).toMatchObject({ [rate]: null, [starts]: null })
})

it("gives a run its job's options, unless it has its own", async () => {
  const app = apps.create()
  const job = app.job('options', { maxAttempts: 3, priority: 5 }, () => {})
  await job.sendMany([{ data: 1 }, { data: 2, maxAttempts: 1 }])
  const { messages } = await app.store.queue('options').claim({ limit: 2 })
  expect(messages).toMatchObject([
    { maxAttempts: 3, priority: 5 },
    { maxAttempts: 1, priority: 5 },
  ])
  await expect(job.sendMany([1] as never)).rejects.toThrow('[{ data }]')
  await expect(job.send(1, { delay: 1 } as never)).rejects.toThrow('delay is not a known field')
})

it('Q3: refuses { tx } in the place of optional data, which would be sent outside of the transaction', async () => {
  const job = apps.create().job('misplaced', {}, () => {})
  const tx = { query: async () => [] }
  await expect(job.send({ tx })).rejects.toThrow('send(undefined, { tx })')
  const { id } = await job.send({ tx: { query: 'plain data' } })
  await expect(job.signal(id, 'go', { tx })).rejects.toThrow('signal(run, name, undefined, { tx })')
})

it.each([
  ['retries is not a known field', { retries: 3 }],
  ['input must be a Standard Schema', { input: { type: 'object' } }],
  ['on must come from a stream', { on: 'order.placed' }],
  ['cron must have five fields', { cron: 'sometimes' }],
  ['maxAttempts', { maxAttempts: 0 }],
  ['options must be an object', () => {}],
])('refuses a wrong job: %s', (message, options) => {
  expect(() => defineApp().job('wrong', options as never, () => {})).toThrow(message)
})
