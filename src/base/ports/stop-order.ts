import { endsInTime } from './deadline.ts'
import type { Clock } from './ports.ts'

/** How long requests, handlers and deliveries have to finish: Docker kills after 10 s, systemd after 90. */
export const defaultGraceMs = 8_000

/** What follows the grace period, counted from its end. By default, all is over before Docker kills. */
const afterGraceMs = {
  /** Handlers react to their signals. */
  react: 500,
  /** Their messages are given back, and outcomes saved. */
  save: 1200,
  /** The connections close. */
  close: 1500,
}

/** Registered, because an adapter may come from another copy of the package than the app. */
const brand = Symbol.for('millrace.stopOrder')

/** The one deadline of `app.close()`. A worker gets it as the reason with which it is stopped. */
export class StopOrder {
  readonly [brand] = true
  readonly #clock: Clock
  readonly #givenAt: number
  #graceMs: number

  constructor(clock: Clock, graceMs: number) {
    this.#clock = clock
    this.#givenAt = clock.now()
    this.#graceMs = graceMs
  }

  /** Makes the grace period at least that long. Deliveries that are already stopping keep their deadline. */
  extendTo(graceMs: number): void {
    this.#graceMs = Math.max(this.#graceMs, graceMs)
  }

  /** The time until the end of the grace period, or of a phase after it. */
  leftMs(phase?: keyof typeof afterGraceMs): number {
    const endsAt = this.#givenAt + this.#graceMs + (phase === undefined ? 0 : afterGraceMs[phase])
    return Math.max(0, endsAt - this.#clock.now())
  }

  /** Awaits work until the end of a phase, and returns whether it has ended. Rejects if the work does so in time. */
  async until(phase: keyof typeof afterGraceMs, work: Promise<unknown> | undefined): Promise<boolean> {
    if (work === undefined) return true
    const hasEnded = await endsInTime(this.#clock, () => this.leftMs(phase), work)
    if (hasEnded) await work
    return hasEnded
  }
}

/** The order that a signal was aborted with, if any. */
export function orderOf({ reason }: AbortSignal): StopOrder | undefined {
  return brand in Object(reason) ? (reason as StopOrder) : undefined
}
