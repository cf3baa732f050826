import { getTableName, sql } from 'drizzle-orm'
import { getTableConfig, type PgTable } from 'drizzle-orm/pg-core'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { tablesWhere } from '../../postgres/schema/table-rules.ts'

/** Something on one of Millrace's tables that no migration has created, and that can refuse a row. */
export interface Addition {
  kind: 'constraint' | 'foreign key' | 'index' | 'policy' | 'publication' | 'trigger'
  name: string
  table: string
}

/** One statement on the catalog, which every role can run. A foreign key also counts for the table that it refers to. */
export function listAdditions(db: Db): Promise<readonly Addition[]> {
  // the schema can also have tables that wait for the next release to drop them
  const tables = tablesWhere(() => true).map((key) => db.tables[key])
  return runQuery<Addition>(
    db,
    sql`select a.kind, a.name::text as name, t.relname::text as "table"
      from pg_catalog.pg_class t
      join pg_catalog.pg_namespace n on n.oid = t.relnamespace and n.nspname = ${db.schema}::text::name
      join (
        select 'index', c.relname, i.indrelid from pg_catalog.pg_index i join pg_catalog.pg_class c on c.oid = i.indexrelid
        union all select 'constraint', c.conname, c.conrelid from pg_catalog.pg_constraint c where c.contype::text = 'c'::text
        union all select 'foreign key', c.conname, unnest(array[c.conrelid, c.confrelid]) from pg_catalog.pg_constraint c
          where c.contype::text = 'f'::text
        union all select 'policy', p.polname, p.polrelid from pg_catalog.pg_policy p
        union all select 'publication', p.pubname, to_regclass(format('%I.%I', p.schemaname, p.tablename))::oid
          from pg_catalog.pg_publication_tables p where p.schemaname = ${db.schema}::text::name
        union all select 'trigger', g.tgname, g.tgrelid from pg_catalog.pg_trigger g
          join pg_catalog.pg_proc f on f.oid = g.tgfoid join pg_catalog.pg_class c on c.oid = g.tgrelid
          where not g.tgisinternal and g.tgenabled::text <> 'D'::text and (f.pronamespace <> c.relnamespace or f.proconfig is null)
      ) a (kind, name, relation) on a.relation = t.oid
      where t.relname = any (${textArray(tables.map((table) => getTableName(table)))}::name[])
        and a.name <> all (${textArray(tables.flatMap(namesIn))}::name[])
      order by 3, 1, 2`,
  )
}

/** The names of a table's own indexes and constraints. */
function namesIn(table: PgTable): string[] {
  const { name, columns, indexes, checks, primaryKeys, foreignKeys, uniqueConstraints } =
    getTableConfig(table)
  return [
    `${name}_pkey`,
    ...columns.map((column) => (column.isUnique ? column.uniqueName : undefined)),
    ...indexes.map(({ config }) => config.name),
    ...checks.map((check) => check.name),
    ...[...primaryKeys, ...foreignKeys, ...uniqueConstraints].map((constraint) => constraint.getName()),
  ].filter((found) => found !== undefined)
}
