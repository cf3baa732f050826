// The last release runs on the new tables during an upgrade, and after a rollback. So a migration doesn't drop what has left
// the source. It records the statement in a comment, and the first migration of the next release runs it.

export const mark = '-- The next release runs: '

/** The statements that take something away which the last release may use. */
const dropping = /^(?:DROP (?:FUNCTION|PROCEDURE|TABLE|SEQUENCE) |ALTER TABLE \S+ DROP COLUMN ).*;$/gm

/**
 * Turns the drops in a part of a migration into comments.
 *
 * @param {string} part
 * @returns {string}
 */
export function delayDrops(part) {
  // drizzle-kit writes this before it drops a table, and it would lock that table for nothing
  if (/^ALTER TABLE \S+ DISABLE ROW LEVEL SECURITY;$/.test(part)) return ''
  return part.startsWith('-- From drizzle/') ? part : part.replace(dropping, `${mark}$&`)
}

/**
 * The drops that no migration has run yet, each with the index of the migration that has delayed it. A function that has come
 * back is left out.
 *
 * @param {string[]} migrations their texts, in order
 * @returns {Map<string, number>}
 */
export function delayedDrops(migrations) {
  const drops = new Map()
  for (const [index, text] of migrations.entries())
    for (const line of text.split('\n')) {
      const created = /^CREATE OR REPLACE (\w+ "millrace"\."\w+")\(/.exec(line)
      if (line.startsWith(mark)) drops.set(line.slice(mark.length), index)
      else drops.delete(created === null ? line : `DROP ${created[1]};`)
    }
  return drops
}

/**
 * Throws if this release could no longer insert rows while a dropped column is still there.
 *
 * @param {string[]} parts of the new migration
 * @param {{ tables: Record<string, { columns: Record<string, Record<string, unknown>> }> }} snapshot drizzle-kit's, from before
 */
export function assertOptionalColumns(parts, { tables }) {
  for (const [, table, name] of parts.join('\n').matchAll(/ALTER TABLE \S+\."(\w+)" DROP COLUMN "(\w+)"/g)) {
    const column = tables[`millrace.${table}`].columns[name]
    if (column.notNull && (column.default ?? column.identity ?? column.generated) === undefined)
      throw new Error(
        `${table}.${name} stays until the next release, and inserts would fail without it. First generate a migration that gives it a default`,
      )
  }
}
