import { describeWithCauses } from '../errors/describe-error.ts'
import { isMillraceError, MillraceError } from '../errors/millrace-error.ts'

/** An error that isn't retried. Throw it in a step to fail that step, or outside of steps to fail the run. */
export function giveUp(reason: string): MillraceError {
  return new MillraceError('GIVEN_UP', reason)
}

/** The text that is saved for a failure. */
export function reasonOf(error: unknown): string {
  return isMillraceError(error) && isFinal(error) ? error.message : describeWithCauses(error)
}

/** Whether another attempt is pointless: the error or its cause is from {@link giveUp}, or a saved failure of a step. */
export function isFinal(error: unknown): boolean {
  return [error, error instanceof Error && error.cause].some(
    (link) => isMillraceError(link) && (link.code === 'GIVEN_UP' || link.code === 'STEP_FAILED'),
  )
}
