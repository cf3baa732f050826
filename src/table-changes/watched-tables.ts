import { sql } from 'drizzle-orm'
import type { Executor } from '../db/port.ts'
import { qualified, runQuery } from '../db/run.ts'

/** A table that `watch_table` was called for. */
export interface WatchedTable {
  /** With its schema, and quoted for SQL. */
  table: string
  /** Without either. */
  name: string
  stream: string
  columns: string[]
  tenantColumn: string | null
  /** Postgres's estimate; null: it has none. */
  rows: number | null
  enabled: boolean
  /** Columns that were renamed, dropped, or changed to or from `bigint` and `numeric`. */
  outdatedColumns: string[]
  keyChanged: boolean
  /** Partitions that were added later, whose own TRUNCATE isn't published. */
  newPartitions: number
  /** Columns that are missing in one of the stream's last 1,000 events. */
  missingColumns: string[]
}

/** Lists the watched tables, with whatever keeps their events from being complete. One statement. */
export async function listWatchedTables(on: Executor): Promise<WatchedTable[]> {
  const { events, streams } = on.tables
  const rows = await runQuery<{ watched: string }>(
    on,
    sql`select json_build_object(
        'table', concat(c.relnamespace::regnamespace, '.', quote_ident(c.relname::text)), 'name', c.relname,
        'stream', w.o_stream, 'outdatedColumns', w.o_outdated,
        'columns', w.o_columns[1 : w.o_listed], 'tenantColumn', w.o_columns[w.o_listed + w.o_keyed + 1],
        'rows', case when c.reltuples > 0::real then c.reltuples::bigint end,
        'enabled', (select bool_and(t.tgenabled in ('O', 'A')) from pg_catalog.pg_trigger t
          where t.tgfoid = w.o_function::oid),
        'keyChanged', ${qualified(on, 'primary_key_of')}(w.o_table)::text
          is distinct from (w.o_columns[w.o_listed + 1 : w.o_listed + w.o_keyed])::text,
        'newPartitions', (select count(*) from pg_partition_tree(w.o_table) p where not exists (
          select from pg_catalog.pg_trigger t
            where t.tgrelid = p.relid::oid and t.tgfoid = w.o_function::oid and not t.tgdeferrable)),
        'missingColumns', array(
          select distinct json_array_elements_text(substring(e.data::text, ${missingPattern}::text)::json) from (
            select e.type, e.data from ${events} e
              where e.stream_id = (select s.id from ${streams} s where s.name = w.o_stream)
              order by e."offset" desc limit 1000) e
            where starts_with(e.type, concat(w.o_name, '.')) and starts_with(e.data::text, '{"missing":[')))::text as watched
      from ${qualified(on, 'watched_tables')}() w join pg_catalog.pg_class c on c.oid = w.o_table::oid
      order by c.relname`,
  )
  return rows.map(({ watched }) => JSON.parse(watched) as WatchedTable)
}

/** Postgres's JSON operators fail if any value of the event has a NUL. */
const missingPattern = String.raw`^\{"missing":(\[(?:"(?:[^"\\]|\\.)*",?)*\])`

/** The trigger functions whose table or trigger was dropped without `unwatch_table`, quoted for SQL. One statement. */
export async function listLostWatches(on: Executor): Promise<string[]> {
  const rows = await runQuery<{ name: string }>(
    on,
    sql`select concat(p.pronamespace::regnamespace, '.', quote_ident(p.proname::text)) as name from pg_catalog.pg_proc p
      where starts_with(p.proname::text, ${`${on.schema}_watch`}::text) and strpos(p.prosrc, '"publish_change"') > 0
        and not exists (select from pg_catalog.pg_trigger t where t.tgfoid = p.oid and t.tgdeferrable)
      order by 1`,
  )
  return rows.map(({ name }) => name)
}
