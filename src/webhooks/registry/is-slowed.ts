import { sql, type SQL } from 'drizzle-orm'
import { isoText } from '../../postgres/db/sql-text.ts'

/** A webhook needs attention once its untried events have waited for slowdowns since before this time. */
export const slowedBefore = sql`now() - interval '5 minutes'`

/** When the wait ends that the endpoint has asked for. A recovery uses the same column, but is no slowdown. */
function requestedUntil(w: SQL): SQL {
  return sql`nullif(${w}.slowed_until, ${w}.recovering_until)`
}

/**
 * An SQL expression: a webhook's `slowdown`, as JSON.
 *
 * @param w the alias of the webhook's row
 */
export function slowdownJson(w: SQL): SQL {
  const json = (cause: SQL, until: SQL, rate: SQL): SQL => sql`json_build_object('cause', ${cause},
    'since', ${isoText(sql`coalesce(${w}.slowed_since, now())`)}, 'until', ${isoText(until)}, 'rate', ${rate})`
  return sql`case when ${w}.state <> 'active' or ${w}.suspended then null
    when ${w}.slowdown_ends_at > now()
    then ${json(sql`'refused'`, sql`${w}.slowdown_ends_at`, sql`round(${w}.slowed_rate::numeric, 3)`)}
    when ${requestedUntil(w)} > now() then ${json(sql`'requested'`, sql`${w}.slowed_until`, sql`null`)} end`
}

/**
 * An SQL condition: the webhook `w` has been slowed down for five minutes. A slowdown that has just ended counts, or the
 * webhook would seem healthy until new refusals start the next one.
 */
export const isLongSlowed = sql`(w.slowed_since < ${slowedBefore} and w.state = 'active' and not w.suspended
  and greatest(w.slowdown_ends_at, ${requestedUntil(sql`w`)}) > now() - interval '10 seconds')`
