import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { streamsOfRow } from '../keys/key-row.ts'

/** How many keys are named. */
const most = 10

/** Tenants' keys that an earlier release has created, and for which `migrate` found no streams, or hasn't run since. */
export async function keysWithoutStreams(db: Db): Promise<Finding[]> {
  const keys = await runQuery<{ id: string; tenant: string; total: number }>(
    db,
    sql`select k.id, k.tenant, count(*) over ()::integer as total from ${db.tables.apiKeys} k
      where cardinality(k.scopes) > 0 and cardinality(${streamsOfRow()}) = 0 order by k.id limit ${most}::integer`,
  )
  const texts = keys.map(
    ({ id, tenant }) =>
      `an API key of the tenant "${tenant}" has no streams, so it is refused on all. Name them: npx millrace keys update ${id} --streams NAME`,
  )
  const more = (keys[0]?.total ?? 0) - most
  if (more > 0) texts.push(`the same holds for ${more} more: see npx millrace keys list`)
  return texts.map((text) => ({ level: 'warn', topic: 'keys', text }))
}
