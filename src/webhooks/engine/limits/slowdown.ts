import type { Clock } from '../../../base/ports/ports.ts'
import type { Outcome } from '../attempt/retry-policy.ts'
import type { Item } from '../lane/order.ts'

/** What a webhook's next worker has to know about an endpoint that we have slowed down for. */
export interface Slowed {
  /** The time until the pause ends; negative: it has ended. */
  pauseMs: number
  /** Requests per second after the pause; null: no limit. */
  rate: number | null
  /** The rate only holds retries and the events behind them. */
  isForBacklog: boolean
  /** How many rounds in a row were refused before their pace had grown. */
  futileRounds: number
  /** From a claim: for how long nothing has succeeded, and how many events were refused in that time. */
  failing?: { ms: number; refused: number } | null
}

/** Whether a failure has changed the pace, and whether its event may soon be tried again. */
export type Refusal = { slowed: Slowed | undefined; triesEarly: boolean }

/** The numbers of refused requests, and whether each says something about the pace. */
type Refused = Map<number, boolean>

/** So many slow a webhook down. It takes up to twice as many if others were refused between successes. */
const refusalsInRow = 8
/** Rates are measured over at least this time, because most limits count seconds. */
const usualPauseMs = 1_000
/** A `Retry-After` up to this length is believed at once. */
const shortPauseMs = 2_000
const longestPauseMs = 60_000
/** The rate has doubled this long after a pause, or after ten requests. It grows slowly before that, and quickly afterwards. */
const doublingMs = 10_000
/** Timers are late, so a request may make up for this much. */
const slackMs = 10
const fullSpeed: Slowed = { pauseMs: 0, rate: null, isForBacklog: false, futileRounds: 0 }

/**
 * Slows a webhook down while that helps (W19). After many refusals in a row, it pauses. Then it goes on at the rate that the
 * endpoint has accepted, and speeds up until it is refused again. docs/contributing/delivery.md has the reasons.
 */
export class Slowdown {
  readonly #clock: Clock
  #slowed: Slowed
  #pausedUntil: number
  #failingSince: number | null
  /** The last round had no success, so the rate says little: each request raises it by two. */
  #restarts: boolean
  #doRetriesSucceed = false
  #nextAt = 0
  #sent = 0
  /** The requests since the last pause: the time and number of the first, what it began with, and how long it had waited for a success. */
  #round: { since: number; first: number; began: Slowed; waitedMs: number; refused?: Refused } | null = null

  constructor(clock: Clock, slowed: Slowed | undefined) {
    this.#clock = clock
    this.#slowed = slowed ?? fullSpeed
    this.#pausedUntil = slowed === undefined ? -Infinity : clock.now() + slowed.pauseMs
    this.#failingSince = slowed?.failing ? clock.now() - slowed.failing.ms : null
    this.#restarts = (slowed?.failing?.ms ?? 0) > shortPauseMs + usualPauseMs
  }

  /** Local time at which the next request may start; 0 or less: at any time. */
  nextAt(hasNew: () => boolean): number {
    return Math.max(this.#slowed.isForBacklog && hasNew() ? 0 : this.#nextAt, this.#pausedUntil)
  }

  /** The time until the pause ends; 0 or less: there is none. */
  get pauseMs(): number {
    return this.#pausedUntil === -Infinity ? 0 : this.#pausedUntil - this.#clock.now()
  }

  /** Whether new events go first: they aren't held, or they can show that only some events are refused. */
  get prefersNew(): boolean {
    return this.#slowed.isForBacklog || (this.#slowed.rate !== null && this.#failingSince !== null)
  }

  /** Returns the request's number. @param isNew its event never had to wait */
  sent(now: number, isNew: boolean): number {
    const sincePauseMs = now - this.#pausedUntil
    const first = ++this.#sent
    if (this.#slowed.rate !== null && sincePauseMs > longestPauseMs) this.#slowed = fullSpeed
    const { rate, isForBacklog } = this.#slowed
    // at full speed, only recent requests say what the endpoint accepts
    const outdatedAt = rate === null ? now - (this.#round?.refused ? 30_000 : usualPauseMs) : -Infinity
    if (this.#round === null || this.#round.since < Math.max(this.#pausedUntil, outdatedAt))
      this.#round = { since: now, first, began: this.#slowed, waitedMs: now - (this.#failingSince ?? now) }
    if (rate === null || (isForBacklog && isNew)) return first
    const growth = 1 + (sincePauseMs / Math.max(doublingMs, 10_000 / rate)) ** 4
    const boost = this.#restarts && !isForBacklog ? 2 * (first - this.#round.first) : 0
    this.#nextAt = Math.min(Math.max(this.#nextAt, now - slackMs), now) + 1000 / (rate * growth + boost)
    return first
  }

  /** Call this for each request that has an outcome. */
  ended({ attempts }: Item, isDelivered: boolean): void {
    this.#doRetriesSucceed ||= isDelivered && attempts > 0
    this.#failingSince = isDelivered ? null : (this.#failingSince ?? this.#clock.now())
  }

  /**
   * Call this next if the pace may be why it has failed. Returns undefined unless the pace changes.
   *
   * @param askedMs its `Retry-After`; 0: none. Null: it is an early try that has failed without a refusal
   */
  refused(number: number, item: Item, outcome: Outcome, askedMs: number | null): Slowed | undefined {
    const refused: Refused = (this.#round!.refused ??= new Map())
    const isFirst = item.attempts === 0
    // an event that is refused whenever it comes says nothing about the pace
    const tells = isFirst || this.#doRetriesSucceed
    if (number >= this.#round!.first) refused.set(number, tells)
    // a chat service has said that it means the whole webhook
    if (outcome.kind === 'retry' && outcome.isFree === true && outcome.isEarly !== true)
      return this.#slow(pauseAfter(askedMs!, Infinity), false)
    const { rate, isForBacklog, failing } = this.#slowed
    const holdsAll = rate !== null && !isForBacklog
    const isRun = !holdsAll && isInRun(refused, number, isFirst ? (failing?.refused ?? 0) : 0)
    if (askedMs === null) return isRun || isForBacklog ? this.#slow(0, true) : undefined
    if (isRun || (holdsAll && (tells || this.#accepted === 0))) return this.#pause(isFirst, outcome, askedMs)
    const catchesUp = isFirst && (item.hasRow || item.unit === '') && (isForBacklog || this.#doRetriesSucceed)
    return holdsAll || catchesUp ? this.#slow(0, true) : undefined
  }

  /** The requests of this round that weren't refused, so far. */
  get #accepted(): number {
    return this.#sent - this.#round!.first + 1 - this.#round!.refused!.size
  }

  /** The round has had successes at a limited rate, and this is its first refusal. */
  get #isAlone(): boolean {
    return this.#round!.began.rate !== null && this.#round!.refused!.size === 1 && this.#accepted > 0
  }

  #pause(isFirst: boolean, outcome: Outcome, askedMs: number): Slowed {
    // to find out whether `Retry-After` is true would cost more dead letters
    if (outcome.kind === 'dead' && askedMs > 0) return this.#slow(pauseAfter(askedMs, Infinity), false)
    const failingMs = this.#clock.now() - this.#failingSince!
    // longer than any limit by the minute; after that, only retries wait for a limit by the hour
    if (failingMs > longestPauseMs + 5_000 && (isFirst || askedMs <= longestPauseMs))
      return (this.#slowed = fullSpeed)
    return this.#slow(askedMs === 0 && this.#isAlone ? 0 : pauseAfter(askedMs, failingMs), false)
  }

  /** Goes on a little slower than the endpoint has accepted, unless that has twice been of no use. */
  #slow(pauseMs: number, isForBacklog: boolean): Slowed {
    const now = this.#clock.now()
    const { since, began, waitedMs } = this.#round!
    const hasHeld = now - this.#pausedUntil >= doublingMs / 2
    let { futileRounds } = this.#slowed
    if (this.#isAlone && this.#accepted > 1 && waitedMs < doublingMs)
      futileRounds = hasHeld ? 0 : futileRounds + 1
    if (futileRounds > 1 && pauseMs <= shortPauseMs) return (this.#slowed = fullSpeed)
    const leastMs = Math.min(Math.max(pauseMs, usualPauseMs), shortPauseMs)
    const measured = (1000 * this.#accepted) / (Math.max(now - since, leastMs) + leastMs / 10)
    // a short round says little, so a rate that was right falls by half at most
    const least = isForBacklog || hasHeld ? (began.rate ?? 0) / 2 : 0
    this.#restarts = measured === 0
    this.#pausedUntil = Math.max(this.#pausedUntil, now + pauseMs)
    const rate = this.#restarts ? (began.rate ?? 8) : Math.max(measured, least)
    return (this.#slowed = { pauseMs: Math.round(pauseMs), rate, isForBacklog, futileRounds })
  }
}

/** A long `Retry-After` is often a fixed value. So it is only believed once nothing has succeeded for a fifth of its time. */
function pauseAfter(askedMs: number, failingMs: number): number {
  const ms = Math.min(Math.max(askedMs, usualPauseMs), longestPauseMs)
  if (ms > shortPauseMs && failingMs < ms / 5) return usualPauseMs
  return failingMs < longestPauseMs ? Math.min(ms, longestPauseMs - failingMs) : ms
}

/** Whether more were refused in a row than chance explains. It counts in the order of sending, because refusals overtake successes. */
function isInRun(refused: Refused, number: number, before: number): boolean {
  let count = 0
  for (let at = number; refused.has(at); at--) count += Number(refused.get(at)) + (at === 1 ? before : 0)
  for (let at = number + 1; refused.has(at); at++) count += Number(refused.get(at))
  return count >= refusalsInRow + Math.min(Math.max(refused.size - count, 0) / 2, refusalsInRow)
}
