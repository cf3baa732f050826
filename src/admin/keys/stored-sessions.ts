// A session of the console lasts as long as its row among the keys, which has no scopes. So it ends like a revoked key.
import { sql } from 'drizzle-orm'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { randomHex } from './api-key.ts'

/** Long enough to be convenient, and short enough that a forgotten browser doesn't stay logged in forever. */
export const sessionHours = 7 * 24

/** Stores a new session, and returns its hash. Deletes those that have expired, whose ids sort after all keys. One statement. */
export async function storeSession(db: Db): Promise<string> {
  const { apiKeys } = db.tables
  const hash = randomHex(32)
  await runQuery(
    db,
    sql`with expired as (
        delete from ${apiKeys} k where k.id > 'session'::text and cardinality(k.scopes) = 0
          and k.created_at < now() - ${sessionHours}::double precision * interval '1 hour'
      ) insert into ${apiKeys} (id, name, hash, scopes)
        values (${`session_${randomHex(10)}`}::text, 'session', ${hash}::text, '{}') returning id`,
  )
  return hash
}

/** Ends sessions, and the requests that are waiting with them, in every process. Returns whether one existed. One statement. */
export async function deleteSessions(db: Db, hashes: readonly string[]): Promise<boolean> {
  const rows = await runQuery(
    db,
    sql`delete from ${db.tables.apiKeys} k where k.hash = any (${textArray(hashes)})
      returning pg_notify(${`${db.schema}.wake`}::text, 'k')::text as woken`,
  )
  return rows.length > 0
}
