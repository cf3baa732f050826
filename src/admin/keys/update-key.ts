import { sql } from 'drizzle-orm'
import { keyChangeBody } from '../../base/api/bodies.ts'
import type { ApiKey, KeyChange } from '../../base/api/key.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { audited, type ByOption } from '../../events/streams/audit.ts'
import { textArray } from '../../postgres/db/array-literal.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { keyText, scopesOfRow } from './key-row.ts'
import { readScopes, readStreams, streamsNeedTenant } from './read-limits.ts'

/**
 * Changes an API key. This ends the requests that are waiting with it, in every process, and the subscriptions of agents
 * to what it can no longer read. One statement.
 *
 * A prefix stays in the row, where an earlier release would otherwise find a key for all streams.
 *
 * @throws INVALID_INPUT, INVALID_NAME, NOT_FOUND
 */
export async function updateKey(
  db: Db,
  id: string,
  change: KeyChange,
  options: TxOption & ByOption = {},
): Promise<ApiKey> {
  const given = parseBody(keyChangeBody, change)
  const streams = given.streams === undefined ? null : readStreams(given.streams)
  const scopes = given.scopes === undefined ? null : readScopes(given.scopes)
  if (streams === null && scopes === null) throw invalidInput('streams', 'or `scopes` is required')
  const on = executorFor(db, options)
  const { apiKeys, webhooks } = on.tables
  const isKey = sql`k.id = ${id}::text and cardinality(k.scopes) > 0`
  const [row] = await runQuery<{ key: string | null }>(
    on,
    sql`with changed as (
        update ${apiKeys} k set streams = coalesce(${textArray(streams)}, k.streams),
          scopes = coalesce(${textArray(scopes)}, ${scopesOfRow()}), revision = coalesce(k.revision, 0) + 1
        where ${isKey} and (${streams === null}::boolean or k.tenant is not null) returning k.*
      ), ended as (
        delete from ${webhooks} w using changed k, ${on.tables.streams} s
        where w.owner = k.id and s.id = w.stream_id and ('read'::text <> all (k.scopes) or not s.name = any (k.streams))
        returning w.id, w.stream_id, w.tenant
      )
      select (select ${keyText()} from changed k) as key, pg_notify(${`${on.schema}.wake`}::text, 'k')::text as woken,
        ${audited(on, 'webhook.deleted', 'ended', options.by)} as audited
      from ${apiKeys} k where ${isKey}`,
  )
  if (row === undefined) throw noSuchKey()
  if (row.key === null) throw streams === null ? noSuchKey() : streamsNeedTenant()
  return JSON.parse(row.key) as ApiKey
}

/** The error for an id that no key has, or none that the caller may see. */
export function noSuchKey(): MillraceError {
  return new MillraceError('NOT_FOUND', 'there is no API key with this id')
}
