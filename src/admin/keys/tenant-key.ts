import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { createKeyId, randomHex } from './api-key.ts'

/**
 * Returns the hash of the key that all tokens of a tenant depend on. It is created with the first token, and deleted when the
 * tenant is erased or its links are revoked. Nobody has this key, and it grants nothing. One statement.
 *
 * @throws CONFLICT while the tenant is being erased
 */
export async function tenantKeyOf(db: Db, tenant: string): Promise<string> {
  const { apiKeys } = db.tables
  const [row] = await runQuery<{ hash: string }>(
    db,
    sql`with known as materialized (
        select k.hash from ${apiKeys} k where k.tenant = ${tenant}::text and cardinality(k.scopes) = 0 limit 1
      ), made as (
        insert into ${apiKeys} (id, name, hash, scopes, tenant)
        select ${createKeyId()}::text, 'tokens', ${randomHex(32)}::text, '{}', ${tenant}::text
        where case when not exists (select from known)
          then ${qualified(db, 'ensure_tenant')}(${tenant}::text) is not null end
        returning hash
      ) select hash from known union all select hash from made`,
  )
  return row!.hash
}
