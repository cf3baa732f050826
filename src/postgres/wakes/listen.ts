import type { DirectConnection } from '../db/port.ts'
import { readOnlyState, translateError } from '../db/translate-error.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { quotedName } from '../db/sql-text.ts'
import { openConnection, type Connect } from './open-connection.ts'
import { createSelfTest, type SelfTest } from './self-test.ts'
import { answerMs, createSession, type Session, type SessionOptions } from './session.ts'
import { within } from '../../base/ports/deadline.ts'

/** The options of {@link createListening}. */
export interface ListenSteps extends Omit<SessionOptions, 'signal'> {
  connect: Connect
  clock: Clock
  /** The internal channel. */
  channel: string
  /** Sends the self-test's notification the way that writes go. Default: on a direct connection. */
  notify?: ((channel: string, payload: string) => Promise<unknown>) | undefined
  /** Called with a session that can listen to user channels; undefined when it has ended. */
  onSession: (session: Session | undefined) => void
  /** Runs after the self-test. It must not reject. */
  checkRelay: (query: DirectConnection['query']) => Promise<void>
  /** The self-test has passed, so the session is no pooler's. It must not reject. */
  onProven?: ((query: DirectConnection['query']) => Promise<void>) | undefined
  /** All channels are being listened to, and the self-test has passed. */
  onListening: () => void
  /** Called when the connection is lost, with how long it lasted. */
  onStood: (ms: number) => void
}

/** The options for a single connection. */
type Steps = ListenSteps & Pick<SessionOptions, 'signal'>

/**
 * Returns a function that opens one connection and listens until the connection is lost or the signal aborts. It
 * resolves with the reason and never rejects. LISTEN_UNSUPPORTED means that another attempt would end the same way.
 */
export function createListening(given: ListenSteps): (signal: AbortSignal) => Promise<MillraceError> {
  let proven = false
  return async (signal) => {
    const steps: Steps = { ...given, signal }
    try {
      const connection = await openConnection(steps.connect, steps.clock, steps.signal)
      const selfTest = createSelfTest(steps.clock)
      const session = createSession(connection, { ...steps, onNotification: watched(steps, selfTest) })
      try {
        await prepare(steps, connection, { session, selfTest, proven })
        proven = true
        return await stand(steps, session)
      } finally {
        steps.onSession(undefined)
        await session.close()
      }
    } catch (error) {
      return translateError(error)
    }
  }
}

function watched(steps: Steps, selfTest: SelfTest): SessionOptions['onNotification'] {
  return (channel, payload) => {
    if (channel === steps.channel) selfTest.seen(payload)
    steps.onNotification(channel, payload)
  }
}

async function prepare(
  steps: Steps,
  connection: DirectConnection,
  given: { session: Session; selfTest: SelfTest; proven: boolean },
): Promise<void> {
  const { session, selfTest, proven } = given
  await listenInternally(steps, connection, session)
  await session.reconcile()
  const own = (nonce: string): Promise<unknown> =>
    session.run('the self-test', () => sendOn(connection, steps.channel, nonce))
  const outside = (nonce: string): Promise<unknown> => sendFromOutside(steps, nonce)
  const query: DirectConnection['query'] = (...statement) =>
    session.run('a statement', () => connection.query(...statement))
  // A pooler passes notifications on while a statement runs. So nobody gets the session before a pooler is ruled out.
  await selfTest.run(session, proven && steps.notify === undefined ? own : outside)
  steps.onSession(session)
  await steps.checkRelay(query)
  await steps.onProven?.(query)
  // For listeners that were added during the self-test.
  await session.reconcile()
}

/**
 * Listens to the internal channel first and separately. If that fails, the server rejects every LISTEN, as a
 * standby does, and the cause isn't an invalid channel.
 */
async function listenInternally(steps: Steps, connection: DirectConnection, session: Session): Promise<void> {
  try {
    await session.run('LISTEN', () => connection.execute(`LISTEN ${quotedName(steps.channel)}`))
  } catch (error) {
    const known = translateError(error)
    // a standby rejects LISTEN until it is promoted
    const refused = !known.retryable || known.details.sqlState === readOnlyState
    if (!refused || known.code === 'ABORTED') throw known
    throw new MillraceError('LISTEN_UNSUPPORTED', `the database rejects LISTEN: ${known.message}`, {
      cause: known,
    })
  }
}

async function sendOn(connection: DirectConnection, channel: string, nonce: string): Promise<void> {
  await connection.query('select pg_catalog.pg_notify($1::text, $2::text)', [channel, nonce])
}

/**
 * Sends the test notification from a second session, until one has arrived. Behind a pooler in transaction mode, a
 * session gets its own notifications with the answer to its statement, but never those of others.
 */
async function sendFromOutside(steps: Steps, nonce: string): Promise<void> {
  const bounds = { ms: answerMs, what: 'the self-test', signal: steps.signal }
  if (steps.notify !== undefined)
    return void (await within(steps.clock, bounds, steps.notify(steps.channel, nonce)))
  const outside = await openConnection(steps.connect, steps.clock, steps.signal)
  try {
    await within(steps.clock, bounds, sendOn(outside, steps.channel, nonce))
  } finally {
    await outside.close()
  }
}

async function stand(steps: Steps, session: Session): Promise<MillraceError> {
  steps.onListening()
  const since = steps.clock.now()
  const reason = await session.lost
  steps.onStood(steps.clock.now() - since)
  return reason === undefined
    ? new MillraceError('DATABASE_UNAVAILABLE', 'the listening connection ended')
    : translateError(reason)
}
