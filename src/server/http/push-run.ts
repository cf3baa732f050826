import type { LiveRun } from '../../base/api/job.ts'
import type { OutputPage } from '../../base/api/output.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { AppOptions } from './context.ts'
import { serverSentEvents, sseMessage } from './server-sent-events.ts'
import type { RouteContext } from './route-context.ts'

/** The answer of `GET /v1/run`. */
export type RunAnswer = LiveRun & { output?: OutputPage | undefined }

/** A run that a page follows. */
export interface FollowedRun {
  id: number
  first: RunAnswer
  /** Undefined: the run is gone. */
  read(after: number): Promise<RunAnswer | undefined>
}

/** After a silence of this length, the next chunk comes with a wake. `append_entries.sql` has this number, too. */
const silenceMs = 250
/** No wake tells of a run's state and progress, so they are read in doubling intervals. */
const looks = { minMs: 500, runningMs: 2_000, queuedMs: 10_000 }

/**
 * Sends the answers that a page would poll for as server-sent events, until the run ends or waits. Undefined: the page has
 * to poll, because it follows no output, or this is a serverless function, or too many requests are open.
 */
export function pushRun(c: RouteContext, options: AppOptions, run: FollowedRun): Response | undefined {
  const { attach, ports } = options
  const isWanted = c.req.header('accept')?.includes('text/event-stream') && isActive(run.first)
  if (attach === undefined || !isWanted) return undefined

  async function* messages(signal: AbortSignal): AsyncGenerator<string, undefined, undefined> {
    if (signal.aborted) return
    const waker = attach!(`o${run.id}`)
    signal.addEventListener('abort', waker.close)
    let [silentMs, lookMs, shown] = [0, 0, '']
    for (let answer: RunAnswer | undefined = run.first; answer !== undefined;) {
      yield sseMessage({ data: JSON.stringify(answer) })
      if (!isActive(answer)) return
      const { output, ...state }: RunAnswer = answer
      const { parts, hasMore, pauseMs, next } = output!
      const text = JSON.stringify(state)
      if (parts.length > 0) silentMs = 0
      if (parts.length > 0 || text !== shown) lookMs = 0
      shown = text
      if (silentMs < silenceMs) {
        const ms = hasMore ? 0 : pauseMs + silentMs / 4
        silentMs += ms
        await sleep(ports.clock, ms, signal)
      } else {
        const maxMs = state.state === 'running' ? looks.runningMs : looks.queuedMs
        lookMs = Math.min(Math.max(lookMs * 2, looks.minMs), maxMs)
        if ((await waker.wait({ dueInMs: lookMs, signal })) === 'aborted') return
      }
      if (signal.aborted) return
      waker.forget()
      answer = await run.read(next)
    }
  }

  try {
    return serverSentEvents(options, c, (signal) => {
      const all = messages(signal)
      return { next: async () => (await all.next()).value ?? null }
    })
  } catch (error) {
    if (isMillraceError(error) && error.code === 'TOO_MANY_REQUESTS') return undefined
    throw error
  }
}

function isActive({ state, endedAt, output }: RunAnswer): boolean {
  return output !== undefined && endedAt === null && state !== 'waiting'
}
