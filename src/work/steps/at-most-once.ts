// A job with `atMostOnce` starts no work twice (R23). Before each call of its handler, the database learns that this attempt is the
// last. So a crash, a timeout or a throw fails the run, whichever code finds it. Only a wait or a move to another worker undoes that.
import { sql } from 'drizzle-orm'
import { describeWithCauses, loggable } from '../../base/errors/describe-error.ts'
import { invalidInput, isMillraceError, type MillraceError } from '../../base/errors/millrace-error.ts'
import { runQuery } from '../../postgres/db/run.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { notRepeated } from '../queues/work/outcome.ts'
import { giveUp } from './give-up.ts'
import type { RunHost } from './job-code.ts'
import { whileLeased, type LeaseParts } from '../queues/work/while-leased.ts'

/** @throws INVALID_INPUT if it contradicts `atMostOnce` */
export function assertOneAttempt(maxAttempts: unknown, field = 'maxAttempts'): void {
  if (maxAttempts !== undefined && maxAttempts !== 1)
    throw invalidInput(field, 'must be 1 or left out, because the job has atMostOnce')
}

/** The final error for work that another job would try again. */
export function interrupted(error: unknown): MillraceError {
  return giveUp(notRepeated(describeWithCauses(error)), { cause: loggable(error) })
}

/** For work that was waiting for a retry when its job got the option. */
export function triedBefore(): MillraceError {
  return giveUp(notRepeated('an earlier attempt has failed'))
}

/**
 * Call it right before the handler. One statement, whose commit waits for the disk, unlike that of the claim.
 *
 * @returns how the attempt ends instead; undefined: the handler may start
 */
export async function recordStart(
  message: ClaimedMessage,
  host: RunHost,
  ports: LeaseParts['ports'],
): Promise<{ how: 'yielded' | 'lost' } | { how: 'threw'; error: unknown } | undefined> {
  const { db, signal } = host
  if (message.attempt > 1) return { how: 'threw', error: triedBefore() }
  // no claim gives a last attempt that isn't provisional: see release_due.sql
  const statement = sql`update ${db.tables.messages} m set max_attempts = 1, provisional = false,
      due_at = greatest(m.due_at, clock_timestamp() + ${message.leaseMs}::float8 * interval '1 ms')
    where m.id = ${message.id}::bigint and m.lease_token = ${message.lease}::uuid returning 1 as held`
  try {
    const held = await whileLeased({ message, ports, signal }, 'Could not record the start of a run', () =>
      runQuery(db, statement),
    )
    if (held.length === 0) return { how: 'lost' }
  } catch (error) {
    return isMillraceError(error) && error.retryable ? { how: 'yielded' } : { how: 'threw', error }
  }
  if (signal.aborted) return { how: 'yielded' }
  message.maxAttempts = 1
  host.isRepeatable = false
  return undefined
}
