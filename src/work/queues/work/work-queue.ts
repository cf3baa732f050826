import { forLog } from '../../../base/errors/bare-error.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { pauseAfterRefusal } from '../../../postgres/db/refused-connection.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { assertSharedName } from '../../../base/names/names.ts'
import { messageFacts, portsOfJob } from '../log-facts.ts'
import type { ClaimedMessage } from '../message.ts'
import { ensureQueue } from '../queue-settings.ts'
import { isLarge } from '../run-result.ts'
import { createBackoff } from '../../../base/ports/backoff.ts'
import { attempt, lastGraceMs, nounOf } from './attempt-message.ts'
import type { CancelledRuns } from './cancelled-runs.ts'
import { createLeaseKeeper, type InHand, type LeaseKeeper } from './lease-keeper.ts'
import { createFailureLog } from './failure-log.ts'
import { cutOff, finish, forget, settle, stopIfDone } from './finish-message.ts'
import {
  afterError,
  assertHandler,
  resolveOptions,
  type ResolvedOptions,
  type WorkOptions,
} from './options.ts'
import { checkOutcome, type Outcome } from './outcome.ts'
import { PassingMap } from './passing-map.ts'
import type { ReceiverControls } from './receiver-state.ts'
import { createReceiver, type Receiver } from './receiver.ts'
import { createSettler, type Settler } from './settler.ts'
import { StoppingRuns } from './stopping-runs.ts'
import type { TimeLimit } from './time-limit.ts'
import { endsInTime, endsWithin } from '../../../base/ports/deadline.ts'
import { aborted, sleep } from '../../../base/ports/sleep.ts'
import { orderOf } from '../../../base/ports/stop-order.ts'
import { createWaker, type Waker } from '../../../base/ports/waker.ts'

/**
 * The return value of a handler, if the message isn't simply done: `retry` it (default: after its own backoff, but
 * not before `atLeastMs`), `fail` it, `return` it as if it had never started, without counting an attempt, or
 * `settled` if the handler has already settled it, for example in its own transaction.
 *
 * A returned `Error` fails the attempt. Any other return value acknowledges the message, such as the number that
 * `(message) => list.push(message)` returns. An object with an unknown `outcome` counts as a failure.
 */
export type HandlerOutcome =
  | { outcome: 'ack' }
  | { outcome: 'retry'; delayMs?: number; atLeastMs?: number; error?: string }
  | { outcome: 'fail'; reason: string }
  | { outcome: 'return' }
  | { outcome: 'settled' }

/**
 * Processes one message. If it returns, the message is acknowledged, unless it returns an outcome. If it throws,
 * the message is retried, and the error's message, code and causes are kept.
 */
export type MessageHandler = (
  message: ClaimedMessage,
  context: HandlerContext,
) => Promise<HandlerOutcome | void> | HandlerOutcome | void

/** The second argument of a handler. */
export interface HandlerContext {
  /**
   * Aborts when the lease is lost (reason LEASE_LOST: another worker may have the message, and your result doesn't
   * count), when the worker stops and its grace period is over (ABORTED), or after `timeoutMs` (a `TimeoutError`).
   */
  signal: AbortSignal
}

/** A running worker. */
export interface Worker {
  /**
   * Stops claiming, gives back messages that weren't started, and waits for running handlers, for up to
   * `stopGraceMs`. Then it aborts them, and gives their messages back without counting the attempt. Resolves at most
   * 2 s after that. If the database doesn't answer, unsettled messages come back when their leases end. Every call
   * returns the same promise.
   */
  stop(): Promise<void>
  /** Resolves when it has stopped. */
  readonly stopped: Promise<void>
}

/** What Millrace's own handlers get. */
export interface WorkerContext extends HandlerContext {
  /**
   * Set it to false when work starts that must not start again (R23). The worker then fails the message instead of giving
   * it back. It is no part of the outcome, because a stop doesn't wait for that.
   */
  isRepeatable: boolean
}

/** A worker's parts and its state. */
export interface Parts extends WorkerParts {
  keeper: LeaseKeeper
  settler: Settler
  receiver: Receiver
  /** Only for a job. */
  stoppingRuns: StoppingRuns | undefined
  /** The loops that run handlers. They start when they are needed, because a forwarder can have thousands of workers. */
  loops: Promise<void>[]
  /** The messages whose handlers are running. */
  running: PassingMap<ClaimedMessage, InHand>
  /** The grace period of a stop is over. */
  isInterrupted: boolean
}

/**
 * Processes the messages of a queue until it is stopped: claims them, runs up to `concurrency` handlers at a time,
 * extends leases and settles messages in batches. Database errors are logged and retried.
 *
 * @param stopping its owner can abort it with a `StopOrder`
 * @throws INVALID_NAME, INVALID_INPUT immediately
 */
export function workQueue(
  db: Db,
  queue: string,
  handler: MessageHandler,
  options: WorkOptions,
  stopping: AbortController = new AbortController(),
): Worker {
  assertSharedName('queue', queue)
  assertHandler(handler)
  const resolved = resolveOptions(options)
  const stop = (): void => stopping.abort()
  if (resolved.signal?.aborted) stop()
  resolved.signal?.addEventListener('abort', stop)
  const parts = { db, queue, handler, check: checkOutcome, options: resolved, stopping }
  const stopped = attach(db, queue, resolved, stopping.signal)
    .then((waker) => waker && runWorker(parts, waker))
    .finally(() => resolved.signal?.removeEventListener('abort', stop))
  return {
    stopped,
    stop() {
      stop()
      return stopped
    },
  }
}

/** The options of {@link runWorker}. */
export interface WorkerParts {
  db: Db
  queue: string
  handler: (
    message: ClaimedMessage,
    context: WorkerContext,
    limit?: TimeLimit,
  ) => Promise<Outcome | void> | Outcome | void
  /** For the outcomes of a user's handler. */
  check?: (given: Outcome) => Outcome
  options: ResolvedOptions &
    ReceiverControls & {
      /** Called at the start of each attempt. Default: `timeoutMs`. */
      limitTime?: () => TimeLimit
      /** Leases aren't extended. Default: false. */
      fixedLeases?: boolean
      /** Only for a job: its cancelled runs stop, and keep their keys until then. */
      cancelled?: CancelledRuns
      /** Called when such a run has passed its key on. Only with LISTEN does the database tell those who wait (N6). */
      onKeyPassed?: () => void
      /**
       * Called when the outcome of a message was saved, or could not be.
       *
       * @param isFollowed the worker has the next message of its key
       */
      onSettled?: (isFollowed: boolean) => void
    }
  /** Aborting it stops the worker. */
  stopping: AbortController
}

/** Processes a queue with an existing waker, until it is stopped, or has handled the messages of its last claim. */
export async function runWorker(given: WorkerParts, waker: Waker): Promise<void> {
  const { options, queue } = given
  const ports = options.cancelled ? portsOfJob(options.ports, queue) : options.ports
  const parts = createParts({ ...given, options: { ...options, ports } }, waker)
  parts.loops.push(handleAll(parts))
  await aborted(given.stopping.signal)
  await windDown(parts)
  waker.close()
}

function createParts(given: WorkerParts, waker: Waker): Parts {
  const { db, queue, options } = given
  const { ports } = options
  const loops: Promise<void>[] = []
  const { cancelled, fixedLeases, onKeyPassed } = options
  const stoppingRuns = cancelled && new StoppingRuns({ db, queue, ports, fixedLeases, onKeyPassed })
  const keeper = createLeaseKeeper({
    db,
    queue,
    ports,
    fixedLeases,
    cancelled,
    onLost({ message, handling, limit }, isCancelled) {
      stoppingRuns?.add(
        message,
        handling?.then(({ stopped }) => stopped),
        limit?.endsAt,
      )
      if (receiver.drop(message)) forget(parts, message)
      if (!isCancelled) ports.log.warn(messageFacts(queue, message), `Lost the lease of a ${nounOf(given)}`)
    },
  })
  const receiver = createReceiver(db, queue, {
    ...options,
    waker,
    spare: () => options.concurrency - loops.length,
    onClaimed(messages, claimedAt) {
      keeper.hold(messages, claimedAt)
      stopIfDone(parts)
    },
    giveBack: (messages) => giveBack(parts, messages),
  })
  const settler = createSettler(db, queue, {
    ports,
    batchSize: options.ackBatchSize,
    batchMs: options.ackBatchMs,
    ack: receiver.ack,
  })
  const parts: Parts = {
    ...given,
    keeper,
    settler,
    receiver,
    stoppingRuns,
    loops,
    running: new PassingMap(),
    isInterrupted: false,
  }
  return parts
}

/** Attaches to the queue's wakes, for which it needs the queue's number. Happens before the first claim. */
async function attach(
  db: Db,
  queue: string,
  options: ResolvedOptions,
  signal: AbortSignal,
): Promise<Waker | undefined> {
  const { ports } = options
  const backoff = createBackoff({ ...afterError, random: ports.random })
  const logFailure = createFailureLog(ports, queue, 'Could not open the queue')
  const stopped = aborted(signal)
  while (!signal.aborted) {
    try {
      const id = await Promise.race([ensureQueue(db, queue), stopped])
      if (id === undefined) return undefined
      return options.attach?.(`q${id}`) ?? createWaker({ ports })
    } catch (error) {
      logFailure(error)
      await sleep(ports.clock, backoff.next(), signal)
    }
  }
  return undefined
}

/** There are up to `concurrency` such loops. */
async function handleAll(parts: Parts): Promise<void> {
  const { receiver, loops, running, options } = parts
  const { clock } = options.ports
  for (;;) {
    const message = await receiver.next()
    if (message === undefined) return
    const held = parts.keeper.inHand(message)
    if (held === undefined) {
      options.gate?.leave(message)
      forget(parts, message)
      continue
    }
    running.set(message, held)
    if (running.size === loops.length && loops.length < options.concurrency) loops.push(handleAll(parts))
    const startedAt = clock.now()
    const mayStart = receiver.mayStart(message)
    const how = await (typeof mayStart === 'boolean'
      ? attempt(parts, held, mayStart)
      : mayStart.then((confirmed) => attempt(parts, held, confirmed)))
    if (how.outcome === 'return' && how.refusal !== undefined) {
      const facts = { ...messageFacts(parts.queue, message), err: forLog(how.refusal) }
      await pauseAfterRefusal(options.ports, facts, parts.stopping.signal)
    }
    receiver.handled(clock.now() - startedAt, options.concurrency)
    options.gate?.leave(message)
    // otherwise, a stop has given it back
    const settling = running.delete(message) ? finish(parts, held, how) : undefined
    if (settling === undefined || how.outcome !== 'ack' || !isLarge(how.result)) continue
    // otherwise, handlers could return results faster than they are saved, until the memory is full
    void parts.settler.flush()
    await settling
  }
}

async function windDown(parts: Parts): Promise<void> {
  const { queue, options, keeper, settler, stoppingRuns } = parts
  const { clock, log } = options.ports
  const order = orderOf(parts.stopping.signal)
  const graceEndsAt = clock.now() + options.stopGraceMs
  const graceLeftMs = (): number => order?.leftMs() ?? Math.max(0, graceEndsAt - clock.now())
  const claimsEnded = parts.receiver.stop()
  const handlers = Promise.all(parts.loops).then(() => stoppingRuns?.ended())
  if (!(await endsInTime(clock, graceLeftMs, handlers))) {
    parts.isInterrupted = true
    const messages = [...parts.running.values()].flatMap((held) => (held.isRepeatable ? held.message.id : []))
    if (order !== undefined && messages.length > 0)
      log.warn(
        { queue, messages, ...(options.cancelled && { runs: messages }) },
        'Cut off work at the end of graceMs; it will run again, at no cost in attempts',
      )
    keeper.abortAll(new MillraceError('ABORTED', 'the worker stops'))
    await endsWithin(clock, order?.leftMs('react') ?? lastGraceMs, handlers)
    stoppingRuns?.close()
    for (const held of parts.running.values())
      void settle(parts, held.message, cutOff(parts, held), held.handling)
    parts.running.clear()
  }
  const settling = Promise.all([settler.flush(), claimsEnded.then(settler.flush)]).then(() =>
    stoppingRuns?.ended(),
  )
  const restMs = order?.leftMs('save') ?? Math.max(graceLeftMs(), lastGraceMs)
  if (!(await endsWithin(clock, restMs, settling))) {
    settler.hurry()
    const facts = { queue, messages: keeper.count() }
    log.warn(
      facts,
      'The database did not answer before the worker stopped: unfinished messages become available when their leases end',
    )
  }
  stoppingRuns?.close()
  keeper.close()
}

function giveBack(parts: Parts, messages: readonly ClaimedMessage[]): void {
  for (const message of messages) void settle(parts, message, { outcome: 'return' })
  void parts.settler.flush()
}
