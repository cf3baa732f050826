import { setTimeout as pause } from 'node:timers/promises'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Kysely, PostgresDialect } from 'kysely'
import { describe, expect, it, vi } from 'vitest'
import type { AppOptions, Job } from '../../../src/app/entries/node-app.ts'
import {
  inTransactionOf,
  type TransactionSource,
} from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createPostgresJsDb } from '../../../src/postgres/db/drivers/postgres-js.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { hasPackage } from '../../postgres/orms/support/other-packages.ts'
import { ended, uniqueName, useLendingShop, ways } from './support/app-hosts.ts'
import { clients, poolFor, send, transact } from './support/clients.ts'
import { createDrivenClock } from '../../support/clock.ts'
import { createStop, day, useJobs } from './support/manual-job.ts'

const shop = useLendingShop()
const once = { maxAttempts: 1 }
const names = (count: number): string[] => Array.from({ length: count }, (_, n) => `s${n}`)

interface Setup {
  /** How many steps may have a connection. */
  slots: number
  client?: TransactionSource
  options?: AppOptions
}

const setups: Record<string, () => Setup> = {
  "Millrace's own pool": () => ({ slots: 8 }),
  'a shared pool of 2': () => {
    const pool = poolFor(shop.url(), 2)
    return { slots: 1, client: drizzle({ client: pool }), options: { db: createNodePostgresDb({ pool }) } }
  },
  ...Object.fromEntries(
    Object.keys(clients)
      .filter((kind) => /Knex|postgres.js|Prisma/.test(kind))
      .map((kind) => {
        // Prisma 8 hides the size of its pool, so it counts as 10
        const [size, slots] = kind === 'Prisma' && hasPackage('@prisma/orm-postgres') ? [10, 8] : [3, 2]
        return [`${kind} with ${size}`, () => ({ slots, client: clients[kind]!(shop.url(), size) })]
      }),
  ),
}

describe.each(Object.keys(ways))('in %s', (way) => {
  it.each(Object.keys(setups))('R6: steps take turns on %s, and leave room for the app', async (kind) => {
    const { slots, client, options } = setups[kind]!()
    const [app, hold] = [shop.create(options), createStop()]
    const count = client === undefined ? 150 : 20
    let [open, most] = [0, 0]
    const job = app.job(uniqueName(), once, async ({ step }) => {
      const work = async (): Promise<void> => {
        most = Math.max(most, ++open)
        await hold.here().then(() => open--)
      }
      return (await Promise.all(names(count).map((name) => transact(step, name, client, work)))).length
    })
    await ways[way]!(app)
    const { id } = await job.send()
    await expect.poll(() => open).toBe(slots)
    await app.store.queue('beside').send({ data: 1 })
    await inTransactionOf(client ?? app.store, (tx) => send(tx as never, 'select 1'))
    hold.goOn()
    expect(await ended(job, id)).toMatchObject({ error: null, result: count })
    expect(most).toBe(slots)
  })

  it("D4: one job's waiting steps don't all go before another job's", async () => {
    const [app, hold] = [shop.create(), createStop()]
    const pool = poolFor(shop.url(), 2)
    const order: string[] = []
    let asked = 0
    const declare = (kind: string, count: number): Job<unknown, unknown> =>
      app.job(uniqueName(), once, async ({ step }) => {
        const work = (): Promise<void> => (order.push(kind), hold.here())
        const steps = Promise.all(names(count).map((name) => transact(step, name, pool, work)))
        // steps begin in order, so the others are in line by then
        await step.run('asked', () => void asked++)
        return steps
      })
    const [many, one] = [declare('many', 10), declare('one', 1)]
    await ways[way]!(app)
    await many.send()
    await expect.poll(() => asked).toBe(1)
    const { id } = await one.send()
    await expect.poll(() => asked).toBe(2)
    hold.goOn()
    await ended(one, id)
    await expect.poll(() => order).toHaveLength(11)
    expect(order.indexOf('one')).toBe(2)
  })

  it('R6: steps spend no attempts on a pool that is smaller than it seems, and times out', async () => {
    const [app, hold] = [shop.create(), createStop()]
    const pool = poolFor(shop.url(), 1, { idleTimeoutMillis: 0 })
    // after it has connected, which may take longer
    await pool.query('select')
    pool.options.connectionTimeoutMillis = 20
    const db = new Kysely({ dialect: new PostgresDialect({ pool }) })
    const job = app.job(uniqueName(), once, ({ step }) =>
      Promise.all(names(4).map((name) => step.transaction(name, db, hold.here))),
    )
    await ways[way]!(app)
    const { id } = await job.send()
    await hold.reached
    await expect.poll(() => pool.waitingCount).toBe(0)
    hold.goOn()
    expect(await ended(job, id)).toMatchObject({ error: null, state: 'succeeded' })
  })

  it.each(['pg', 'postgres.js'])(
    "Q8: leases are renewed while the app's own work fills its pool of %s",
    async (kind) => {
      const client = clients[kind]!(shop.url(), 2)
      const db =
        kind === 'pg'
          ? createNodePostgresDb({ pool: client as never })
          : createPostgresJsDb({ sql: client as never })
      const [app, hold] = [shop.create({ db }), createStop()]
      let started = 0
      const job = app.job(uniqueName(), { ...once, leaseMs: 6000 }, ({ step }) =>
        Promise.all(
          names(2).map((name) =>
            step.run(name, () => inTransactionOf(client, () => (started++, hold.here()))),
          ),
        ),
      )
      await ways[way]!(app)
      const { id } = await job.send()
      await expect.poll(() => started).toBe(2)
      const leaseEnd = (): Promise<unknown> =>
        shop.query('select due_at from millrace.messages where id = $1', [id])
      const first = await leaseEnd()
      if (kind === 'pg') await app.store.queue('beside').send({ data: 1 })
      await expect.poll(leaseEnd).not.toEqual(first)
      hold.goOn()
      expect([(await ended(job, id)).state, started]).toEqual(['succeeded', 2])
    },
  )
})

describe('a step that waits for its turn', () => {
  const { define, open } = useJobs()

  /** Another run has the pool's only slot, until `free`. */
  async function waiting(): Promise<{ pool: TransactionSource; free(): Promise<unknown> }> {
    const [pool, hold] = [poolFor(open().pool.options.connectionString!, 2), createStop()]
    const holding = (await define(({ step }) => step.transaction('hold', pool, hold.here))).start()
    await hold.reached
    return { pool, free: () => (hold.goOn(), holding) }
  }

  it('R6: has its whole timeout afterwards', async () => {
    const [{ pool, free }, clock, called] = [await waiting(), createDrivenClock(), createStop()]
    const job = await define(
      ({ step }) => Promise.all([step.transaction('a', pool, () => 1, { timeoutMs: 1000 }), called.here()]),
      { ports: { ...createSystemPorts(), clock } },
    )
    const running = job.start(once)
    called.goOn()
    await called.reached.then(() => clock.advance(day)).then(free)
    expect(await running).toMatchObject({ state: 'succeeded' })
  })

  it('R6: is not lost in a stop if the job has returned without it', async () => {
    const [{ pool, free }, worker, called] = [await waiting(), new AbortController(), createStop()]
    const work = vi.fn<() => void>()
    const job = await define(
      ({ step }) => void Promise.all([step.transaction('a', pool, work), called.here()]),
    )
    const id = await job.send(once)
    const working = job.process((await job.claim())[0]!, { signal: worker.signal })
    await called.reached.then(() => worker.abort())
    await working.then(free)
    expect([(await job.resume(id)).state, work.mock.calls.length]).toEqual(['succeeded', 1])
  })

  it('spends an attempt if no step gets a connection', async () => {
    const pool = poolFor(`${open().pool.options.connectionString}_missing`, 5)
    const job = await define(({ step }) =>
      Promise.allSettled(names(6).map((name) => step.transaction(name, pool, () => 1))).then((all) =>
        all.map(({ status }) => status),
      ),
    )
    expect((await job.start(once)).result).toEqual(names(6).map(() => 'rejected'))
  })

  it('R10: does not start once its run has broken a rule', async () => {
    const [{ pool, free }, work] = [await waiting(), vi.fn<() => void>()]
    const job = await define(({ step }) =>
      Promise.all([step.transaction('a', pool, work), step.sleep('a'.repeat(257), 1)]),
    )
    expect(await job.start()).toMatchObject({ state: 'failed' })
    await free()
    expect(work).not.toHaveBeenCalled()
  })

  it.each([
    ["the job's timeout", new DOMException('too slow', 'TimeoutError')],
    ['a stop', new Error('the worker stops')],
    ['the end of an invocation', undefined],
  ])('R6: continues later after %s, with the same attempt', async (_, reason) => {
    const [{ pool, free }, worker, called] = [await waiting(), new AbortController(), createStop()]
    const work = vi.fn<() => number>(() => 1)
    const job = await define(({ step }) => step.transaction('a', pool, work).finally(void called.here()))
    const id = await job.send(once)
    const working = job.process((await job.claim())[0]!, { signal: worker.signal, mayContinue: () => false })
    await called.reached.then(() => (reason === undefined ? free() : worker.abort(reason)))
    await working.then(free)
    expect(work).not.toHaveBeenCalled()
    expect(await job.resume(id)).toMatchObject({ state: 'succeeded', result: 1 })
  })
})

it.runIf('Prisma' in clients)(
  "a step isn't bound by the time limits that Prisma has for requests",
  async () => {
    const [app, prisma] = [shop.create(), clients.Prisma!(shop.url(), 1)]
    const job = app.job(uniqueName(), once, ({ step }) => {
      // these wait longer than 2 s for the connection, and keep it longer than 5 s
      const other = inTransactionOf(prisma, () => pause(2100))
      return Promise.all([other, transact(step, 'long', prisma, () => pause(5100))])
    })
    await app.start()
    expect(await ended(job, (await job.send()).id)).toMatchObject({ error: null, state: 'succeeded' })
  },
)
