/** So many failed attempts in a row are an outage. With fewer, one event may just keep failing beside successes. */
const outageFailures = 2

/** Tells from the outcomes of one webhook when its endpoint has an outage, and when that is over (W18). */
export class Outages {
  #failures: number
  /** Local time. */
  #recoveredAt = -Infinity

  /** @param failures how many attempts in a row had failed before the claim */
  constructor(failures: number) {
    this.#failures = failures
  }

  get isOngoing(): boolean {
    return this.#failures >= outageFailures
  }

  /** Returns whether to bring the waiting retries forward. */
  succeeded(now: number): boolean {
    const recovers = this.isOngoing
    if (recovers) this.#recoveredAt = now
    this.#failures = 0
    return recovers
  }

  /** Returns whether to bring the retries forward again: a request that began before the recovery was still part of the outage. */
  failed(begunAt: number): boolean {
    this.#failures++
    return begunAt < this.#recoveredAt
  }
}
