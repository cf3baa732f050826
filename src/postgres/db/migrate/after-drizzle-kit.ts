// What Drizzle's own migrator and `drizzle-kit push` leave behind in Millrace's schema.
import { defaultSchema } from '../../schema/tables.ts'
import type { DirectConnection } from '../port.ts'
import { sha256Hex } from '../sha256-hex.ts'
import { breakpoint, sqlFor, type MigrationFile } from './migration-file.ts'

/**
 * For tables without a recorded migration: the migrations that Drizzle's migrator has applied, by the hashes in its own
 * table. That is in Millrace's schema, or with Drizzle's defaults in `drizzle`. There it falls behind with Millrace's first
 * upgrade, so it says nothing about a copy without the stream that the migrations create, or about a schema with an installation.
 * Its owner must have the rights of Millrace's owner, because reading it could run that role's code.
 */
export async function appliedByDrizzle(
  connection: DirectConnection,
  files: readonly MigrationFile[],
  schema: string,
): Promise<MigrationFile[]> {
  if (schema !== defaultSchema) return []
  const [record] = await connection.query(
    `select n.nspname::text as schema from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace
      where n.nspname in ('${schema}'::name, 'drizzle'::name) and c.relname = '__drizzle_migrations'::name
        and pg_catalog.has_schema_privilege(n.oid, 'usage'::text) and pg_catalog.has_table_privilege(c.oid, 'select'::text)
        and exists (select from pg_catalog.pg_class s where s.oid = pg_catalog.to_regclass('"${schema}"."streams"'::text)::oid
          and pg_catalog.pg_has_role(c.relowner, s.relowner, 'MEMBER'::text))
      order by n.nspname = 'drizzle'::name`,
  )
  if (record === undefined) return []
  const rows = await connection.query(
    `select m.hash from "${String(record.schema)}"."__drizzle_migrations" m
      where exists (select from "${schema}"."streams" s where s.name = 'millrace.webhooks'::text)
        and not exists (select from "${schema}"."installation")`,
  )
  const hashes = new Set(rows.map(({ hash }) => hash))
  const applied: MigrationFile[] = []
  for (const file of files) {
    // Drizzle hashes a file with the line endings of its checkout
    const own = await Promise.all([file.sql, file.sql.replaceAll('\n', '\r\n')].map(sha256Hex))
    if (!own.some((hash) => hashes.has(hash))) break
    applied.push(file)
  }
  return applied
}

/**
 * The statement that creates a view again, as these migrations left it.
 *
 * @param view such as `view job_runs`
 */
export function viewStatement(view: string, applied: readonly MigrationFile[], schema: string): string {
  const start = `CREATE OR REPLACE VIEW "${schema}"."${view.replace('view ', '')}"`
  const parts = applied.flatMap((file) => sqlFor(file, schema).split(breakpoint))
  return parts.findLast((part) => part.includes(start))!
}
