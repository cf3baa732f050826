import { defaultSchema } from '../../schema/tables.ts'
import { quotedText } from '../sql-text.ts'
import { sha256Hex } from '../sha256-hex.ts'

/** A migration in drizzle/, written for the schema `millrace`. */
export interface MigrationFile {
  /** The file's name without `.sql`, such as `0000_baseline`. */
  name: string
  /** Its text, with line feeds only. */
  sql: string
}

/** Separates the statements of a migration. */
export const breakpoint = '--> statement-breakpoint'

/** The SHA-256 hash of a migration's text in hex, before the schema's name is replaced. */
export function hashOf(file: MigrationFile): Promise<string> {
  return sha256Hex(file.sql)
}

/**
 * The oldest migration that a process has to know to run after this one was applied. It is in the first line of the
 * file. Without that line, no older process can run.
 */
function compatibleWith({ name, sql }: MigrationFile): string {
  return /^-- Compatible with processes that know (\w+)\.\n/.exec(sql)?.[1] ?? name
}

/** The name of a migration, and the names of those that `npm run db:fold` has made it from. */
export function namesOf({ name, sql }: MigrationFile): string[] {
  return [name, ...(sql.match(/(?<=^-- Folded from )\w+/gm) ?? [])]
}

/** The statement that records a migration as applied. */
export async function recordOf(file: MigrationFile, schema: string): Promise<string> {
  const row = [file.name, await hashOf(file), compatibleWith(file)].map(quotedText)
  return `insert into "${schema}"."migrations" (name, hash, compatible_with) values (${row.join(', ')})`
}

/**
 * The text to run for a migration. The files always write the schema's name in double quotes. Comments in some of them have an
 * ellipsis, which LATIN1 lacks.
 */
export function sqlFor(file: Pick<MigrationFile, 'sql'>, schema: string): string {
  return file.sql.replaceAll(`"${defaultSchema}"`, `"${schema}"`).replace(/\u2026(?<=^ *--.*)/gm, '...')
}
