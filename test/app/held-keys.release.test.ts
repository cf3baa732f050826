import { setTimeout as delay } from 'node:timers/promises'
import { sql } from 'drizzle-orm'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { keyHolders } from '../../src/admin/findings/key-findings.ts'
import type { App } from '../../src/app/entries/node-app.ts'
import { silentLog, systemClock } from '../../src/base/ports/system-ports.ts'
import { createNeonHttpDb } from '../../src/postgres/db/drivers/neon-http.ts'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { retryWhileLocked } from '../../src/postgres/db/lock-retry.ts'
import type { Db, TxOption } from '../../src/postgres/db/port.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { createDeferred } from '../../src/postgres/wakes/deferred.ts'
import { startGateway, useGateway } from '../support/gateway.ts'
import { hasPgBouncer, startPgBouncer } from '../support/pgbouncer.ts'
import { rootKey, useApps } from './support/apps.ts'

const apps = useApps()
const patience = { timeout: 60_000 }
let count = 0
let observer: Db
beforeAll(() => void (observer = createNodePostgresDb({ url: apps.url() })))
afterAll(() => observer.close())

/** A pool of two that the app shares with Millrace. Its counts show what Millrace's calls have cost it. */
function sharedPool(url = apps.url(), options?: string) {
  const pool = new pg.Pool({ connectionString: url, max: 2, options }).on('error', () => {})
  const counts = { connections: new Set(), uses: 0 }
  // listeners for `connect` also hear of the spare connections that a slow moment opens
  pool.on('acquire', (client) => {
    counts.connections.add(client)
    counts.uses++
  })
  onTestFinished(() => pool.end())
  return { pool, counts, db: createNodePostgresDb({ pool }) }
}

function declare(db: Db, name = `held${++count}`) {
  const warnings: string[] = []
  const log = { ...silentLog, warn: (_facts: object, message: string) => void warnings.push(message) }
  const app: App = apps.create({ db, log })
  const job = app.job<number>(name, {}, () => {})
  const events = app.stream<{ made: number }>(name)
  const waits = (): string[] => warnings.filter((message) => message.includes('open transaction'))
  return { name, store: app.store, job, events, waits }
}

async function begin() {
  const tx = new pg.Client({ connectionString: apps.url(), application_name: 'import' })
  await tx.connect()
  onTestFinished(() => tx.end())
  await tx.query('begin')
  return tx
}

/** Starts calls, and counts those that have ended. */
function start<T>(length: number, call: (index: number) => Promise<T>) {
  const state = { ended: 0, results: Promise.resolve<T[]>([]) }
  state.results = Promise.all(Array.from({ length }, (_, index) => call(index).finally(() => state.ended++)))
  return state
}

/** Lets the next statement give up its wait for a lock, once the promise has resolved. */
function timeOutNext({ drizzle }: Db, after: Promise<unknown>) {
  const timedOut = Object.assign(new pg.DatabaseError('lock timeout', 0, 'error'), {
    code: '55P03',
    severity: 'ERROR',
  })
  return vi
    .spyOn(drizzle, 'execute')
    .mockImplementationOnce(() => after.then(() => Promise.reject(timedOut)) as never)
}

const debounce = { dedupeKey: 'k', dedupeMode: 'debounce', delayMs: 3_600_000 } as const

type Declared = ReturnType<typeof declare>
type Call = (options?: TxOption) => Promise<unknown>

/** The call that a transaction makes first, what doctor says that it holds, and what the same call then returns. */
const cases: Record<string, (declared: Declared) => Promise<[Call, held: string, result: unknown]>> = {
  'a dedupe key': async ({ job }) => [
    (options) => job.send(1, { dedupeKey: 'k', ...options }),
    'dedupe keys',
    expect.objectContaining({ duplicate: true }),
  ],
  'a dedupe key of a topic': async ({ store, name }) => {
    await store.topic(name).bind(`${name}-bound`)
    const publish: Call = (options) => store.topic(name).publish([{ data: 1, dedupeKey: 'k' }], options)
    return [publish, 'dedupe keys', expect.objectContaining({ sent: 0 })]
  },
  'an idempotency key': async ({ events }) => [
    (options) => events.publish({ type: 'made', data: 1 }, { idempotencyKey: 'k', ...options }),
    'idempotency keys',
    expect.objectContaining({ replayed: true }),
  ],
  signal: async ({ job }) => {
    const { id } = await job.send(1)
    return [(options) => job.signal(id, 'go', 1, options), 'runs', false]
  },
  cancel: async ({ job }) => {
    const { id } = await job.send(1)
    return [(options) => job.cancel(id, options), 'runs', false]
  },
  cancelAll: async ({ job }) => {
    await job.send(1, { key: 'k' })
    return [(options) => job.cancelAll({ key: 'k' }, options), 'runs', 0]
  },
  schedule: async ({ job }) => [
    (options) => job.schedule('s', { everyMs: 3_600_000, data: 1 }, options),
    'schedules',
    expect.objectContaining({ everyMs: 3_600_000 }),
  ],
  unschedule: async ({ job }) => {
    await job.schedule('s', { everyMs: 3_600_000, data: 1 })
    return [(options) => job.unschedule('s', options), 'schedules', false]
  },
  'a change of a message': async ({ store, name }) => {
    const queue = store.queue(`${name}-plain`)
    const { id } = await queue.send({ data: 1 })
    return [(options) => queue.update(id, { priority: 1 }, options), 'messages', true]
  },
  "a consumer's offset": async ({ store, name, events }) => {
    const { offset } = await events.publish({ type: 'made', data: 1 })
    return [(options) => store.stream(name).consumer('c').save(offset, options), 'offsets', offset]
  },
  'a lock': async ({ store, name }) => [
    (options) => store.lock(name).tryAcquire({ ttlMs: 600_000, ...options }),
    'locks',
    null,
  ],
}

describe('a key that an open transaction holds', () => {
  it.each(Object.keys(cases))('holds up only its own calls, and doctor names it (D5): %s', async (kind) => {
    const { pool, counts, db } = sharedPool()
    const declared = declare(db)
    const [call, held, result] = await cases[kind]!(declared)
    await declared.job.send(0)
    const tx = await begin()
    await call({ tx })
    const waiting = start(6, () => call())

    await vi.waitUntil(() => declared.waits().length > 0, patience)
    await pool.query('select 1')
    await declared.job.send(2, { dedupeKey: 'another' })
    const { rows } = await tx.query('select pg_backend_pid() as pid')
    expect(await keyHolders(observer, true)).toContainEqual({
      level: expect.any(String),
      topic: 'transactions',
      text: expect.stringMatching(`${held}.* held by pid ${rows[0].pid},.* import, idle in transaction`),
    })
    expect(waiting.ended).toBe(0)

    await tx.query('commit')
    expect(await waiting.results).toEqual(Array(6).fill(result))
    expect(declared.waits()).toHaveLength(1)
    expect(counts.connections.size).toBe(2)
    expect((await pool.query('show lock_timeout')).rows).toEqual([{ lock_timeout: '0' }])
  })

  async function expectOneRunAfterRollback(db: Db): Promise<void> {
    const { job, waits } = declare(db)
    await job.send(0)
    const tx = await begin()
    await job.send(1, { dedupeKey: 'k', tx })
    const waiting = start(20, () => job.send(2, { dedupeKey: 'k' }))
    await vi.waitUntil(() => waits().length > 0, patience)
    await job.send(3, { dedupeKey: 'another' })
    await tx.query('rollback')
    const sent = await waiting.results
    expect(sent.filter(({ duplicate }) => !duplicate)).toHaveLength(1)
    expect(new Set(sent.map(({ id }) => id)).size).toBe(1)
  }

  it('goes to one of the waiting calls after a rollback, whatever the default isolation level is (D5)', () =>
    expectOneRunAfterRollback(sharedPool(apps.url(), '-c default_transaction_isolation=serializable').db))

  it.skipIf(!hasPgBouncer)("leaves a pooler's two sessions to other calls (D5)", async () => {
    const pooler = await startPgBouncer(apps.url())
    onTestFinished(() => pooler.close())
    const db = createNodePostgresDb({ url: pooler.through(apps.url()) })
    await expectOneRunAfterRollback(db).finally(() => db.close())
  })

  it("leaves the connections behind Neon's HTTP endpoint to other calls (D5)", async () => {
    const gateway = await startGateway(apps.url())
    onTestFinished(() => gateway.close())
    onTestFinished(useGateway(gateway))
    await expectOneRunAfterRollback(createNeonHttpDb({ url: apps.url(), gateway }))
  })

  it('costs a thousand waiting calls few statements, and a later call only its own wait (D5)', async () => {
    const { counts, db } = sharedPool()
    const { job, waits } = declare(db)
    await job.send(0)
    const [long, short] = [await begin(), await begin()]
    const runs = Array.from({ length: 1000 }, (_, index) => ({ data: index, dedupeKey: `k${index}` }))
    await job.sendMany(runs, { tx: long })
    await job.send(1, { dedupeKey: 'short', tx: short })
    const startedAt = performance.now()
    const waiting = start(1000, (index) => job.send(index, { dedupeKey: `k${index}` }))
    await vi.waitUntil(() => counts.uses > 1000 && waits().length > 0, patience)

    const before = counts.uses
    const later = job.send(2, { dedupeKey: 'short' })
    await vi.waitUntil(() => counts.uses > before + 5, patience)
    await short.query('commit')
    expect(await later).toMatchObject({ duplicate: true })
    expect(waiting.ended).toBe(0)
    // Each call tries once. Then time sets the limit: 4 tries a second for each of 16 ages, and 10 looks at the locks.
    const seconds = (performance.now() - startedAt) / 1000
    expect(counts.uses).toBeLessThan(1050 + 74 * seconds)

    await long.query('commit')
    expect((await waiting.results).every(({ duplicate }) => duplicate)).toBe(true)
    expect(waits()).toHaveLength(1)
  })

  it('keeps the newest data of a debounce, also of a call right after the commit (D5, Q13)', async () => {
    const { db } = sharedPool()
    const { job, waits } = declare(db)
    await job.send(0)
    const tx = await begin()
    await job.send(1, { ...debounce, tx })
    const oldest = job.send(2, debounce)
    await vi.waitUntil(() => waits().length > 0, patience)
    const waiting = start(5, (index) => job.send(3 + index, debounce))
    await tx.query('commit')
    const newest = await job.send(8, debounce)

    const ids = [await oldest, ...(await waiting.results), newest].map(({ id }) => id)
    expect(ids).toEqual(ids.toSorted((a, b) => a - b))
    expect(await job.get(newest.id)).toMatchObject({ endedAt: null })
  })

  it.each(['older', 'newer'])(
    'keeps the newest data of a debounce if the %s of two processes gets the key first (D5, Q13)',
    async (first) => {
      const pools = [sharedPool(), sharedPool()]
      const older = declare(pools[0]!.db)
      const processes = [older, declare(pools[1]!.db, older.name)]
      await older.job.send(0)
      const tx = await begin()
      await older.job.send(1, { ...debounce, tx })
      const sends = []
      for (const [index, { job, waits }] of processes.entries()) {
        sends.push(job.send(2 + index, debounce))
        await vi.waitUntil(() => waits().length > 0, patience)
      }
      const last = first === 'older' ? 1 : 0
      const { drizzle } = pools[last]!.db
      const execute = drizzle.execute.bind(drizzle)
      const released = createDeferred<void>()
      const held = vi
        .spyOn(drizzle, 'execute')
        .mockImplementationOnce((query) => released.promise.then(() => execute(query)) as never)
      await vi.waitUntil(() => held.mock.calls.length > 0, patience)
      await tx.query('commit')
      await sends[1 - last]
      released.resolve()

      const [ofOlder, ofNewer] = await Promise.all(sends)
      expect(await older.job.get({ dedupeKey: 'k' })).toMatchObject({ id: ofNewer!.id, endedAt: null })
      expect([ofOlder!.duplicate, ofNewer!.duplicate]).toEqual([first === 'newer', false])
    },
  )

  it('keeps the newest data of a debounce if a call is overtaken behind a short transaction (D5, Q13)', async () => {
    const { db } = sharedPool()
    const { job } = declare(db)
    await job.send(0)
    const overtaken = createDeferred<void>()
    const execute = timeOutNext(db, overtaken.promise)
    // it is older by more than any error in reading the clock of a busy database
    const { now } = systemClock
    const clock = vi.spyOn(systemClock, 'now').mockImplementation(() => now() - 30_000)
    const older = job.send(1, debounce)
    await vi.waitUntil(() => execute.mock.calls.length > 0, patience).finally(() => clock.mockRestore())
    const newer = await job.send(2, debounce)
    overtaken.resolve()
    expect(await older).toEqual({ id: newer.id, duplicate: true })
  })

  it('keeps the newest data of a debounce after the process was suspended (D5, Q13)', async () => {
    const { job } = declare(sharedPool().db)
    async function sendBehindRollback(data: number) {
      await job.send(0, debounce)
      const tx = await begin()
      await job.send(0, { ...debounce, tx })
      const sent = job.send(data, debounce)
      await tx.query('select pg_sleep(0.6); rollback')
      return sent
    }
    await sendBehindRollback(1)
    // its clock stands still meanwhile
    await delay(1000)
    const { now } = systemClock
    const clock = vi.spyOn(systemClock, 'now').mockImplementation(() => now() - 1000)
    onTestFinished(() => clock.mockRestore())
    expect(await sendBehindRollback(2)).toMatchObject({ duplicate: false })
  })

  it('lets a call keep its place behind a short transaction (D5)', async () => {
    const { counts, db } = sharedPool()
    const { job } = declare(db)
    await job.send(0)
    const tx = await begin()
    await job.send(1, { ...debounce, tx })
    const before = counts.uses
    // in one message, so that this process can't make the transaction a long one
    const ended = tx.query(`do $$ begin
        while not exists (select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))) loop
          perform pg_sleep(0.002);
        end loop;
        perform pg_sleep(0.07);
      end $$; commit`)
    await Promise.all([job.send(2, debounce), ended])
    expect(counts.uses - before).toBe(1)
  })

  it('gets a key that passes from one transaction straight to the next (D5)', async () => {
    const db = createNodePostgresDb({ url: apps.url() })
    onTestFinished(() => db.close())
    const { job } = declare(db)
    const { id } = await job.send(0, { dedupeKey: 'k' })
    const transactions = [await begin(), await begin(), await begin()]
    let turns = 0
    let sent: unknown
    const holding = transactions.map(async (tx) => {
      for (; sent === undefined; turns++) {
        await job.send(1, { dedupeKey: 'k', tx })
        await tx.query('select pg_sleep(0.05); commit; begin')
      }
    })
    await vi.waitUntil(() => turns > 1, patience)
    sent = await job.send(2, { dedupeKey: 'k' }).catch((error: unknown) => error)
    await Promise.all(holding)
    expect(sent).toEqual({ id, duplicate: true })
  })

  it('lets other runs go on while those that a transaction has signalled wait to save (D5)', async () => {
    const app: App = apps.create({ db: sharedPool().db })
    let release!: () => void
    const released = new Promise<void>((resolve) => (release = resolve))
    const works = ['returns', 'throws', 'saves', 'emits']
    let started = 0
    const job = app.job<string>('signalled', { maxAttempts: 1 }, async ({ data, step, emit }) => {
      if (data !== 'free') await (started++, released)
      if (data === 'throws') throw new Error('broken')
      if (data === 'saves' || data === 'free') await step.run('a', () => 1)
      if (data === 'emits' || data === 'free') await emit('a')
    })
    await app.start()
    const runs = await job.sendMany([...works, ...works].map((data, index) => ({ data, key: `k${index}` })))
    await vi.waitUntil(() => started === runs.length, patience)
    const tx = await begin()
    for (const { id } of runs) await job.signal(id, 'go', 1, { tx })
    release()

    const free = await job.send('free')
    const stateOf = async ({ id }: { id: number }) => (await job.get(id))?.state
    await expect.poll(() => stateOf(free)).toBe('succeeded')
    await tx.query('commit')
    const states = ['succeeded', 'failed', 'succeeded', 'succeeded']
    await expect.poll(() => Promise.all(runs.map(stateOf))).toEqual([...states, ...states])
  })

  it('is blamed on its holder, and not on a transaction that waits for it (D5)', async () => {
    const { job } = declare(sharedPool().db)
    await job.send(0)
    const [waiter, holder] = [await begin(), await begin()]
    const { rows } = await holder.query('select pg_backend_pid() as pid')
    await job.send(1, { dedupeKey: 'k', tx: holder })
    const waiting = job.send(2, { dedupeKey: 'k', tx: waiter })
    await expect
      .poll(async () => (await keyHolders(observer, true)).map(({ text }) => text), patience)
      .toEqual([expect.stringContaining(`pid ${rows[0].pid},`)])
    await holder.query('commit')
    expect(await waiting).toMatchObject({ duplicate: true })
  })

  it("doesn't count the wait for a connection against the database's own lock_timeout (D5)", async () => {
    const { db } = sharedPool(apps.url(), '-c lock_timeout=1000')
    const { job } = declare(db)
    await job.send(0)
    timeOutNext(db, delay(1100))
    expect(await job.send(1, { dedupeKey: 'k' })).toMatchObject({ duplicate: false })
  })

  it("fails a call after the database's own lock_timeout (D5)", async () => {
    const { job } = declare(sharedPool(apps.url(), '-c lock_timeout=200').db)
    await job.send(0)
    await job.send(1, { dedupeKey: 'k', tx: await begin() })
    await expect(job.send(2, { dedupeKey: 'k' })).rejects.toMatchObject({
      code: 'DATABASE_BUSY',
      message: expect.stringContaining('open transaction'),
    })
  })
})

describe('the timeout of a statement', () => {
  /** Returns a function that tells the tables whose writes were committed, by the `lock_timeout` at their commit. */
  async function watchCommits(): Promise<() => Promise<Record<string, string[]>>> {
    const { pool } = sharedPool()
    await pool.query(`create table public.commits (timeout text, name text);
      create function public.note_commit() returns trigger language plpgsql as $$ begin
        insert into public.commits values (current_setting('lock_timeout'), tg_table_name);
        return null;
      end $$;
      do $$ declare name text; begin
        foreach name in array '{messages,runs,steps,dedupe_keys,publish_keys,schedules,offsets,locks,receipts}'::text[] loop
          execute format('create constraint trigger note_commit after insert or update or delete on millrace.%I
            initially deferred for each row execute function public.note_commit()', name);
        end loop;
      end $$`)
    onTestFinished(
      async () =>
        void (await pool.query('drop function public.note_commit cascade; drop table public.commits')),
    )
    return async () => {
      const { rows } = await pool.query(
        'select timeout, array_agg(distinct name) as names from public.commits group by 1',
      )
      return Object.fromEntries(rows.map(({ timeout, names }) => [timeout, names]))
    }
  }

  it.each(['read\\ committed', 'serializable'])(
    'ends before the commit of each call and worker (D5): %s',
    async (level) => {
      const commits = await watchCommits()
      const { db } = sharedPool(apps.url(), `-c default_transaction_isolation=${level}`)
      for (const prepare of Object.values(cases)) await (await prepare(declare(db)))[0]()

      const app: App = apps.create({ db })
      const name = `held${++count}`
      const job = app.job<number>(name, { maxAttempts: 1 }, async ({ data, step, emit }) => {
        await emit('a')
        await step.run('a', () => 1)
        await step.sleep('b', 1)
        if (data === 1) throw new Error('broken')
      })
      await app.start()
      const answer = await app.fetch(
        new Request(`http://app.test/millrace/v1/queues/${name}-plain/messages`, {
          method: 'POST',
          headers: {
            authorization: `Bearer ${rootKey}`,
            'content-type': 'application/json',
            'idempotency-key': name,
          },
          body: JSON.stringify({ data: 1, dedupeKey: 'k' }),
        }),
      )
      expect(answer.ok, await answer.text()).toBe(true)
      const runs = await job.sendMany([{ data: 0 }, { data: 1 }])
      const states = () => Promise.all(runs.map(async ({ id }) => (await job.get(id))?.state))
      await expect.poll(states, patience).toEqual(['succeeded', 'failed'])
      await app.close()

      const tables = [
        'messages',
        'steps',
        'dedupe_keys',
        'publish_keys',
        'schedules',
        'offsets',
        'locks',
        'receipts',
      ]
      expect(await commits()).toEqual({ 0: expect.arrayContaining(tables) })
    },
  )

  it("leaves that of the caller's transaction as it was", async () => {
    const { db } = sharedPool()
    const calls = []
    for (const prepare of Object.values(cases)) calls.push((await prepare(declare(db)))[0])
    const tx = await begin()
    await tx.query("set local lock_timeout = '7s'")
    for (const call of calls) await call({ tx })
    expect((await tx.query('show lock_timeout')).rows).toEqual([{ lock_timeout: '7s' }])
  })
})

// Nothing can force Postgres to mislabel a lock timeout, but a real cancel gives the same error.
it.each([
  ['repeats a write that is cancelled while it waits for a row', 'for update', 'transactionid', 'repeated'],
  ['fails a write that is cancelled at another time', ', pg_sleep(60)', 'PgSleep', 'DATABASE_BUSY'],
])('D5: %s', async (_, rest, waitEvent, expected) => {
  const { db, pool } = sharedPool()
  await (await begin()).query('select from millrace.installation for update')
  const statement = sql.raw(`select 1 as cancelled from millrace.installation ${rest}`)
  const write = vi
    .fn<() => Promise<unknown>>()
    .mockImplementationOnce(() => runQuery(db, statement))
    .mockResolvedValue('repeated')
  const outcome = retryWhileLocked(db, undefined, {}, write).catch(({ code }) => code)
  const cancel = `select pg_cancel_backend(pid) from pg_stat_activity
    where datname = current_database() and wait_event = $1 and query like '%1 as cancelled%'`
  await vi.waitUntil(async () => (await pool.query(cancel, [waitEvent])).rowCount, patience)
  expect(await outcome).toBe(expected)
})

it('D5: fails a write whose wait for a row ends at statement_timeout', async () => {
  const { db } = sharedPool(apps.url(), '-c statement_timeout=500')
  const lock = 'select 1 as one from millrace.installation for update'
  await (await begin()).query(lock)
  const outcome = retryWhileLocked(db, undefined, {}, () => runQuery(db, sql.raw(lock)))
  await expect(outcome).rejects.toMatchObject({ details: { sqlState: '57014' } })
})
