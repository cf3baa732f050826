import type { Executor } from '../port.ts'
import { isFormat1 } from './format-1/recognize.ts'
import type { MigrationFile } from './migration-file.ts'
import { lackingObjects } from './objects.ts'
import { compare, type AppliedMigration, type MigrationState } from './plan.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { rowSecurityText, securedTables } from '../row-security.ts'

/** The state of a database compared with this version. */
export interface CheckedMigrations extends MigrationState {
  /** Objects that the applied migrations created, but which are missing now, such as `table offsets`. */
  lacking: string[]
  /** Only present if the schema has format 1. Then all migrations are missing, and `migrate` converts it. */
  format?: 1
}

/** Runs a statement without parameters. */
export type Query = (text: string) => Promise<Record<string, unknown>[]>

/**
 * Compares a schema of any format with the files.
 *
 * @param query reads the table of migrations, which the role of `db` may have no grant for yet
 */
export async function readState(
  db: Executor,
  files: readonly MigrationFile[],
  query: Query,
): Promise<CheckedMigrations> {
  const applied = await readApplied(query, db.schema)
  if (await isFormat1(applied, db.schema)) return { ...(await compare(files, [])), lacking: [], format: 1 }
  const state = await compare(files, applied)
  return { ...state, lacking: await lackingObjects(db, files, state) }
}

/** The state of a schema that has the first migrations, but no record of them. */
export async function stateAfter(
  db: Executor,
  files: readonly MigrationFile[],
  count: number,
): Promise<CheckedMigrations> {
  const names = files.map(({ name }) => name)
  const state = { ...(await compare(files, [])), already: names.slice(0, count), missing: names.slice(count) }
  return { ...state, lacking: await lackingObjects(db, files, state) }
}

/**
 * The rows of the table of migrations, by name; none if it doesn't exist.
 *
 * @throws PERMISSION_DENIED if row-level security hides them
 */
export async function readApplied(query: Query, schema: string): Promise<AppliedMigration[]> {
  const table = `"${schema}"."migrations"`
  const [row] = await query(
    `select pg_catalog.row_security_active(pg_catalog.to_regclass('${table}'::text)::oid) as "isSecured"`,
  )
  // null without the table
  if (typeof row?.isSecured !== 'boolean') return []
  // format 1 has no column compatible_with
  const rows =
    await query(`select m.name, m.hash, pg_catalog.to_jsonb(m) ->> 'compatible_with'::text as "compatibleWith"
    from ${table} m order by m.name`)
  const secured = row.isSecured && rows.length === 0 ? await securedTables(query, schema) : []
  if (secured.length > 0)
    throw new MillraceError('PERMISSION_DENIED', rowSecurityText(secured, schema), { details: { schema } })
  return rows as unknown as AppliedMigration[]
}
