// An id alone doesn't name a run for good: a copy of the database, or a restore that nobody notices, can use it again. So
// a run's token is also bound to the time when the run was sent (D1).
import { sql } from 'drizzle-orm'
import type { TokenClaims } from '../../admin/keys/api-key.ts'
import type { RunReference } from '../../base/api/job.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { within } from '../../base/ports/deadline.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { toDate } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { epochMsText, isoText } from '../../postgres/db/sql-text.ts'
import type { RunWithOutput } from '../../work/steps/get-run.ts'

/** The caller may be in a transaction that has the pool's last connection. */
const waitMs = 250
/** How far the database's clock may be ahead of this one. */
const skewMs = 10_000

/**
 * The times for a run's token, in epoch milliseconds. `sent` has the earliest and the latest time at which the run may have been
 * sent. They only differ if the run isn't committed yet, or the database doesn't answer. One statement.
 */
export async function tokenTimes(
  db: Db,
  clock: Clock,
  { id }: RunReference,
): Promise<{ sent: [number, number]; issuedAt: number }> {
  const { messages, runs } = db.tables
  const sentAt = sql`coalesce((select m.sent_at from ${messages} m where m.id = ${id}::bigint),
    (select r.sent_at from ${runs} r where r.id = ${id}::bigint))`
  const asking = runQuery<{ sent: string | null; now: string }>(
    db,
    sql`select ${isoText(sentAt)} as sent, ${epochMsText(sql`clock_timestamp()`)} as now`,
  )
  try {
    const { sent, now } = (await within(clock, { ms: waitMs, what: 'finding the run' }, asking))[0]!
    const issuedAt = Number(now)
    const latest = sent === null ? Math.floor(issuedAt) : toDate(sent).getTime()
    return { sent: [sent === null ? 0 : latest, latest], issuedAt }
  } catch (error) {
    if (!isMillraceError(error) || !error.retryable) throw error
    const issuedAt = clock.date().getTime()
    return { sent: [0, issuedAt + skewMs], issuedAt }
  }
}

/** Whether this is the run that a token was created for, and not another one with its id. */
export function isRunOf({ run }: TokenClaims, { sentAt }: RunWithOutput): boolean {
  const at = sentAt.getTime()
  return run?.sent !== undefined && at >= run.sent[0] && at <= run.sent[1]
}

/** Whether `tenants.revokeLinks` was called for the run's tenant after the token was issued. */
export function isRevoked({ issuedAt = 0 }: TokenClaims, { linksRevokedAt }: RunWithOutput): boolean {
  return linksRevokedAt !== undefined && issuedAt < linksRevokedAt
}
