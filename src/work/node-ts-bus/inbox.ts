import type { Db } from '../../postgres/db/port.ts'
import type { Ports, TimerHandle } from '../../base/ports/ports.ts'
import type { AttachWaker, Waker } from '../../base/ports/waker.ts'
import { startMessage } from '../queues/claim-messages.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { createLeaseKeeper, type InHand } from '../queues/work/lease-keeper.ts'
import { createReceiver, type Receiver } from '../queues/work/receiver.ts'
import type { Settler } from '../queues/work/settler.ts'
import { endsWithin } from '../../base/ports/deadline.ts'

/** Parameters of {@link createInbox}. */
export interface InboxParts {
  db: Db
  queue: string
  leaseMs: number
  maxHandlingMs: number
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  attach: AttachWaker
  settler: Settler
}

/** The receiving side: waits for messages, and keeps the leases of those it returned. */
export interface Inbox {
  /** Starts to receive. @param queueId the queue's number in the database */
  start(queueId: number): void
  /** Waits for a message; undefined once stopped. */
  next(): Promise<ClaimedMessage | undefined>
  /** Call it before settling a message: from then on, it is no error if the lease ends. */
  settling(message: ClaimedMessage): void
  /** Call it once the message is settled: its lease is no longer extended. */
  release(message: ClaimedMessage): void
  /** Like the receiver's `settled`; `later`: with the next read. */
  settled(message: ClaimedMessage, isDone: boolean, when: 'now' | 'later'): void
  /** Ends waiting reads, and returns messages that nobody received. It can be started again. */
  stop(): Promise<void>
  /** Stops extending leases. Call it after `stop`, once the last message is settled. */
  close(): Promise<void>
}

/** `stop` doesn't wait longer for a claim on a dead connection: its messages return when their leases end. */
const stopMs = 5000

interface Run {
  receiver: Receiver
  waker: Waker
}

export function createInbox(parts: InboxParts): Inbox {
  let run: Run | undefined
  const leases = createLeases(parts, () => run?.receiver)
  /** Calls to make to the receiver before the next read. */
  const owed: (() => void)[] = []
  let ending: Promise<unknown> = Promise.resolve()
  const inTime = (): Promise<unknown> => endsWithin(parts.ports.clock, stopMs, ending)
  return {
    start(queueId) {
      run ??= startRun(parts, leases, queueId)
    },
    next() {
      for (const tell of owed.splice(0)) tell()
      return run === undefined ? Promise.resolve(undefined) : nextToStart(parts, leases, run.receiver)
    },
    settling: leases.settling,
    release: leases.release,
    settled(message, isDone, when) {
      const tell = (): void => void run?.receiver.settled(message, isDone)
      if (when === 'now') tell()
      else owed.push(tell)
    },
    async stop() {
      if (run !== undefined) ending = Promise.all([ending, endRun(parts, run)])
      run = undefined
      await inTime()
    },
    async close() {
      await inTime()
      leases.close()
    },
  }
}

function startRun(parts: InboxParts, leases: Leases, queueId: number): Run {
  const waker = parts.attach(`q${queueId}`)
  const receiver = createReceiver(parts.db, parts.queue, {
    ports: parts.ports,
    waker,
    // the receiver polls by itself if it has to
    pollMs: null,
    // a message that the bus isn't waiting for is better left to another process
    prefetch: 0,
    leaseMs: parts.leaseMs,
    onClaimed: leases.hold,
    giveBack(messages) {
      for (const message of messages) void giveBack(parts, leases, receiver, message)
    },
  })
  return { receiver, waker }
}

async function nextToStart(
  parts: InboxParts,
  leases: Leases,
  receiver: Receiver,
): Promise<ClaimedMessage | undefined> {
  for (;;) {
    const message = await receiver.next()
    if (message === undefined || (await receiver.mayStart(message))) return message
    void giveBack(parts, leases, receiver, message)
  }
}

async function giveBack(
  { settler }: InboxParts,
  leases: Leases,
  receiver: Receiver,
  message: ClaimedMessage,
): Promise<void> {
  leases.settling(message)
  await settler.settle(message, { outcome: 'return' })
  leases.release(message)
  receiver.settled(message, false)
}

async function endRun({ settler }: InboxParts, { receiver, waker }: Run): Promise<void> {
  await receiver.stop()
  waker.close()
  await settler.flush()
}

interface Leases {
  hold(messages: readonly ClaimedMessage[], claimedAt: number): void
  settling(message: ClaimedMessage): void
  release(message: ClaimedMessage): void
  close(): void
}

/** Extends leases, but none beyond the time that a message may be handled. */
function createLeases(
  { db, queue, maxHandlingMs, ports }: InboxParts,
  receiver: () => Receiver | undefined,
): Leases {
  const { clock, log } = ports
  const limits = new Map<ClaimedMessage, TimerHandle>()
  const forget = (message: ClaimedMessage): void => {
    const limit = limits.get(message)
    if (limit !== undefined) clock.clearTimeout(limit)
    limits.delete(message)
    receiver()?.released(message)
  }
  const onLost = ({ message }: InHand): void => {
    receiver()?.drop(message)
    forget(message)
    log.warn({ queue, message: message.id }, 'Lost the lease of a message')
  }
  const keeper = createLeaseKeeper({ db, queue, ports, onLost })
  const giveUp = (message: ClaimedMessage): void => {
    forget(message)
    keeper.release(message)
    // unlike a crash, a timeout is known to be this message's failure
    startMessage(db, message).catch((error: unknown) =>
      log.warn({ queue, message: message.id, err: error }, 'Could not count the attempt of a message'),
    )
    log.warn(
      { queue, message: message.id },
      'A message was not settled in time; it returns when its lease ends',
    )
  }
  return {
    hold(messages, claimedAt) {
      keeper.hold(messages, claimedAt)
      for (const message of messages)
        limits.set(
          message,
          clock.setTimeout(() => giveUp(message), maxHandlingMs),
        )
    },
    settling: keeper.settling,
    release(message) {
      forget(message)
      keeper.release(message)
    },
    close() {
      for (const message of limits.keys()) forget(message)
      keeper.close()
    },
  }
}
