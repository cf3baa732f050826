import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { delayedDrops } from '../../../scripts/delayed-drops.mjs'
import { writeSchemaFile } from '../../../scripts/schema-file.mjs'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'

const ours = `'millrace'::regnamespace`
const relations = `(select oid from pg_class where relnamespace = ${ours})`

/** The order of columns and of a function's settings is left out, because it only tells which migration came first. */
const catalogs = {
  relations: `select relname, relkind, relpersistence, relrowsecurity, array(select unnest(reloptions) order by 1)
    from pg_class where relnamespace = ${ours}`,
  columns: `select attrelid::regclass, attname, format_type(atttypid, atttypmod), attnotnull, attidentity, attgenerated,
      attcollation::regcollation, attstorage, pg_get_expr(adbin, adrelid)
    from pg_attribute join pg_class c on c.oid = attrelid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
    where relnamespace = ${ours} and relkind <> 'i' and attnum > 0 and not attisdropped`,
  constraints: `select conrelid::regclass, conname, pg_get_constraintdef(oid) from pg_constraint
    where connamespace = ${ours} and contype <> 'n'`,
  indexes: `select indexdef from pg_indexes where schemaname = 'millrace'`,
  sequences: `select sequencename, data_type, start_value, min_value, max_value, increment_by, cycle, cache_size
    from pg_sequences where schemaname = 'millrace'`,
  functions: `select proname, pg_get_function_arguments(oid), pg_get_function_result(oid), prokind, provolatile, proparallel,
      proisstrict, prosecdef, proacl, array(select unnest(proconfig) order by 1),
      md5(coalesce(pg_get_function_sqlbody(oid), regexp_replace(prosrc, '^--.*\\n', '', 'gn')))
    from pg_proc where pronamespace = ${ours}`,
  triggers: `select pg_get_triggerdef(oid), tgenabled from pg_trigger where tgrelid in ${relations} and not tgisinternal`,
  views: `select viewname, definition from pg_views where schemaname = 'millrace'`,
}

async function connect(database: TestDatabase): Promise<pg.Client> {
  const client = new pg.Client(database.url)
  onTestFinished(() => client.end().finally(() => database.drop()))
  await client.connect()
  return client
}

async function linesOf(client: pg.Client, query: string): Promise<string[]> {
  const { rows } = await client.query<{ line: string }>(`select r::text as line from (${query}) r`)
  return rows.map(({ line }) => line).toSorted()
}

it('schema.sql creates in an empty database what the migrations create, without what only the last release needs', async () => {
  const migrated = await connect(await createMigratedDatabase())
  const loaded = await connect(await createTestDatabase())
  await loaded.query(await writeSchemaFile())
  const migrations = (await readMigrationFiles()).map(({ sql }) => sql)
  for (const drop of delayedDrops(migrations).keys()) await migrated.query(drop)
  for (const [kind, query] of Object.entries(catalogs)) {
    const wanted = await linesOf(migrated, query)
    expect(wanted, kind).not.toEqual([])
    expect.soft(await linesOf(loaded, query), kind).toEqual(wanted)
  }
})
