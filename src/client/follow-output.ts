import type { OutputPage, OutputPart } from '../base/api/output.ts'
import { isMillraceError } from '../base/errors/millrace-error.ts'
import type { Clock } from '../base/ports/ports.ts'
import { sleep } from '../base/ports/sleep.ts'
import { createRewind } from './rewind-output.ts'
import { isHidden } from './visibility.ts'

/** Where to read the output of a run. */
export interface OutputOptions {
  /** The `position` of the last part that you have. 0 is the start. Default: 0. */
  after?: number
  /** Ends the iteration. */
  signal?: AbortSignal
}

const longestPauseMs = 2_000
const pauseAfterErrorMs = 500

/**
 * Yields the parts of a run's output until the run has ended, or the signal aborts. It outlasts outages, and slows down
 * while nothing comes.
 *
 * @throws errors of reading that trying again can't solve
 */
export async function* followOutput<Value>(
  read: (after: number) => Promise<OutputPage<Value>>,
  clock: Clock,
  { after = 0, signal }: OutputOptions,
): AsyncGenerator<OutputPart<Value>, void, undefined> {
  const isStopped = (): boolean => signal?.aborted === true
  const overcome = (error: unknown): undefined => {
    if (!isStopped() && !(isMillraceError(error) && error.retryable)) throw error
  }
  const rewind = createRewind<Value>(after)
  for (let pauseMs = 0; !isStopped();) {
    const page = isHidden() ? undefined : await read(after).then(rewind, overcome)
    for (const part of page?.parts ?? []) {
      if (isStopped()) return
      yield part
    }
    if (page?.ended) return
    const slowerMs = page?.parts.length ? 0 : Math.min(pauseMs * 1.25, longestPauseMs)
    pauseMs = Math.max(slowerMs, page?.pauseMs ?? pauseAfterErrorMs)
    after = page?.next ?? after
    if (!page?.hasMore) await sleep(clock, pauseMs, signal)
  }
}
