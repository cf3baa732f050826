import { sql } from 'drizzle-orm'
import type { Executor } from '../port.ts'
import { runQuery } from '../run.ts'
import { assertUpToDate } from './assert-up-to-date.ts'
import type { MigrationFile } from './migration-file.ts'
import { readState, type CheckedMigrations } from './read-state.ts'

/**
 * Compares a database with the migrations of this version. It only reads, so it works with every driver, and with
 * any role that can read the table of migrations. In a database without the schema, everything is missing.
 *
 * @throws PERMISSION_DENIED if the role can't read it; NOT_MIGRATED if the schema has only a part of format 1
 */
export async function checkMigrations(
  db: Executor,
  files: readonly MigrationFile[],
): Promise<CheckedMigrations> {
  return readState(db, files, (text) => runQuery(db, sql.raw(text)))
}

/**
 * Throws unless the database was migrated to this version, or to a newer one that is compatible with it.
 *
 * @throws NOT_MIGRATED, MIGRATION_CHANGED
 */
export async function assertMigrated(db: Executor, files: readonly MigrationFile[]): Promise<void> {
  await assertUpToDate(db, await checkMigrations(db, files))
}
