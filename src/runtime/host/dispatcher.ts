import type { Deliver } from '../../postgres/db/after-commit.ts'
import type { Ring } from '../doorbell/ring.ts'
import type { AppOptions } from '../../server/http/context.ts'
import type { StopOrder } from '../../base/ports/stop-order.ts'

/** What may be due. It is only a hint: the database decides. */
export interface Work extends Ring {
  /** Nothing was written here: somebody has rung the doorbell. */
  isRing?: boolean
}

/**
 * Sees to it that new work gets done. Every write and every ring goes to exactly one:
 * - a started process wakes its own loops (`node/process.ts`), and rings for the jobs that it doesn't run;
 * - a function with `waitUntil` starts a drain (`edge/drain-dispatcher.ts`);
 * - a job in a drain tells that drain (`app/lifecycle/inside-drain.ts`);
 * - everything else rings another process (`host/remote.ts`).
 */
export interface Dispatcher {
  /** Logs its errors. A function has to stay alive until the promise resolves. */
  wake(work: Work): Promise<void> | void
  /**
   * Called for a write in the caller's own transaction. Returns whether `wake` has to follow its commit. Waiting for
   * that costs statements.
   */
  isNeeded(): boolean
  /** Finishes what it has begun. */
  stop?(order?: StopOrder): Promise<void>
  /** It does no work itself. */
  readonly isRemote?: boolean
  /** How wakes arrive in its process, for the answer to a ring. */
  mode?(): string
  /** What its process adds to the HTTP API. */
  readonly api?: Partial<AppOptions>
}

/** Anything may be due. */
export const allWork: Work = { streamIds: 'all' }

/** Keeps a function running after its response, until a promise has settled. */
export type WaitUntil = (work: Promise<unknown>) => void

/** Wakes a dispatcher, and keeps the function alive for it. */
export function dispatch(dispatcher: Dispatcher, work: Work, waitUntil: WaitUntil): Promise<void> | void {
  const done = dispatcher.wake(work)
  if (done !== undefined) waitUntil(done)
  return done
}

/** The `deliver` option of a store whose writes go to a dispatcher. */
export function deliverTo(dispatcher: Dispatcher, waitUntil: WaitUntil): Deliver {
  return Object.assign((work: Work) => dispatch(dispatcher, work, waitUntil), {
    toQueues: () => dispatch(dispatcher, { ...allWork, isOnlyQueues: true }, waitUntil),
    isNeeded: dispatcher.isNeeded.bind(dispatcher),
    // a platform's function may refuse to be called as a method of another object
    waitUntil: (work: Promise<unknown>) => waitUntil(work),
  })
}
