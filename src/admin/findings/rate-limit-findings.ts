import { sql, type SQL } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { isHiddenUrl } from '../../webhooks/sending/secret-url.ts'

/** How many 429s both the last ten minutes and the rest of the hour need. Also in the console's rate-limit-advice.tsx. */
const leastRefusals = 10
/** How many logged attempts are read for each of the two periods. */
const maxAttempts = 50_000
const maxNamed = 5

/**
 * Webhooks without a `rateLimit` that keep getting 429s. If the endpoint's limiter counts refused requests, their retries can
 * keep it shut. One statement, which only reads the webhooks that were refused.
 */
export async function missingRateLimits(db: Db): Promise<Finding[]> {
  const rows = await runQuery<{ id: string; tenant: string | null; url: string }>(
    db,
    sql`select w.id, w.tenant, w.url
      from (${refused(db, sql`a.at > now() - interval '10 minutes'`)}
        intersect ${refused(db, sql`a.at > now() - interval '1 hour' and a.at <= now() - interval '10 minutes'`)}) r
      cross join lateral (select * from ${db.tables.webhooks} w where w.id = r.webhook_id offset 0) w
      where w.rate_limit is null and w.state = 'active' and not w.suspended order by w.id`,
  )
  // Slack and Discord have their own rate, so a rate limit doesn't help there
  const names = rows
    .filter(({ url }) => !isHiddenUrl(url))
    .map(({ id, tenant }) => `webhook ${id}${tenant === null ? '' : ` of ${tenant}`}`)
  if (names.length === 0) return []
  const others = names.length > maxNamed ? `, and ${names.length - maxNamed} more` : ''
  const text = `endpoints keep responding with 429: ${names.slice(0, maxNamed).join(', ')}${others}. Set the webhook's \`rateLimit\` just below the endpoint's limit. If that limit also counts refused requests, the retries alone can exceed it`
  return [{ level: 'warn', topic: 'progress', text }]
}

/** The webhooks with many 429s in a period. Postgres can't see the limit, so it takes the index even if it expects fewer rows. */
function refused(db: Db, period: SQL): SQL {
  return sql`select a.webhook_id from (
      select a.webhook_id, a.status from ${db.tables.attempts} a where ${period}
      order by a.at desc limit (select ${maxAttempts}::integer)) a
    where a.status = 429 group by a.webhook_id having count(*) >= ${leastRefusals}::bigint`
}
