import type { StopOrder } from '../../../base/ports/stop-order.ts'
import type { LearnTime } from '../../../postgres/db/database-clock.ts'
import { describeError } from '../../../base/errors/describe-error.ts'
import type { Log } from '../../../base/ports/ports.ts'
import type { Waker } from '../../../base/ports/waker.ts'
import { findTargets, type TargetQueue } from './find-targets.ts'
import { runTarget, type PushParts, type PushSettings } from './run-target.ts'
import { createShares } from './shares.ts'

/** The options of {@link createPusher}. */
export interface PusherOptions extends PushParts {
  /** Returns the wakes of a queue, by its number. */
  attach: (queueId: number) => Waker
  /** Called when work on a queue ends. It may have new messages by then. */
  onEnd?: () => void
  /** Called after each look that finds the queue of a job. */
  onJobs?: () => void
  /** Called after each look that finds an app to wake for the formats of webhooks. */
  onFormats?: () => void
  /** Called after each look that finds a queue, before anything is sent. */
  onTime?: LearnTime
}

/** The result of `look`. */
export interface Looked {
  /** Queues that are now being worked on because of it. */
  started: number
  /** Milliseconds until another queue has something to send; null: only a wake will tell. */
  nextDueInMs: number | null
}

/** Sends the messages of queues to their targets. */
export interface Pusher {
  /**
   * Finds queues with something to send, and starts on those that aren't being worked on here. One statement.
   */
  look(): Promise<Looked>
  /** Whether to `look` after a wake of this queue: it may have a target, and isn't being worked on here. */
  concerns(queueId: number): boolean
  /** False: at the last look, no queue had a target. */
  readonly mayHaveTargets: boolean
  /** Starts nothing new, and resolves when all requests in flight have finished and are settled. */
  stop(order?: StopOrder): Promise<void>
}

export const defaultPushSettings: PushSettings = {
  leaseMs: 30_000,
  // a target that takes a second per message then gets this many per second
  maxConcurrency: 128,
  prefetch: 512,
  settleMs: 5,
  // so that the next message needs no `look`
  lingerMs: 10_000,
  stopGraceMs: 8_000,
}

/**
 * If a queue can't be worked on, for example because its secret can't be decrypted here, wait this long before
 * trying again.
 */
const restMs = 60_000

/** Logs why a queue can't be worked on, and returns how many milliseconds to leave it alone. */
export function restAfterError(log: Log, queue: { name: string }, error: unknown): number {
  log.error(
    { queue: queue.name, error: describeError(error) },
    'Could not send messages to the target of a queue',
  )
  return restMs
}

export function createPusher(options: PusherOptions): Pusher {
  const { bounds, settings } = options
  const takeShare = createShares(bounds.memory, settings.maxConcurrency + settings.prefetch)
  const { clock, log } = options.ports
  /** By queue number, with a controller that ends each one. */
  const runs = new Map<number, { ending: AbortController; ended: Promise<void> }>()
  const resting = new Map<number, number>()
  /**
   * The numbers of the queues with a target; null while that is being looked up, and any queue may have one.
   */
  let known: Set<number> | null = new Set()
  let isStopping = false

  async function run(queue: TargetQueue, ending: AbortController): Promise<void> {
    const waker = options.attach(queue.id)
    const share = takeShare()
    try {
      await runTarget(queue, options, ending, waker, share)
    } finally {
      share.leave()
      waker.close()
    }
  }

  function start(queue: TargetQueue): void {
    const ending = new AbortController()
    const ended = run(queue, ending)
      .catch((error: unknown) => {
        resting.set(queue.id, clock.now() + restAfterError(log, queue, error))
      })
      .finally(() => {
        runs.delete(queue.id)
        options.onEnd?.()
      })
    runs.set(queue.id, { ending, ended })
  }

  return {
    get mayHaveTargets() {
      return known?.size !== 0
    },
    async look() {
      known = null
      const askedAt = clock.now()
      const queues = await findTargets(
        options.db,
        (databaseMs) => options.onTime?.(databaseMs, askedAt),
        options.onFormats,
      )
      const found = queues.filter((queue) => queue.url !== null)
      if (found.length < queues.length) options.onJobs?.()
      known = new Set(found.map(({ id }) => id))
      const now = clock.now()
      let started = 0
      let nextDueInMs = Infinity
      for (const queue of found) {
        if (queue.dueInMs === null || runs.has(queue.id)) continue
        const dueInMs = Math.max(queue.dueInMs, (resting.get(queue.id) ?? 0) - now)
        if (dueInMs > 0) nextDueInMs = Math.min(nextDueInMs, dueInMs)
        else if (!isStopping) {
          resting.delete(queue.id)
          start(queue)
          started++
        }
      }
      return { started, nextDueInMs: nextDueInMs === Infinity ? null : nextDueInMs }
    },
    concerns: (queueId) => known?.has(queueId) !== false && !runs.has(queueId),
    async stop(order) {
      isStopping = true
      const left = [...runs.values()]
      for (const { ending } of left) ending.abort(order)
      await Promise.all(left.map(({ ended }) => ended))
    },
  }
}
