import { isPrisma8, hasMethod } from '../../postgres/db/adapters/clients.ts'
import { loanOf } from '../../postgres/db/adapters/lend.ts'
import { systemClock } from '../../base/ports/system-ports.ts'
import type { JobCode, RunHost } from './job-code.ts'
import type { StepAttempt } from './step-attempt.ts'
import type { StepContext } from './step.ts'
import { cancelStatement, logMissingRights } from './stop-transaction.ts'

/** A transaction that is this old may be waiting for one that Millrace wasn't allowed to end. */
const longMs = 15_000
/** Databases for which that was looked into. */
const checked = new WeakSet<object>()

function nextTick(): Promise<void> {
  const { process } = globalThis as { process?: { nextTick?: (then: () => void) => void } }
  return new Promise((resolve) => (process?.nextTick ?? queueMicrotask)(resolve))
}

/**
 * Calls the user's function with a transaction that is lent. It resolves when the function and all its statements have ended. If the
 * attempt is cut off, it rejects as soon as the transaction can roll back, whatever the function does.
 */
export async function callLent(
  { code, host: { db } }: { code: Pick<JobCode, 'name' | 'ports'>; host: RunHost },
  attempt: StepAttempt,
  tx: unknown,
  work: (tx: unknown, context: StepContext) => unknown,
): Promise<unknown> {
  const { log } = code.ports
  const loan = loanOf(tx)!
  // the statements of Prisma don't pass through the loan
  const isUngated = isPrisma8(tx) || hasMethod(tx, '$queryRawUnsafe')
  const checkRights = (): void => void (checked.add(db), logMissingRights(db, log))
  const timer = checked.has(db) ? undefined : systemClock.setTimeout(checkRights, longMs)
  try {
    const result = await attempt.unlessCutOff(async () => {
      const returned = await work(tx, attempt)
      if (loan.isBusy) await loan.idle()
      // Prisma sends the statements of one tick together, so one that nobody awaits would take our last one's answer
      else if (isUngated) await nextTick()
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
    loan.isClosed = true
    if (attempt.isOver && (loan.isBusy || isUngated) && attempt.mark !== undefined)
      await cancelStatement(db, log, attempt.mark, loan)
    throw error
  } finally {
    if (timer !== undefined) systemClock.clearTimeout(timer)
  }
}
