import type { SendErrorReason, SendResult } from '../../sending/sender.ts'
import { asksToSlowDown, retryAfterMs, type Outcome } from './retry-policy.ts'

/** What the database needs to know of a failed request to plan early tries (W18): see write_troubled_deliveries.sql. */
export interface EarlyFacts {
  /** This request was an early try, and so no attempt. */
  isEarly: boolean
  /** It only became one because it was refused. */
  isSpared: true | undefined
  /** The time until the next try may be early; null: it may not. */
  earlyInMs: number | null
  /** The request can't have reached the customer's code. */
  isUnreached: boolean
  /** The endpoint has refused the request. The webhook's next worker counts it towards a slowdown (W19). */
  isRefused: boolean
}

/** The least time from one request for an event to an early try. */
const gapMs = 1_000

const unconnected = new Set<SendErrorReason>(['connect', 'dns', 'tls', 'alpn', 'forbidden', 'proxy'])
/** Cloudflare has found no server. Its 520 and 524 come after the server has got the request, and so can any 502 or 503. */
const ofProxies = new Set([521, 522, 523, 525, 526, 530])

/** Whether the request was an early try that has failed. */
export function failedEarly(outcome: Outcome | null): boolean {
  return outcome?.kind === 'retry' && outcome.isEarly === true
}

export function earlyFactsOf(outcome: Outcome, result: SendResult, now: () => Date): EarlyFacts {
  const isEarly = failedEarly(outcome)
  // a chat service has said exactly when to come back
  const followsSchedule = isEarly || (outcome.kind === 'retry' && outcome.isFree !== true)
  return {
    isEarly,
    isSpared: outcome.kind === 'retry' ? outcome.isSpared : undefined,
    earlyInMs: followsSchedule
      ? Math.max(Math.ceil(gapMs - result.durationMs), retryAfterMs(result, now))
      : null,
    isUnreached:
      result.kind === 'answer'
        ? ofProxies.has(result.status)
        : result.isUnsent === true || unconnected.has(result.reason),
    isRefused: asksToSlowDown(result, now),
  }
}
