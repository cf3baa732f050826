import type { LiveRun } from '../base/api/job.ts'
import type { OutputChunk, OutputPage } from '../base/api/output.ts'
import { applyOutput } from './apply-output.ts'
import type { AnyJob, ChunkOf, ProgressOf, ResultOf } from './job-types.ts'
import { ownProblem } from './own-problem.ts'
import { createRewind } from './rewind-output.ts'
import { createRunConnection, type RunConnection } from './run-connection.ts'
import { isHidden } from './visibility.ts'
import { ofFollowRun } from '../base/errors/known-options.ts'
import { assertLiveOptions } from './live-options.ts'

/** The options of {@link followRun}. */
export interface LiveRunOptions<Result = unknown, Progress = unknown, Chunk = unknown> {
  /** The address of Millrace, such as `/millrace`. If the page has another origin, MILLRACE_ALLOWED_ORIGINS must list it. */
  url: string
  /** From `job.token(id)` on your server. A function is called again when its token has expired. */
  token: string | (() => Promise<string>)
  /** Called with the first state and with each change. Changes in quick succession may arrive as one. */
  onChange?: (run: LiveRun<Result, Progress>) => void
  /** Called with all chunks that count, in a new array, whenever they change. A page can simply show them. */
  onOutput?: (chunks: Chunk[]) => void
  /** Called with each value that the run has emitted, in order and from the start. Use it together with `onRestart`. */
  onChunk?: (chunk: Chunk) => void
  /** A step (null: the handler) has started again, which withdraws chunks that `onChunk` has got. `chunks` are left. */
  onRestart?: (restart: { step: string | null; chunks: Chunk[] }) => void
  /**
   * Called if following has to stop: Millrace says that the run is gone, or refuses the token. Also if something else has refused
   * for 10 seconds, or `token` has given no token. Then it keeps trying, and `onChange` follows if that helps. Default: `reportError`.
   */
  onError?: (error: Error) => void
  /** @internal The page shows output already. So the first call of `onOutput` has all that is stored, even if that is nothing. */
  isResumed?: boolean
}

/** Stops following a run, and aborts the request that is under way. */
export interface StopFollowing {
  (): void
  /**
   * Asks for the run at once, and more often for a while. Call it after a change, such as a signal. It also works after
   * an error or the run's end, so that a page can follow a retry.
   */
  refresh(): void
}

type Answer = LiveRun & { output?: OutputPage }

const usualPauseMs = 500
const pauseAfterRefreshMs = 200
const timeoutMs = 30_000
const lastingMs = 10_000
const noToken = "`token` gave something other than a run's token"

/**
 * Follows a run in a web page until it ends, or until the function that it returns is called. It polls, so that no
 * serverless function stays open: twice a second after a change, slowing to every 2 seconds while the run is working, and
 * to every 10 while it waits or the server is down. It polls faster while chunks come, unless the server is a
 * started app, which sends the output over one connection. A hidden tab sends nothing.
 *
 * While chunks come, it pauses for 200 ms between polls, or 50 ms with a started app. After a silence, the first
 * chunk can take 2 seconds. A started app or `millrace serve` answers `GET /v1/run?after=` with server-sent events
 * instead, until the run ends or waits, and sends such a chunk at once. A page follows two runs in this way, and
 * polls further ones. It also polls if the first event takes over 3 seconds, as behind a proxy that buffers.
 *
 * A worker stores chunks every 30 ms, with one statement for up to 200 runs. A long-running process pushes them to
 * pages. Serverless functions are polled:
 *
 * | the run | delay | statements per instance |
 * | --- | --- | --- |
 * | emits | up to 0.3 s | at most 10 a second, for 5,000 requests |
 * | works | up to 2.5 s | at most 2 a second, for 1,000 requests |
 * | waits | up to 10.5 s | the same |
 *
 * @example
 * useEffect(() => followRun<typeof answer>({ url: '/millrace', token, onChange: setRun, onOutput: setChunks }), [token])
 */
export function followRun<Job extends AnyJob>(
  options: LiveRunOptions<ResultOf<Job>, ProgressOf<Job>, ChunkOf<Job>>,
): StopFollowing
/** The same with types of your own. */
export function followRun<Result = unknown, Progress = unknown, Chunk = unknown>(
  options: LiveRunOptions<Result, Progress, Chunk>,
): StopFollowing
export function followRun(options: LiveRunOptions): StopFollowing {
  assertLiveOptions(ofFollowRun, options)
  const { onChange, onChunk, onRestart, onOutput, onError = (error) => reportError(error) } = options
  const connection = createRunConnection(options.url)
  const read = createReader(options, connection, (error) => {
    last = ''
    call(onError, error)
  })
  const rewind = createRewind(0)
  const chunks: OutputChunk[] = []
  const values = (): unknown[] => chunks.map(({ value }) => value)
  let after = (onChunk ?? onRestart ?? onOutput) && 0
  let timer: ReturnType<typeof setTimeout> | undefined
  /** Only the answer to this request counts. */
  let request: AbortController | undefined
  let stopped = false
  let isCatchingUp = options.isResumed
  let pauseMs = usualPauseMs
  let last = ''
  let lastState: LiveRun['state'] | undefined

  async function poll(): Promise<void> {
    if (isHidden()) {
      interrupt()
      return again(usualPauseMs)
    }
    const own = (request = new AbortController())
    // an abort alone wouldn't end the wait for a token
    timer = setTimeout(retry, timeoutMs)
    const answer = await read(after, own.signal).catch(() => undefined)
    if (own !== request) return
    clearTimeout(timer)
    if (answer instanceof Error) return onError(answer)
    if (answer === undefined) return retry()
    answer.output &&= rewind(answer.output)
    const { output, ...run } = answer
    if (output !== undefined) show(output)
    if (own !== request) return
    // the end comes after the last chunk
    if (output?.hasMore && run.endedAt !== null) return again(0)
    const text = JSON.stringify(run)
    const isNew = text !== last
    if (run.endedAt === null) again(pauseAfter(answer, isNew))
    last = text
    lastState = run.state
    if (isNew) call(onChange, run)
  }

  function pauseAfter({ state, output }: Answer, isNew: boolean): number {
    if (output?.hasMore || connection.isOpen()) return 0
    // the first chunk often comes soon after the start
    if (output && (output.parts.length > 0 || (state !== 'waiting' && state !== lastState)))
      return output.pauseMs
    const slowerMs = Math.max(pauseMs * 1.25, output?.pauseMs ?? 0)
    return Math.min(slowerMs, isNew ? usualPauseMs : state === 'running' ? 2_000 : 10_000)
  }

  function show({ parts, next, hasMore }: OutputPage): void {
    let hasChanged = false
    for (const part of parts) {
      if (!applyOutput(chunks, part)) continue
      hasChanged = true
      if (part.type === 'chunk') call(onChunk, part.value)
      else call(onRestart, { step: part.step, chunks: values() })
    }
    after = next
    if ((isCatchingUp ? !hasMore : hasChanged) && onOutput) call(onOutput, values())
    isCatchingUp &&= hasMore
  }

  /** An error in the page's code costs no chunk. */
  function call<Value>(callback: ((value: Value) => void) | undefined, value: Value): void {
    try {
      if (!stopped) callback?.(value)
    } catch (error) {
      void Promise.reject(error)
    }
  }

  function again(ms: number): void {
    pauseMs = ms
    timer = setTimeout(poll, ms)
  }

  function retry(): void {
    interrupt()
    again(Math.min(Math.max(pauseMs * 1.25, usualPauseMs), 10_000))
  }

  function interrupt(): void {
    clearTimeout(timer)
    request?.abort()
    request = undefined
  }

  function stop(): void {
    stopped = true
    interrupt()
  }

  function refresh(): void {
    if (stopped) return
    // an answer that is under way may be from before the change
    interrupt()
    again(0)
    pauseMs = pauseAfterRefreshMs
  }

  void poll()
  return Object.assign(stop, { refresh })
}

/**
 * The reader returns an error if asking again won't help, and undefined if it may.
 *
 * @param onLasting a wrong address or a user who is logged out looks like a deploy, except that it lasts
 */
function createReader(
  { url, token }: Pick<LiveRunOptions, 'url' | 'token'>,
  connection: RunConnection,
  onLasting: (error: Error) => void,
): (after: number | undefined, signal: AbortSignal) => Promise<Answer | Error | undefined> {
  let known: string | undefined
  let isFirst = true
  let reportAt: number | undefined
  function goOn(problem: string): undefined {
    const now = performance.now()
    if (now < (reportAt ??= now + lastingMs)) return
    reportAt = Infinity
    onLasting(cannotFollow(problem))
  }
  /** A function may have fetched a proxy's page. */
  const notAToken = (): Error | undefined =>
    typeof token === 'function' ? goOn(noToken) : cannotFollow(noToken)
  return async (after, signal) => {
    const isNew = known === undefined
    const given = known ?? String(typeof token === 'function' ? await token() : token)
    // an error page doesn't fit into a header
    if (!/^[\w.-]+\s*$/.test(given)) return notAToken()
    known = given
    const { ok, status, text } = await connection.get(after, given, signal)
    const answer = ok && text.startsWith('{') ? (JSON.parse(text) as Answer) : undefined
    if (answer?.state !== undefined) {
      isFirst = false
      reportAt = undefined
      if (!signal.aborted) connection.note(answer)
      return answer
    }
    // also a proxy's, which may have replaced Millrace's
    if (status === 401 || status === 403) known = undefined
    // many servers answer any address with the app's page. Later, it is more likely the login of a network
    const mayLast = ok ? isFirst : [401, 403, 404].includes(status)
    if (!ownProblem(text))
      return mayLast ? goOn(`something other than Millrace answers at ${url}`) : undefined
    if (status === 404) return cannotFollow(`it wasn't found at ${url}`)
    if (status !== 403 && (status !== 401 || !isNew)) return undefined
    if (given.startsWith('mr_run_')) return cannotFollow('the token was refused')
    return given.startsWith('mr_') ? cannotFollow(noToken) : notAToken()
  }
}

function cannotFollow(reason: string): Error {
  return new Error(`can't follow the run: ${reason}`)
}
