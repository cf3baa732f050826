import type { ChatRules } from '../../sending/formats/chat-rules.ts'
import { describeAnswer, describeError } from '../../sending/failure-text.ts'
import { parseRetryAfter } from '../../sending/retry-after.ts'
import type { SendResult } from '../../sending/sender.ts'

/** What follows from an attempt. `why` is shown in logs and to users. */
export type Outcome =
  | { kind: 'delivered' }
  /** With `isFree`, the attempt doesn't count towards the maximum. */
  | {
      kind: 'retry'
      delayMs: number
      why: string
      isFree?: true
      /** @internal It was an early try, which is free too. */
      isEarly?: true
      /** @internal It would have been the last attempt, and counts as an early try instead. */
      isSpared?: true
    }
  /** The last attempt failed, or another one would be of no use. */
  | { kind: 'dead'; why: string }
  /** The receiver is gone for good (410): the whole webhook is disabled. */
  | { kind: 'disable'; why: string }
  /**
   * The worker aborted the attempt itself to shut down, or its machine failed. It tells nothing about the endpoint and doesn't count.
   */
  | { kind: 'abandoned' }

export interface AttemptFacts {
  result: SendResult
  /** The number of this attempt, from 1. */
  attempt: number
  /** Above 0, this is an early try, and the attempt is planned in so many milliseconds. Default: 0. */
  plannedInMs?: number | undefined
  /** @internal The endpoint has lately taken a retry, so a 429 doesn't end the last attempt (W18). Default: false. */
  takesRefused?: boolean | undefined
  /** The maximum number of attempts, at least 1. */
  maxAttempts: number
  /**
   * Delays in milliseconds: `[i]` is the delay before attempt `i + 1`. The last one applies to all further
   * attempts. Defaults to {@link defaultScheduleMs}.
   */
  scheduleMs?: readonly number[]
  /** Adds up to this percentage to each delay at random, from 0 to 100. Defaults to 20. */
  jitterPercent?: number
  /** The statuses that aren't retried. Default: none. */
  giveUpOn?: readonly (number | '4xx')[] | undefined
  /** False: an answer that would disable the webhook is a failure like any other. Default: true. */
  mayDisable?: boolean
  /** Returns a random number from 0 up to 1. */
  random: () => number
  now: () => Date
  /** The receiver is an agent: 410 and 413 only refuse this event, not later ones. Default: false. */
  agent?: boolean
  /** The receiver is Slack or Discord, whose errors say more. Default: it isn't. */
  chat?: ChatRules | undefined
}

const secondMs = 1000
const minuteMs = 60 * secondMs
const hourMs = 60 * minuteMs

/** 75 hours in total, so a receiver that breaks on a Friday evening is still tried on Monday. */
export const defaultScheduleMs: readonly number[] = [
  0, // the first attempt is immediate
  5 * secondMs, // a broken connection, or a deployment that replaces processes
  5 * minuteMs, // a slow restart
  30 * minuteMs, // a rollback
  2 * hourMs, // someone was called
  5 * hourMs, // an incident that takes half a day
  10 * hourMs, // the next morning
  14 * hourMs, // the next afternoon
  20 * hourMs, // from here on about once a day, at different hours
  24 * hourMs, // a full day, the longest delay that Retry-After may ask for
]

export const defaultJitterPercent = 20

/**
 * Decides what follows from an attempt. Only 2xx is a success, and 410 disables the webhook if it may. Everything else,
 * including redirects, other 4xx answers and forbidden targets, is retried by the schedule until `maxAttempts` is
 * reached, and never earlier than `Retry-After` allows. If an agent answers 410 or 413, only that event is given
 * up, as it is after a status in `giveUpOn`. An early try that fails changes nothing, whatever its status (W18).
 *
 * Sources: Standard Webhooks 1.0.0, "Deliverability and reliability"; MCP Events (SEP-3415), "Webhook event
 * delivery".
 */
export function decideOutcome(facts: AttemptFacts): Outcome {
  const { result, plannedInMs = 0, now } = facts
  const outcome = outcomeOfAttempt(facts)
  if (plannedInMs <= 0 || !('why' in outcome)) return outcome
  const delayMs = Math.max(Math.round(plannedInMs), retryAfterMs(result, now))
  return { kind: 'retry', delayMs, why: outcome.why, isFree: true, isEarly: true }
}

/** Cloudflare answers with these statuses itself, so their `Retry-After` is a fixed value, and not the endpoint's. */
const ofCloudflare: ReadonlySet<number> = new Set([520, 521, 522, 523, 524, 525, 526])

/** The delay that the endpoint asks for; 0: none. */
export function retryAfterMs(result: SendResult, now: () => Date): number {
  if (result.kind !== 'answer' || ofCloudflare.has(result.status)) return 0
  return (parseRetryAfter(result.retryAfter, now()) ?? 0) * 1000
}

/** Whether the endpoint asks for fewer requests: with a 429, or with a 503 that has a `Retry-After` (W19). */
export function asksToSlowDown(result: SendResult, now: () => Date): boolean {
  if (result.kind !== 'answer') return false
  return result.status === 429 || (result.status === 503 && retryAfterMs(result, now) > 0)
}

function outcomeOfAttempt(facts: AttemptFacts): Outcome {
  const { result, mayDisable = true } = facts
  if (result.kind === 'error') {
    if (result.reason === 'aborted' || result.reason === 'local') return { kind: 'abandoned' }
    return failed(facts, describeError(result), 0)
  }
  if (result.status >= 200 && result.status < 300) return { kind: 'delivered' }
  const ofChat = facts.chat?.judge(result, facts.now())
  if (ofChat?.kind === 'disable' && !mayDisable) return failed(facts, ofChat.why, 0)
  if (ofChat !== undefined) return ofChat
  if (facts.agent === true && (result.status === 410 || result.status === 413))
    return { kind: 'dead', why: `answered ${result.status}: the agent refuses this event` }
  if (facts.giveUpOn?.some((listed) => covers(listed, result.status)))
    return { kind: 'dead', why: describeAnswer(result) }
  if (result.status === 410 && mayDisable) return { kind: 'disable', why: 'answered 410 Gone' }
  const [why, delayMs] = [describeAnswer(result), retryAfterMs(result, facts.now)]
  const isLastRetry = facts.attempt > 1 && facts.attempt === facts.maxAttempts
  if (result.status === 429 && facts.takesRefused === true && isLastRetry)
    return { kind: 'retry', delayMs, why, isFree: true, isEarly: true, isSpared: true }
  return failed(facts, why, delayMs)
}

/** 408 and 429 ask for another attempt, and 410 is about the whole endpoint. */
function covers(listed: number | '4xx', status: number): boolean {
  if (listed !== '4xx') return listed === status
  return status >= 400 && status < 500 && ![408, 410, 429].includes(status)
}

function failed(facts: AttemptFacts, why: string, atLeastMs: number): Outcome {
  if (facts.attempt >= facts.maxAttempts) return { kind: 'dead', why }
  return { kind: 'retry', delayMs: Math.max(backoffMs(facts), atLeastMs), why }
}

function backoffMs({ attempt, scheduleMs = defaultScheduleMs, jitterPercent, random }: AttemptFacts): number {
  const delayMs = scheduleMs[Math.min(attempt, scheduleMs.length - 1)] ?? 0
  return Math.round(delayMs * (1 + (random() * (jitterPercent ?? defaultJitterPercent)) / 100))
}
