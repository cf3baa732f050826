// What the libraries' manuals teach, and what apps build around them.
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { eq, sql } from 'drizzle-orm'
import { integer, pgTable, text } from 'drizzle-orm/pg-core'
import { Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import { onTestFinished } from 'vitest'
import { senderOf } from '../../../../src/postgres/db/adapters/clients.ts'
import { cutAtParameters } from '../../../../src/postgres/db/adapters/statement-text.ts'
import { poolFor } from '../../../work/steps/support/clients.ts'
import type { Lines } from './lines.ts'
import { hasPackage, load } from './other-packages.ts'

/** One run of a program. */
export interface Run {
  url: string
  /** The client's database. */
  // oxlint-disable-next-line typescript/no-explicit-any -- of any library
  source: any
  linesOf(tx: unknown): Lines
  /** What its hooks have seen. */
  heard: unknown[]
  isLent: boolean
}

export interface Program {
  /** Default: all. Prisma's name has its version. */
  clients?: RegExp
  needs?: string
  /** What the app passes as `db`. Default: the source. */
  db?(run: Run): unknown
  handle(lines: Lines, run: Run): unknown
  /** Its branches race, so only its rows and hooks are certain. */
  isUnordered?: boolean
}

/** A transaction that Millrace has no part in. */
export async function ownTransaction(db, work: (tx) => Promise<unknown>): Promise<unknown> {
  if (db.withoutPlugins) return db.transaction().execute(work)
  const begin = db.$transaction ?? db.transaction ?? db.begin
  if (begin) return begin.call(db, work)
  const client = await db.connect()
  try {
    await client.query('begin')
    const result = await work(client)
    await client.query('commit')
    return result
  } catch (error) {
    await client.query('rollback')
    throw error
  } finally {
    client.release()
  }
}

const boom = new Error('boom')
const fail = () => Promise.reject(boom)
const isBoom = (error: unknown) => error === boom
const series = 'select n::text from generate_series(1, 5) n'
const table = pgTable('lines', { cell: text('cell'), n: integer('n') })
const hooks = new WeakMap<object, () => unknown>()
const current = new AsyncLocalStorage()

async function collect(rows: AsyncIterable<unknown>): Promise<unknown[]> {
  const all: unknown[] = []
  for await (const row of rows) all.push(row)
  return all
}

/** An app's own `transaction(work)`. */
const wrapper = (around: (tx, work, run: Run) => Promise<unknown>) => (run: Run) => ({
  transaction: (work) => ownTransaction(run.source, (tx) => around(tx, work, run)),
})

/** Prisma 8 refuses statements of the outer transaction while a savepoint is open. */
const withUsableOuter = /^(?!Prisma 8)/

const forAll: Record<string, Program> = {
  'statements in a row': {
    handle: async ({ write, read }) => [await write(2), await read(), await write(1), await read()],
  },
  'statements that are awaited later': {
    async handle({ run, insert, read }) {
      const started = [run(insert(3)), run(insert(2)), read()]
      await run(insert(1))
      return Promise.all(started)
    },
  },
  'nested transactions': {
    handle: ({ savepoint }) =>
      savepoint(async (outer) => [
        await outer.write(1),
        await outer.savepoint(({ write }) => write(2).then(fail)).catch(isBoom),
        await outer.savepoint(({ write, read }) => write(3).then(read)),
      ]),
  },
  'savepoints in SQL': {
    async handle({ run, insert }) {
      for (const one of [
        'savepoint a',
        insert(1),
        'savepoint b',
        'rollback to a',
        insert(2),
        'rollback to a',
        insert(3),
      ])
        await run(one)
    },
  },
  'a statement that is awaited after a savepoint': {
    async handle({ run, cell, savepoint }) {
      const started = run(`insert into lines select '${cell}', 1 from pg_sleep(0.2)`)
      await pause(20)
      return [await savepoint(({ write }) => write(2).then(fail)).catch(isBoom), await started]
    },
  },
  'the outer transaction inside a savepoint': {
    clients: withUsableOuter,
    handle: async ({ savepoint, write, read }) => [
      await savepoint(() => write(1).then(fail)).catch(isBoom),
      await savepoint(() => write(2).then(read)),
    ],
  },
  'a savepoint of the outer transaction inside another': {
    clients: /^(?!Prisma [78]|Knex|MikroORM)/,
    handle: ({ savepoint, write }) =>
      savepoint(() => write(1).then(() => savepoint(() => write(2).then(fail)).catch(isBoom))),
  },
  'a savepoint that waits for a write from outside': {
    clients: withUsableOuter,
    handle: ({ savepoint, write }) =>
      meet(
        savepoint,
        () => write(1),
        (inner) => inner.write(2),
      ),
  },
  'a savepoint that waits for a read from outside, and fails': {
    clients: withUsableOuter,
    handle: ({ savepoint, write, read }) => write(1).then(() => meet(savepoint, read, fail).catch(isBoom)),
  },
  'a read with built-in functions beside a slow savepoint that fails': {
    clients: withUsableOuter,
    handle: ({ savepoint, write, run }) =>
      write(1).then(() =>
        meet(
          savepoint,
          () => run('select coalesce(json_agg(n), null)::text, count(*)::text from public.lines'),
          fail,
        ).catch(isBoom),
      ),
  },
  'a loop that reads until a savepoint has ended': {
    clients: /^(Drizzle on pg|Knex|TypeORM)/,
    async handle({ savepoint, run }) {
      const state = { isSaved: false }
      const saving = savepoint(({ write }) => write(1)).finally(() => (state.isSaved = true))
      while (!state.isSaved) await run('select 1 from pg_sleep(0.05)')
      await saving
    },
  },
  'a slow savepoint beside another': {
    clients: /^(?!Prisma [78])/,
    isUnordered: true,
    handle: ({ savepoint }) =>
      Promise.all([
        savepoint(({ write }) => pause(2_500).then(() => write(1))),
        pause(500).then(() => savepoint(({ write }) => write(2))),
      ]),
  },
  'a savepoint that waits for its sibling': {
    // These refuse it or hang. With a wrapper's own savepoints, as for Sequelize, it hangs only with Millrace: see the manual.
    clients: /^(?!Prisma [78]|Knex|MikroORM|Drizzle on its|Sequelize)/,
    handle: ({ savepoint }) =>
      meet(
        savepoint,
        () => savepoint(({ write }) => write(1)),
        (inner) => inner.write(2),
      ),
  },
  'a wrapper that writes before and after': {
    db: wrapper(async (tx, work, { linesOf }) => {
      const { write, savepoint } = linesOf(tx)
      await write(1)
      const result = await work(tx)
      await write(3)
      await savepoint((inner) => inner.write(4))
      return result
    }),
    handle: ({ write }) => write(2),
  },
  "a wrapper that calls the handler's hook before the commit": {
    db: wrapper((tx, work, run) => work(tx).finally(() => hooks.get(run)!())),
    handle: ({ write }, run) => void hooks.set(run, () => write(1)),
  },
  'an object that shows the transaction beside its `query`': {
    clients: /^(Drizzle on pg|Kysely|Knex)/,
    db: wrapper((inner, work) =>
      work({ inner, query: (statement, values) => senderOf(inner)(cutAtParameters(statement, values)) }),
    ),
    async handle({ tx, run, write }, { linesOf }) {
      await run('savepoint a')
        .then(() => write(1))
        .then(() => run('rollback to a'))
      await linesOf(tx.inner).savepoint((inner) => inner.write(2))
    },
  },
  'a wrapper that keeps its transaction in a context': {
    db: wrapper((tx, work) => current.run(tx, work, tx)),
    handle: ({ write }, { linesOf }) => write(1).then(() => linesOf(current.getStore()).write(2)),
  },
  'a hook that is filed under the transaction': {
    // the others get a stand-in, as the manual says
    clients: /^(Drizzle|Prisma|Kysely|Knex|TypeORM|MikroORM)/,
    db: afterCommit((tx) => hooks.get(tx)),
    handle: ({ tx, write }, { heard }) => (hooks.set(tx, () => heard.push('committed')), write(1)),
  },
  'a hook that is a property of the transaction': {
    db: afterCommit((tx) => tx.onCommitted),
    handle: ({ tx, write }, { heard }) => ((tx.onCommitted = () => heard.push('committed')), write(1)),
  },
}

/** Opens a savepoint, in which `then` waits for what another branch does meanwhile. */
export function meet(savepoint: Lines['savepoint'], outside: () => unknown, then: (inner) => unknown) {
  let onOpen: (value?: unknown) => void
  const done = new Promise((resolve) => (onOpen = resolve)).then(outside)
  return savepoint(async (inner) => (onOpen(), [await done, await then(inner)]))
}

function afterCommit(hookOf: (tx) => (() => unknown) | undefined): (run: Run) => object {
  return ({ source }) => ({
    async transaction(work) {
      let own: unknown
      const result = await ownTransaction(source, (tx) => work((own = tx)))
      hookOf(own)?.()
      return result
    },
  })
}

const ofDrivers: Record<string, Program> = {
  'callbacks and query objects': {
    clients: /^pg/,
    async handle({ tx, insert, select }, { heard }) {
      void tx.query(insert(1))
      tx.query(insert(2), (_, { rowCount }) => heard.push(rowCount))
      heard.push(tx.query({ text: insert(3), callback: (_, { command }) => heard.push(command) }))
      await once(
        tx.query(new pg.Query(select)).on('row', (row) => heard.push(row)),
        'end',
      )
    },
  },
  'a savepoint in a pipeline': {
    clients: /^pg/,
    async handle({ tx, insert }) {
      await Promise.all(['savepoint a', insert(1), 'rollback to a', insert(2)].map((one) => tx.query(one)))
    },
  },
  'a statement that is sent along with its savepoint, and fails': {
    clients: /^(pg|Kysely)/,
    async handle({ run, write }) {
      const sent = [run('savepoint a'), run("insert into lines values ('', 1 / 0)")]
      await Promise.all(sent).catch(() => run('rollback to a'))
      await write(1)
    },
  },
  'pg-cursor': {
    clients: /^pg/,
    needs: 'pg-cursor',
    async handle({ tx, write, select }) {
      const before = [write(1), write(2)]
      await before[0]
      const cursor = tx.query(new (load('pg-cursor'))(select))
      return [await cursor.read(1), await cursor.close().then(() => write(3)), await before[1]]
    },
  },
  'fragments, lists of queries and named savepoints': {
    clients: /^postgres.js/,
    async handle({ tx, cell }) {
      const add = (on, n: number) => on`insert into ${on('lines')} ${on({ cell, n })} ${on`returning n`}`
      const lazy = add(tx, 1)
      return [
        await tx.savepoint('two', (sp) => [add(sp, 2), add(sp, 3)]),
        await lazy.values(),
        await tx.savepoint`select 1 as n`,
      ]
    },
  },
  'cursors and COPY': {
    clients: /^postgres.js/,
    async handle({ tx, cell }, { heard }) {
      await pipeline(Readable.from([`${cell}\t1\n`]), await tx`copy lines (cell, n) from stdin`.writable())
      let page: Promise<unknown> | undefined
      await tx.unsafe(series).cursor(2, (rows) => (page = pause(1).then(() => heard.push(rows.length))))
      // not every version of postgres.js waits for the last one
      await page
      await tx.unsafe(series).forEach((row) => heard.push(row))
      const copied = await collect(await tx`copy (select 1) to stdout`.readable())
      return [await collect(tx.unsafe(series).cursor(2)), copied.join()]
    },
  },
}

const ofBuilders: Record<string, Program> = {
  'builders, prepared statements and `rollback` in a savepoint': {
    clients: /^(Drizzle|Millrace)/,
    async handle({ tx, cell }) {
      const add = tx
        .insert(table)
        .values({ cell, n: sql.placeholder('n') })
        .prepare(cell)
      const lazy = tx.select({ n: table.n }).from(table).where(eq(table.cell, cell))
      await add.execute({ n: 1 })
      const undone = await tx
        .transaction((sp) => add.execute({ n: 2 }).then(() => sp.rollback()))
        .catch(String)
      return [undone, await lazy]
    },
  },
  'writes that are printed, part of another query, or dropped with their savepoint': {
    clients: /^(Drizzle|Millrace)/,
    async handle({ tx, cell }) {
      const add = (on, n: number) => on.insert(table).values({ cell, n })
      const added = tx.$with('added').as(add(tx, 1).returning({ n: table.n }))
      const { select } = tx.with(added)
      await tx.transaction(async (sp) => [add(sp, 2), add(tx, 3), await fail()]).catch(isBoom)
      return [add(tx, 4).toSQL().sql, await select().from(added)]
    },
  },
  '`$count` beside a slow savepoint that fails': {
    clients: /^(Drizzle|Millrace)/,
    handle: ({ tx, cell, savepoint, write }) =>
      write(1).then(() => meet(savepoint, () => tx.$count(table, eq(table.cell, cell)), fail).catch(isBoom)),
  },
  'a schema and a plugin': {
    clients: /^Kysely/,
    handle: ({ tx, cell }, { heard }) =>
      tx
        .withSchema('public')
        .withPlugin({
          transformQuery: ({ node }) => node,
          transformResult: async ({ result }) => (heard.push(result.rows), result),
        })
        .insertInto('lines')
        .values({ cell, n: 1 })
        .returning('n')
        .execute(),
  },
  'a stream of Kysely after statements that are awaited later': {
    clients: /^Kysely/,
    needs: 'pg-cursor',
    db: ({ url }) => kyselyWithCursors(url),
    handle: ({ tx, cell, write }) =>
      Promise.all([
        write(1),
        write(2),
        collect(tx.selectFrom('lines').select('n').where('cell', '=', cell).stream(1)),
      ]),
  },
  'a savepoint after statements that are awaited later': {
    clients: /^(Knex|MikroORM)/,
    async handle({ write, savepoint }) {
      const started = [1, 2, 3, 4].map(write)
      await started[0]
      return [await savepoint((inner) => inner.write(5).then(fail)).catch(isBoom), await Promise.all(started)]
    },
  },
  'savepoints that the app ends, and events': {
    clients: /^(Knex|MikroORM)/,
    async handle({ tx, insert, write }, { source, heard }) {
      void tx.executionPromise.then(() => heard.push('committed'))
      const undone = await tx.transaction()
      await source.raw(insert(1)).transacting(undone)
      await write(2)
      await undone.rollback()
      await tx
        .transaction(
          (sp) =>
            void pause(5)
              .then(() => sp.raw(insert(3)))
              .then(sp.commit, sp.rollback),
        )
        .on('query', (query) => heard.push(query.sql.split(' ')[0]))
    },
  },
  'a unit of work that is flushed after the handler': {
    clients: /^MikroORM/,
    db({ url: clientUrl }) {
      const { MikroORM, EntitySchema } = load('@mikro-orm/postgresql')
      const properties = { cell: { type: 'string', primary: true }, n: { type: 'number', primary: true } }
      const entities = [new EntitySchema({ name: 'Lines', properties })]
      const db = MikroORM.initSync({ clientUrl, entities, pool: { min: 0, max: 1 } })
      onTestFinished(() => db.close())
      return {
        transaction: (work) =>
          db.em.fork().transactional((em) => current.run(em, work, em.getTransactionContext())),
      }
    },
    async handle({ cell }) {
      const em = Object(current.getStore())
      await em.transactional((inner) => inner.insert('Lines', { cell, n: 1 }).then(fail)).catch(isBoom)
      em.create('Lines', { cell, n: 2 })
    },
  },
}

export function kyselyWithCursors(url: string) {
  return new Kysely({ dialect: new PostgresDialect({ pool: poolFor(url, 1), cursor: load('pg-cursor') }) })
}

const ofMappers: Record<string, Program> = {
  'subscribers, and a hook under the query runner': {
    clients: /^TypeORM/,
    db({ source, linesOf, heard }) {
      const add = ({ manager }, n: number) => manager.query(linesOf(manager).insert(n))
      source.subscribers.push({
        beforeQuery: (event) => event.query.startsWith('INSERT') && add(event, 2),
        afterInsert: (event) => (heard.push(hooks.has(event.queryRunner)), add(event, 3)),
        beforeTransactionCommit: (event) => add(event, 4),
        afterTransactionCommit: ({ queryRunner }) => hooks.get(queryRunner)?.(),
        afterTransactionRollback: (event) => add(event, 5),
      })
      return source
    },
    async handle({ tx, write, savepoint }, { heard }) {
      hooks.set(tx.queryRunner, () => heard.push('committed'))
      await savepoint(fail).catch(isBoom)
      await write(1)
    },
  },
  'a query runner that the app keeps': {
    clients: /^TypeORM/,
    db({ source, linesOf }) {
      const runner = source.createQueryRunner()
      return {
        transaction: (work) =>
          runner.manager.transaction(work).finally(() => linesOf(runner.manager).write(3)),
      }
    },
    async handle({ tx, write }) {
      await tx.queryRunner.startTransaction()
      await write(1)
      await tx.queryRunner.rollbackTransaction()
      await write(2)
    },
  },
  'a stream of TypeORM': {
    clients: /^TypeORM/,
    needs: 'pg-query-stream',
    handle: ({ tx, run, insert, select }) =>
      Promise.all([
        run(insert(1)),
        run(insert(2)),
        pause(0)
          .then(() => tx.queryRunner.stream(select))
          .then(collect),
      ]),
  },
  'extensions, fluent calls and a caught error of Prisma': {
    clients: /^Prisma [67]/,
    db: ({ source, heard }) =>
      source.$extends({
        query: {
          line: { $allOperations: ({ operation, args, query }) => (heard.push(operation), query(args)) },
        },
        result: { line: { twice: { needs: { n: true }, compute: ({ n }) => 2 * n } } },
      }),
    async handle({ tx, cell, write }) {
      const lazy = tx.line.findMany({ where: { cell }, select: { twice: true } })
      const missing = await tx.line.findFirstOrThrow({ where: { cell } }).catch(({ code }) => code)
      await write(1)
      return [missing, await lazy, await tx.line.findFirst({ where: { cell } }).shelf()]
    },
  },
  'savepoints inside a loop over rows': {
    clients: /^Prisma 8/,
    async handle({ tx, cell, write, savepoint }) {
      await write(1).then(() => write(2))
      for await (const { n } of tx.orm.public.Line.where({ cell }).all())
        await savepoint((inner) => inner.write(10 * n))
    },
  },
}

/** The programs that are correct with this client. */
export function programsOf(client: string): [string, Program][] {
  return Object.entries({ ...forAll, ...ofDrivers, ...ofBuilders, ...ofMappers }).filter(
    ([, { clients, needs }]) => clients?.test(client) !== false && (needs === undefined || hasPackage(needs)),
  )
}
