import { sql } from 'drizzle-orm'
import { textArray } from '../array-literal.ts'
import type { Executor } from '../port.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { runQuery } from '../run.ts'
import { reloadAdvice } from '../reload-advice.ts'
import type { MigrationFile } from './migration-file.ts'
import type { MigrationState } from './plan.ts'

/** An object that a migration creates. */
export interface MadeObject {
  kind: 'table' | 'view' | 'sequence' | 'function' | 'procedure'
  /** Without the schema. */
  name: string
}

/**
 * The files write the schema's name in double quotes, and only OR REPLACE can be between CREATE and the kind.
 */
const made =
  /^(?:CREATE (?:OR REPLACE )?|(DROP) )(TABLE|VIEW|SEQUENCE|FUNCTION|PROCEDURE) (?:IF (?:NOT )?EXISTS )?"millrace"\."([^"]+)"/gim

/** The objects that exist after the migrations, without those that are dropped again. */
export function objectsOf(files: readonly MigrationFile[]): MadeObject[] {
  const objects = new Map<string, MadeObject>()
  for (const { sql: text } of files) {
    for (const [, dropped, kind = '', name = ''] of text.matchAll(made)) {
      const object = { kind: kind.toLowerCase() as MadeObject['kind'], name }
      if (dropped === undefined) objects.set(`${object.kind} ${name}`, object)
      else objects.delete(`${object.kind} ${name}`)
    }
  }
  return [...objects.values()]
}

/** The names of the objects that the migrations drop, even if they create them again. */
export function droppedBy(files: readonly MigrationFile[]): string[] {
  return files.flatMap(({ sql: text }) =>
    [...text.matchAll(made)].flatMap(([, dropped, , name = '']) => (dropped === undefined ? [] : name)),
  )
}

/**
 * Lists objects that the applied migrations created, but which are missing in the schema, such as `table offsets`.
 * One statement on the catalog, which every role can run. Returns nothing if a newer version has migrated the
 * schema, because it may have dropped some.
 */
export async function lackingObjects(
  on: Executor,
  files: readonly MigrationFile[],
  { missing, newer }: MigrationState,
): Promise<string[]> {
  if (newer.length > 0) return []
  const objects = objectsOf(files.filter(({ name }) => !missing.includes(name)))
  const kinds = textArray(objects.map(({ kind }) => kind))
  const names = textArray(objects.map(({ name }) => name))
  const rows = await runQuery<{ lacking: string }>(
    on,
    sql`with home as (
        select n.oid from pg_catalog.pg_namespace n where n.nspname = ${on.schema}::text
      )
      select u.kind || ' ' || u.name as lacking
        from unnest(${kinds}, ${names}) with ordinality as u (kind, name, position)
        where not exists (
            select 1 from pg_catalog.pg_class c join home h on c.relnamespace = h.oid
              where c.relname = u.name and c.relkind = case u.kind when 'table' then 'r' when 'view' then 'v' when 'sequence' then 'S' end::"char")
          and not exists (
            select 1 from pg_catalog.pg_proc p join home h on p.pronamespace = h.oid
              where p.proname = u.name and p.prokind = case u.kind when 'function' then 'f' when 'procedure' then 'p' end::"char")
        order by u.position`,
  )
  return rows.map(({ lacking }) => lacking)
}

/**
 * Throws if objects are missing in a schema.
 *
 * @param lacking from {@link lackingObjects}
 * @throws NOT_MIGRATED
 */
export function assertComplete(lacking: string[], schema: string): void {
  if (lacking.length > 0)
    throw new MillraceError('NOT_MIGRATED', lackingText(lacking, schema), { details: { schema, lacking } })
}

/** A view has no rows, so `migrate` can create it again. @param object from {@link lackingObjects} */
export function isView(object: string): boolean {
  return object.startsWith('view ')
}

/** A text that lists what is missing. */
export function lackingText(lacking: readonly string[], schema: string): string {
  if (lacking.every(isView))
    return `schema "${schema}" lacks the ${lacking.join(', the ')}, as after \`drizzle-kit push\`: run \`millrace migrate\``
  return `schema "${schema}" lacks the ${lacking.join(', the ')}, which the migrations have made: something else dropped or renamed it, or a restore left it out. Restore what is missing. ${reloadAdvice(schema)}`
}
