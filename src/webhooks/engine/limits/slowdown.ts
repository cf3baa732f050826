import type { Clock } from '../../../base/ports/ports.ts'

/** What a webhook's next worker has to know about an endpoint that refuses requests. */
export interface Slowed {
  /** The time until the pause ends; negative: it has ended. */
  pauseMs: number
  /** Requests per second after the pause, and the time until that slowdown ends; null: there is none. */
  rate: number | null
  endsInMs: number | null
  /** From a claim: for how long nothing has succeeded, and how many first attempts were refused in that time. */
  failing?: { ms: number; refused: number } | null
}

/** Chance hardly explains so many while most events succeed. */
const refusalsInRow = 24
/** After so many without a success, finding out whether `Retry-After` is true isn't worth more dead letters. */
const refusalsBeforeTrust = 8
/** Nothing prolongs a slowdown or a pause, so a wrong guess costs this much at most. */
const longestMs = 60_000
/** The rate has doubled this long after a pause. It grows slowly before that, and quickly afterwards. */
const doublingMs = 10_000
/** The rate until the endpoint has shown one. */
const firstRate = 8
/** Most limits count seconds. */
const secondMs = 1_000
/** Timers are late, so a request may make up for this much. */
const slackMs = 10

/** After a run of refused first attempts, sends for one minute about as fast as the endpoint accepts (W19). */
export class Slowdown {
  readonly #clock: Clock
  #pausedUntil: number
  #rate: number
  /** The last round had no success, so the rate says little: each success raises it by one. */
  #isGuess: boolean
  #endsAt: number
  #nextAt = 0
  #failingSince: number | null
  #refusedSinceSuccess: number
  /** First attempts are numbered in the order of sending, because refusals overtake successes. */
  #firsts: number
  /** The numbers of those that were refused lately; null: none. */
  #refused: Set<number> | null
  /** The requests since the last pause, or of about the last second. An open one counts as accepted. */
  readonly #round = { since: -Infinity, accepted: 0 }

  constructor(clock: Clock, slowed: Slowed | undefined) {
    const now = slowed === undefined ? -Infinity : clock.now()
    this.#clock = clock
    this.#pausedUntil = now + (slowed?.pauseMs ?? 0)
    this.#rate = slowed?.rate ?? firstRate
    this.#isGuess = (slowed?.failing?.ms ?? 0) > 2 * secondMs
    this.#endsAt = now + (slowed?.endsInMs ?? -Infinity)
    this.#failingSince = slowed?.failing ? now - slowed.failing.ms : null
    this.#firsts = this.#refusedSinceSuccess = slowed?.failing?.refused ?? 0
    this.#refused = this.#firsts > 0 ? new Set(Array.from({ length: this.#firsts }, (_, n) => n + 1)) : null
  }

  /** Local time at which the next request may start; 0 or less: at any time. */
  get nextAt(): number {
    return Math.max(this.#nextAt, this.#pausedUntil)
  }

  /** The time until the pause ends; 0 or less: there is none. */
  get pauseMs(): number {
    return this.#pausedUntil === -Infinity ? 0 : this.#pausedUntil - this.#clock.now()
  }

  /** Several first attempts were refused, and nothing has succeeded for longer than a limit by the second explains. */
  get keepsRefusing(): boolean {
    return (
      this.#refusedSinceSuccess >= refusalsBeforeTrust && this.#clock.now() - this.#failingSince! >= secondMs
    )
  }

  /** Returns the number of a first attempt, or 0 for a retry. */
  sent(now: number, isFirst: boolean): number {
    const isSlowed = now < this.#endsAt
    const roundMs = isSlowed || this.#failingSince !== null ? longestMs : secondMs
    if (this.#round.since < Math.max(this.#pausedUntil, now - roundMs))
      Object.assign(this.#round, { since: now, accepted: 0 })
    this.#round.accepted++
    if (isSlowed) {
      const growth = 1 + ((now - this.#pausedUntil) / doublingMs) ** 4
      this.#nextAt = Math.max(this.#nextAt, now - slackMs) + secondMs / (this.#rate * growth)
    }
    return isFirst ? ++this.#firsts : 0
  }

  /** Call this for each request that has an outcome. */
  ended(isDelivered: boolean): void {
    if (isDelivered) this.#refusedSinceSuccess = 0
    if (isDelivered && this.#isGuess && this.#clock.now() < this.#endsAt) this.#rate++
    this.#failingSince = isDelivered ? null : (this.#failingSince ?? this.#clock.now())
  }

  /**
   * Call this next after a refusal. Returns undefined unless the pace changes.
   *
   * @param askedMs its `Retry-After`; 0: none
   */
  refused(number: number, sentAt: number, askedMs: number): Slowed | undefined {
    const now = this.#clock.now()
    const failingMs = now - this.#failingSince!
    if (number > 0) this.#refusedSinceSuccess++
    if (sentAt >= this.#round.since) this.#round.accepted--
    if (now >= this.#endsAt) {
      // If a minute without a success hasn't helped, the events are at fault, and those behind them must not wait.
      if (number === 0 || !this.#completesRun(number) || failingMs >= longestMs) return undefined
      this.#endsAt = now + longestMs
      this.#refused = null
    } else if (sentAt < this.#round.since || (number === 0 && failingMs < secondMs)) return undefined
    const { since, accepted } = this.#round
    this.#isGuess = accepted <= 0 || failingMs >= secondMs
    if (!this.#isGuess)
      this.#rate = Math.max(1, (secondMs * accepted) / (Math.max(now - since, secondMs) + 100))
    // The gaps grow while nothing succeeds, because some limiters count refusals too. A long `Retry-After` is often a fixed value.
    const gapMs = Math.max(Math.min(failingMs / 2, askedMs || Infinity), secondMs)
    return this.#pauseFor(Math.min(gapMs, this.#endsAt - now))
  }

  /** Sends nothing for as long as the endpoint has asked, from a second to a minute. */
  pause(askedMs: number): Slowed {
    return this.#pauseFor(Math.min(Math.max(askedMs, secondMs), longestMs))
  }

  #pauseFor(ms: number): Slowed {
    const now = this.#clock.now()
    this.#pausedUntil = Math.max(this.#pausedUntil, now + ms)
    const endsInMs = now < this.#endsAt ? Math.round(this.#endsAt - now) : null
    return { pauseMs: Math.round(ms), rate: endsInMs === null ? null : this.#rate, endsInMs }
  }

  #completesRun(number: number): boolean {
    const refused = (this.#refused ??= new Set()).add(number)
    if (refused.size > 10 * refusalsInRow) refused.delete(refused.values().next().value!)
    let count = 1
    for (let before = number - 1; refused.has(before); before--) count++
    for (let after = number + 1; refused.has(after); after++) count++
    return count >= refusalsInRow
  }
}
