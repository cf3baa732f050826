import type { DirectConnection } from '../db/port.ts'
import { translateError } from '../db/translate-error.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { createTurns } from '../../base/ports/in-turn.ts'
import { quotedName } from '../db/sql-text.ts'
import { createDeferred } from './deferred.ts'
import { within } from '../../base/ports/deadline.ts'

/** If a LISTEN or a heartbeat takes longer than this, the connection counts as lost. */
export const answerMs = 10_000

/** What a {@link Session} needs. */
export interface SessionOptions {
  clock: Clock
  /** The channels that are needed now. Called for each `reconcile`. */
  wanted: () => string[]
  onNotification: (channel: string, payload: string) => void
  /** All needed channels are being listened to. */
  onStanding: () => void
  /** The database rejects a channel, although the connection works. The channel must not be requested again. */
  onRefused: (channel: string, error: unknown) => void
  /** Aborting it ends the session. */
  signal: AbortSignal
}

/** A connection that listens to the needed channels until it is lost. */
export interface Session {
  /**
   * Runs LISTEN and UNLISTEN until it listens to exactly the needed channels. If that fails, the session is lost.
   */
  reconcile(): Promise<void>
  /** Runs a statement after the previous ones. If there is no answer, the session is lost. */
  run<T>(what: string, statement: () => Promise<T>): Promise<T>
  /** Checks that the server still answers. If it doesn't, the session is lost. */
  ping(): Promise<unknown>
  /** Resolves with the reason when the session has ended. Never rejects. */
  readonly lost: Promise<Error | undefined>
  close(): Promise<void>
}

export function createSession(connection: DirectConnection, options: SessionOptions): Session {
  const lost = createDeferred<Error | undefined>()
  const gone = new AbortController()
  const lose = (error?: Error): void => {
    gone.abort()
    lost.resolve(error)
  }
  const end = (): void => lose()
  options.signal.addEventListener('abort', end)
  if (options.signal.aborted) end()
  // Before the first statement, because a notification can arrive with its answer.
  connection.onNotification(options.onNotification)
  connection.onClose(lose)

  const run = createQueue(options.clock, gone.signal, lose)
  return {
    reconcile: createReconciler({ connection, options, standing: new Set(), run, lose }),
    run,
    ping: () => run('the heartbeat', () => connection.query('select 1')),
    lost: lost.promise,
    async close() {
      options.signal.removeEventListener('abort', end)
      lose()
      await connection.close()
    },
  }
}

/** Runs statements one after the other, each with a time limit. If one gets no answer, the session is lost. */
function createQueue(clock: Clock, signal: AbortSignal, lose: (error: Error) => void): Session['run'] {
  const inTurn = createTurns()
  return (what, statement) =>
    inTurn(() => within(clock, { ms: answerMs, what, signal }, statement())).catch((error: unknown) => {
      const known = translateError(error)
      if (known.code === 'DATABASE_UNAVAILABLE') lose(known)
      throw known
    })
}

interface Reconciling {
  connection: DirectConnection
  options: SessionOptions
  standing: Set<string>
  run: Session['run']
  lose: (error: Error) => void
}

/**
 * Only one pass runs at a time. A call during a pass joins it, and the pass includes what has changed in the
 * meantime.
 */
function createReconciler(given: Reconciling): () => Promise<void> {
  let running: Promise<void> | undefined
  const pass = async (): Promise<void> => {
    try {
      let steps = difference(given)
      while (steps.length > 0) {
        await apply(given, steps)
        steps = difference(given)
      }
      given.options.onStanding()
    } catch (error) {
      given.lose(translateError(error))
      throw error
    } finally {
      running = undefined
    }
  }
  // Starts a moment later, so that a pass with nothing to do doesn't end before `running` is set.
  return () => (running ??= Promise.resolve().then(pass))
}

interface Step {
  channel: string
  verb: 'LISTEN' | 'UNLISTEN'
}

function difference({ options, standing }: Reconciling): Step[] {
  const wanted = new Set(options.wanted())
  const added = [...wanted].filter((channel) => !standing.has(channel))
  const removed = [...standing].filter((channel) => !wanted.has(channel))
  return [
    ...added.map((channel): Step => ({ channel, verb: 'LISTEN' })),
    ...removed.map((channel): Step => ({ channel, verb: 'UNLISTEN' })),
  ]
}

/**
 * Runs all steps in one round trip. If the database rejects that, runs them one by one to find out which one is the
 * cause.
 */
async function apply(given: Reconciling, steps: Step[]): Promise<void> {
  const script = steps.map(({ verb, channel }) => `${verb} ${quotedName(channel)}`).join('; ')
  try {
    await given.run('LISTEN', () => given.connection.execute(script))
  } catch (error) {
    const known = translateError(error)
    if (known.retryable || known.code === 'ABORTED') throw known
    const [first, ...rest] = steps
    if (first !== undefined && rest.length === 0) return refuse(given, first, known)
    for (const step of steps) await apply(given, [step])
    return
  }
  for (const { verb, channel } of steps) {
    if (verb === 'UNLISTEN') given.standing.delete(channel)
    else given.standing.add(channel)
  }
}

/** For example, if the database's encoding doesn't have the characters of the channel. */
function refuse({ options }: Reconciling, step: Step, error: unknown): void {
  if (step.verb === 'UNLISTEN') throw error
  options.onRefused(step.channel, error)
}
