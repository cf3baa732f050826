// The limits that jobs share (Q14). drizzle/functions/jobs/declare_limits.sql stores them.
import type { StartLimit } from '../../base/api/queue.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { checkLimits, type StoredLimits } from './limits.ts'

/** The options of `app.limit`. Each counts the runs of all jobs that have the limit. It needs at least one. */
export interface LimitOptions {
  /**
   * How many runs are processed at the same time: 1 to 100,000. A run that sleeps or waits doesn't count. Default: no
   * limit.
   */
  concurrency?: number | undefined
  /**
   * Like `concurrency`, for the runs of each ordering key. It gives them no order across jobs, and doesn't apply to
   * runs without a key. Default: no limit.
   */
  keyConcurrency?: number | undefined
  /**
   * As `{ starts, perMs }`: how many runs have their first start in any period. As a number: how many attempts start
   * per second (0.001 to 100,000), including retries and runs that continue. Default: no limit.
   */
  rateLimit?: number | StartLimit | undefined
  /** Like `rateLimit`, for the runs of each ordering key. Default: no limit. */
  keyRateLimit?: number | StartLimit | undefined
}

/** What `app.limit` returns. Give it to jobs as their `limit`. */
export interface SharedLimit {
  readonly name: string
  readonly options: Readonly<LimitOptions>
}

/** @internal A limit as it is stored with each of its jobs. */
export interface StoredLimit {
  name: string
  limits: StoredLimits
}

/** @throws INVALID_NAME, INVALID_INPUT */
export function checkSharedLimit({ name, options }: SharedLimit): StoredLimit {
  assertSharedName('limit', name)
  if (!isObject(options)) throw invalidInput('options', 'must be an object, such as `{ concurrency: 20 }`')
  const given = Object.entries(checkLimits(options)).filter(([, value]) => (value ?? null) !== null)
  if (given.length === 0)
    throw invalidInput('options', 'must have a concurrency, keyConcurrency, rateLimit or keyRateLimit')
  return { name, limits: Object.fromEntries(given) }
}

/**
 * Checks the `limit` of a job. Its order doesn't change the hash of a deployment.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export function checkSharedLimits(limit: SharedLimit | readonly SharedLimit[] = []): StoredLimit[] {
  const limits = [limit].flat()
  if (limits.some((one) => typeof one?.name !== 'string' || one.options === undefined))
    throw invalidInput(
      'limit',
      "must come from `app.limit('name', { concurrency: 20 })`, or be a list of those",
    )
  const twice = limits.find(({ name }, index) => limits.findIndex((other) => other.name === name) < index)
  if (twice !== undefined) throw invalidInput('limit', `has "${twice.name}" twice`)
  return limits.map(checkSharedLimit).toSorted((a, b) => (a.name < b.name ? -1 : 1))
}
