import { sql } from 'drizzle-orm'
import type { Tenant } from '../../base/api/tenant.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { noTenant, toTenant, viewSelect } from './tenant-view.ts'
import { traceOf } from './unknown-names.ts'

/**
 * Ends a tenant's portal links and tokens, and the requests that are waiting with them, in every process. Links and streams'
 * tokens depend on the key of `tenantKeyOf`, so the next one gets a new key. A run's token can be older than its run's row, and
 * so can't name that key: it is compared with `links_revoked_at` instead. One statement.
 *
 * @throws INVALID_INPUT, NOT_FOUND
 */
export async function revokeLinks(db: Db, tenant: string, options: TxOption = {}): Promise<Tenant> {
  assertTenant(tenant)
  const on = executorFor(db, options)
  const [row] = await runQuery<{ view: string }>(
    on,
    // the tenant's row is locked before the keys, as in an erasure
    sql`with page as (
        insert into ${on.tables.tenants} as t (name, links_revoked_at) select ${tenant}::text, clock_timestamp()
        where exists (${traceOf(on, tenant)})
        on conflict (name) do update set links_revoked_at = clock_timestamp()
        returning *
      ), ended as (
        delete from ${on.tables.apiKeys} k where k.tenant = (select p.name from page p) and cardinality(k.scopes) = 0
        returning pg_notify(${`${on.schema}.wake`}::text, 'k')::text as woken
      ) ${viewSelect(on)}`,
  )
  // after a typo, the caller must not believe that somebody is locked out
  if (row === undefined) throw noTenant()
  return toTenant(row)
}
