import { sql } from 'drizzle-orm'
import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { Transaction } from '../../../src/postgres/db/adapters/clients.ts'
import { inTransactionOf } from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import type { Step } from '../../../src/work/steps/step.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { ended, uniqueName, useLendingShop, ways } from './support/app-hosts.ts'
import { clients, poolFor, send, transact } from './support/clients.ts'
import { broken, createStop, day, useJobs } from './support/manual-job.ts'

const shop = useLendingShop()
const role = uniqueName()
const once = { maxAttempts: 1 }
const levels = ['serializable', 'repeatable read']
const mainClients = ["Millrace's own", 'Prisma'].filter((name) => name !== 'Prisma' || name in clients)

beforeAll(() =>
  shop.query(`create role ${role};
    create table public.ledger (line text, writer text default current_user);
    grant insert on public.ledger to ${role};
    create table public.guarded (); grant insert on public.guarded to ${role};
    create function public.assert_role() returns trigger language plpgsql
      as 'begin assert current_setting(''role'') = ''${role}''; return null; end';
    create constraint trigger assert_role after insert on public.guarded initially deferred
      for each row execute function public.assert_role()`),
)
afterAll(() => shop.query(`drop owned by ${role}; drop role ${role}`))

const book = (tx: Transaction, line: string): Promise<void> =>
  send(tx, `insert into public.ledger values ('${line}')`)
const booked = (line: string): Promise<unknown[]> =>
  shop.query('select writer from public.ledger where line = $1', [line])
const begin = (tx: Transaction, level: string): Promise<void> =>
  send(tx, `set transaction isolation level ${level}`)

describe.each(Object.keys(ways))('in %s', (way) => {
  const others = way === 'drains' ? [] : Object.keys(clients).filter((name) => name !== 'Prisma')
  const cases = [
    ...mainClients.flatMap((client) => levels.map((level) => [client, level] as const)),
    ...others.map((client) => [client, 'serializable'] as const),
  ]

  it.each(cases)(
    'R2: a transaction (%s, %s) commits at once, after a renewal, progress, a signal and a sibling',
    async (kind, level) => {
      const [app, name, open] = [shop.create(), uniqueName(), createStop()]
      const client = clients[kind]?.(shop.url(), 2)
      const job = app.job(name, once, async ({ step, progress }) => {
        const long = transact(step, 'long', client, async (tx, { attempt }) => {
          await begin(tx, level).then(() => book(tx, name))
          progress('begun')
          return open.here().then(() => attempt)
        })
        const results = await Promise.all([long, step.run('sibling', () => open.reached)])
        await step.sleep('replay', 1)
        return results[0]
      })
      await ways[way]!(app)
      const { id } = await job.send()
      await expect.poll(() => job.get(id)).toMatchObject({ progress: 'begun' })
      await expect
        .poll(() => shop.query('select from millrace.steps where run_id = $1', [id]))
        .toHaveLength(1)
      await job.signal(id, 'hello', 1)
      await shop.query(
        'select millrace.extend_messages($1, array[id], array[lease_token], null) from millrace.messages where id = $2',
        [name, id],
      )
      open.goOn()
      expect(await ended(job, id)).toMatchObject({ state: 'succeeded', result: 1 })
      expect(await booked(name)).toHaveLength(1)
    },
  )

  it.each(mainClients)(
    'R2: serializable siblings (%s) that send and publish do not conflict',
    async (kind) => {
      const [app, name, all] = [shop.create(), uniqueName(), createStop()]
      const client = clients[kind]?.(shop.url(), 5)
      let begun = 0
      const job = app.job(name, once, ({ step }) =>
        Promise.all(
          ['a', 'b', 'c'].map((part) =>
            transact(step, part, client, async (tx) => {
              await begin(tx, 'serializable').then(() => book(tx, name))
              if (++begun === 3) all.goOn()
              await all.here()
              await app.store.queue(`${name}-out`).send({ data: part }, { tx })
              await app.store.stream(name).publish({ type: 'a', data: part }, { tx })
              return part
            }),
          ),
        ),
      )
      await app.store.queue(`${name}-out`).send({ data: 'first' })
      await app.store.stream(name).publish({ type: 'a', data: 'first' })
      await ways[way]!(app)
      expect(await ended(job, (await job.send()).id)).toMatchObject({ error: null, result: ['a', 'b', 'c'] })
      expect(await booked(name)).toHaveLength(3)
    },
  )

  it.each(mainClients)(
    'R2: a transaction (%s) may change its role, which it keeps until its commit',
    async (kind) => {
      const [app, name] = [shop.create(), uniqueName()]
      const client = clients[kind]?.(shop.url(), 2)
      const job = app.job(name, once, async ({ step }) => {
        for (const level of ['read committed', 'serializable'])
          await transact(step, level, client, async (tx) => {
            await begin(tx, level)
            await send(tx, `set local role ${role}`)
            await send(tx, 'set local search_path = public')
            await send(tx, 'insert into guarded default values')
            await book(tx, name)
          })
      })
      await ways[way]!(app)
      expect(await ended(job, (await job.send()).id)).toMatchObject({ error: null, state: 'succeeded' })
      expect(await booked(name)).toEqual([{ writer: role }, { writer: role }])
    },
  )

  it('fails a step that can never commit at its first attempt, and says what to do', async () => {
    const [app, name] = [shop.create(), uniqueName()]
    const restricted = poolFor(shop.url(), 1, { options: `-c role=${role}` })
    const elsewhere = poolFor(shop.url().replace(/[^/]*$/, 'postgres'), 1)
    const job = app.job(name, { backoff: { baseMs: day, maxMs: day } }, ({ step, id }) => {
      const steps: Promise<unknown>[] = [
        step.transaction('reads', (tx) => send(tx, 'set transaction read only')),
        step.transaction('restricted', restricted, () => {}),
        step.transaction('elsewhere', elsewhere, () => {}),
        step.transaction('unknown', { transaction: (work) => work({ commit() {} }) }, () => {}),
        step.transaction('signals', (tx) =>
          begin(tx, 'serializable').then(() => job.signal(id, 'a', 1, { tx })),
        ),
        step.batch('batch', (tx) => [tx.execute(sql.raw(`set local role ${role}`))]),
      ]
      return Promise.all(steps.map((one) => one.catch(String)))
    })
    await ways[way]!(app)
    expect((await ended(job, (await job.send()).id)).result).toEqual(
      [
        'use step.run',
        'logs in with',
        'another database',
        'query(text, values)',
        'a step of its own',
        'reset role',
      ].map((advice) => expect.stringContaining(advice)),
    )
  })
})

describe('a serializable step', () => {
  const { define, open } = useJobs()
  beforeAll(() => open().pool.query('create table public.ledger (line text)'))
  const lines = async (line: string): Promise<number | null> =>
    (await open().pool.query('select from public.ledger where line = $1', [line])).rowCount

  /** A client that stops right before its commit, or after it. */
  function stopping(hooks: { before?(): Promise<void>; after?(): unknown }, pool: pg.Pool = open().pool) {
    return {
      transaction: (work: (tx: Transaction) => Promise<unknown>): Promise<unknown> =>
        inTransactionOf(pool, (tx) =>
          work(tx).then((result) => hooks.before?.().then(() => result) ?? result),
        ).then(async (result) => (await hooks.after?.(), result)),
    }
  }
  function booking(line: string, client = stopping({}), during?: () => Promise<unknown>) {
    const work = vi.fn<(tx: Transaction) => Promise<number>>(async (tx) => {
      await begin(tx, 'serializable').then(() => book(tx, line))
      await during?.()
      return 7
    })
    return { work, run: ({ step }: { step: Step }) => step.transaction('book', client, work) }
  }
  const untilWaiting = (event = 'advisory'): Promise<void> =>
    expect
      .poll(async () => {
        const waiting = `select from pg_stat_activity where datname = current_database() and wait_event = $1`
        return (await open().pool.query(waiting, [event])).rowCount
      })
      .toBe(1)

  it.each(['is cancelled', 'loses its lease'])(
    'R2 R5: rolls back if its run %s after the snapshot',
    async (what) => {
      const [line, stop] = [uniqueName(), createStop()]
      const job = await define(booking(line, undefined, stop.here).run)
      const id = await job.send()
      const working = job.work()
      await stop.reached
      await (what === 'is cancelled' ? job.cancel(id) : job.pass(day).then(() => job.claim()))
      stop.goOn()
      await working
      expect(await lines(line)).toBe(0)
    },
  )

  it.each(['read committed', 'repeatable read', 'serializable'])(
    'R1 R2 R5: at %s, a worker whose run was cancelled or has gone on commits nothing, and starts no other step',
    async (level) => {
      for (const commits of [0, 1]) {
        const [line, stop, after] = [uniqueName(), createStop(), vi.fn<() => void>()]
        const during = vi.fn<() => Promise<void>>().mockImplementationOnce(stop.here)
        const job = await define(async ({ step }) => {
          await step.transaction('book', (tx) =>
            begin(tx, level)
              .then(() => book(tx, line))
              .then(during),
          )
          await step.run('after', after)
        })
        const id = await job.send()
        const stale = job.work()
        await stop.reached
        await (commits === 0 ? job.cancel(id) : job.resume(id, day))
        stop.goOn()
        await stale
        expect([await lines(line), after.mock.calls.length]).toEqual([commits, commits])
      }
    },
  )

  it.each(['cancel', 'giveBack', 'retry', 'fail'] as const)(
    'R5: keeps its lease from the check until the commit, against expiry and %s',
    async (call) => {
      const [line, stop] = [uniqueName(), createStop()]
      const job = await define(({ step }) =>
        transact(step, 'book', stopping({ before: stop.here }), async (tx) => {
          await begin(tx, 'serializable').then(() => book(tx, line))
          // otherwise, the claim would end it (R28)
          await send(tx, "set local application_name = 'shop'")
        }),
      )
      const id = await job.send()
      const [message] = await job.claim()
      const working = job.process(message!)
      await stop.reached
      await job.pass(day)
      expect(await job.claim()).toEqual([])
      const ending =
        call === 'cancel'
          ? job.cancel(id)
          : job.queue[call]([{ ...message!, reason: call === 'fail' ? 'no' : undefined }])
      await untilWaiting()
      stop.goOn()
      await ending
      expect(await lines(line)).toBe(1)
      await working
    },
  )

  it('R1: does not run again if its worker dies right after the commit', async () => {
    const [line, dead] = [uniqueName(), createStop()]
    const { work, run } = booking(line, stopping({ after: dead.here }))
    const job = await define(run)
    const id = await job.send()
    const stale = job.work()
    await dead.reached
    expect(await job.resume(id, day)).toMatchObject({ state: 'succeeded', result: 7 })
    dead.goOn()
    await stale
    expect([work.mock.calls.length, await lines(line)]).toEqual([1, 1])
  })

  it('R1: does not run again if it times out during its commit, after another save', async () => {
    const [line, stop, clock] = [uniqueName(), createStop(), createDrivenClock()]
    const { work } = booking(line)
    const client = stopping({ before: stop.here })
    const job = await define(
      ({ step }) =>
        Promise.all([
          step.transaction('book', client, work, { ...once, timeoutMs: 1000 }),
          step.run('sibling', () => stop.reached),
        ]),
      { ports: { ...createSystemPorts(), clock } },
    )
    const id = await job.send()
    const working = job.resume(id)
    const saved = 'select name from millrace.steps where run_id = $1'
    await expect.poll(async () => (await open().pool.query(saved, [id])).rows).toEqual([{ name: 'sibling' }])
    await clock.advance(1000)
    await untilWaiting('transactionid')
    stop.goOn()
    expect([(await working).result, work.mock.calls.length, await lines(line)]).toEqual([[7, null], 1, 1])
  })

  it('R2: keeps its result if only the answer to its commit was lost', async () => {
    const { work, run } = booking(uniqueName(), stopping({ after: broken }))
    const job = await define(run)
    expect([(await job.start(once)).result, work.mock.calls.length]).toEqual([7, 1])
  })

  it('R2: is retried if its commit fails after the check', async () => {
    const [line, before] = [uniqueName(), vi.fn<() => Promise<void>>().mockRejectedValueOnce(new Error('no'))]
    const job = await define(booking(line, stopping({ before: async () => before() })).run)
    const { id, state } = await job.start()
    expect([state, (await job.resume(id, day)).result, await lines(line)]).toEqual(['waiting', 7, 1])
  })

  it('R2: is retried if it loses its connection right before the check, as in a crash of Postgres', async () => {
    const [line, { pool }] = [uniqueName(), open()]
    let cuts = 0
    const cutting = (tx: pg.PoolClient) => ({
      async query(text: string, values: unknown[]) {
        const result = await tx.query(text, values)
        if (JSON.stringify(text).includes('commit_step') && cuts++ === 0) {
          const { rows } = await tx.query('select pg_backend_pid() as pid')
          await pool.query('select pg_terminate_backend($1, 60000)', [rows[0].pid])
        }
        return result
      },
    })
    const client: ReturnType<typeof stopping> = {
      transaction: (work) => inTransactionOf(pool, (tx) => work(cutting(tx))),
    }
    const job = await define(booking(line, client).run)
    const { id, state, error } = await job.start()
    expect(state, error ?? undefined).toBe('waiting')
    expect([(await job.resume(id, day)).result, await lines(line), cuts]).toEqual([7, 1, 2])
  })

  it('R2: rolls back in a client of another installation', async () => {
    const line = uniqueName()
    const job = await define(booking(line, stopping({}, poolFor(shop.url(), 1))).run)
    expect((await job.start()).error).toContain('another database')
    expect(await booked(line)).toEqual([])
  })
})
