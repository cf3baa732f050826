// Works out when an event's next request is due, from the requests that the endpoint has seen (W18).
import { defaultSettings, type Settings } from './generate.ts'
import type { Exchange } from './history.ts'
import { second } from './troubles.ts'

/** After so many attempts, the next one is planned between these times. */
type Plan = [attempts: number, earliest: number, latest: number]

const mostJitter = 1.2
/** A delay counts from the flush that saves the failure. */
const flushMs = 500
/** After this time, the ladder may end (W18). */
const ladderMs = 45 * second
const mostSteps = 28

/**
 * The latest time at which the next request is due, after each of one event's requests. An endpoint can't tell an early
 * try from an attempt, so this follows each plan that fits the requests so far.
 */
export function dueTimesOf(tries: Exchange[], settings: Settings): number[] {
  const { maxAttempts, scheduleMs } = { ...defaultSettings, ...settings }
  let plans: Plan[] = [[0, -Infinity, -Infinity]]
  return tries.map(({ ended, count, response }) => {
    const askedAt = ended + askedMsOf(response)
    const failingMs = ended - tries[0]!.ended
    const stepAt = Math.max(askedAt, ended + Math.max(second, failingMs / 2))
    const afterAttempt = (attempts: number): Plan => {
      // the event is alive, so its last attempt is repeated at the times of the ladder
      if (attempts >= maxAttempts) return [attempts, ended, stepAt]
      const delayMs = scheduleMs[attempts] ?? scheduleMs.at(-1)!
      return [attempts, ended + delayMs, Math.max(askedAt, ended + mostJitter * delayMs)]
    }
    plans = joined(
      plans.flatMap(([attempts, earliest, latest]): Plan[] => [
        ...(ended < latest + flushMs ? [[attempts, earliest, Math.max(latest, askedAt)] as Plan] : []),
        ...(ended >= earliest ? [afterAttempt(attempts + 1)] : []),
      ]),
    )
    const isOnLadder =
      response.status === 429 && !settings.scheduleMs && failingMs < ladderMs && count < mostSteps
    const attemptAt = Math.max(ended, ...plans.map(([, , latest]) => latest))
    return Math.min(attemptAt, isOnLadder ? stepAt : Infinity) + flushMs
  })
}

/** Cloudflare's `Retry-After` is ignored. */
function askedMsOf({ status = 200, headers }: Exchange['response']): number {
  return status >= 520 ? 0 : second * Number(headers?.['retry-after'] ?? 0)
}

/** Makes one plan of those with the same attempts. */
function joined(plans: Plan[]): Plan[] {
  return [...new Set(plans.map(([attempts]) => attempts))].map((attempts) => {
    const same = plans.filter((plan) => plan[0] === attempts)
    return [attempts, Math.min(...same.map((plan) => plan[1])), Math.max(...same.map((plan) => plan[2]))]
  })
}
