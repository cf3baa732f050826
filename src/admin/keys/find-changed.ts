import { sql, type SQL } from 'drizzle-orm'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import type { Grant } from './api-key.ts'

/** A key that was looked up earlier. */
export interface KnownKey {
  /** See {@link versionOf}. */
  version: string
  /** That of its tenant, if it matters: a copy of the database gets new ones. */
  secret?: string | undefined
}

/** Names a key as it was when it gave this grant: its hash, and its revision if it was ever changed. */
export function versionOf(hash: string, { revision }: Pick<Grant, 'revision'>): string {
  return revision ? `${hash} ${revision}` : hash
}

/** The hash in a result of {@link versionOf}. */
export function hashOf(version: string): string {
  return version.split(' ')[0]!
}

/** An SQL condition: whether the row `k` is the key of this version, and unchanged since. */
export function isCurrent(version: SQL): SQL {
  return sql`k.hash = split_part(${version}, ' ', 1)
    and coalesce(nullif(k.revision, 0)::text, '') = split_part(${version}, ' ', 2)`
}

/** Of these keys, returns the versions of those that were revoked or changed, or have another secret now. One statement. */
export async function findChanged(db: Executor, keys: readonly KnownKey[]): Promise<Set<string>> {
  const [versions, secrets] = [keys.map(({ version }) => version), keys.map(({ secret }) => secret ?? null)]
  const rows = await runQuery<{ version: string }>(
    db,
    sql`select u.version from rows from (unnest(${textArray(versions)}), unnest(${textArray(secrets)})) as u (version, secret)
      where not exists (select from ${db.tables.apiKeys} k, ${db.tables.installation} i where ${isCurrent(sql`u.version`)}
        and (u.secret is null or u.secret = ${qualified(db, 'tenant_secret')}(i.id, k.tenant)))`,
  )
  return new Set(rows.map(({ version }) => version))
}
