import type { FailedAttempt } from '../../api.ts'

/** Attempts of one step that have failed in the same way, one after the other. */
export interface EqualAttempts {
  first: FailedAttempt
  last: FailedAttempt
  count: number
}

/** Stacks and fields are left out, because they differ by where the call came from, and by ids of requests. */
function likeness({ ending, deployment, error }: FailedAttempt): string {
  return JSON.stringify([
    ending,
    deployment,
    [error, ...error.causes].map(({ name, message }) => [name, message]),
  ])
}

/** Takes attempts with the oldest first, and returns the latest first. Those of parallel steps may lie between equal ones. */
export function foldAttempts(attempts: FailedAttempt[]): EqualAttempts[] {
  const folded: EqualAttempts[] = []
  for (const attempt of attempts.toReversed()) {
    const later = folded.findLast(({ last }) => last.step === attempt.step)
    if (later !== undefined && likeness(later.last) === likeness(attempt))
      Object.assign(later, { first: attempt, count: later.count + 1 })
    else folded.push({ first: attempt, last: attempt, count: 1 })
  }
  return folded
}
