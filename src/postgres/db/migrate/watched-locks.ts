import type { DirectConnection } from '../port.ts'
import type { TableLock } from './table-locks.ts'

/** The locks that `renew_watches` takes on the app's own tables: it adds a trigger to those that an earlier release watched. */
export async function watchedLocks(connection: DirectConnection, schema: string): Promise<TableLock[]> {
  const rows = await connection.query(
    `select pg_catalog.format('%s.%I'::text, c.relnamespace::regnamespace, c.relname) as name
      from pg_catalog.pg_trigger t join pg_catalog.pg_class c on c.oid = t.tgrelid
        join pg_catalog.pg_proc f on f.oid = t.tgfoid
      where t.tgname = $1::name and t.tgparentid = 0::oid and pg_catalog.has_table_privilege(c.oid, 'UPDATE'::text)
        and pg_catalog.has_table_privilege(c.oid, 'TRIGGER'::text)
        and pg_catalog.has_schema_privilege(c.relnamespace, 'USAGE'::text)
        and not pg_catalog.pg_is_other_temp_schema(c.relnamespace)
        and pg_catalog.has_function_privilege(f.proowner, '"${schema}"."append"'::regproc::oid, 'EXECUTE'::text)
        and not exists (select from pg_catalog.pg_trigger o where o.tgrelid = c.oid and o.tgname = $2::name)`,
    [`${schema}_watch`, `${schema}_watch_order`],
  )
  return rows.map(({ name }) => ({ name: String(name), mode: 'SHARE ROW EXCLUSIVE' }))
}
