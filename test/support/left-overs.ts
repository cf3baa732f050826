import { delayedDrops } from '../../scripts/delayed-drops.mjs'
import { readMigrationFiles } from '../../src/postgres/db/migrate/node-files.ts'

const files = await readMigrationFiles()

/** The statements with which the next release drops what only the last one still uses. */
export const nextDrops: readonly string[] = [...delayedDrops(files.map(({ sql }) => sql)).keys()]

/** Whether a table or a sequence has left the source, and is only in the database for the last release. */
export function isLeftOver(name: string): boolean {
  return nextDrops.some((drop) => /^DROP (?:TABLE|SEQUENCE) "millrace"\."(\w+)"/.exec(drop)?.[1] === name)
}
