// Each client, with each way for a handler to misbehave. Every cell gives exact rows or a clear error.
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import { neon } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import type { Transaction } from '../../../src/millrace.ts'
import { inTransactionOf } from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { lend } from '../../../src/postgres/db/adapters/lend.ts'
import { ended, uniqueName, useLendingShop, ways } from '../../work/steps/support/app-hosts.ts'
import { poolFor, send } from '../../work/steps/support/clients.ts'
import { extent } from '../../support/extent.ts'
import { all, kinds } from './support/borrowers.ts'
import { kyselyWithCursors, meet, ownTransaction } from './support/correct-programs.ts'
import { useLines } from './support/invariants.ts'
import { linesIn, type Lines } from './support/lines.ts'
import { orms, type Orm } from './support/orms.ts'
import { hasPackage, load, withVersion } from './support/other-packages.ts'
import { createMoment } from './support/wrappers.ts'

const shop = useLendingShop()
const { openTransactions, takeStrays } = useLines(shop)

const boom = new Error('boom')
const never = new Promise(() => {})
const ignore = () => {}

interface Call {
  tx: Lines['tx']
  /** What this call has to write. */
  numbers: number[]
  run(text: string): Promise<void>
  write(n: number): Promise<void>
  writeAll(): Promise<unknown>
  savepoint(work: (inner: Call) => Promise<unknown>): Promise<unknown>
  /** Resolves when the handler is called again, so the connection has its next user. */
  again: Promise<void>
}

interface Misbehaviour {
  first(call: Call): unknown
  error?: string
  timeoutMs?: number
  /** Default: all. */
  clients?: RegExp
}

const ignoreCancellations =
  'do $$ begin loop begin perform pg_sleep(600); exception when query_canceled then end; end loop; end $$'

const withSqlSavepoints = /^(pg|Kysely|Prisma 6)/
const withNesting = /^(?!pg|Kysely|Prisma 6)/

const sideBySide = ({ numbers, savepoint }: Call) =>
  Promise.all(
    [8, ...numbers, 9].map((n) =>
      savepoint(({ write }) => write(n).then(() => n > 7 && Promise.reject(boom))).catch(ignore),
    ),
  )

const besideSavepoint = ({ savepoint, run, writeAll }: Call) =>
  Promise.all([
    savepoint(({ write }) =>
      write(9)
        .then(() => pause(50))
        .then(() => Promise.reject(boom)),
    ).catch(ignore),
    writeAll().then(() => run('select 1')),
  ])

/** What the first call does. With `error`, it is the only one, and nothing may be written. Later calls behave. */
const misbehaviours: Record<string, Misbehaviour> = {
  'branches go on at once after a failure': {
    first: ({ numbers, run, write }) =>
      Promise.all(
        numbers.map(async (n) => {
          await run('select 1')
          if (n === 1) throw boom
          await run('select 1').then(() => write(n))
        }),
      ),
  },
  'a branch goes on during the retry': {
    first: ({ write, again }) => Promise.all([Promise.reject(boom), again.then(() => write(2))]),
  },
  'nobody awaits the statements': {
    first: ({ numbers, run, write }) =>
      numbers.forEach((n) =>
        run('select 1')
          .then(() => write(n))
          .catch(ignore),
      ),
  },
  'nobody awaits a statement that fails': {
    first: ({ run, writeAll }) => writeAll().then(() => void run('select 1 / 0').catch(ignore)),
    error: 'division by zero|statement of the transaction',
  },
  'an error is swallowed': {
    first: ({ run, writeAll }) => writeAll().then(() => run('select 1 / 0').catch(ignore)),
    error: 'division by zero|statement of the transaction',
  },
  'a savepoint fails': {
    async first({ savepoint, writeAll }) {
      await savepoint(({ write, run }) => write(9).then(() => run('select 1 / 0'))).catch(ignore)
      await writeAll()
    },
  },
  'a savepoint outlives a failure': {
    first: ({ savepoint, again }) =>
      new Promise((_, reject) => {
        const late = async ({ write }: Call) => {
          await write(8)
          reject(boom)
          await again.then(() => write(9))
        }
        savepoint(late).catch(ignore)
      }),
  },
  'savepoints run side by side': { first: sideBySide, clients: withNesting },
  'savepoints in SQL run side by side': {
    first: sideBySide,
    clients: withSqlSavepoints,
    error: 'ran beside it',
  },
  'statements run beside a savepoint': { first: besideSavepoint, clients: withNesting },
  'statements run beside a savepoint in SQL': {
    first: besideSavepoint,
    clients: withSqlSavepoints,
    error: 'ran beside it',
  },
  'each savepoint that fails is followed by a statement': {
    first: ({ numbers, savepoint, write }) =>
      Promise.all(
        numbers.map((n) =>
          savepoint(() => pause(50).then(() => Promise.reject(boom))).catch(() =>
            pause(20).then(() => write(n)),
          ),
        ),
      ),
    clients: withNesting,
  },
  'a savepoint waits for a write from outside, and fails': {
    first: ({ savepoint, run }) =>
      meet(
        savepoint,
        () => run('insert into public.shelves values (2)'),
        () => Promise.reject(boom),
      ).catch(ignore),
    clients: withNesting,
    error: 'ran beside it',
  },
  'nobody awaits the savepoints': {
    first: ({ numbers, savepoint }) =>
      numbers.forEach((n) => savepoint(({ write }) => pause(10).then(() => write(n))).catch(ignore)),
    clients: withNesting,
  },
  'a branch outlives its savepoint': {
    async first({ savepoint, writeAll }) {
      let late: unknown
      await savepoint(async ({ write }) => {
        late = pause(20)
          .then(() => write(9))
          .catch(ignore)
        throw boom
      }).catch(() => late)
      await writeAll()
    },
    clients: withNesting,
  },
  'operations have begun when a branch fails': {
    first: ({ run, write }) =>
      Promise.all([
        run('select 1').then(() => Promise.reject(boom)),
        pause(0).then(() => write(7)),
        write(8),
        write(9),
      ]),
  },
  'it times out in a loop': {
    async first({ write }) {
      await pause(900)
      for (let n = 10; ; n++) await write(n)
    },
    timeoutMs: 1_000,
  },
  'it hangs in a savepoint': {
    first: ({ savepoint }) => savepoint(({ writeAll }) => writeAll().then(() => never)),
    timeoutMs: 1_000,
  },
  'its statement ignores cancellations': {
    // It keeps the only connection for three seconds. Prisma 6 has a test of its own.
    clients: extent(/^(Millrace|pg|Prisma [78]|TypeORM)/, /^(?!Prisma 6)/),
    first: ({ run }) => run(ignoreCancellations),
    timeoutMs: 1_000,
  },
  'it hangs in a cursor': {
    first: ({ tx }) => tx`select generate_series(1, 9)`.cursor(() => never),
    clients: /^postgres.js/,
    timeoutMs: 1_000,
  },
  'it hangs in a COPY': {
    first: ({ tx }) => tx`copy public.lines from stdin`.writable().then(() => never),
    clients: /^postgres.js/,
    timeoutMs: 1_000,
  },
  'it commits': {
    first: ({ run, write }) =>
      write(1)
        .then(() => run('commit'))
        .then(() => write(2)),
    error: 'never commit',
  },
  'it rolls back, and goes on': {
    first: ({ run, write, writeAll }) =>
      write(1)
        .then(() => run('ROLLBACK').catch(ignore))
        .then(() => writeAll().catch(ignore)),
    error: 'never commit',
  },
  'it hangs': { first: ({ writeAll }) => writeAll().then(() => never), timeoutMs: 1_000 },
  'its statement hangs': {
    first: ({ run, writeAll }) => writeAll().then(() => run('select pg_sleep(600)::text')),
    timeoutMs: 1_000,
  },
}

type Client = Pick<Partial<Orm>, 'source'> & Pick<Orm, 'savepoint' | 'create'>
const nested: Orm['savepoint'] = (tx, work) => tx.transaction(work)

const clients: Record<string, () => Promise<Client>> = {
  "Millrace's own": async () => ({ savepoint: nested }),
  ...Object.fromEntries(Object.keys(orms).map((kind) => [kind, () => openOrm(kind)])),
  // the gate stays open for a wrapper, and for its hooks
  ...Object.fromEntries(
    extent(['Drizzle on pg'], Object.keys(orms)).map((kind) => [
      `a wrapper of ${kind}`,
      () => openOrm(kind).then(wrapped),
    ]),
  ),
}

function wrapped(client: Client): Client {
  const transaction = (work) => ownTransaction(client.source, (tx) => work(tx).finally(() => pause(10)))
  return { ...client, source: { transaction } }
}

async function openOrm(kind: string): Promise<Client> {
  const orm = orms[kind]!(shop.url())
  onTestFinished(() => orm.close())
  await orm.transaction(async () => {})
  return orm
}

function createHandler(client: Client, cell: string, first: (call: Call) => unknown) {
  const kept: Transaction[] = []
  let onAgain = ignore
  const again = new Promise<void>((resolve) => (onAgain = resolve))
  function callOf(tx: Transaction, numbers: number[]): Call {
    const { run, write } = linesIn(client, cell, tx)
    const savepoint: Call['savepoint'] = (work) =>
      client.savepoint(tx, (inner) => work(callOf(inner, numbers)))
    return { tx, numbers, run, write, savepoint, again, writeAll: () => Promise.all(numbers.map(write)) }
  }
  return {
    /** How each transaction answers a statement after its end. */
    useKept: () => Promise.allSettled(kept.map(async (tx) => callOf(tx, []).write(7))),
    async handle(tx: unknown, numbers: number[]) {
      const call = callOf(tx as Transaction, numbers)
      if (kept.push(tx as Transaction) === 1) return void (await first(call))
      onAgain()
      await call.writeAll()
    },
  }
}

const rowsOf = async (cell: string) =>
  (await shop.query('select n from public.lines where cell = $1 order by n', [cell])).map(({ n }) => n)
const patience = { timeout: 60_000 }

const tables = Object.keys(clients).flatMap((client, row) =>
  Object.keys(kinds).flatMap((kind, column) =>
    Object.keys(ways)
      // Prisma is only installed in other projects, which run the short form
      .filter((_, way) => client === 'Prisma' || extent(row % 4 === 2 * way + column, true))
      .map((way) => [kind, client, way] as const),
  ),
)

const mainTables = tables.filter(([, client]) =>
  /^(Millrace|pg$|postgres\.js|Drizzle on pg|a wrapper)/.test(client),
)

// a project with other versions runs every client
it.each(hasPackage('drizzle-orm') ? tables : extent(mainTables, tables))(
  'C1 R2: a %s with %s, in %s',
  { timeout: 120_000 },
  async (kind, clientName, way) => {
    const client = await clients[clientName]!()
    const app = shop.create()
    const cells = Object.entries(misbehaviours)
      .filter(
        ([, { clients: names }]) =>
          names?.test(withVersion(clientName.replace('a wrapper of ', ''))) !== false,
      )
      .map(([title, { first, error, timeoutMs }]) => {
        const name = uniqueName()
        const { handle, useKept } = createHandler(client, name, first)
        const retries = {
          maxAttempts: error ? 1 : 100,
          backoff: error ? { baseMs: 3_600_000 } : { baseMs: 1, maxMs: 500 },
        }
        const play = kinds[kind](app, name, client, { ...retries, ...(timeoutMs && { timeoutMs }) }, handle)
        return { title, name, error, play, useKept }
      })
    await ways[way]!(app)
    const errors = await Promise.all(cells.map(({ play }) => play()))
    for (const [at, { title, name, error, useKept }] of cells.entries()) {
      const late = (await useKept()).filter(({ status }) => status !== 'rejected')
      expect.soft({ title, late, error: errors[at], rows: await rowsOf(name) }).toEqual({
        ...{ title, late: [] },
        ...(error ? { error: expect.stringMatching(error), rows: [] } : { error: null, rows: all }),
      })
    }
  },
)

describe.each(Object.keys(kinds))('a %s', (kind) => {
  async function play(source: unknown, handle: (tx) => unknown, log = silentLog) {
    const app = shop.create({ log })
    const options = { maxAttempts: kind === 'step' ? 5 : 1, backoff: { baseMs: 3_600_000 } }
    const start = kinds[kind](app, uniqueName(), { source }, options, handle)
    await app.start()
    return start()
  }

  it('C1 R2: never calls its handler if `db` begins no transaction', async () => {
    const pool = poolFor(shop.url(), 1)
    const handler = vi.fn<() => void>()
    expect(await play({ transaction: (work) => work(pool) }, handler)).toContain(
      'has not begun a transaction',
    )
    expect(handler).not.toHaveBeenCalled()
  })

  it.each(['commit', 'rollback'])('C1 R2: fails after a %s that only Postgres sees', async (end) => {
    const cell = uniqueName()
    const handler = vi.fn<(tx) => unknown>((tx) =>
      tx.query(`insert into public.lines values ('${cell}', 1); ${end}`),
    )
    expect(await play(poolFor(shop.url(), 1), handler)).toContain('never commit')
    expect(handler).toHaveBeenCalledOnce()
    // a step can choose its isolation level, so nothing can be put before its first statement
    expect(await rowsOf(cell)).toEqual(kind === 'step' && end === 'commit' ? [1] : [])
  })

  it.runIf(withVersion('Prisma') === 'Prisma 6')(
    'C1 R2: frees the locks of Prisma 6, whose statement ignores cancellations',
    async () => {
      // it never puts a lost connection back into its pool, so it can't retry or close
      const [app, orm] = [shop.create(), orms.Prisma!(shop.url())]
      await orm.transaction(async () => {})
      const handler = vi.fn<(tx) => unknown>((tx) => send(tx, ignoreCancellations))
      const options = { maxAttempts: 1, backoff: { baseMs: 3_600_000 }, timeoutMs: 3_000 }
      const start = kinds[kind](app, uniqueName(), orm, options, handler)
      await app.start()
      expect(await start()).toContain('took longer')
      expect(handler).toHaveBeenCalledOnce()
      await expect.poll(openTransactions, patience).toEqual([])
    },
  )

  it.runIf(hasPackage('pg-cursor'))('C1 R2: gets its connection back from a cursor that hangs', async () => {
    const [app, rows] = [shop.create(), 'select * from pg_class']
    const readers = [
      [poolFor(shop.url(), 1), (tx) => tx.query(new (load('pg-cursor'))(rows)).read(1)],
      [poolFor(shop.url(), 1), async (tx) => tx.query(new (load('pg-query-stream'))(rows)).read(1)],
      [kyselyWithCursors(shop.url()), (tx) => tx.selectFrom('pg_class').selectAll().stream(1).next()],
    ] as const
    const plays = readers.map(([source, read]) => {
      let calls = 0
      const options = { timeoutMs: 1_000, maxAttempts: 100, backoff: { baseMs: 1 } }
      return kinds[kind](
        app,
        uniqueName(),
        { source },
        options,
        (tx) => ++calls === 1 && read(tx).then(() => never),
      )
    })
    await app.start()
    expect(await Promise.all(plays.map((one) => one()))).toEqual([null, null, null])
    await expect.poll(openTransactions, patience).toEqual([])
  })

  it('leaves a database on a single client usable, and logs a statement that comes too late', async () => {
    const client = new pg.Client(shop.url())
    await client.connect()
    onTestFinished(() => client.end())
    const [db, error] = [drizzle({ client }), vi.fn<() => void>()]
    let kept: Transaction
    expect(await play(db, (tx) => void (kept = tx), { ...silentLog, error })).toBeNull()
    await expect(send(kept!, 'select 1')).rejects.toMatchObject({ cause: { code: 'INVALID_INPUT' } })
    expect(error).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('await every'))
    await send(db, 'select 1')
  })

  it('C1 R2: keeps its connection if the handler releases it, and its name if it chooses one', async () => {
    const cell = uniqueName()
    const handler = async (tx) => {
      tx.release()
      await tx.query("set local application_name = 'mine'; set constraints all immediate")
      await tx.query('insert into public.lines values ($1, 1)', [cell])
    }
    expect([await play(poolFor(shop.url(), 1), handler), await rowsOf(cell)]).toEqual([null, [1]])
    // `set constraints` makes the check for strays run before the commit
    expect(await takeStrays(cell)).toEqual([1])
  })
})

it.runIf(hasPackage('typeorm'))(
  'C1 R2: a consumer with TypeORM rolls back what subscribers write, and passes them `data`',
  async () => {
    const { DataSource, EntitySchema } = load('typeorm')
    const [app, cell, users] = [shop.create(), uniqueName(), new Set()]
    const columns = { cell: { type: String, primary: true }, n: { type: Number, primary: true } }
    const Line = new EntitySchema({ name: 'lines', schema: 'public', columns })
    const db = new DataSource({ type: 'postgres', url: shop.url(), driver: pg, entities: [Line] })
    await db.initialize()
    onTestFinished(() => db.destroy())
    const write = ({ manager }, n: number) =>
      send(manager, `insert into public.lines values ('${cell}', ${n})`)
    let fail: (error: Error) => void = ignore
    db.subscribers.push({
      async afterInsert(event) {
        users.add(event.queryRunner.data.user)
        fail(boom)
        for (const n of [10, 11, 12]) await write(event, n)
      },
      beforeTransactionCommit: (event) => write(event, 20),
      afterTransactionCommit: (event) => write(event, 21),
    })
    const failure = new Promise((_, reject) => (fail = reject))
    let calls = 0
    const stream = app.stream(cell)
    app.consumer(cell, { on: stream.on(), db, backoff: { baseMs: 1 } }, ({ tx }) =>
      Promise.all([tx.save(Line, { cell, n: 1 }, { data: { user: 'ada' } }), ++calls === 1 && failure]),
    )
    await app.start()
    await stream.publish({ type: 'n', data: 1 })
    await expect.poll(() => rowsOf(cell), patience).toContain(21)
    expect([await rowsOf(cell), ...users]).toEqual([[1, 10, 11, 12, 20, 21], 'ada'])
    expect(await takeStrays(cell)).toEqual([21])
  },
)

it.runIf(hasPackage('typeorm'))(
  'R2: with TypeORM, a publish inside a savepoint passes one that waits for it',
  async () => {
    const [stream, { source }] = [shop.create().stream(uniqueName()), await openOrm('TypeORM')]
    const publish = (data: number, tx?) => stream.publish({ type: 'n', data }, { tx })
    await publish(1)
    const undone = (tx) =>
      pause(200)
        .then(() => publish(9, tx))
        .then(() => Promise.reject(boom))
    const work = (tx) =>
      Promise.all([tx.transaction(undone).catch(ignore), pause(50).then(() => publish(2, tx))])
    await inTransactionOf(source!, work)
    expect((await stream.read()).events.map(({ data }) => data)).toEqual([1, 2])
  },
)

it.runIf(hasPackage('typeorm'))(
  'R2: with TypeORM, a branch without a context writes nothing after the end',
  async () => {
    const [orm, cell, elsewhere] = [await openOrm('TypeORM'), uniqueName(), AsyncLocalStorage.snapshot()]
    const lent = inTransactionOf(orm.source!, (tx) => {
      const { run, write } = linesIn(orm, cell, tx)
      return elsewhere(() => run('rollback').finally(() => write(1)))
    })
    await expect(lent).rejects.toThrow('has ended')
    expect(await rowsOf(cell)).toEqual([])
  },
)

it.runIf(hasPackage('@prisma/client'))(
  "R2: a wrapper of Prisma can catch an error that doesn't come from Postgres",
  async () => {
    const [orm, cell] = [await openOrm('Prisma'), uniqueName()]
    const findNothing = (tx) => tx.line.findFirstOrThrow({ where: { n: -1 } }).catch(ignore)
    const transaction = (work) => ownTransaction(orm.source, (tx) => work(tx).then(() => findNothing(tx)))
    await inTransactionOf({ transaction }, (tx) => linesIn(orm, cell, tx).write(1))
    expect(await rowsOf(cell)).toEqual([1])
  },
)

it.each([
  ['never stops reading', 'select pg_sleep(0.1)', 'committed', [1]],
  ['fails during the commit', 'select pg_sleep(0.1); select 1 / length(pg_sleep(1.2)::text)', 'CONFLICT', []],
])("R2: a wrapper's transaction ends if a forgotten branch %s", async (_, text, outcome, rows) => {
  const [orm, cell, returned] = [await openOrm('Drizzle on pg'), uniqueName(), createMoment()]
  const transaction = (work) =>
    ownTransaction(orm.source, (tx) => work(tx).then(() => (returned.reach(), pause(10))))
  const lent = inTransactionOf({ transaction }, (tx) => {
    const { run, write } = linesIn(orm, cell, tx)
    async function loop() {
      for (;;) for (const one of text.split(';')) await run(one)
    }
    returned.reached.then(loop).catch(ignore)
    return write(1)
  })
  expect(
    await lent.then(
      () => 'committed',
      ({ code }) => code,
    ),
  ).toBe(outcome)
  expect(await rowsOf(cell)).toEqual(rows)
})

it('leaves nothing on a client of `pg` that is back in its pool, while the wrapper still runs', async () => {
  const pool = poolFor(shop.url(), 1)
  async function look() {
    const client = await pool.connect()
    client.release()
    return [client.query, Object(client).connection.listenerCount('readyForQuery')]
  }
  const transaction = (work) => drizzle({ client: pool }).transaction(work).then(look)
  expect(await look()).toEqual(await inTransactionOf({ transaction }, async () => {}))
})

it.each(Object.keys(orms).filter((client) => /pg$|TypeORM/.test(client)))(
  'R2: with %s, a wrapper can roll back while the handler still works',
  async (client) => {
    const [orm, cell] = [await openOrm(client), uniqueName()]
    let giveUp: (error: Error) => void
    const deadline = new Promise((_, reject) => (giveUp = reject))
    const transaction = (work) => ownTransaction(orm.source, (tx) => Promise.race([work(tx), deadline]))
    let lines!: Lines
    const lent = inTransactionOf({ transaction }, async (tx) => {
      await (lines = linesIn(orm, cell, tx)).write(1)
      giveUp(boom)
      await never
    })
    await expect(lent).rejects.toBe(boom)
    await lines.write(2).catch(ignore)
    await ownTransaction(orm.source, (tx) => linesIn(orm, cell, tx).write(3))
    expect(await rowsOf(cell)).toEqual([3])
  },
)

it('R2: a savepoint of Drizzle is undone if one of the outer `tx` fails inside it', async () => {
  const [orm, cell] = [await openOrm('Drizzle on pg'), uniqueName()]
  await inTransactionOf(orm.source!, async (tx) => {
    const { savepoint, write } = linesIn(orm, cell, tx)
    await savepoint(() => write(1).then(() => savepoint(() => Promise.reject(boom)))).catch(() => write(2))
  })
  expect(await rowsOf(cell)).toEqual([2])
})

it('refuses all methods of a wrapper after the end', async () => {
  class Wrapper {
    #sent: string[] = []
    query = async (text: string) => this.#sent.push(text)
    insert() {
      return this.query('insert')
    }
  }
  const kept = await lend(new Wrapper(), async (tx) => (expect(await tx.insert()).toBe(1), tx))
  expect(() => kept.insert()).toThrow('has ended')
})

it('keeps the order of statements of `pg` that take a callback', async () => {
  const read = await inTransactionOf(poolFor(shop.url(), 1), (tx) => {
    for (const name of ['a', 'b']) void tx.query(`set local application_name = ${name}`)
    return new Promise((resolve) => tx.query('show application_name', (_, { rows }) => resolve(rows)))
  })
  expect(read).toEqual([{ application_name: 'b' }])
})

it('refuses `neon(url)` where it is given', async () => {
  const [app, db] = [shop.create(), neon('postgres://nobody@127.0.0.1:1/none') as never]
  expect(() => app.consumer('a', { on: app.stream('a').on(), db }, ignore)).toThrow(
    '`drizzle({ client: neon(url) })`',
  )
  const job = app.job(uniqueName(), {}, ({ step }) => step.transaction('a', db, ignore))
  await app.start()
  expect((await ended(job, (await job.send()).id)).error).toContain('`drizzle({ client: neon(url) })`')
})

it.each(Object.keys(ways))(
  'R5: in %s, a cancellation rolls a step back at once, and a time-out spares its sibling',
  async (way) => {
    const [app, cell, pool] = [shop.create(), uniqueName(), poolFor(shop.url(), 5)]
    const sleeping = () =>
      shop.query('select query from pg_stat_activity where query like $1 and state = $2', [
        `% as ${cell}%`,
        'active',
      ])
    const job = app.job(cell, { maxAttempts: 1 }, ({ step }) =>
      Promise.allSettled(
        [undefined, 500].map((timeoutMs) =>
          step.transaction(
            `after ${timeoutMs}`,
            pool,
            (tx) => tx.query(`select pg_sleep(600) as ${cell}_${timeoutMs}`),
            { timeoutMs },
          ),
        ),
      ),
    )
    await ways[way]!(app)
    const { id } = await job.send()
    await expect
      .poll(
        () => shop.query("select from millrace.steps where run_id = $1 and state = 'failed'", [id]),
        patience,
      )
      .toHaveLength(1)
    await expect.poll(sleeping, patience).toEqual([{ query: expect.stringContaining('_undefined') }])
    await job.cancel(id)
    await expect.poll(openTransactions, patience).toEqual([])
  },
)
