import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { hashOf, type MigrationFile } from './migration-file.ts'

/** A row in the table of migrations. */
export interface AppliedMigration {
  name: string
  hash: string
  /** A process that knows the migration with this name can run, even if it doesn't know this one. */
  compatibleWith: string
}

/** The state of the database compared with the files of this version. */
export interface MigrationState {
  /** Applied, with the same content as the file. */
  already: string[]
  /** Not applied yet, in order. */
  missing: string[]
  /** Applied, but with different content than the file. */
  changed: string[]
  /** Applied by a newer version that is compatible with this one. */
  newer: string[]
  /** Applied by another version that isn't compatible with this one. */
  unknown: string[]
}

/** Names migrations in a message. A long list would bury the advice that follows it. */
export function migrationsText(names: readonly string[]): string {
  return names.length > 3 ? `${names.length} migrations (${names[0]} to ${names.at(-1)})` : names.join(', ')
}

/** Compares the table of migrations with the files. */
export async function compare(
  files: readonly MigrationFile[],
  applied: readonly AppliedMigration[],
): Promise<MigrationState> {
  const hashes = new Map(applied.map((row) => [row.name, row.hash]))
  const state: MigrationState = {
    ...compareNames(
      files.map((file) => file.name),
      applied,
    ),
    already: [],
  }
  for (const file of files) {
    const hash = hashes.get(file.name)
    if (hash !== undefined) (hash === (await hashOf(file)) ? state.already : state.changed).push(file.name)
  }
  return state
}

/** Like {@link compare} without the files, so it notices no change of content. */
export function compareNames(
  names: readonly string[],
  applied: readonly Omit<AppliedMigration, 'hash'>[],
): MigrationState {
  const state: MigrationState = { already: [], missing: [], changed: [], newer: [], unknown: [] }
  for (const name of names)
    (applied.some((row) => row.name === name) ? state.already : state.missing).push(name)
  for (const { name, compatibleWith } of applied)
    if (!names.includes(name)) (names.includes(compatibleWith) ? state.newer : state.unknown).push(name)
  return state
}

/**
 * Throws if this version can't run on the database, and can't migrate it either.
 *
 * @throws MIGRATION_CHANGED, NOT_MIGRATED
 */
export function assertCompatible(state: MigrationState, schema: string): void {
  if (state.changed.length > 0) {
    throw new MillraceError(
      'MIGRATION_CHANGED',
      `schema "${schema}" has ${state.changed.join(', ')}, but the migration in this version has different content`,
      { details: { schema, changed: state.changed } },
    )
  }
  if (state.unknown.length > 0) {
    throw new MillraceError(
      'NOT_MIGRATED',
      `schema "${schema}" has ${state.unknown.join(', ')} from a newer version of Millrace, which is not compatible with this one: run the newer version`,
      { details: { schema, unknown: state.unknown } },
    )
  }
  if (state.newer.length > 0 && state.missing.length > 0) {
    throw new MillraceError(
      'NOT_MIGRATED',
      `schema "${schema}" lacks ${migrationsText(state.missing)}, but has ${migrationsText(state.newer)} from a newer or an unreleased version of Millrace: run that version. Unreleased migrations get folded into others, so a database that has them can't be upgraded: create it again`,
      { details: { schema, missing: state.missing, newer: state.newer } },
    )
  }
}
