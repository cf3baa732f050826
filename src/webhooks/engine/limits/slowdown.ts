import type { Clock } from '../../../base/ports/ports.ts'
import { parseRetryAfter } from '../../sending/retry-after.ts'
import type { SendResult } from '../../sending/sender.ts'

/** What a webhook's next worker has to know about an endpoint that has asked us to slow down. */
export interface Slowed {
  /** The time until the pause ends; negative: it has ended. */
  pauseMs: number
  /** Requests per second after the pause; null: no limit. */
  rate: number | null
}

/** The requests from one refusal to the next. */
interface Round {
  /** Local time. */
  since: number
  /** The rate that it began with. */
  rate: number | null
  sent: number
  refused: number
}

/** After a 429 without `Retry-After`. Rates are measured over at least this time, because most limits count seconds. */
const usualPauseMs = 1_000
const longestPauseMs = 60_000
/** The rate has doubled this long after a pause. It grows slowly before that, and quickly afterwards. */
const doublingMs = 10_000
/** Then the limit ends. describe_webhooks.sql forgets it at the same time. */
const limitedMs = 60_000
/** Timers are late, so a request may make up for this much. */
const slackMs = 10

/** Whether the endpoint has refused a request because it gets too many. */
export function isRefusal(result: SendResult): boolean {
  return result.kind === 'answer' && result.status === 429
}

/**
 * Pauses a webhook whose endpoint asks for that, and then finds the endpoint's pace (W19). It goes on at the rate that the endpoint
 * has accepted between the last pause and this one, and speeds up until it is refused again.
 */
export class Slowdown {
  readonly #clock: Clock
  #pausedUntil: number
  #rate: number | null
  #nextAt = 0
  #round: Round | null = null

  constructor(clock: Clock, slowed: Slowed | undefined) {
    this.#clock = clock
    this.#pausedUntil = slowed === undefined ? -Infinity : clock.now() + slowed.pauseMs
    this.#rate = slowed?.rate ?? null
  }

  /** Local time at which the next request may start; 0 or less: at any time. */
  get nextAt(): number {
    return Math.max(this.#nextAt, this.#pausedUntil)
  }

  /** The time until the pause ends; 0 or less: there is none. */
  get pauseMs(): number {
    return this.#pausedUntil === -Infinity ? 0 : this.#pausedUntil - this.#clock.now()
  }

  sent(now: number): void {
    const sincePauseMs = now - this.#pausedUntil
    if (sincePauseMs > limitedMs) this.#rate = null
    if (this.#round === null || this.#round.refused > 0)
      this.#round = { since: now, rate: this.#rate, sent: 0, refused: 0 }
    this.#round.sent++
    if (this.#rate === null) return
    const rate = this.#rate * (1 + (sincePauseMs / doublingMs) ** 4)
    this.#nextAt = Math.max(this.#nextAt, now - slackMs) + 1000 / rate
  }

  /**
   * Returns undefined unless the endpoint has asked us to slow down.
   *
   * @param isEarly a 503 then only holds its own event back. Otherwise, the early tries of one failing key would keep all others paused.
   */
  heard(result: SendResult, isEarly: boolean): Slowed | undefined {
    if (result.kind !== 'answer') return undefined
    const seconds = parseRetryAfter(result.retryAfter, this.#clock.date())
    if (!isRefusal(result) && (result.status !== 503 || seconds === null || isEarly)) return undefined
    const now = this.#clock.now()
    const pauseMs = Math.min(seconds === null ? usualPauseMs : seconds * 1000, longestPauseMs)
    this.#pausedUntil = Math.max(this.#pausedUntil, now + pauseMs)
    if (isRefusal(result)) {
      const round = this.#round!
      round.refused++
      this.#rate = rateAfter(round, now - round.since, Math.max(pauseMs, usualPauseMs))
    }
    return { pauseMs, rate: this.#rate }
  }
}

/** A little less than the endpoint has accepted. A short round says little, so the rate falls by half at most. */
function rateAfter({ rate, sent, refused }: Round, tookMs: number, pauseMs: number): number | null {
  // a lone request says nothing
  if (sent === 1 && rate === null) return null
  const accepted = (1000 * (sent - refused)) / (Math.max(tookMs, pauseMs) + pauseMs / 10)
  return Math.max(accepted, (rate ?? 0) / 2, 1)
}
