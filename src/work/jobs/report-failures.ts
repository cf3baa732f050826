// Shows `around` the failures that happen before or after its call of a job's function (R22).
import { forLog } from '../../base/errors/bare-error.ts'
import { isRefusedConnection } from '../../postgres/db/refused-connection.ts'
import type { Log } from '../../base/ports/ports.ts'
import { aborted } from '../../base/ports/sleep.ts'
import { runFacts } from '../queues/log-facts.ts'
import type { Outcome } from '../queues/work/outcome.ts'
import { runAround, type Around, type AttemptParts } from '../steps/around.ts'
import { giveUp } from '../steps/give-up.ts'
import { hasTimedOut, isCutOff } from '../steps/perform-step.ts'
import type { JobContext, JobHandler } from './local-job.ts'

/** Calls `around` with a `next` that rejects at once, unless it knows of this attempt's failure. Never rejects. */
export type ReportFailure = (
  message: AttemptParts['message'] & { attempt: number },
  error: unknown,
  isLast: boolean,
  context?: Pick<JobContext, 'isWatched'>,
) => Promise<void>

export function reportingTo(around: Around, job: string, log: Log): ReportFailure {
  return async (message, error, isLast, context = {}) => {
    if (context.isWatched) return
    context.isWatched = true
    const parts: AttemptParts = {
      ...{ job, message, step: null, attempt: message.attempt },
      hasAttemptsLeft: () => !isLast,
      isInterrupted: () => false,
    }
    await runAround(around, parts, () => Promise.reject(error)).catch((thrown: unknown) => {
      if (thrown !== error && (thrown as Error | undefined)?.cause !== error)
        log.warn({ job, ...runFacts(message), err: forLog(thrown) }, 'around threw an error that is ignored')
    })
  }
}

/** Reports every failure of a handler, and its timeout. For example, a schema may hang, or the run's steps may not load. */
export function reportingFailures(handler: JobHandler, report: ReportFailure): JobHandler {
  return async (message, context) => {
    const isLast = (): boolean => message.attempt >= message.maxAttempts
    let reporting: Promise<void> | undefined
    if (context.hasTimeLimit)
      void aborted(context.signal).then(() => {
        if (hasTimedOut(context)) reporting = report(message, context.signal.reason, isLast(), context)
      })
    const how = await handler(message, context).catch((error: unknown): Outcome => ({
      outcome: 'threw',
      error,
    }))
    if (how.outcome === 'fail') await report(message, giveUp(how.reason), true, context)
    if (how.outcome === 'threw' && !isCutOff(context) && !isRefusedConnection(how.error))
      await report(message, how.error, isLast(), context)
    await reporting
    return how
  }
}
