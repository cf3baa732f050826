import { Alarm } from '../../../base/ports/alarm.ts'
import type { FlusherOptions } from './flush.ts'

/** A lease lasts for at least this many round trips of a flush. */
const roundTrips = 4

/** Keeps short leases from ending while their worker is alive, but its flushes are slow or one of them hangs. */
export class ShortLeases {
  /** The length for the next renewal. */
  lengthMs: number
  readonly #options: FlusherOptions
  readonly #longestMs: number
  readonly #alarm: Alarm
  #lastTookMs = 0
  /** When the first flush was sent after the last answer; null: none was. */
  #unansweredSince: number | null = null
  /** Identifies the flush that is under way; null: none is. */
  #flush: object | null = null

  constructor(options: FlusherOptions, longestMs: number) {
    this.#options = options
    this.#longestMs = longestMs
    this.lengthMs = options.settings.leaseMs
    this.#alarm = new Alarm(options.clock, () => void this.#renewBeside())
  }

  /** A flush was sent. */
  sent(): void {
    this.#flush = {}
    this.#unansweredSince ??= this.#options.clock.now()
    this.#alarm.ring(this.lengthMs / 4)
  }

  /** The flush was answered. It takes two slow ones to make leases longer, because a single one was probably an outage. */
  answered(tookMs: number): void {
    const neededMs = Math.ceil(roundTrips * Math.min(tookMs, this.#lastTookMs))
    this.lengthMs = Math.min(Math.max(neededMs, this.#options.settings.leaseMs), this.#longestMs)
    this.#lastTookMs = tookMs
    this.#unansweredSince = null
  }

  /** The flush has ended, with or without an answer. */
  ended(): void {
    this.#flush = null
    this.#alarm.cancel()
  }

  /** A flush on a silent connection is only repeated after the leases would have ended. So another connection renews them. */
  async #renewBeside(): Promise<void> {
    const { clock } = this.#options
    const flush = this.#flush
    // a worker that can't save leaves its webhooks to one that can
    if (clock.now() + this.lengthMs - this.#unansweredSince! > this.#longestMs) return
    // the flush reports what is wrong with the database
    await this.#renew().catch(() => {})
    if (this.#flush === flush) this.#alarm.ring(this.lengthMs / 4)
  }

  async #renew(): Promise<void> {
    const { clock, writers, writeBeside } = this.#options
    const due = [...writers()].filter(({ lease }) => lease.isToRenew)
    if (due.length === 0) return
    const renewals = due.map((writer) => writer.renewal())
    const places = new Map(renewals.map(({ webhookId }, n) => [webhookId, n]))
    const { lengthMs } = this
    const sentAt = clock.now()
    const { held } = await writeBeside(renewals, lengthMs)
    for (const { webhookId, state, version } of held) {
      const n = places.get(webhookId)!
      // only a flush can tell the lane of a pause or a change
      if (state !== 'active' || version !== renewals[n]!.version) continue
      const writer = due[n]!
      writer.lease.lengthMs = lengthMs
      writer.lease.renewedAt(sentAt)
      writer.look()
    }
  }
}
