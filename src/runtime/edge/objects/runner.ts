import { within } from '../../../base/ports/deadline.ts'
import type { Ports } from '../../../base/ports/ports.ts'
import { StopOrder } from '../../../base/ports/stop-order.ts'
import type { Environment } from '../../../admin/settings/settings.ts'
import { cloudflareBudgetMs } from '../limits.ts'
import type { Wake } from '../wake-queue.ts'
import type { Deployed, ObjectState, Timed } from './namespace.ts'
import { tellScheduler, uploadTimeOf } from './object-queue.ts'

/** Handles some wakes within the 15 minutes of an alarm. @param stopping when it aborts, the drain takes no more work */
export type DrainWakes = (
  wakes: readonly Wake[],
  env: Environment,
  state: ObjectState,
  stopping: AbortSignal,
) => Promise<unknown>

const idleBounds = { ms: 5_000, what: 'reporting the end of a drain' }
/** A new version may take five minutes to reach the objects. The pause doubles with each repeat. */
const firstRepeatMs = 10_000
const maxRepeats = 6
/** Cloudflare gives an alarm up after six retries, in about two minutes. From this one on, a timer takes over. */
const lastRetries = 5
const brokenPauseMs = 300_000

/**
 * An object that runs one drain at a time. It does so in an alarm, which has its own connections, CPU time and 15 minutes,
 * and which Cloudflare runs again if the object is killed or reset. It stores nothing else.
 */
export class Runner {
  /** Of its version; 0: unknown. */
  readonly uploadedAt: number
  readonly #startedAt: number
  readonly #state: ObjectState
  readonly #env: Environment
  readonly #ports: Ports
  readonly #drain: DrainWakes
  /** Undefined: it is idle, or has lost its memory. */
  #wakes: readonly Wake[] | undefined
  #hasFailed = false
  readonly #stopping = new AbortController()

  constructor(state: ObjectState, env: Environment, ports: Ports, drain: DrainWakes) {
    this.#state = state
    this.#env = env
    this.#ports = ports
    this.#drain = drain
    this.uploadedAt = uploadTimeOf(env)
    this.#startedAt = this.#now
  }

  /**
   * Returns whether it has kept its code through a deploy or a rollback (J5). Then its drain only finishes what it has begun.
   * An object that has started later has the code that a gradual deployment has assigned to it.
   */
  stopIfOutdated({ uploadedAt, since }: Deployed): boolean {
    if (uploadedAt !== this.uploadedAt && this.#startedAt <= since)
      this.#stopping.abort(new StopOrder(this.#ports.clock, cloudflareBudgetMs))
    return this.#stopping.signal.aborted
  }

  /** Returns false if it is busy. */
  async start(wakes: readonly Wake[]): Promise<boolean> {
    const { storage } = this.#state
    // the new alarm replaces the retry of an earlier one
    const owesRetry = (await storage.getAlarm()) !== null || this.#hasFailed
    if (this.#wakes !== undefined) return false
    this.#wakes = owesRetry ? [...wakes, forLostWakes(this.#now)] : wakes
    // the last alarm may not have returned yet, and one for the same time would be lost
    await storage.setAlarm(this.#now + 1)
    return true
  }

  /** @param retryCount how many times Cloudflare has run this alarm before */
  async alarm(retryCount: number): Promise<void> {
    const wakes = (this.#wakes ??= [forLostWakes(this.#now)])
    this.#hasFailed = true
    try {
      await this.#drain(wakes, this.#env, this.#state, this.#stopping.signal)
      this.#hasFailed = false
    } finally {
      this.#wakes = undefined
      const isGivenUp = this.#hasFailed && retryCount >= lastRetries
      await this.#reportIdle([...this.#forNewerVersion(wakes), ...(isGivenUp ? [this.#forRepair()] : [])])
    }
  }

  get #now(): number {
    return this.#ports.clock.date().getTime()
  }

  /** A broken deploy or a missing secret may be repaired, and nothing would say so. */
  #forRepair(): Timed {
    const at = this.#nextRound(brokenPauseMs)
    return { wake: forLostWakes(at), at }
  }

  /** A round time, so that all drains share one timer. */
  #nextRound(pauseMs: number): number {
    return (Math.floor(this.#now / pauseMs) + 1) * pauseMs
  }

  /** The sender may have jobs that this version doesn't know, and nothing else would wake it. */
  #forNewerVersion(wakes: readonly Wake[]): Timed[] {
    const own = this.uploadedAt || Infinity
    const newer = wakes.filter(({ uploadedAt = 0, repeats = 0 }) => uploadedAt > own && repeats < maxRepeats)
    if (newer.length === 0) return []
    const repeats = Math.min(...newer.map((wake) => wake.repeats ?? 0))
    const uploadedAt = Math.max(...newer.map((wake) => wake.uploadedAt!))
    const at = this.#nextRound(firstRepeatMs * 2 ** repeats)
    return [{ wake: { all: true, uploadedAt, repeats: repeats + 1 }, at }]
  }

  async #reportIdle(send: Timed[]): Promise<void> {
    const { clock, log } = this.#ports
    const report = tellScheduler(this.#env, clock, {
      idle: this.#state.id.toString(),
      ...(send.length > 0 && { send }),
    })
    await within(clock, idleBounds, report).catch((err: unknown) =>
      log.warn({ err }, 'Could not report the end of a drain, so other objects run the next ones'),
    )
  }
}

function forLostWakes(at: number): Wake {
  return { timer: { at, row: 0 } }
}
