import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { pgTable, text } from 'drizzle-orm/pg-core'
import pg from 'pg'
import { afterAll, beforeAll, expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { inTransactionOf, type TransactionOf } from '../../../src/postgres/db/adapters/in-transaction-of.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'

let database: TestDatabase
beforeAll(async () => void (database = await createMigratedDatabase()))
afterAll(() => database.drop())

function openPool(): pg.Pool {
  const pool = new pg.Pool({ connectionString: database.url, max: 1 })
  onTestFinished(() => pool.end())
  return pool
}

it.each(['pg', 'Drizzle'])(
  'a pool of %s that only lends transactions survives the loss of an idle connection',
  async (kind) => {
    const client = openPool()
    const source = kind === 'pg' ? client : drizzle({ client })
    await inTransactionOf(source, async () => {})
    expect(client.listenerCount('error')).toBe(1)
    const { rows } = await client.query('select pg_backend_pid() as pid')
    await openPool()
      .on('error', () => {})
      .query('select pg_terminate_backend($1)', [rows[0].pid])
    await expect.poll(() => client.totalCount).toBe(0)
    expect(await inTransactionOf(source, async () => 'again')).toBe('again')
    expect(client.listenerCount('error')).toBe(1)
  },
)

it.each([0, 1, 2])(
  'failed savepoints on the outer tx keep no write inside %i savepoints of a wrapper (R2)',
  async (depth) => {
    const db = drizzle({ client: openPool() })
    type Tx = TransactionOf<typeof db>
    type Work = (tx: Tx) => Promise<unknown>
    const nest = (tx: Tx, left: number, work: Work): Promise<unknown> =>
      left === 0 ? work(tx) : tx.transaction((inner) => nest(inner, left - 1, work))
    await db.execute('create temporary table lines (n int)')
    await inTransactionOf(
      { transaction: (work: Work) => db.transaction((tx) => nest(tx, depth, work)) },
      async (tx) => {
        const fail = (n: number): Promise<void> =>
          tx.transaction(async (inner) => {
            await inner.execute(`insert into lines values (${n})`)
            if (n === 3) throw new Error('broken')
            await fail(n + 1)
          })
        await tx.execute('insert into lines values (0)')
        await expect(fail(1)).rejects.toThrow('broken')
        await tx.execute('insert into lines values (4)')
      },
    )
    expect((await db.execute('select n from lines order by n')).rows).toEqual([{ n: 0 }, { n: 4 }])
  },
)

it("the store's transaction is one of the app's own database, with relational queries in a savepoint", async () => {
  const own = drizzle({ client: openPool(), schema: { notes: pgTable('notes', { text: text() }) } })
  type Own = Parameters<Parameters<typeof own.transaction>[0]>[0]
  expectTypeOf<Own>().toExtend<Parameters<Parameters<Millrace['transaction']>[0]>[0]>()
  const store = createMillrace({ db: createNodePostgresDb({ drizzle: own }) })
  const notes = await store.transaction(async (tx) => {
    await (tx as typeof own).execute(sql`create temporary table notes as select 'kept' as text`)
    return (tx as Own).transaction((savepoint) => savepoint.query.notes.findMany())
  })
  expect(notes).toEqual([{ text: 'kept' }])
})
