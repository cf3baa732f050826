import { scopeOf } from '../../postgres/db/adapters/lend.ts'
import { guardWrites, type Guard } from '../../postgres/db/guard-writes.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import type { JobCode, RunHost } from './job-code.ts'
import type { StepAttempt } from './step-attempt.ts'
import type { StepContext } from './step.ts'
import { cancelStatement, logMissingRights } from './stop-transaction.ts'

interface LentParts extends Pick<Guard, 'refusesSends'> {
  code: Pick<JobCode, 'name' | 'ports'>
  host: RunHost
}

/** A transaction that is this old may be waiting for one that Millrace wasn't allowed to end. */
const longMs = 15_000
/** Databases for which that was looked into. */
const checked = new WeakSet<object>()

/**
 * Calls the user's function with a transaction that is lent. It resolves when the function and all its statements have ended. If the
 * attempt is cut off, it rejects as soon as the transaction can roll back, whatever the function does.
 */
export async function callLent(
  { code, host: { db }, refusesSends }: LentParts,
  attempt: StepAttempt,
  tx: unknown,
  work: (tx: unknown, context: StepContext) => unknown,
): Promise<unknown> {
  const { log } = code.ports
  const scope = scopeOf(tx)!
  const { loan } = scope
  loan.mark = attempt.mark
  const checkRights = (): void => void (checked.add(db), logMissingRights(db, log))
  const timer = checked.has(db) ? undefined : systemClock.setTimeout(checkRights, longMs)
  try {
    const result = await attempt.unlessCutOff(async () => {
      const returned = await guardWrites(loan, { db, refusesSends }, () => work(tx, attempt))
      await scope.idle()
      return returned
    })
    if (loan.misuse !== undefined) throw loan.misuse
    // the function can't fail any more, and may ignore the error
    loan.onLate = () => {
      loan.onLate = undefined
      log.error(
        { job: code.name, step: attempt.name },
        'A statement came after its transaction had ended, and was refused: await every statement',
      )
    }
    return result
  } catch (error) {
    loan.close()
    if (attempt.isOver && loan.isBusy && attempt.mark !== undefined)
      await cancelStatement(db, log, attempt.mark, loan)
    throw error
  } finally {
    if (timer !== undefined) systemClock.clearTimeout(timer)
  }
}
