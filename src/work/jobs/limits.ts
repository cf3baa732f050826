import { parseBody } from '../../base/api/parse-body.ts'
import { queueChange, queueLimits, type QueueChange } from '../../base/api/queue.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { splitRates } from '../queues/configure-queue.ts'

/** The limits of a job's queue, as they are stored: see drizzle/functions/jobs/declare_queue.sql. */
export type StoredLimits = Omit<QueueChange, 'paused' | 'target'>

/** The options of a job that limit its queue. */
export interface JobLimits extends Omit<StoredLimits, 'startLimit' | 'keyStartLimit'> {
  /**
   * How many runs with the same ordering key are worked on at once: 1 to 100,000, or `Infinity`. By default they go in
   * the order in which they were sent. Above 1, they have no order. Default: 1.
   *
   * `Infinity` is stored as 100,000. Without an order, the runs of a key start by `priority`, then by age.
   */
  keyConcurrency?: number | null
}

/** What `Infinity` is stored as. */
const mostPlaces = 100_000

/** @throws INVALID_INPUT */
export function checkLimits(job: JobLimits): StoredLimits {
  const limits: JobLimits = Object.fromEntries(queueLimits.map(({ name }) => [name, job[name]]))
  if (limits.keyConcurrency === Infinity) limits.keyConcurrency = mostPlaces
  parseBody(queueChange, limits)
  if (limits.keyOrder === true && (limits.keyConcurrency ?? 1) > 1)
    throw invalidInput('keyOrder', 'cannot be true with a keyConcurrency above 1')
  // a start limit of null would change the hashes that earlier releases gave to deployments
  const { startLimit, keyStartLimit, ...others } = splitRates(limits)
  return { ...others, ...(startLimit && { startLimit }), ...(keyStartLimit && { keyStartLimit }) }
}

/** Whether the claim of a run counts as its start, so that none may be claimed ahead (Q11). */
export function countsStarts(job: JobLimits): boolean {
  return queueLimits.some(({ name }) => isObject(job[name]))
}
