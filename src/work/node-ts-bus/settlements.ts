import type { Db } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { ackMessages, retryMessages } from '../queues/settle-messages.ts'
import type { Settler } from '../queues/work/settler.ts'
import { buryMessage, describeFailure } from './failure.ts'
import type { Inbox } from './inbox.ts'
import type { TransactionScope, TransactionScopes } from './node-transaction-scope.ts'

/** How the bus settles a message. */
export type BusSettlement =
  | { kind: 'ack' }
  | { kind: 'retry'; delayMs?: number }
  | { kind: 'fail'; reason?: string }

/** Settles received messages: in the transaction of the current scope, or at once if there is none. */
export interface Settlements {
  /**
   * Settles a message with the lease it was received with. If this transport has already settled it, nothing
   * happens. If the lease is lost, nothing is settled (Q1). That logs a warning, or throws in a transaction,
   * because the work done there must not be committed.
   *
   * @throws LEASE_LOST in a transaction
   */
  settle(message: ClaimedMessage, how: BusSettlement): Promise<void>
  /** Remembers an error from handling a message, to store it with the retry or the dead letter. */
  note(message: ClaimedMessage, error: unknown): void
}

interface Parts {
  db: Db
  queue: string
  maxAttempts: number
  ports: Pick<Ports, 'clock' | 'log'>
  scopes: TransactionScopes
  inbox: Inbox
  settler: Settler
}

/** What is known about a received message. */
interface HandedOut {
  /** The transaction it was settled in, whose outcome is unknown here, or `direct`. */
  settledIn: TransactionScope | 'direct' | undefined
  /** The message was failed, even if that transaction has been rolled back. */
  failed: { reason?: string } | undefined
  error: unknown
}

export function createSettlements(parts: Parts): Settlements {
  const known = new WeakMap<ClaimedMessage, HandedOut>()
  const stateOf = (message: ClaimedMessage): HandedOut => {
    let state = known.get(message)
    if (state === undefined) known.set(message, (state = newState()))
    return state
  }
  return {
    settle: (message, how) => settleOnce(parts, message, stateOf(message), how),
    note(message, error) {
      stateOf(message).error = error
    },
  }
}

function newState(): HandedOut {
  return { settledIn: undefined, failed: undefined, error: undefined }
}

async function settleOnce(
  parts: Parts,
  message: ClaimedMessage,
  state: HandedOut,
  how: BusSettlement,
): Promise<void> {
  const scope = parts.scopes.current()
  const before = state.settledIn
  if (before === 'direct' || (before !== undefined && before === scope)) return
  // before the statement, because two handlers may fail one message at the same time
  state.settledIn = scope ?? 'direct'
  parts.inbox.settling(message)
  try {
    const wanted = whatToDo(parts, message, state, how)
    const held = await run(parts, message, wanted, scope)
    if (!held) refuse(parts, message, scope, before)
    else parts.inbox.settled(message, wanted.kind !== 'retry', scope === undefined ? 'now' : 'later')
  } catch (error) {
    state.settledIn = before
    throw error
  } finally {
    parts.inbox.release(message)
  }
}

/** A message that was failed, or has no attempts left, doesn't return, whatever the bus asks for. */
function whatToDo(
  { maxAttempts }: Parts,
  message: ClaimedMessage,
  state: HandedOut,
  how: BusSettlement,
): BusSettlement & { reason?: string } {
  if (how.kind === 'ack') return how
  const cause = state.error === undefined ? undefined : describeFailure(state.error)
  if (how.kind === 'fail') state.failed = { reason: how.reason ?? cause ?? 'its handler gave it up' }
  if (state.failed !== undefined) return { kind: 'fail', reason: state.failed.reason }
  const limit = Math.min(maxAttempts, message.maxAttempts)
  if (message.attempt < limit) return { ...how, reason: cause }
  return { kind: 'fail', reason: cause ?? `attempt ${message.attempt} of ${limit} failed` }
}

/** Returns whether the lease was still valid. */
async function run(
  parts: Parts,
  message: ClaimedMessage,
  how: BusSettlement & { reason?: string },
  scope: TransactionScope | undefined,
): Promise<boolean> {
  const { db, queue, settler } = parts
  if (how.kind === 'fail') {
    const burial = { reason: how.reason ?? '', now: parts.ports.clock.date(), tx: scope?.tx }
    const bury = (): Promise<boolean> => buryMessage(db, queue, message, burial)
    return scope === undefined ? bury() : scope.inTurn(bury)
  }
  const retry = { id: message.id, lease: message.lease, ...delayAndError(how) }
  if (scope !== undefined) {
    return scope.inTurn(async () =>
      how.kind === 'ack'
        ? (await ackMessages(db, queue, [message], { tx: scope.tx }))[0] === true
        : (await retryMessages(db, queue, [retry], { tx: scope.tx }))[0] !== 'lost',
    )
  }
  // unknown: the settler has logged why, and the lease will expire
  return (await settler.settle(message, { outcome: how.kind, ...delayAndError(how) })) !== false
}

function delayAndError(how: { delayMs?: number; reason?: string }): { delayMs?: number; error?: string } {
  return { delayMs: how.delayMs, error: how.reason }
}

/** @param before where it was settled before: that transaction may have been committed */
function refuse(
  { queue, ports }: Parts,
  message: ClaimedMessage,
  scope: TransactionScope | undefined,
  before: HandedOut['settledIn'],
): void {
  if (scope !== undefined) {
    throw new MillraceError('LEASE_LOST', `the lease of message ${message.id} was lost`, {
      details: { queue, message: message.id },
    })
  }
  if (before !== undefined) return
  ports.log.warn({ queue, message: message.id }, 'Lost the lease of a message, so nothing was settled')
}
