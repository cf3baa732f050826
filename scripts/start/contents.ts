import { sql } from 'drizzle-orm'
import type { Db } from '../../src/postgres/db/port.ts'
import { runQuery } from '../../src/postgres/db/run.ts'

/** What a database holds. */
export interface Contents {
  hasExample: boolean
  /** Something that neither the example nor Millrace itself has made. */
  hasOtherData: boolean
}

/**
 * Events, webhooks, messages and runs all belong to a stream or a queue, so their tables needn't be read. The first
 * portal link makes the key `tokens`.
 */
export async function readContents(db: Db): Promise<Contents> {
  const { streams, queues, schedules, topicBindings, tenants, apiKeys, locks } = db.tables
  const isOther = sql`name !~ '^(example-|millrace[.])'`
  const [contents] = await runQuery<Contents>(
    db,
    sql`select to_regclass('public.example_orders') is not null as "hasExample",
      exists (select from pg_catalog.pg_tables where schemaname not in ('pg_catalog', 'information_schema', ${db.schema}::name)
        and tablename !~ '^example_')
      or exists (select from ${streams} where ${isOther})
      or exists (select from ${queues} where ${isOther})
      or exists (select from ${schedules} where ${isOther})
      or exists (select from ${locks} where ${isOther})
      or exists (select from ${topicBindings})
      or exists (select from ${apiKeys} where cardinality(scopes) > 0)
      or exists (select from ${tenants} where name <> 'acme') as "hasOtherData"`,
  )
  return contents!
}

/** The table also marks the database as the example's. */
export async function createOrdersTable(db: Db): Promise<void> {
  await runQuery(
    db,
    sql`create table if not exists public.example_orders (id text primary key, total integer not null)`,
  )
}
