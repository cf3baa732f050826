import type { Db, TxOption } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { ackMessages, retryMessages } from '../queues/settle-messages.ts'
import type { Settler } from '../queues/work/settler.ts'
import type { Settlement } from '../queues/work/outcome.ts'
import { buryMessage, describeFailure } from './failure.ts'
import type { Inbox } from './inbox.ts'
import type { TransactionScope, TransactionScopes } from './node-transaction-scope.ts'

/** How the bus settles a message. */
type BusSettlement =
  | { outcome: 'ack' }
  | { outcome: 'retry'; delayMs?: number }
  | { outcome: 'fail'; reason?: string }

/** What is saved for it. */
type Verdict = Extract<Settlement, { outcome: BusSettlement['outcome'] }>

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
  settledIn?: TransactionScope | 'direct' | undefined
  /** Why the message was failed, even if that transaction has been rolled back. */
  failedFor?: string
  error?: unknown
}

/** Settles received messages: in the transaction of the current scope, or at once if there is none. */
export class Settlements {
  readonly #parts: Parts
  readonly #known = new WeakMap<ClaimedMessage, HandedOut>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Settles a message with the lease it was received with. If this transport has already settled it, nothing
   * happens. If the lease is lost, nothing is settled (Q1). That logs a warning, or throws in a transaction,
   * because the work done there must not be committed.
   *
   * @throws LEASE_LOST in a transaction
   */
  async settle(message: ClaimedMessage, how: BusSettlement): Promise<void> {
    const { queue, ports, scopes, inbox } = this.#parts
    const state = this.#stateOf(message)
    const scope = scopes.current()
    const before = state.settledIn
    if (before === 'direct' || (before !== undefined && before === scope)) return
    // before the statement, because two handlers may fail one message at the same time
    state.settledIn = scope ?? 'direct'
    inbox.settling(message)
    try {
      const verdict = this.#judge(message, state, how)
      if (await scopes.join((options) => this.#save(message, verdict, options)))
        return inbox.settled(message, verdict.outcome !== 'retry', scope === undefined ? 'now' : 'later')
      const details = { queue, message: message.id }
      if (scope !== undefined)
        throw new MillraceError('LEASE_LOST', `the lease of message ${message.id} was lost`, { details })
      // otherwise, the transaction in which it was settled before may have been committed
      if (before === undefined) ports.log.warn(details, 'Lost the lease of a message, so nothing was settled')
    } catch (error) {
      state.settledIn = before
      throw error
    } finally {
      inbox.release(message)
    }
  }

  /** Remembers an error from handling a message, to store it with the retry or the dead letter. */
  note(message: ClaimedMessage, error: unknown): void {
    this.#stateOf(message).error = error
  }

  #stateOf(message: ClaimedMessage): HandedOut {
    return this.#known.get(message) ?? this.#known.set(message, {}).get(message)!
  }

  /** A message that was failed, or has no attempts left, doesn't return, whatever the bus asks for. */
  #judge(message: ClaimedMessage, state: HandedOut, how: BusSettlement): Verdict {
    if (how.outcome === 'ack') return how
    const cause = state.error === undefined ? undefined : describeFailure(state.error)
    if (how.outcome === 'fail') state.failedFor = how.reason ?? cause ?? 'its handler gave it up'
    if (how.outcome === 'fail' || state.failedFor !== undefined)
      return { outcome: 'fail', reason: state.failedFor! }
    const limit = Math.min(this.#parts.maxAttempts, message.maxAttempts)
    if (message.attempt < limit) return { ...how, error: cause }
    return { outcome: 'fail', reason: cause ?? `attempt ${message.attempt} of ${limit} failed` }
  }

  /** Returns whether the lease was still valid. */
  async #save(message: ClaimedMessage, verdict: Verdict, options: TxOption): Promise<boolean> {
    const { db, queue, ports, settler } = this.#parts
    if (verdict.outcome === 'fail')
      return buryMessage(db, queue, message, { ...options, reason: verdict.reason, now: ports.clock.date() })
    // unknown: the settler has logged why, and the lease will expire
    if (options.tx === undefined) return (await settler.settle(message, verdict)) !== false
    if (verdict.outcome === 'ack') return (await ackMessages(db, queue, [message], options))[0] === true
    const retry = { id: message.id, lease: message.lease, ...verdict }
    return (await retryMessages(db, queue, [retry], options))[0] !== 'lost'
  }
}
