import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified } from '../../postgres/db/run.ts'

/**
 * An SQL expression that settles a locked webhook (`settle_webhook.sql`) once a CTE has written all its rows. Postgres runs a CTE
 * that nobody reads after the rest of the statement, so a plain call would miss those rows.
 *
 * @param written the name of the CTE, which needs a `returning`
 */
export function settleAfter(on: Executor, id: SQL, written: string): SQL {
  return sql`case when (select count(*) from ${sql.identifier(written)}) is not null
    then ${qualified(on, 'settle_webhook')}(${id})::text end`
}
