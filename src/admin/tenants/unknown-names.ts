// A deletion under a misspelled name succeeds, and the data stays. A repeated deletion has to succeed too, so both only get a warning.
import { sql, type SQL } from 'drizzle-orm'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** To spread into a result. Empty: the name is known. */
export interface NameWarning {
  warning?: string
}

/** One statement. */
export async function checkName(db: Db, kind: 'stream' | 'queue', name: string): Promise<NameWarning> {
  const rows = await runQuery(
    db,
    sql`select t.id from ${db.tables[`${kind}s`]} t where t.name = ${name}::text`,
  )
  return rows.length > 0
    ? {}
    : { warning: `Nothing was deleted, because there is no ${kind} "${name}". Check the name.` }
}

/** A tenant that only has events or runs has no row in `tenants`. One statement, whose orders choose the indexes. */
export async function checkTenant(db: Db, tenant: string): Promise<NameWarning> {
  try {
    const rows = await runQuery(db, traceOf(db, tenant))
    return rows.length > 0
      ? {}
      : { warning: 'No such tenant was found. Check the name, unless you have already erased it.' }
  } catch (error) {
    // an erasure runs with its owner's privileges, so its caller may not be allowed to read these tables
    if (isMillraceError(error) && error.code === 'PERMISSION_DENIED') return {}
    throw error
  }
}

/** A query that has a row if anything shows that a tenant exists. */
export function traceOf(on: Executor, tenant: string): SQL {
  const { tenants, events, runs, schedules, sources, failedEvents, dedupeTenants } = on.tables
  const traces = [events, runs, schedules, sources, failedEvents, dedupeTenants].map(
    (table) => sql`(select t.tenant from ${table} t
      where t.tenant between ${tenant}::text and ${tenant}::text order by t.tenant limit 1)`,
  )
  return sql`select t.name from ${tenants} t where t.name = ${tenant}::text union all ${sql.join(traces, sql` union all `)} limit 1`
}
