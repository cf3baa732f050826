'use client'
// The entry point of `millrace/react`.
import type { AnyJob, ChunkOf, ProgressOf, ResultOf } from '../client/job-types.ts'
import { followRun, followStream, type LiveEvent, type LiveOptions, type LiveRun } from '../client/live.ts'
import { useFollowing, type LiveToken } from './use-following.ts'
import { ofUseStream, ofUseRun } from '../base/errors/known-options.ts'
import { assertArguments } from '../base/errors/unknown-options.ts'

/** The options of {@link useRun}. */
interface UseRunOptions {
  /** The address of Millrace, such as `/millrace`. If the page has another origin, MILLRACE_ALLOWED_ORIGINS must list it. */
  url: string
  /** From `job.token(id)` on your server. */
  token: LiveToken
}

/** What {@link useRun} returns. */
interface FollowedRun<Result, Progress, Chunk> {
  /** Undefined until the first answer, and on the server. */
  run: LiveRun<Result, Progress> | undefined
  /** What the run has emitted, without the chunks that a restart of their step has withdrawn. */
  output: readonly Chunk[]
  /** Why it can't follow: see `onError` of `followRun`. A run that fails has the state `failed` instead. */
  error: Error | undefined
  /** Asks for the run at once, also after an error or its end. Call it after a signal, a cancellation or a retry. */
  refresh: () => void
}

const noRun: Omit<FollowedRun<unknown, unknown, unknown>, 'refresh'> = {
  run: undefined,
  output: [],
  error: undefined,
}

/**
 * Follows a run and its output until it ends or the component unmounts. It polls as `followRun` does, and outlasts outages.
 *
 * @example
 * const { run, output, error, refresh } = useRun<typeof answer>({ url: '/millrace', token })
 */
export function useRun<Job extends AnyJob>(
  options: UseRunOptions,
): FollowedRun<ResultOf<Job>, ProgressOf<Job>, ChunkOf<Job>>
/** The same with types of your own. */
export function useRun<Result = unknown, Progress = unknown, Chunk = unknown>(
  options: UseRunOptions,
): FollowedRun<Result, Progress, Chunk>
export function useRun(options: UseRunOptions): FollowedRun<unknown, unknown, unknown> {
  assertArguments(ofUseRun, [options])
  const { url, token } = options
  const [state, refresh] = useFollowing(token, [url], noRun, (source) => {
    const stop = followRun({
      url,
      token: source.token,
      isResumed: source.state.output.length > 0,
      onOutput: (output) => source.update({ output }),
      onChange: (run) => source.update({ run, error: undefined }),
      onError: (error) => source.update({ error }),
    })
    return {
      stop,
      refresh() {
        if (source.state.error) source.update({ error: undefined })
        stop.refresh()
      },
    }
  })
  return { ...state, refresh }
}

/** The options of {@link useStream}. */
interface UseStreamOptions extends Pick<LiveOptions, 'url' | 'stream' | 'after' | 'types' | 'whileHidden'> {
  /** From `stream.token()` on your server. Replace a string before it expires: otherwise events wait until you do. */
  token: LiveToken
}

/** The events of what `app.stream` returns, by their `type`. Any other type stands for the events' data. */
type LiveEventOf<Stream> = Stream extends { read(...given: never[]): Promise<{ events: (infer Event)[] }> }
  ? Event extends { type: infer Type; data: infer Data }
    ? LiveEvent<Data> & { type: Type }
    : never
  : LiveEvent<Stream>

/** `start` is the offset at which following has begun, which only the server knows if there is no `after`. */
const noEvents: { events: readonly LiveEvent[]; start?: number } = { events: [] }

/**
 * Follows a stream until the component unmounts, as `followStream` does. `events` has all that have come, the oldest first. It
 * starts over if `url`, `stream`, `after`, `types` or `whileHidden` gets another value.
 *
 * @example
 * const { events } = useStream<typeof orders>({ url: '/millrace', stream: 'orders', token })
 */
export function useStream<Stream = unknown>(
  options: UseStreamOptions,
): { events: readonly LiveEventOf<Stream>[] }
export function useStream(options: UseStreamOptions): { events: readonly unknown[] } {
  assertArguments(ofUseStream, [options])
  const { url, stream, token, after, types, whileHidden } = options
  const [state] = useFollowing(token, [url, stream, after, types, whileHidden], noEvents, (source) => {
    let isConnected = false
    const follow = (): (() => void) =>
      followStream({
        ...options,
        token: source.token,
        after: source.state.events.at(-1)?.offset ?? source.state.start ?? after,
        onConnected: (connected) => (isConnected = connected),
        onPosition(start) {
          if (source.state.start === undefined) source.update({ start })
        },
        onEvent: (event) => source.update({ events: [...source.state.events, event] }),
      })
    let stop = follow()
    return {
      stop: () => stop(),
      // the pauses between attempts with an expired token grow to 30 seconds
      refresh() {
        if (isConnected) return
        stop()
        stop = follow()
      },
    }
  })
  return { events: state.events }
}
