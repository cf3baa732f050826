import { firstNames } from '../../base/errors/text.ts'
import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { storesCredentials } from './credential-headers.ts'

const mostNamed = 10

/** Names the first webhooks, queues and sources with an unencrypted secret, and counts the rest; null: there are none. One statement. */
export async function nameUnencrypted(db: Db): Promise<string | null> {
  const { webhooks, webhookSecrets, queues, sources } = db.tables
  const isPlain = (column: SQL): SQL => sql`not ${column} ^@ 'v1.'`
  const rows = await runQuery<{ owner: string; count: number }>(
    db,
    sql`select o.owner, (count(*) over ())::integer as count from (
        select w.id as owner from ${webhooks} w
          where ${isPlain(sql`w.sealed_auth`)} or ${isPlain(sql`w.sealed_headers`)} or ${storesCredentials(sql`w.headers`)}
        union select k.webhook_id from ${webhookSecrets} k where ${isPlain(sql`k.sealed`)}
        union select 'queue ' || q.name from ${queues} q where ${isPlain(sql`q.target_secret`)} or ${isPlain(sql`q.target_auth`)}
        union select 'source ' || s.name from ${sources} s where ${isPlain(sql`s.sealed`)}
      ) o order by o.owner limit ${mostNamed}::integer`,
  )
  if (rows[0] === undefined) return null
  const names = rows.map(({ owner }) => owner)
  return firstNames(names, names.length, rows[0].count)
}
