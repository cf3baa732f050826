import type { PacedClaim } from '../claim-messages.ts'

/** During a stream of sends, claims start this far apart. A distant database takes longer than that anyway. */
const gapMs = 10
/** This many claims in a row must have found new messages. After a lone message, the worker rests. */
const leastStreak = 3
/** A pause that has gathered fewer messages wasn't worth it. */
const leastGathered = 3

/**
 * Lets messages that are sent one by one share claims and acknowledgements. A statement costs about as much as ten runs, so
 * a worker that claims after every send takes CPU time from the senders. A backlog is claimed without a pause.
 */
export class ClaimPace {
  #streak = 0
  #hasPaused = false

  /** How long after the start of this claim the next one may start. */
  gapAfter({ messages, limitedBy, nextDueMs }: PacedClaim): number {
    const hasLeftSome = nextDueMs === 0
    const isStream =
      limitedBy === undefined &&
      messages.length >= (this.#hasPaused ? leastGathered : 1) &&
      // the next message of a key is waiting for this one
      messages.every(({ key }) => key === null)
    this.#streak = isStream ? this.#streak + 1 : 0
    this.#hasPaused = !hasLeftSome && this.#streak >= leastStreak
    return this.#hasPaused ? gapMs : 0
  }

  /** Nothing has arrived since the last claim, so the stream has ended. */
  rest(): void {
    this.#streak = 0
    this.#hasPaused = false
  }
}
