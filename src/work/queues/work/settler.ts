import { batchTimeoutOf, retryAlone } from '../../../postgres/db/lock-retry.ts'
import { isLocked, type LockTimeout } from '../../../postgres/db/lock-timeout.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { refusedText, splitRefused } from '../../../postgres/db/split-refused.ts'
import { isRefusal } from '../../../base/errors/is-refusal.ts'
import type { Ports, TimerHandle } from '../../../base/ports/ports.ts'
import type { ClaimedMessage } from '../message.ts'
import {
  ackMessages,
  failMessages,
  retryMessages,
  returnMessages,
  snoozeMessages,
  type Failure,
  type Retry,
} from '../settle-messages.ts'
import type { OfRuns, RunResult } from '../run-result.ts'
import { shortLived } from '../short-lived.ts'
import { createBackoff } from '../../../base/ports/backoff.ts'
import { afterError } from './options.ts'
import { problemOf, type Settlement } from './outcome.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import { isUntranslatable } from '../../../postgres/db/with-escapes.ts'
import { describeError } from '../../../base/errors/describe-error.ts'

/** The maximum number of results that are saved together, whatever started the flush. */
const maxBatch = 1000
const warning = 'Could not settle messages'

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
  ack?: Ack | undefined
  lockTimeoutMs: LockTimeout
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
  const to: Destination = { db, queue, ack: options.ack, lockTimeoutMs: batchTimeoutOf(db) }
  const hurrying = new AbortController()
  const pending: Item[] = []
  /** The items of batches that met an open transaction. They don't hold up the next flush. */
  const apart = new Set<Promise<void>>()
  let timer: TimerHandle | undefined
  let flushing: Promise<void> | undefined

  async function flushAll(): Promise<void> {
    const backoff = createBackoff({ ...afterError, random })
    while (pending.length > 0) {
      const batch = pending.splice(0, Math.max(options.batchSize, maxBatch))
      for (const item of batch) item.until ??= clock.now() + item.message.leaseMs
      const failed: Item[] = []
      await settleBatch(to, batch, (items, error) => {
        if (isLocked(error) && to.lockTimeoutMs !== null) return items.forEach(settleApart)
        if (isRefusal(error)) return setAside(items[0]!, error)
        log.warn({ queue, messages: batch.length, err: error }, warning)
        failed.push(...items)
      })
      const again = failed.filter((item) => worthAnother(item))
      for (const item of failed) if (!again.includes(item)) item.done('unknown')
      pending.unshift(...again)
      if (again.length > 0) await sleep(clock, backoff.next(), hurrying.signal)
    }
    // synchronously after the last check, so that no message in between is left waiting
    flushing = undefined
  }
  function settleApart(item: Item): void {
    const task: Promise<void> = retryAlone(db, item.message.id, (lockTimeoutMs) =>
      settleKind({ db, queue, lockTimeoutMs }, item.how.outcome, [item]),
    )
      .then(
        ([held]) => item.done(held ?? false),
        (err: unknown) => {
          if (isRefusal(err)) return setAside(item, err)
          log.warn({ queue, messages: 1, err }, warning)
          if (!worthAnother(item)) return item.done('unknown')
          pending.push(item)
          void start()
        },
      )
      .then(() => void apart.delete(task))
    apart.add(task)
  }
  /** A refused failure is saved without its texts. Anything else is tried alone at growing gaps, for as long as a lease (D6). */
  function setAside(item: Item, err: unknown): void {
    log.error({ queue, id: item.message.id, err }, warning)
    const how = withoutTexts(item.how, err)
    if (how !== null) return settleApart({ ...item, how })
    if (!worthAnother(item)) return item.done('unknown')
    const gapMs = Math.max(250, clock.now() - item.until! + item.message.leaseMs)
    const task: Promise<void> = sleep(clock, Math.min(gapMs, item.until! - clock.now()), hurrying.signal)
      .then(() => settleApart(item))
      .then(() => void apart.delete(task))
    apart.add(task)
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
        pending.push(shortLived({ message, how, done, until: undefined }))
        if (pending.length >= options.batchSize) void start()
        else if (flushing === undefined) timer ??= clock.setTimeout(() => void start(), options.batchMs)
      })
    },
    async flush() {
      await start()
      while (apart.size > 0) await Promise.all(apart).then(start)
    },
    hurry: () => hurrying.abort(),
  }
}

/** What to save instead of a settlement that Postgres has refused; null: nothing. */
function withoutTexts(how: Settlement, error: unknown): Settlement | null {
  // another attempt would repeat the run's work, only to be refused again (R10)
  if (how.outcome === 'ack' && isUntranslatable(error))
    return { outcome: 'fail', reason: `the result of the job cannot be saved: ${describeError(error)}` }
  if ((problemOf(how) ?? refusedText) === refusedText) return null
  if (how.outcome === 'retry') return { ...how, error: refusedText, cause: undefined }
  return { outcome: 'fail', reason: refusedText }
}

/** Settles a batch, one statement for each kind in it. */
async function settleBatch(
  to: Destination,
  batch: Item[],
  onError: (items: Item[], error: unknown) => void,
): Promise<void> {
  for (const kind of ['ack', 'retry', 'snooze', 'fail', 'return'] as const) {
    const items = batch.filter((item) => item.how.outcome === kind)
    if (items.length === 0) continue
    const together = async (some: Item[]): Promise<void> => {
      const held = await settleKind(to, kind, some)
      some.forEach((item, index) => item.done(held[index] ?? false))
    }
    await splitRefused(items, together, onError)
  }
}

async function settleKind(
  { db, queue, ack, lockTimeoutMs }: Destination,
  kind: Settlement['outcome'],
  items: Item[],
): Promise<boolean[]> {
  const held = items.map((item) => item.message)
  const options = { lockTimeoutMs }
  if (kind === 'ack') {
    const results = items.map(({ how }) => (how.outcome === 'ack' ? how.result : undefined))
    return ack?.(held, results) ?? ackMessages(db, queue, held, options, results)
  }
  if (kind === 'return') return returnMessages(db, queue, held, options)
  const settled = items.map(({ message: { id, lease }, how }) => ({ id, lease, ...how }))
  if (kind === 'snooze') return snoozeMessages(db, queue, settled as Required<Retry>[], options)
  const causes = items.map(({ how }) => (how.outcome === 'ack' ? undefined : how.cause))
  if (kind === 'fail') return failMessages(db, queue, settled as Failure[], options, causes)
  const outcomes = await retryMessages(db, queue, settled as Retry[], options, causes)
  return outcomes.map((outcome) => outcome !== 'lost')
}
