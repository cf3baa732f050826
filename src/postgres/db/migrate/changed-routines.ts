import { sql } from 'drizzle-orm'
import type { Executor } from '../port.ts'
import { runQuery } from '../run.ts'
import { sqlFor, type MigrationFile } from './migration-file.ts'
import { objectsOf } from './objects.ts'

/** A function or procedure in a generated migration. It ends with a line that begins with `$$;` or `RETURN`. */
const routine =
  /^CREATE OR REPLACE (FUNCTION|PROCEDURE) "millrace"\."(\w+)"\([^]*?\n(?:\$\$;|RETURN [^]*?;$)/gm

/** The functions and procedures that the migrations leave, each in its latest version. */
export function routinesOf(files: readonly MigrationFile[]): Map<string, string> {
  const texts = new Map<string, string>()
  for (const { sql: text } of files)
    for (const [definition, kind = '', name] of text.matchAll(routine))
      texts.set(`${kind.toLowerCase()} ${name}`, definition)
  const left = new Set(objectsOf(files).map(({ kind, name }) => `${kind} ${name}`))
  return new Map([...texts].filter(([name]) => left.has(name)))
}

/**
 * Lists functions and procedures that were changed since the migrations created them, such as `function append`:
 * their text, arguments or settings differ. Missing ones are reported by `checkMigrations`. Only reads
 * the catalog, which every role can do.
 *
 * @param files the migrations of this version; a schema from a newer version has other functions
 */
export async function changedRoutines(on: Executor, files: readonly MigrationFile[]): Promise<string[]> {
  const rows = await runQuery<{ routine: string; definition: string }>(
    on,
    sql`select case p.prokind when 'p' then 'procedure ' else 'function ' end || p.proname::text as routine,
        pg_catalog.pg_get_functiondef(p.oid) as definition
      from pg_catalog.pg_proc p join pg_catalog.pg_namespace n on n.oid = p.pronamespace
      where n.nspname = ${on.schema}::text and p.prokind in ('f', 'p')
      order by p.proname`,
  )
  const made = routinesOf(files)
  const changed = rows.filter(({ routine: name, definition }) => {
    const text = made.get(name)
    // ignore functions that somebody else has added to the schema
    if (text === undefined) return false
    return canonical(definition, on.schema) !== canonical(sqlFor({ sql: text }, on.schema), on.schema)
  })
  return changed.map((row) => row.routine)
}

/**
 * Normalizes the text of a function, so that ours and the one that Postgres prints are the same. The body between
 * dollar quotes stays as it is.
 */
function canonical(definition: string, schema: string): string {
  const [head = '', body = ''] = definition.split(
    /AS \$(?:function|procedure)?\$([^]*)\$(?:function|procedure)?\$/,
  )
  const words = head
    // first, because quote_all_identifiers also quotes settings and types
    .replaceAll('"', '')
    .replaceAll(/\b(SET \w+) (?:=|TO)/g, '$1')
    .replaceAll('timestamp with time zone', 'timestamptz')
    // what Postgres leaves out or adds
    .replaceAll(` ${schema}.`, ' ')
    .replaceAll(/OPERATOR\(pg_catalog\.([^)]+)\)|pg_catalog\./g, '$1')
    .replaceAll(/\bVOLATILE\b|\bRETURNS record\b|\bIN\b|::\w+(\[\])?/g, '')
    .replaceAll(/[\s'();]/g, '')
  return `${words} ${body}`
}
