import { MillraceError } from '../errors/millrace-error.ts'
import type { Clock } from './ports.ts'
import { sleep } from './sleep.ts'

/** The limits for {@link within}. */
export interface Bounds {
  ms: number
  /** What took too long, for the error message. */
  what: string
  signal?: AbortSignal
}

/**
 * Awaits `work`, but not longer than `ms`, and not after an abort. The caller has to clean up if `work` continues
 * after that. If it rejects later, that is ignored.
 *
 * @throws DATABASE_UNAVAILABLE after `ms`; ABORTED
 */
export function within<T>(clock: Clock, bounds: Bounds, work: Promise<T>): Promise<T> {
  const { ms, what, signal } = bounds
  return new Promise((resolve, reject) => {
    const aborted = (): void => fail(new MillraceError('ABORTED', `${what} was given up`))
    const cleanUp = (): void => {
      clock.clearTimeout(timer)
      signal?.removeEventListener('abort', aborted)
    }
    const fail = (error: unknown): void => {
      cleanUp()
      reject(error)
    }
    const timer = clock.setTimeout(
      () => fail(new MillraceError('DATABASE_UNAVAILABLE', `${what} took longer than ${ms} ms`)),
      ms,
    )
    signal?.addEventListener('abort', aborted)
    if (signal?.aborted) aborted()
    work.then((value) => {
      cleanUp()
      resolve(value)
    }, fail)
  })
}

/** Awaits an answer of the database for as long as that makes sense. */
export type Patience = <T>(answer: Promise<T>, signal?: AbortSignal) => Promise<T>

/**
 * A dead connection gives no answer, and no error for 15 minutes. Statements that can be repeated safely are
 * therefore sent again on another connection. Each attempt gets twice as much time, because the database may just
 * be slow.
 *
 * @param what what took too long, for the error message
 */
export function createPatience(clock: Clock, what: string): Patience {
  let ms = 8_000
  return async (answer, signal) => {
    const given = ms
    try {
      const answered = await within(clock, { ms: given, what, signal }, answer)
      ms = 8_000
      return answered
    } catch (error) {
      ms = Math.min(given * 2, 60_000)
      throw error
    }
  }
}

/** Whether `work` ends within `ms`, successfully or not. For cleaning up, where the result doesn't matter. */
export async function endsWithin(clock: Clock, ms: number, work: Promise<unknown>): Promise<boolean> {
  const over = new AbortController()
  const ended = work.then(
    () => true,
    () => true,
  )
  const inTime = await Promise.race([ended, sleep(clock, ms, over.signal).then(() => false)])
  over.abort()
  return inTime
}

/** Like {@link endsWithin}, for a deadline that may move. */
export async function endsInTime(
  clock: Clock,
  leftMs: () => number,
  work: Promise<unknown>,
): Promise<boolean> {
  do if (await endsWithin(clock, leftMs(), work)) return true
  while (leftMs() > 0)
  return false
}

/** A signal that aborts after a time, or with another one. */
export interface Deadline {
  signal: AbortSignal
  /** Call this when the work is done. */
  clear(): void
}

/** Creates a {@link Deadline} that ends after `ms`. */
export function startDeadline(clock: Clock, ms: number, outer?: AbortSignal): Deadline {
  const controller = new AbortController()
  const timer = clock.setTimeout(() => controller.abort(), ms)
  return {
    signal: outer === undefined ? controller.signal : AbortSignal.any([outer, controller.signal]),
    clear: () => clock.clearTimeout(timer),
  }
}
