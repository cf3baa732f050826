import { getTableColumns, getTableName, sql } from 'drizzle-orm'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { tableRules, tablesWhere, type TableKey } from '../../../src/postgres/schema/table-rules.ts'
import type { TestDatabase } from '../../support/database.ts'
import { isLeftOver } from '../../support/left-overs.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { fillShared, fillTenant } from './support/fill-tables.ts'

/** The rows of each table, as text. */
type Content = Record<TableKey, string[]>

const tables = tablesWhere(() => true)

async function contentOf(db: Db): Promise<Content> {
  const content: Partial<Content> = {}
  for (const key of tables) {
    const rows = await runQuery<{ line: string }>(
      db,
      sql`select t::text as line from ${db.tables[key]} t order by 1`,
    )
    content[key] = rows.map(({ line }) => line)
  }
  return content as Content
}

let database: TestDatabase
let store: Millrace
let withoutAcme: Content
let before: Content
beforeEach(async () => {
  database = await createMigratedDatabase()
  store = createMillrace({ db: createNodePostgresDb({ url: database.url }) })
  // makes it an original: `ancestry` still names the template that it was copied from
  await store.db.drizzle.execute('update millrace.installation set id = id')
  await fillShared(store)
  await fillTenant(store, 'globex')
  withoutAcme = await contentOf(store.db)
  await fillTenant(store, 'acme')
  before = await contentOf(store.db)
})
afterEach(() => store.db.close().then(() => database.drop()))

const rowsOfAcme = (key: TableKey): number => before[key].length - withoutAcme[key].length

it('every table of the database has a rule, and rows to test it with', async () => {
  const { db } = store
  const found = await runQuery<{ name: string }>(
    db,
    sql`select tablename::text as name from pg_tables where schemaname = ${db.schema}`,
  )
  expect(found.flatMap(({ name }) => (isLeftOver(name) ? [] : name)).sort()).toEqual(
    tables.map((key) => getTableName(db.tables[key])).sort(),
  )
  for (const key of tables) {
    const hasTenants = tableRules[key].erase !== 'none'
    expect.soft(before[key], `${key} needs a row in fill-tables.ts`).not.toEqual([])
    expect.soft(rowsOfAcme(key) > 0, `${key} has a row from fillTenant`).toBe(hasTenants)
    const columns = getTableColumns(db.tables[key])
    if ('tenant' in columns || 'webhookId' in columns)
      expect.soft(hasTenants, `${key} has rows of tenants`).toBe(true)
  }
})

it('W7: adopting follows the rule of each table, and keeps all rows of an original', async () => {
  await adoptEnvironment(store.db, { environment: 'production', keepIdentity: true })
  expect(await contentOf(store.db)).toEqual({ ...before, installation: expect.anything() })
  await adoptEnvironment(store.db, { environment: 'preview' })
  const after = await contentOf(store.db)
  for (const key of tables) {
    const done =
      after[key].length === 0 ? 'clear' : after[key].join() === before[key].join() ? 'keep' : 'change'
    expect.soft(done, key).toBe(tableRules[key].adopt)
  }
})

it('erasing a tenant follows the rule of each table', async () => {
  expect(await store.tenants.erase('acme')).toMatchObject({ done: true })
  const after = await contentOf(store.db)
  for (const key of tables)
    expect.soft(after[key], key).toEqual(tableRules[key].erase === 'delete' ? withoutAcme[key] : before[key])
})
