import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { cutSocket, dropTimeLimits, poolOfOne } from '../client-internals.ts'
import { watchOf } from '../pool-watch.ts'
import type { DirectConnection } from '../port.ts'
import { translated } from '../run.ts'
import { translateError } from '../translate-error.ts'
import { endsWithin } from '../../../base/ports/deadline.ts'
import { createTurns } from '../../../base/ports/in-turn.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { statementMs } from './pool.ts'
import { watchSession } from './watch-session.ts'

/** What the clients of `pg` and Neon have in common. */
export interface SessionClient {
  connect(): Promise<unknown>
  query(text: string, values?: unknown[]): Promise<unknown>
  end(): Promise<void>
  on(event: 'error', listener: (error: Error) => void): unknown
  on(event: 'end', listener: () => void): unknown
  on(event: 'notification', listener: (message: { channel: string; payload?: string }) => void): unknown
}

/** How to open a {@link DirectConnection}. */
export interface SessionOptions {
  client: SessionClient
  /** What the client was created with. */
  config: object
  signal?: AbortSignal
  /** Called when the session is open. Returns a function that is called when it has ended. */
  watch?: () => () => void
  /** The pool for the same database. What the session learns of its server also holds for those connections. */
  pool: object
}

/** A dead peer never answers when the session is closed. */
const farewellMs = 2000

/**
 * Connects a client, and wraps it as a {@link DirectConnection}.
 *
 * @throws DATABASE_UNAVAILABLE, ABORTED
 */
export async function openSession(options: SessionOptions): Promise<DirectConnection> {
  const { client } = options
  // they are meant for the app's queries, not for migrations or the checks below
  dropTimeLimits(client)
  const ending = trackEnd(client)
  const startChecks = watchSession(client, () => watchOf(options.pool)?.doubt())
  await connect(options)
  if (options.watch !== undefined) ending.onEnd(options.watch())
  // pg queues statements itself, but warns that it will stop doing so
  const inTurn = createTurns()
  const own = poolOfOne(client, options.config)
  const answerTo = (text: string, values?: unknown[]): Promise<unknown> =>
    translated(inTurn(() => watchIfLate(own, client.query(text, values))))
  return {
    async query(text, parameters = []) {
      const result = await answerTo(text, parameters)
      return (result as { rows: Record<string, unknown>[] }).rows
    },
    async execute(script) {
      await answerTo(script)
    },
    onNotification(listener) {
      startChecks()
      // the readers that this session wakes must not read from the old primary
      watchOf(options.pool)?.renew()
      client.on('notification', (message) => listener(message.channel, message.payload ?? ''))
    },
    onClose: ending.onEnd,
    async close() {
      // after a lost session, Neon's `end` never resolves
      if (!ending.ended()) await endsWithin(systemClock, farewellMs, client.end())
      cutSocket(client)
    },
  }
}

/** A migration may take hours, so a late statement only fails if the primary isn't running it. */
function watchIfLate<T>(pool: object, answer: Promise<T>): Promise<T> {
  let end: (() => void) | undefined
  const timer = setTimeout(() => (end = watchOf(pool)?.use()), statementMs)
  return answer.finally(() => {
    clearTimeout(timer)
    end?.()
  })
}

async function connect({ client, signal }: SessionOptions): Promise<void> {
  const aborted = (): MillraceError =>
    new MillraceError('ABORTED', 'the caller aborted the connection', { cause: signal?.reason })
  if (signal?.aborted) throw aborted()
  let onAbort!: () => void
  const abort = new Promise<never>((_, reject) => (onAbort = () => reject(aborted())))
  signal?.addEventListener('abort', onAbort, { once: true })
  try {
    await Promise.race([client.connect(), abort])
  } catch (error) {
    cutSocket(client)
    throw translateError(error)
  } finally {
    signal?.removeEventListener('abort', onAbort)
  }
}

/** Remembers how the session ended, for listeners that are added before or after that. */
function trackEnd(client: SessionClient) {
  let ended = false
  let lastError: Error | undefined
  const listeners: ((error?: Error) => void)[] = []
  // without a listener, an error event would end the process
  client.on('error', (error) => {
    lastError ??= error
  })
  client.on('end', () => {
    if (ended) return
    ended = true
    for (const listener of listeners.splice(0)) listener(lastError)
  })
  return {
    ended: () => ended,
    onEnd(listener: (error?: Error) => void): void {
      if (ended) queueMicrotask(() => listener(lastError))
      else listeners.push(listener)
    },
  }
}
