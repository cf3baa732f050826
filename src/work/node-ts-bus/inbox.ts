import type { Db } from '../../postgres/db/port.ts'
import type { Ports, TimerHandle } from '../../base/ports/ports.ts'
import type { AttachWaker, Waker } from '../../base/ports/waker.ts'
import { startMessage } from '../queues/claim-messages.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { createLeaseKeeper, type InHand, type LeaseKeeper } from '../queues/work/lease-keeper.ts'
import { createReceiver, type Receiver } from '../queues/work/receiver.ts'
import type { Settler } from '../queues/work/settler.ts'
import { endsWithin } from '../../base/ports/deadline.ts'

/** Parameters of {@link Inbox}. */
export interface InboxParts {
  db: Db
  queue: string
  leaseMs: number
  maxHandlingMs: number
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  attach: AttachWaker
  settler: Settler
}

/** `stop` doesn't wait longer for a claim on a dead connection: its messages return when their leases end. */
const stopMs = 5000

/**
 * The receiving side: waits for messages, and extends the leases of those it returned, but none beyond the time that a
 * message may be handled.
 */
export class Inbox {
  readonly #parts: InboxParts
  readonly #keeper: LeaseKeeper
  readonly #limits = new Map<ClaimedMessage, TimerHandle>()
  /** Calls to make to the receiver before the next read. */
  readonly #owed: (() => void)[] = []
  #run: { receiver: Receiver; waker: Waker } | undefined
  #ending: Promise<unknown> = Promise.resolve()

  constructor(parts: InboxParts) {
    const { db, queue, ports } = parts
    const onLost = ({ message }: InHand): void => {
      this.#run?.receiver.drop(message)
      this.#forget(message)
      ports.log.warn({ queue, message: message.id }, 'Lost the lease of a message')
    }
    this.#parts = parts
    this.#keeper = createLeaseKeeper({ db, queue, ports, onLost })
  }

  /** Starts to receive. @param queueId the queue's number in the database */
  start(queueId: number): void {
    if (this.#run !== undefined) return
    const { db, queue, ports, leaseMs, attach } = this.#parts
    const waker = attach(`q${queueId}`)
    const receiver = createReceiver(db, queue, {
      ports,
      waker,
      // the receiver polls by itself if it has to
      pollMs: null,
      // a message that the bus isn't waiting for is better left to another process
      prefetch: 0,
      leaseMs,
      onClaimed: (messages, claimedAt) => this.#hold(messages, claimedAt),
      giveBack: (messages) => messages.forEach((message) => void this.#giveBack(receiver, message)),
    })
    this.#run = { receiver, waker }
  }

  /** Waits for a message; undefined once stopped. */
  async next(): Promise<ClaimedMessage | undefined> {
    for (const tell of this.#owed.splice(0)) tell()
    if (this.#run === undefined) return undefined
    const { receiver } = this.#run
    for (;;) {
      const message = await receiver.next()
      if (message === undefined || (await receiver.mayStart(message))) return message
      void this.#giveBack(receiver, message)
    }
  }

  /** Call it before settling a message: from then on, it is no error if the lease ends. */
  settling(message: ClaimedMessage): void {
    this.#keeper.settling(message)
  }

  /** Call it once the message is settled: its lease is no longer extended. */
  release(message: ClaimedMessage): void {
    this.#forget(message)
    this.#keeper.release(message)
  }

  /** Like the receiver's `settled`; `later`: with the next read. */
  settled(message: ClaimedMessage, isDone: boolean, when: 'now' | 'later'): void {
    const tell = (): void => void this.#run?.receiver.settled(message, isDone)
    if (when === 'now') tell()
    else this.#owed.push(tell)
  }

  /** Ends waiting reads, and returns messages that nobody received. It can be started again. */
  async stop(): Promise<void> {
    const { ports, settler } = this.#parts
    const run = this.#run
    const ended = run?.receiver
      .stop()
      .then(() => run.waker.close())
      .then(settler.flush)
    this.#run = undefined
    this.#ending = Promise.all([this.#ending, ended])
    await endsWithin(ports.clock, stopMs, this.#ending)
  }

  /** Stops extending leases. Call it after `stop`, once the last message is settled. */
  async close(): Promise<void> {
    await endsWithin(this.#parts.ports.clock, stopMs, this.#ending)
    for (const message of this.#limits.keys()) this.#forget(message)
    this.#keeper.close()
  }

  #hold(messages: readonly ClaimedMessage[], claimedAt: number): void {
    const { ports, maxHandlingMs } = this.#parts
    this.#keeper.hold(messages, claimedAt)
    for (const message of messages) {
      const limit = ports.clock.setTimeout(() => this.#giveUp(message), maxHandlingMs)
      this.#limits.set(message, limit)
    }
  }

  async #giveBack(receiver: Receiver, message: ClaimedMessage): Promise<void> {
    this.settling(message)
    await this.#parts.settler.settle(message, { outcome: 'return' })
    this.release(message)
    receiver.settled(message, false)
  }

  #giveUp(message: ClaimedMessage): void {
    const { db, queue, ports } = this.#parts
    const facts = { queue, message: message.id }
    this.release(message)
    // unlike a crash, a timeout is known to be this message's failure
    startMessage(db, message).catch((err: unknown) =>
      ports.log.warn({ ...facts, err }, 'Could not count the attempt of a message'),
    )
    ports.log.warn(facts, 'A message was not settled in time; it returns when its lease ends')
  }

  #forget(message: ClaimedMessage): void {
    const limit = this.#limits.get(message)
    if (limit !== undefined) this.#parts.ports.clock.clearTimeout(limit)
    this.#limits.delete(message)
    this.#run?.receiver.released(message)
  }
}
