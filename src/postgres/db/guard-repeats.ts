// A run that continues calls its handler from the top, so a publish or a send outside of its steps would happen again.
import { createAsyncContext } from '../../base/ports/async-context.ts'

/** Returns why the call of this name is refused, if it is. */
export type RepeatGuard = (call: string) => Error | undefined

const context = createAsyncContext<RepeatGuard>()

/** While no replay is running, calls skip the check. */
export const replays: { running: number } = { running: 0 }

/** Runs a handler that is replayed. Its calls are checked until the promise of `work` settles. */
export function guardRepeats<T>(guard: RepeatGuard, work: () => Promise<T>): Promise<T> {
  replays.running++
  return context.run(guard, work).finally(() => replays.running--)
}

/** Runs what only happens to start in such a handler. */
export function outsideReplays<T>(work: () => T): T {
  return context.exit(work)
}

/** The answer to a publish or a send that a replay refuses. Undefined: none does. */
export function refusedRepeat(
  name: string,
  adds: true | 'data',
  [items, options]: unknown[],
): Promise<never> | undefined {
  const guard = context.get()
  if (guard === undefined || hasKey(options) || (adds !== 'data' && [items].flat().every(hasKey)))
    return undefined
  const error = guard(name)
  if (error === undefined) return undefined
  const refused = Promise.reject(error)
  // the run reports it, so a call that nobody awaits needn't end the process
  refused.catch(() => {})
  return refused
}

function hasKey(given: unknown): boolean {
  const { idempotencyKey, dedupeKey } = Object(given)
  return Boolean(idempotencyKey || dedupeKey)
}
