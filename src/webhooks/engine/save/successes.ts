import type { SendResult } from '../../sending/sender.ts'
import type { SuccessRow } from './write-outcomes.ts'

/**
 * Offset, status, duration, and when it ended by the monotonic clock. Plain numbers, because there are thousands.
 */
const width = 4

/**
 * Deliveries of a webhook that succeeded on the first attempt and have no receipt yet.
 */
export class Successes {
  #pending: number[] = []
  #flying: number[] = []

  add(offset: number, { status, durationMs }: SendResult & { kind: 'answer' }, now: number): void {
    this.#pending.push(offset, status, Math.round(durationMs), now)
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0
  }

  /**
   * Returns what to write now; null: nothing.
   *
   * @param hasAnswers marks the entries, so that no other delivery of the same event shows their answers
   */
  take(now: number, hasAnswers: boolean = false): SuccessRow | null {
    const taken = (this.#flying = this.#pending)
    this.#pending = []
    if (taken.length === 0) return null
    const end = hasAnswers ? ',1]' : ']'
    let entries = '['
    for (let at = 0; at < taken.length; at += width) {
      const agoMs = Math.round(now - taken[at + 3]!)
      entries += `${at === 0 ? '' : ','}[${taken[at]},${taken[at + 1]},${taken[at + 2]},${agoMs}${end}`
    }
    return { count: taken.length / width, entries: `${entries}]` }
  }

  /** The flush failed: the next one takes them again. */
  giveBack(): void {
    this.#pending = [...this.#flying, ...this.#pending]
    this.#flying = []
  }
}
