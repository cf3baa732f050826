import { isSupabaseSession } from '../../postgres/db/address/looks-pooled.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import {
  maxSubrequests,
  wholeNumber,
  type Environment,
  type Settings,
} from '../../admin/settings/settings.ts'

/** The limits of a platform that Millrace can't find out by itself. */
export interface PlatformLimits {
  /**
   * How long work in `waitUntil` may take, in milliseconds. Default: 25,000, which fits into Cloudflare's 30 s.
   *
   * Without a queue, messages for a slow target wait for the cron if three things hold: its timeout is above 30
   * seconds, it doesn't fit into this time, and a cron with a larger budget has run in the last 150 seconds. All
   * others start at once, with a capped timeout if necessary: about 23 seconds by default.
   *
   * So before the first cron run, in development and with a slower cron, slow targets are capped too. A request that
   * needs longer times out, and may still be running when it is retried. The log warns of this. To prevent it, use a
   * queue, raise this time, or run the cron every minute.
   */
  waitUntilMs?: number
  /** How long the current invocation may still work, if the platform tells. It shortens `waitUntilMs`. */
  timeLeftMs?: () => number
  /**
   * How many requests an invocation may have open at once. With a limit, `MILLRACE_SUBREQUESTS` applies even if it
   * isn't set. Default: 6 on Cloudflare, otherwise no limit.
   */
  connections?: number
  /** @internal For `millrace/testing`: the database's clock stands still, so waiting makes nothing due. */
  isTimeStopped?: boolean
}

/** Cloudflare's cron and queue runs may take 15 minutes. MILLRACE_SUBREQUESTS keeps them within their CPU time. */
export const cloudflareBudgetMs = 870_000

/** Each opens up to four connections, which leaves the app about half of the 15 that a pooler in session mode admits. */
const sessionModeDrains = 2

/** Whether this code runs in workerd, whichever runtime it was bundled for. */
export function isOnCloudflare(): boolean {
  return globalThis.navigator?.userAgent === 'Cloudflare-Workers'
}

/** What an invocation may use; Infinity: no limit. */
export interface Limits extends Required<PlatformLimits> {
  requests: number
  /** How many drains may work on a database at once. */
  drains: number
}

/** @throws INVALID_INPUT, INVALID_SETTING */
export function limitsOf(
  env: Environment,
  { subrequests, databaseUrl }: Settings,
  given: PlatformLimits = {},
): Limits {
  const { waitUntilMs = 25_000, connections = isOnCloudflare() ? 6 : Infinity } = given
  assertInteger(waitUntilMs, 'limits.waitUntilMs', 1)
  if (connections !== Infinity) assertInteger(connections, 'limits.connections', 2)
  // where nobody counts requests, the highest value stands for no limit
  const isSet = (env.MILLRACE_SUBREQUESTS ?? '') !== '' && subrequests < maxSubrequests
  return {
    waitUntilMs,
    timeLeftMs: given.timeLeftMs ?? (() => Infinity),
    connections,
    isTimeStopped: given.isTimeStopped ?? false,
    requests: isSet || connections < Infinity ? subrequests : Infinity,
    drains: maxDrainsOf(env, databaseUrl !== null && isSupabaseSession(databaseUrl)),
  }
}

/** @throws INVALID_SETTING */
export function maxDrainsOf(env: Environment, isSessionMode = false): number {
  // on Cloudflare, this many send as much at once as a forwarder
  return wholeNumber(env, 'MILLRACE_MAX_DRAINS', {
    otherwise: isSessionMode ? sessionModeDrains : 50,
    min: 1,
    max: 250,
  })
}
