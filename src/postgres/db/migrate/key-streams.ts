// An earlier release stored tenants' keys that name no streams. They reach none until `migrate` has named theirs.
import { sql } from 'drizzle-orm'
import { textArray } from '../array-literal.ts'
import type { Executor } from '../port.ts'
import { runQuery } from '../run.ts'
import { reviewedAfter } from './review/review.ts'
import { keyStreamsLines, streamsOfTenants, type UnnamedKey } from './review/key-streams.ts'

interface StoredKey extends UnnamedKey {
  /** An earlier release created it after the upgrade, so the review didn't list it. */
  isLate: boolean
}

/**
 * Gives each such key the streams in which its tenant has events or webhooks. A late key only gets those that its tenant's
 * other keys name too, or any keys if there are none. Otherwise, it would bring back a stream that the operator has taken away.
 *
 * @param onReview gets the lines about late keys
 */
export async function nameKeyStreams(db: Executor, onReview?: (text: string) => void): Promise<void> {
  const unnamed = (await mayName(db)) ? await findUnnamed(db) : []
  for (const isLate of [false, true]) {
    const keys = unnamed.filter((key) => key.isLate === isLate)
    if (keys.length === 0) continue
    const named = await storeStreams(db, keys, await usedStreams(db, keys), isLate)
    if (isLate) for (const line of keyStreamsLines(named)) onReview?.(line)
  }
}

/** A role that only checks the tables may lack the privilege, and a caller may have applied only some migrations. */
async function mayName(db: Executor): Promise<boolean> {
  const rows = await runQuery(
    db,
    sql`select 1 as found from pg_catalog.pg_attribute a
      where a.attrelid = to_regclass(${`"${db.schema}"."api_keys"`}::text)::oid and a.attname = 'streams'::name
        and has_table_privilege(a.attrelid, 'UPDATE'::text)`,
  )
  return rows.length > 0
}

function findUnnamed(db: Executor): Promise<StoredKey[]> {
  const { apiKeys, migrations } = db.tables
  return runQuery<StoredKey>(
    db,
    sql`select k.id, k.name, k.tenant, k.created_at > (
          select min(m.applied_at) from ${migrations} m where m.name collate "C" > ${reviewedAfter}::text) as "isLate"
      from ${apiKeys} k
      where k.tenant is not null and k.stream_prefix is null and k.streams is null and cardinality(k.scopes) > 0`,
  )
}

async function usedStreams(db: Executor, keys: readonly UnnamedKey[]): Promise<Map<string, string>> {
  const rows = await runQuery<{ tenant: string; streams: string }>(
    db,
    sql`with recursive wanted (tenant) as (select distinct unnest(${textArray(keys.map(({ tenant }) => tenant))})),
      ${sql.raw(streamsOfTenants(db.schema))}
      select u.tenant, u.streams from used u`,
  )
  return new Map(rows.map(({ tenant, streams }) => [tenant, streams]))
}

/** Leaves out a key that somebody has changed meanwhile. */
async function storeStreams(
  db: Executor,
  keys: readonly UnnamedKey[],
  used: ReadonlyMap<string, string>,
  isLate: boolean,
): Promise<UnnamedKey[]> {
  const { apiKeys } = db.tables
  const [ids, lists] = [keys.map(({ id }) => id), keys.map(({ tenant }) => used.get(tenant) ?? '')]
  const isNamed = sql`coalesce(
    (select bool_or(n.name = any (o.streams)) from ${apiKeys} o where o.tenant = k.tenant and cardinality(o.streams) > 0),
    n.name in (select unnest(o.streams) from ${apiKeys} o))`
  return runQuery<UnnamedKey>(
    db,
    sql`update ${apiKeys} k set revision = coalesce(k.revision, 0) + 1,
        streams = array(select n.name from unnest(string_to_array(u.streams, ',')) as n (name) where ${isLate ? isNamed : sql`true`})
      from rows from (unnest(${textArray(ids)}), unnest(${textArray(lists)})) as u (id, streams)
      where k.id = u.id and k.streams is null
      returning k.id, k.name, k.tenant, array_to_string(k.streams, ',') as streams`,
  )
}
