import { sql } from 'drizzle-orm'
import type { Diagnosis } from '../../base/api/diagnosis.ts'
import { looksPooled } from '../../postgres/db/address/looks-pooled.ts'
import { isHyperdriveUrl } from '../../postgres/db/drivers/hyperdrive.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { maxDrainsOf } from '../../runtime/edge/limits.ts'
import type { Opened } from './platform.ts'

/** Compares an app's drains with what Postgres allows its role. Undefined: a proxy or a pooler holds the connections. */
export async function connectionRoom({ db, env, settings }: Opened): Promise<Diagnosis['connections']> {
  const url = settings.databaseUrl
  if (db.driver !== 'node-postgres' || url === null || isHyperdriveUrl(url) || looksPooled(url))
    return undefined
  const [row] = await runQuery<{ allowed: number }>(
    db,
    sql`select least(
      pg_catalog.current_setting('max_connections')::int - pg_catalog.current_setting('superuser_reserved_connections')::int,
      (select r.rolconnlimit from pg_catalog.pg_roles r where r.rolname = session_user and r.rolconnlimit >= 0),
      (select d.datconnlimit from pg_catalog.pg_database d where d.datname = pg_catalog.current_database() and d.datconnlimit >= 0)
    ) as allowed`,
  )
  return { allowed: row!.allowed, maxDrains: maxDrainsOf(env) }
}
