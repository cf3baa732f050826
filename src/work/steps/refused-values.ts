// Code can catch the error of `emit` or `progress`, and go on. If it throws another error instead,
// a retry would repeat its calls only to be refused again (R10).
import { loggable } from '../../base/errors/describe-error.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import { giveUp, isFinal, reasonOf } from './give-up.ts'

/** An attempt of a step or of the handler. */
export interface Caller {
  /** The error for the last value that was refused. */
  refusal: MillraceError | undefined
}

/** Returns the error for a value that the caller may not emit or report. */
export function refuseValue(caller: Caller, error: unknown): MillraceError {
  return (caller.refusal = giveUp(error as Error))
}

/** Makes the error that the caller ends with final, if one of its values was refused. */
export function afterRefusals({ refusal }: Caller, error: unknown): unknown {
  if (refusal === undefined || isFinal(error)) return error
  return giveUp(`${reasonOf(error)}; before that: ${refusal.message}`, { cause: loggable(error) })
}
