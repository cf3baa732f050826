import { sql } from 'drizzle-orm'
import { keyBody } from '../../base/api/bodies.ts'
import type { CreatedKey, NewKey } from '../../base/api/key.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runOnce } from '../../postgres/db/run-once.ts'
import { qualified } from '../../postgres/db/run.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertLabel, assertTenant } from '../../base/names/labels.ts'
import { createKeyId, createSecret } from './api-key.ts'
import { isCurrent } from './find-changed.ts'
import { readScopes, readStreams, streamsNeedTenant } from './read-limits.ts'

/**
 * Creates an API key. Only its SHA-256 hash is stored: with 192 random bits, it can't be guessed. One statement.
 *
 * @param options.by the version of the key that asks for it, which must not have been revoked or changed; null, the default: none does
 * @throws INVALID_INPUT, INVALID_NAME, UNAUTHORIZED; CONFLICT while its tenant is being erased
 */
export async function createKey(
  db: Db,
  input: NewKey,
  { by = null, ...options }: TxOption & { by?: string | null } = {},
): Promise<CreatedKey> {
  const { name, streamPrefix = null, tenant = null } = parseBody(keyBody, input)
  assertLabel(name, 'name', 128)
  if (streamPrefix !== null) assertLabel(streamPrefix, 'streamPrefix', 128)
  if (tenant !== null) assertTenant(tenant)
  const scopes = readScopes(input.scopes)
  const streams = streamsOf(input)
  const [id, key] = [createKeyId(), createSecret()]
  const on = executorFor(db, options)
  const held =
    tenant === null ? sql`` : sql`and ${qualified(on, 'ensure_tenant')}(${tenant}::text) is not null`
  const { row, made } = await runOnce<{ at: string }, { id: string; key: string }>(
    on,
    sql`insert into ${on.tables.apiKeys} (id, name, hash, scopes, streams, stream_prefix, tenant, revision)
      select ${id}::text, ${name}::text, ${await sha256Hex(key)}::text, ${textArray(scopes)},
        ${textArray(streams)}, ${streamPrefix}::text, ${tenant}::text, 0
      where (${by}::text is null or exists (select from ${on.tables.apiKeys} k where ${isCurrent(sql`${by}::text`)})) ${held}
      returning ${isoText(sql`created_at`)} as at`,
    { made: { id, key }, tenant },
  )
  if (row === undefined) throw new MillraceError('UNAUTHORIZED', 'the API key is not valid')
  return { id: made.id, name, scopes, streams, streamPrefix, tenant, createdAt: row.at, key: made.key }
}

/** A tenant's key has either streams or a prefix. Otherwise, it would reach that tenant's events in internal streams. */
function streamsOf({ streams = null, streamPrefix = null, tenant }: NewKey): string[] | null {
  if (streams === null) {
    if (tenant === undefined || streamPrefix !== null) return null
    throw invalidInput(
      'streams',
      "is required for a tenant's key: list the streams that the customer may use, or set a streamPrefix",
    )
  }
  if (tenant === undefined) throw streamsNeedTenant()
  if (streamPrefix !== null)
    throw invalidInput('streams', 'cannot be combined with `streamPrefix`: pass one of them')
  return readStreams(streams)
}
