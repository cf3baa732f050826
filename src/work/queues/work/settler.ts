import type { Db } from '../../../postgres/db/port.ts'
import type { Ports, TimerHandle } from '../../../base/ports/ports.ts'
import type { ClaimedMessage } from '../message.ts'
import {
  ackMessages,
  failMessages,
  retryMessages,
  returnMessages,
  type Failure,
  type Retry,
} from '../settle-messages.ts'
import type { OfRuns, RunResult } from '../run-result.ts'
import { createBackoff } from '../../../base/ports/backoff.ts'
import { afterError } from './options.ts'
import type { Settlement } from './outcome.ts'
import { sleep } from '../../../base/ports/sleep.ts'

/** The maximum number of results that are saved together, whatever started the flush. */
const maxBatch = 1000

/** Settles messages in batches: one statement for each kind. */
export interface Settler {
  /**
   * Resolves when it is done, with whether the lease was still valid, or `unknown` if the database couldn't be
   * reached.
   */
  settle(message: ClaimedMessage, how: Settlement): Promise<boolean | 'unknown'>
  /** Settles everything that is waiting, and resolves when nothing is left. */
  flush(): Promise<void>
  /** From now on, a failed flush isn't retried. */
  hurry(): void
}

/** Options of {@link createSettler}. */
export interface SettlerOptions {
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  /** A batch is sent as soon as it has this many messages. */
  batchSize: number
  /** The longest time that a message waits for others to join its batch. */
  batchMs: number
  /** Saves acknowledgements. Default: `ackMessages`. */
  ack?: Ack
}

/** Like `ackMessages`. */
export type Ack = (messages: readonly ClaimedMessage[], results: OfRuns<RunResult>) => Promise<boolean[]>

interface Destination {
  db: Db
  queue: string
  ack: Ack
}

interface Item {
  message: ClaimedMessage
  how: Settlement
  done(outcome: boolean | 'unknown'): void
  /** Local time until which a failed flush is retried: one lease after the first failure. */
  until: number | undefined
}

/** Only one flush runs at a time. Messages that arrive in the meantime are part of the next one. */
export function createSettler(db: Db, queue: string, options: SettlerOptions): Settler {
  const { clock, log, random } = options.ports
  const { ack = (messages, results) => ackMessages(db, queue, messages, {}, results) } = options
  const hurrying = new AbortController()
  const pending: Item[] = []
  let timer: TimerHandle | undefined
  let flushing: Promise<void> | undefined

  async function flushAll(): Promise<void> {
    const backoff = createBackoff({ ...afterError, random })
    while (pending.length > 0) {
      const batch = pending.splice(0, Math.max(options.batchSize, maxBatch))
      for (const item of batch) item.until ??= clock.now() + item.message.leaseMs
      const failed = await settleBatch({ db, queue, ack }, batch, (error) =>
        log.warn({ queue, messages: batch.length, err: error }, 'Could not settle messages'),
      )
      const again = failed.filter((item) => worthAnother(item))
      for (const item of failed) if (!again.includes(item)) item.done('unknown')
      pending.unshift(...again)
      if (again.length > 0) await sleep(clock, backoff.next(), hurrying.signal)
    }
    // synchronously after the last check, so that no message in between is left waiting
    flushing = undefined
  }
  function worthAnother(item: Item): boolean {
    return item.until! > clock.now() && !hurrying.signal.aborted
  }
  function start(): Promise<void> {
    if (timer !== undefined) clock.clearTimeout(timer)
    timer = undefined
    if (pending.length === 0 && flushing === undefined) return Promise.resolve()
    flushing ??= flushAll()
    return flushing
  }
  return {
    settle(message, how) {
      return new Promise((done) => {
        pending.push({ message, how, done, until: undefined })
        if (pending.length >= options.batchSize) void start()
        else if (flushing === undefined) timer ??= clock.setTimeout(() => void start(), options.batchMs)
      })
    },
    flush: start,
    hurry: () => hurrying.abort(),
  }
}

/** Settles a batch, one statement for each kind in it. Returns the items whose statement failed. */
async function settleBatch(
  to: Destination,
  batch: Item[],
  onError: (error: unknown) => void,
): Promise<Item[]> {
  const failed: Item[] = []
  for (const kind of ['ack', 'retry', 'fail', 'return'] as const) {
    const items = batch.filter((item) => item.how.outcome === kind)
    if (items.length === 0) continue
    try {
      const held = await settleKind(to, kind, items)
      items.forEach((item, index) => item.done(held[index] ?? false))
    } catch (error) {
      onError(error)
      failed.push(...items)
    }
  }
  return failed
}

async function settleKind(
  { db, queue, ack }: Destination,
  kind: Settlement['outcome'],
  items: Item[],
): Promise<boolean[]> {
  const held = items.map((item) => item.message)
  if (kind === 'ack')
    return ack(
      held,
      items.map(({ how }) => (how.outcome === 'ack' ? how.result : undefined)),
    )
  if (kind === 'return') return returnMessages(db, queue, held)
  const settled = items.map(({ message: { id, lease }, how }) => ({ id, lease, ...how }))
  const causes = items.map(({ how }) => (how.outcome === 'ack' ? undefined : how.cause))
  if (kind === 'fail') return failMessages(db, queue, settled as Failure[], {}, causes)
  const outcomes = await retryMessages(db, queue, settled as Retry[], {}, causes)
  return outcomes.map((outcome) => outcome !== 'lost')
}
