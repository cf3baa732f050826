import { sql } from 'drizzle-orm'
import { parseBody } from '../../base/api/parse-body.ts'
import { sourceInput, type Source, type SourceInput } from '../../base/api/source.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertSourceTenant } from '../../base/errors/source-tenant.ts'
import { assertReadableName } from '../../base/names/names.ts'
import type { Sealer } from '../sealing/seal.ts'
import { sealSecret } from '../sealing/stored-secret.ts'
import { defineSource } from './definition.ts'
import { openSource } from './open-source.ts'
import { getSource, noSource } from './read-sources.ts'

/**
 * Creates or replaces a source. A customer's source doesn't become the operator's because its tenant was forgotten. The
 * `tenant: null` of the operator's own source can be written back, but creates none. Two statements, and one more without an encryption key.
 *
 * @throws INVALID_NAME, INVALID_INPUT; CONFLICT if it is declared in code, or its tenant is being erased;
 *   INVALID_SETTING for a new secret without an encryption key
 */
export async function putSource(
  db: Db,
  name: string,
  input: SourceInput,
  sealer: Sealer | null,
): Promise<Source> {
  assertSourceTenant(input)
  const { secret, verifyToken, ...settings } = parseBody(sourceInput, input)
  const source = defineSource(name, settings)
  await openSource(source, { secret, verifyToken })
  const stored = sealer === null ? await storedSecret(db, name) : undefined
  const sealed = await sealSecret(sealer, JSON.stringify({ secret, verifyToken }), `source ${name}`, stored)
  const isNull = input.tenant === null
  const [row] = await runQuery<{ put: boolean | null }>(
    db,
    sql`select case when ${source.tenant}::text is not null or coalesce(
        (select s.tenant is null or s.sealed is null from ${db.tables.sources} s where s.name = ${name}::text), ${!isNull}::boolean)
      then ${qualified(db, 'put_source')}(${JSON.stringify(source)}::text::json, ${sealed}::text) end as put`,
  )
  if (row?.put === null)
    throw invalidInput(
      'tenant',
      isNull
        ? "must not be null: pass the customer's id, or leave `tenant` out for a new source of your own"
        : "is required, because the source is a customer's: pass it again, or delete the source first",
    )
  if (row?.put !== true) throw declaredInCode()
  return getSource(db, name)
}

/**
 * Deletes a source. Its events stay. One statement.
 *
 * @throws INVALID_NAME, NOT_FOUND; CONFLICT if it is declared in code
 */
export async function deleteSource(db: Db, name: string): Promise<void> {
  assertReadableName('source', name)
  const { sources } = db.tables
  const [row] = await runQuery<{ declared: boolean }>(
    db,
    sql`with gone as (delete from ${sources} s where s.name = ${name}::text and s.sealed is not null)
      select s.sealed is null as declared from ${sources} s where s.name = ${name}::text`,
  )
  if (row === undefined) throw noSource()
  if (row.declared) throw declaredInCode()
}

async function storedSecret(db: Db, name: string): Promise<string | null | undefined> {
  const [row] = await runQuery<{ sealed: string | null }>(
    db,
    sql`select s.sealed from ${db.tables.sources} s where s.name = ${name}::text`,
  )
  return row?.sealed
}

function declaredInCode(): MillraceError {
  return new MillraceError('CONFLICT', 'the source is declared with app.source: change it in the code')
}
