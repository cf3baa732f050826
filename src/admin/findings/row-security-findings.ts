import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { Db } from '../../postgres/db/port.ts'
import { rowSecurityText, securedTables } from '../../postgres/db/row-security.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** Row-level security that can hide Millrace's rows from this role. A policy may let all of them through, so it only warns then. */
export async function rowSecurity(db: Db): Promise<Finding[]> {
  const tables = await securedTables((text) => runQuery(db, sql.raw(text)), db.schema)
  if (tables.length === 0) return []
  const level = tables.some(({ policies }) => policies === null) ? 'fail' : 'warn'
  return [{ level, topic: 'privileges', text: rowSecurityText(tables, db.schema) }]
}
