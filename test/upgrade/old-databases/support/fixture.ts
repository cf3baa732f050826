import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import { sqlFor } from '../../../../src/postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { quotedName, quotedText } from '../../../../src/postgres/db/sql-text.ts'
import { hourMs, type Filled } from './fill.ts'
import { formatsWithShop, type Format } from './releases.ts'
import { stockTable } from './shop.ts'

/** A database as a release left it. See make-fixtures.ts. */
export interface Fixture {
  madeAtMs: number
  filled: Filled
  /** What its `millrace grants --role app` printed. */
  grants: string[]
  /** The rows of each table as Postgres prints them. A table comes after those that it refers to. */
  rows: Record<string, string[]>
  sequences: Record<string, string>
}

export function fixturePath(name: string): URL {
  return new URL(`../../../support/fixtures/formats/${name}`, import.meta.url)
}

function readFixture(format: Format): Fixture {
  return JSON.parse(readFileSync(fixturePath(`format-${format}.json`), 'utf8')) as Fixture
}

/** Runs a script that is written for the schema `"millrace"`. */
export async function runScript(db: Db, sql: string): Promise<void> {
  const connection = await db.connectDirect()
  await connection.execute(sqlFor({ sql }, db.schema)).finally(() => connection.close())
}

function insertInto(table: string, texts: string[]): string {
  return `insert into "millrace".${table} overriding system value
    select * from unnest(array[${texts.map(quotedText).join()}]::"millrace".${table}[])`
}

/** Runs the migrations of a format, and records them. */
export async function createTables(db: Db, format: Format): Promise<void> {
  const migrations = readFixture(format).rows.migrations!
  const scripts =
    format === 1
      ? [gunzipSync(readFileSync(fixturePath('format-1.sql.gz')))]
      : (await readMigrationFiles()).slice(0, migrations.length).map(({ sql }) => sql)
  await runScript(db, [...scripts, insertInto('migrations', migrations)].join('\n;\n'))
}

/** Restores a fixture, as if its server had been killed two hours ago. */
export async function restore(db: Db, format: Format, receiverUrl?: string): Promise<Filled> {
  await createTables(db, format)
  return restoreRows(db, format, receiverUrl)
}

/** Like {@link restore}, in a database that has the format's tables. */
export async function restoreRows(
  db: Db,
  format: Format,
  receiverUrl = 'http://receiver.invalid',
): Promise<Filled> {
  const { rows, sequences, madeAtMs, filled } = readFixture(format)
  const addresses = ['url', ...(format >= 3 ? ['credentials_origin'] : [])].map(
    (column) => `${column} = regexp_replace(${column}, '^http://[^/]+', '${receiverUrl}')`,
  )
  const script = [
    // the migrations have put rows of their own there
    ...['streams', 'scans']
      .filter((table) => table in rows)
      .map((table) => `delete from "millrace".${table}`),
    ...Object.entries(rows)
      .filter(([table]) => table !== 'migrations')
      .map(([table, texts]) => insertInto(table, texts)),
    ...Object.entries(sequences).map(([name, last]) => `select setval('"millrace".${name}', ${last})`),
    `update "millrace".webhooks set ${addresses.join()}`,
    ...(format === 1 ? [] : [notACopy]),
    // one of ten was sold
    ...(formatsWithShop.includes(format) ? [stockTable(9)] : []),
  ]
  await runScript(db, script.join('\n;\n'))
  await passTime(db, madeAtMs - Date.now() + 2 * hourMs)
  return filled
}

const notACopy = `update "millrace".installation
  set database_identity = "millrace".database_identity(), server_history = "millrace".server_history()`

/** Moves stored times back, except for those that are part of a delivery or are compared with them. */
export function passTime(db: Db, ms: number): Promise<void> {
  return runScript(
    db,
    `do $$ declare c record; begin
      for c in select * from information_schema.columns where table_schema = '${db.schema}'
          and is_updatable = 'YES' and udt_name = 'timestamptz' and column_name not in ('published_at', 'created_at') loop
        execute format('update "millrace".%I set %2$I = %2$I - %3$L::interval', c.table_name, c.column_name, '${ms / 1000} s');
      end loop;
    end $$`,
  )
}

/** Grants a role what that release's `millrace grants` did. */
export function grantAsIn(db: Db, format: Format, role: string): Promise<void> {
  return runScript(
    db,
    readFixture(format)
      .grants.join('\n')
      .replaceAll('"app"', () => quotedName(role)),
  )
}
