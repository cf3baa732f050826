// Careless calls inside a transaction, and the correct programs beside them.
import { setTimeout as pause } from 'node:timers/promises'
import { neon } from '@neondatabase/serverless'
import { sql } from 'drizzle-orm'
import { drizzle as overHttp } from 'drizzle-orm/neon-http'
import { drizzle } from 'drizzle-orm/node-postgres'
import { PgSchema, text } from 'drizzle-orm/pg-core'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createSystemPorts, silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { kinds as borrowers } from '../../postgres/orms/support/borrowers.ts'
import { extent } from '../../support/extent.ts'
import { describeInTurns } from '../../support/taking-turns.ts'
import { uniqueName, useLendingShop, ways } from './support/app-hosts.ts'
import { poolFor, send } from './support/clients.ts'

const shop = useLendingShop()
const once = { maxAttempts: 1, backoff: { baseMs: 3_600_000 } }
const ignore = () => {}

const kinds = {
  ...borrowers,
  transaction: (app, _name, _client, _options, handle) => () =>
    app.store.transaction(handle).then(() => null, String),
}

function gate() {
  let open = ignore
  const opened = new Promise<void>((resolve) => (open = resolve))
  return { open, opened }
}

const places = [
  ['step', 'its own db', 'a started app'],
  ['step', 'no db', 'drains'],
  ['consumer', 'its own db', 'drains'],
  ['consumer', 'no db', 'a started app'],
  ['transaction', 'no db', 'a started app'],
]
/** The transaction has the same client and way. */
const fewPlaces = places.filter(([kind, client]) => kind !== 'consumer' || client !== 'no db')

describeInTurns(extent(fewPlaces, places), 'a %s with %s, in %s', ([kind, client, way], it) => {
  /** Runs each program in a transaction of its own, which first writes a row. */
  async function play(programs: Record<string, (given) => unknown>, options = {}) {
    const error = vi.fn<(facts: object, message: string) => void>()
    const app = shop.create({ log: { ...silentLog, error } })
    const [table, pool] = [`public.${uniqueName()}`, poolFor(shop.url(), 4)]
    await shop.query(`create table ${table} (title text)`)
    const titles = new PgSchema('public').table(table.slice('public.'.length), { title: text() })
    const source = client === 'no db' ? undefined : drizzle({ client: pool })
    const notices = app.stream(uniqueName())
    const job = app.job(uniqueName(), {}, ignore)
    const publishing = (type: string) => (given?: object) => notices.publish({ type, data: 1 }, given)
    const starts = Object.entries(programs).map(([title, program]) => {
      const start = kinds[kind](app, uniqueName(), { source }, { ...once, ...options }, async (tx) => {
        await send(tx, `insert into ${table} values ('${title}')`)
        await program({ tx, app, job, pool, notices, titles, publish: publishing(title) })
      })
      return async () => [title, await start()]
    })
    await notices.configure({})
    await ways[way]!(app)
    return {
      publish: publishing('outside'),
      logged: () => error.mock.calls.map(([, message]) => message),
      run: async () => Object.fromEntries(await Promise.all(starts.map((start) => start()))),
      rows: async () => (await shop.query(`select title from ${table} order by 1`)).map(({ title }) => title),
      events: async () => (await notices.read()).events.map(({ type }) => type).toSorted(),
    }
  }

  it.inEveryWay(
    'Q3 R2 C1: refuses a write without its `tx`, and rolls back whatever becomes of the error',
    async () => {
      const { run, rows, events } = await play({
        awaited: ({ publish }) => publish(),
        all: ({ publish, tx }) => Promise.all([publish({ tx }), publish()]),
        caught: ({ publish }) => publish().catch(ignore),
        forgotten: ({ publish }) => void publish(),
        undefined: ({ publish }) => publish({ tx: undefined }),
        send: ({ job }) => job.send(),
        cancel: ({ job }) => job.cancel(1).catch(ignore),
        pool: ({ publish, pool }) => publish({ tx: pool }),
        drizzle: ({ publish, pool }) => publish({ tx: drizzle({ client: pool }) }),
        neon: ({ publish }) => publish({ tx: overHttp({ client: neon(shop.url()) }) }).catch(ignore),
      })
      for (const [title, error] of Object.entries(await run()))
        expect(`${title}: ${error}`).toMatch(
          /\.(publish|send|cancel) would commit on its own.*`{ tx: false }`/,
        )
      expect([await rows(), await events()]).toEqual([[], []])
    },
  )

  it('Q3: lets a call with `{ tx: false }` commit on its own', async () => {
    const { run, rows, events } = await play({
      async kept({ app, job, notices, publish }) {
        await publish({ tx: false })
        const { id } = await job.send(undefined, { tx: false, delayMs: 3_600_000 })
        expect(await job.cancel(id, { tx: false })).toBe(true)
        expect(await app.store.lock(uniqueName()).tryAcquire({ tx: false, ttlMs: 1_000 })).toBeTruthy()
        expect((await notices.read({}, { tx: false })).events).not.toEqual([])
      },
      undone: ({ publish }) => publish({ tx: false }).then(() => Promise.reject(new Error('regret'))),
    })
    expect(await run()).toEqual({ kept: null, undone: expect.stringContaining('regret') })
    expect([await rows(), await events()]).toEqual([['kept'], ['kept', 'undone']])
  })

  it('leaves alone a concurrent request, and a timer that fires after the commit', async () => {
    const [begun, answered, committed] = [gate(), gate(), gate()]
    let later: Promise<unknown> | undefined
    const {
      run,
      rows,
      events,
      publish: outside,
      logged,
    } = await play({
      async careful({ publish, tx }) {
        later = committed.opened.then(() => pause(0)).then(() => publish())
        begun.open()
        await answered.opened
        await publish({ tx })
      },
    })
    const running = run()
    await begun.opened.then(() => outside()).finally(answered.open)
    expect(await running).toEqual({ careful: null })
    committed.open()
    // another transaction keeps the context in use
    await play({ other: () => later }).then((other) => other.run())
    expect([await rows(), await events(), logged()]).toEqual([
      ['careful'],
      ['careful', 'careful', 'outside'],
      [],
    ])
  })

  it('Q3: refuses a branch that goes on after the rollback, but not for good', async () => {
    const timers = vi.spyOn(systemClock, 'setTimeout')
    onTestFinished(() => timers.mockRestore())
    const [soon, late] = [gate(), gate()]
    const calls: Promise<unknown>[] = []
    const { run, events, logged } = await play({
      branch({ publish }) {
        calls.push(...[soon, late].map(({ opened }) => opened.then(() => publish())))
        return Promise.all([...calls, Promise.reject(new Error('regret'))])
      },
    })
    expect(await run()).toEqual({ branch: expect.stringContaining('regret') })
    soon.open()
    await expect(calls[0]).rejects.toThrow('would commit on its own')
    expect([await events(), logged()]).toEqual([
      [],
      expect.arrayContaining([expect.stringContaining('was refused')]),
    ])
    for (const [fire, ms] of timers.mock.calls) if (ms === 10_000 && fire.name === '') fire()
    await pause(0).then(late.open)
    await calls[1]
    expect(await events()).toEqual(['branch'])
  })

  it("leaves alone the handler of a queue's worker that it has started", async () => {
    const { run, rows, events } = await play({
      async worker({ app, publish }) {
        const queue = app.store.queue(uniqueName())
        await queue.send({ data: 1 }, { tx: false })
        await new Promise((resolve) => {
          const worker = queue.work(() => publish().then(resolve, resolve))
          onTestFinished(() => worker.stop())
        })
      },
    })
    expect([await run(), await rows(), await events()]).toEqual([{ worker: null }, ['worker'], ['worker']])
  })

  if (kind === 'transaction') return

  it.inEveryWay('Q3: refuses code that wakes up after its timeout', async () => {
    const woken = gate()
    let call: Promise<unknown> | undefined
    const { run, events } = await play(
      { hang: ({ publish }) => (call = woken.opened.then(() => publish())) },
      { timeoutMs: 1_000 },
    )
    expect(await run()).toEqual({ hang: expect.stringContaining('took longer') })
    woken.open()
    await expect(call).rejects.toThrow('would commit on its own')
    expect(await events()).toEqual([])
  })

  if (extent(way !== 'drains', false)) return

  it.inEveryWay('R2 C1: fails for a write of Drizzle that is never awaited', async () => {
    const { run, rows } = await play({
      delete: ({ tx, titles }) => void tx.delete(titles),
      insert: ({ tx, titles }) => void tx.insert(titles).values({ title: 'lost' }).onConflictDoNothing(),
      update: ({ tx, titles }) => void tx.update(titles).set({ title: 'lost' }),
      execute: ({ tx, titles }) => void tx.execute(sql`delete from ${titles}`),
      with: ({ tx, titles }) => void tx.with().delete(titles),
      'delete in a savepoint': ({ tx, titles }) => tx.transaction(async (inner) => void inner.delete(titles)),
    })
    for (const [title, error] of Object.entries(await run()))
      expect(error).toContain(`tx.${title.split(' ')[0]} has built a query that never ran`)
    expect(await rows()).toEqual([])
  })

  it.inEveryWay(
    'commits if each write of Drizzle is used in some way, or belongs to a savepoint that has failed',
    async () => {
      const add = ({ tx, titles }) => tx.insert(titles).values({ title: 'added' })
      const programs = {
        returned: add,
        executed: (given) => add(given).execute(),
        unawaitedBranch: (given) => [1].forEach(async () => await add(given)),
        prepared: (given) => add(given).prepare(uniqueName()).execute(),
        printed: (given) => add(given).toSQL(),
        embedded: (given) => given.tx.execute(sql`with added as ${add(given)} select 1`),
        commonTable(given) {
          const added = given.tx.$with('added').as(add(given).returning())
          return given.tx.with(added).select().from(added)
        },
        read: ({ tx, titles }) => void tx.select().from(titles),
        undone: ({ tx, titles }) =>
          tx
            .transaction(async (inner) => [inner.delete(titles), inner.insert(titles).values([])])
            .catch(ignore),
        refused: ({ tx, notices }) => notices.publish({ type: '', data: 1 }, { tx }).catch(ignore),
      }
      const { run, rows } = await play(programs)
      expect(Object.entries(await run()).filter(([, error]) => error !== null)).toEqual([])
      expect(await rows()).toHaveLength(Object.keys(programs).length + 6)
    },
  )
})

it('lets a job publish after its transaction step, also if that has failed', async () => {
  const app = shop.create()
  const [notices, db] = [app.stream(uniqueName()), poolFor(shop.url(), 2)]
  const job = app.job(uniqueName(), {}, async ({ step }) => {
    await step.transaction('good', db, ignore)
    await notices.publish({ type: 'done', data: 1 })
    await step.transaction('bad', db, () => Promise.reject(new Error('regret')), once).catch(ignore)
    await step.run('tell', () => notices.publish({ type: 'failed', data: 1 }))
  })
  await app.start()
  await job.result((await job.send()).id)
  expect((await notices.read()).events).toMatchObject([{ type: 'done' }, { type: 'failed' }])
})

it("lets the app's log publish a line that a transaction step writes", async () => {
  const lines: Promise<unknown>[] = []
  const warn = (_: object, data: string) => void lines.push(log.publish({ type: 'logged', data }))
  const app = shop.create({ log: { ...silentLog, warn } })
  const [log, db] = [app.stream(uniqueName()), poolFor(shop.url(), 2)]
  const job = app.job(uniqueName(), once, (run) =>
    run.step.transaction('pay', db, () => run.log.warn('overdrawn'), once),
  )
  await app.start()
  await job.result((await job.send()).id)
  await Promise.all(lines)
  expect((await log.read()).events.map(({ data }) => data)).toContain('overdrawn')
})

describe('a store', () => {
  const notice = { type: 'noted', data: 1 }
  const open = (options: object) =>
    createMillrace({ db: { ...shop.create().store.db, close: async () => {} }, ...options })

  it('reports a late call once to a log that publishes', async () => {
    const lines: Promise<unknown>[] = []
    const error = () => void lines.push(log.publish(notice))
    const store = open({ ports: createSystemPorts({ ...silentLog, error }) })
    const [log, failed] = [store.stream(uniqueName()), gate()]
    let late: Promise<unknown> | undefined
    await store
      .transaction(async () => {
        late = failed.opened.then(() => log.publish(notice))
        throw new Error('regret')
      })
      .catch(failed.open)
    await expect(late).rejects.toThrow('would commit on its own')
    expect(await Promise.all(lines)).toHaveLength(1)
  })

  it('leaves alone the work that a call with `{ tx: false }` wakes', async () => {
    let woken: Promise<unknown> | undefined
    const store = open({ deliver: () => void (woken ??= notices.publish(notice)) })
    const notices = store.stream(uniqueName())
    await store.transaction(() => notices.publish(notice, { tx: false }).then(() => woken))
    expect((await notices.read()).events).toHaveLength(2)
  })

  it('lets more transactions than its pool holds each make a call with `{ tx: false }`', async () => {
    const store = createMillrace({ db: createNodePostgresDb({ url: shop.url(), maxConnections: 2 }) })
    onTestFinished(() => store.close())
    const notices = store.stream(uniqueName())
    const publish = () => notices.publish(notice, { tx: false })
    await Promise.all(Array.from({ length: 30 }, () => store.transaction(publish)))
    await Promise.all(Array.from({ length: 30 }, () => store.db.drizzle.transaction(publish)))
    expect((await notices.read()).events).toHaveLength(60)
  })

  it('says where to make a call that takes no `tx`', async () => {
    const store = open({})
    const locking = store.transaction(() => store.lock(uniqueName()).with({ ttlMs: 1_000 }, async () => {}))
    await expect(locking).rejects.toThrow('before or after')
  })
})
