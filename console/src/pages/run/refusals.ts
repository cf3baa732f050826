import { MillraceError } from 'millrace/errors'

const refusals = {
  duplicate: 'This run already has a signal of that name.',
  late: 'The wait for that signal has timed out.',
  ended: 'This run has already ended.',
  notFailed: 'This run was already retried, or its dead letter was deleted.',
  notPaused: 'The next attempt is already due, or waits for a limit.',
  noCallPaused: 'No called run waits for its next attempt.',
}

/** Says why the server has left a run as it was. */
export function refuse(why: keyof typeof refusals): never {
  // the run still takes other signals, so the form stays
  if (why === 'duplicate' || why === 'late')
    throw new MillraceError('INVALID_INPUT', refusals[why], { details: { field: 'name' } })
  throw new MillraceError('CONFLICT', refusals[why])
}
