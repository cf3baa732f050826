import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import type { BoundTenant, Grant } from './api-key.ts'
import { limitsOfRow } from './key-row.ts'

/**
 * What the key with this SHA-256 hash (in hex) gives access to; null: there is no such key. Uses the unique index.
 */
export async function findGrant(db: Executor, hash: string): Promise<Grant | null> {
  const [row] = await runQuery<{ found: string }>(
    db,
    sql`select json_build_object('keyId', k.id, 'keyName', k.name, ${limitsOfRow()}, 'revision', k.revision,
        'tenant', case when k.tenant is not null then ${boundTenant(db, sql`k.tenant`)} end)::text as found
      from ${db.tables.apiKeys} k cross join ${db.tables.installation} i where k.hash = ${hash}::text`,
  )
  return row === undefined ? null : (JSON.parse(row.found) as Grant)
}

/** The tenant of a token, in the same form as for keys. */
export async function findTenant(db: Executor, name: string): Promise<BoundTenant | null> {
  const [row] = await runQuery<{ found: string }>(
    db,
    sql`select ${boundTenant(db, sql`${name}::text`)}::text as found from ${db.tables.installation} i`,
  )
  return row === undefined ? null : (JSON.parse(row.found) as BoundTenant)
}

/** An SQL expression for a {@link BoundTenant}. Needs the row `i` of `installation`. */
function boundTenant(db: Executor, name: SQL): SQL {
  return sql`json_build_object('name', ${name}, 'secret', ${qualified(db, 'tenant_secret')}(i.id, ${name}))`
}
