import { sql, type SQL } from 'drizzle-orm'

/**
 * An SQL expression: since when every attempt of a webhook has failed. Resuming a webhook resets this: it clears
 * `disable_after`, which the next failure sets to five days later (drizzle/functions/webhooks/write_webhooks.sql). The column
 * `failing_since` keeps the first failure for `webhook.recovered`.
 *
 * @param webhook the alias of the webhook's row
 */
export function failingSince(webhook: SQL = sql`w`): SQL {
  return sql`case
    when ${webhook}.state <> 'active' then ${webhook}.failing_since
    when ${webhook}.disable_after is not null
    then greatest(${webhook}.failing_since, ${webhook}.disable_after - interval '120 hours') end`
}

/**
 * An SQL condition: the webhook `w` is disabled, or fails every attempt. While it is paused or its tenant is suspended,
 * nothing is sent, so nobody has to look after it.
 */
export const isFailing = sql`(not w.suspended
  and (w.state = 'disabled' or w.state = 'active' and w.disable_after is not null))`
