import { pageOf } from '../../postgres/db/page-of.ts'
import { sql } from 'drizzle-orm'
import type { ApiKey } from '../../base/api/key.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { keyText } from './key-row.ts'
import { staysWithin, type StreamLimits } from './stream-limits.ts'

/** A page of keys. */
export interface KeyPage {
  keys: ApiKey[]
  /** Pass this as `after` to get the next page; null: this was the last one. */
  next: string | null
}

/** Which page of the list to return. */
export interface KeyRange {
  after?: string | undefined
  limit: number
  /** Only the keys that are bound to this tenant. */
  tenant?: string
}

/**
 * Lists API keys by id, one page at a time. The keys themselves aren't stored. One statement.
 *
 * @param within only the keys that reach no other streams; null, the default: all
 */
export async function listKeys(
  db: Executor,
  { after = '', limit, tenant }: KeyRange,
  within: StreamLimits | null = null,
): Promise<KeyPage> {
  if (tenant !== undefined) assertTenant(tenant)
  const rows = await runQuery<{ key: string }>(
    db,
    sql`select ${keyText()} as key
      from ${db.tables.apiKeys} k where k.id collate "C" > ${after}::text and cardinality(k.scopes) > 0
        ${tenant === undefined ? sql`` : sql`and k.tenant = ${tenant}::text`}
        ${within === null ? sql`` : sql`and ${staysWithin(within)}`}
      order by k.id collate "C" limit ${limit + 1}::integer`,
  )
  const { page, next } = pageOf(
    rows.map(({ key }) => JSON.parse(key) as ApiKey),
    limit,
    ({ id }) => id,
  )
  return { keys: page, next }
}
