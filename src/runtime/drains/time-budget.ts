import type { Clock } from '../../base/ports/ports.ts'
import type { SendResult } from '../../webhooks/sending/sender.ts'

/** The end of a run is kept for saving outcomes, and its beginning is as long: a fifth of the budget, at most this. */
const marginMs = 2_000

/** The longest timeout that a run with this budget doesn't have to cap. */
export function wholeRunOf(budgetMs: number): number {
  return Math.floor(budgetMs - 2 * marginOf(budgetMs))
}

function marginOf(budgetMs: number): number {
  return Math.min(marginMs, budgetMs / 5)
}

/**
 * The time of one drain. An attempt only starts if it can have its whole timeout. A timeout that is longer than a whole
 * run is capped to the run, and such attempts only start at its beginning.
 */
export class TimeBudget {
  /** How many capped attempts have timed out. */
  cutShort = 0
  readonly #clock: Clock
  readonly #budgetMs: number
  readonly #marginMs: number
  readonly #endAt: number
  /** The beginning counts from the first attempt, because a database that was asleep takes seconds to answer. */
  #beginningEndsAt = Infinity

  constructor(clock: Clock, budgetMs: number) {
    this.#clock = clock
    this.#budgetMs = budgetMs
    this.#marginMs = marginOf(budgetMs)
    this.#endAt = clock.now() + budgetMs
  }

  /** The time until the drain must have returned. Its caller needs the rest to start the next one. */
  get leftMs(): number {
    return this.#until(this.#endAt - this.#marginMs / 4)
  }

  /** The time until all attempts must have ended. */
  get forAttemptsMs(): number {
    return this.#until(this.#endAt - this.#marginMs)
  }

  /** The time until outcomes must be on their way to the database. */
  get untilSavingMs(): number {
    return this.#until(this.#endAt - 0.75 * this.#marginMs)
  }

  get wholeRunMs(): number {
    return wholeRunOf(this.#budgetMs)
  }

  /** Every timeout up to this one fits now; Infinity at the beginning. */
  get longestTimeoutMs(): number {
    return this.forAttemptsMs >= this.wholeRunMs ? Infinity : this.forAttemptsMs
  }

  /** Whether an attempt with this timeout may start now. */
  fits(timeoutMs: number): boolean {
    if (timeoutMs <= this.forAttemptsMs) return true
    const isBeginning = this.#clock.now() < Math.min(this.#beginningEndsAt, this.#endAt - this.#budgetMs / 2)
    return isBeginning && timeoutMs > this.wholeRunMs
  }

  /** Call this when an attempt starts. */
  begin(): void {
    if (this.#beginningEndsAt === Infinity) this.#beginningEndsAt = this.#clock.now() + this.#marginMs
  }

  /** Counts an attempt that the deadline has ended, and returns the reason. */
  cutOff(what: string): string {
    this.cutShort++
    return `${what} does not fit into the drain's budget of ${Math.round(this.#budgetMs)} ms`
  }

  /** Makes an attempt that fits. If its timeout was capped and is reached, the error names the budget. */
  attempt(timeoutMs: number, send: (timeoutMs: number) => Promise<SendResult>): Promise<SendResult> {
    this.begin()
    const leftMs = this.forAttemptsMs
    if (timeoutMs <= leftMs) return send(timeoutMs)
    return send(Math.max(1, leftMs)).then((result) => {
      if (result.kind !== 'error' || result.reason !== 'timeout') return result
      const why = this.cutOff(`the timeout of ${timeoutMs} ms`)
      return { ...result, message: `${result.message}: ${why}` }
    })
  }

  #until(at: number): number {
    return Math.max(0, Math.floor(at - this.#clock.now()))
  }
}
