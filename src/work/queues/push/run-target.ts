import type { Db } from '../../../postgres/db/port.ts'
import type { Ports, TimerHandle } from '../../../base/ports/ports.ts'
import { sleep } from '../../../base/ports/sleep.ts'
import { activeTraceparent, validTraceparent } from '../../../base/ports/tracing.ts'
import { orderOf } from '../../../base/ports/stop-order.ts'
import type { Waker } from '../../../base/ports/waker.ts'
import type { EngineBounds } from '../../../webhooks/engine/engine.ts'
import { openSecret } from '../../../webhooks/sealing/stored-secret.ts'
import type { Sealer } from '../../../webhooks/sealing/seal.ts'
import { createCancel } from '../../../webhooks/sending/cancel.ts'
import { failedLocally, localPauseMs, warnOfLocalFailure } from '../../../webhooks/sending/local-failure.ts'
import type { Sender, SendResult } from '../../../webhooks/sending/sender.ts'
import type { CreateSigner, Signer } from '../../../webhooks/signing/sign.ts'
import type { ClaimedMessage } from '../message.ts'
import { secretContext } from '../queue-settings.ts'
import { withTargetAuth } from '../target-auth.ts'
import { resolveOptions } from '../work/options.ts'
import { isTooLate, lateMs } from '../work/start-times.ts'
import { runWorker, type HandlerOutcome, type WorkerParts } from '../work/work-queue.ts'
import type { TargetQueue } from './find-targets.ts'
import { formatMessage } from './format-message.ts'
import { judgeAnswer } from './judge-answer.ts'
import { PlaceGate } from './place-gate.ts'
import { createShares, type Share } from './shares.ts'

/** What is needed to send messages to targets. */
export interface PushParts {
  db: Db
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  sender: Sender
  createSigner: CreateSigner
  /** Decrypts the secrets; null if there is no master key, so that only unencrypted ones can be used. */
  sealer: Sealer | null
  /** The limits for all requests of the process, including those to webhooks. */
  bounds: EngineBounds
  settings: PushSettings
  /** Told of every request once it is judged. */
  onPush?: (report: PushReport) => void
  /** Default: it works for a forwarder. */
  drain?: DrainPush
}

/** What is different in a drain. Its leases are long enough for a whole attempt, and aren't extended. */
interface DrainPush extends Required<
  Pick<WorkerParts['options'], 'claimsAgain' | 'mayFollow' | 'onFollow' | 'onSettled'>
> {
  /** Whether an attempt may start now. If not, the worker stops. */
  mayStart(): boolean
  /** A message that has waited this long for a place is given back. */
  placeWithinMs: number
}

/** One request to a target, and what becomes of its message. */
export interface PushReport {
  queue: TargetQueue
  message: ClaimedMessage
  result: SendResult
  outcome: HandlerOutcome
}

/** Settings for sending to targets; durations in milliseconds. */
export interface PushSettings {
  /** How long a crashed process can hold up messages. Leases are extended while a request is running. */
  leaseMs: number
  /** Concurrent requests to one target. */
  maxConcurrency: number
  /** Messages claimed ahead for one target. */
  prefetch: number
  /** Results are saved together after this time at the latest. */
  settleMs: number
  /** Work on a queue ends after this time without messages. */
  lingerMs: number
  /** How long a stop waits for requests before it aborts them. */
  stopGraceMs: number
}

/**
 * Sends the messages of a queue to its target, until there was nothing to send for a while, the target is changed,
 * or `stopping` aborts. It is an ordinary worker whose handler sends a request.
 *
 * @throws INVALID_SETTING if the secret can't be decrypted here
 */
export async function runTarget(
  queue: TargetQueue,
  parts: PushParts,
  stopping: AbortController,
  waker: Waker,
  share: Share = createShares(parts.bounds.memory, Infinity)(),
): Promise<void> {
  const { db, ports, sealer, settings, drain } = parts
  const { clock } = ports
  const secret = await openSecret(sealer, queue.secret, secretContext(queue.name))
  const signer = await parts.createSigner([secret])
  const send = await withTargetAuth(parts.sender, sealer, queue)
  const gate = new PlaceGate({
    clock,
    places: parts.bounds.places,
    url: queue.url,
    isOver,
    onBytes: share.change,
  })
  const cancel = createCancel()
  const stop = (): void => stopping.abort()
  let activeAt = clock.now()

  function isOver(): boolean {
    if (drain?.mayStart() === false) stop()
    return stopping.signal.aborted
  }

  async function handler(message: ClaimedMessage): Promise<HandlerOutcome> {
    const lateAt = clock.now() + lateMs
    const request = await requestOf(queue, message, signer, clock.date())
    // a function can be frozen while it signs, until the lease is over
    if (isTooLate(message, clock) || clock.now() >= lateAt) return { outcome: 'return' }
    // a target may send its status first, and then do the work
    const result = await send({ ...request, cancel, needsEnd: true })
    activeAt = clock.now()
    // only a stop aborts requests, and that is no failure of the target (Q9)
    if (result.kind === 'error' && result.reason === 'aborted') {
      stop()
      return { outcome: 'return' }
    }
    if (failedLocally(result)) {
      warnOfLocalFailure(ports, result)
      await sleep(clock, localPauseMs, stopping.signal)
      return { outcome: 'return' }
    }
    const outcome = judgeAnswer(result, clock.date())
    parts.onPush?.({ queue, message, result, outcome })
    return outcome
  }

  const isIdle = (): boolean =>
    gate.sending === 0 && !gate.isInLine && clock.now() - activeAt >= settings.lingerMs
  let timer: TimerHandle | undefined
  function giveUp(): void {
    const order = orderOf(stopping.signal)
    timer = clock.setTimeout(() => {
      if (order !== undefined && gate.sending > 0)
        ports.log.warn(
          { queue: queue.name, requests: gate.sending },
          "Cut off requests to a queue's target at the end of graceMs; they will be sent again",
        )
      cancel.cancel()
    }, order?.leftMs() ?? settings.stopGraceMs)
  }
  stopping.signal.addEventListener('abort', giveUp, { once: true })
  const options: WorkerParts['options'] = {
    ...workerOptions(queue, parts, stop),
    gate,
    room: () => (isOver() || gate.isInLine ? 0 : share.room(gate.sending)),
    inTurn: share.inTurn,
    onStock: share.change,
  }
  const watched = endWhenIdle(waker, clock, settings.lingerMs, isIdle, stop)
  await runWorker({ db, queue: queue.name, handler, options, stopping }, watched)
  if (timer !== undefined) clock.clearTimeout(timer)
  gate.close()
}

export function workerOptions(
  queue: Pick<TargetQueue, 'concurrency'> & { version?: number },
  { ports, settings, bounds, drain }: PushParts,
  stop: () => void,
): WorkerParts['options'] {
  return {
    ...resolveOptions({
      ports,
      concurrency: Math.min(queue.concurrency ?? Infinity, settings.maxConcurrency),
      prefetch: queue.concurrency === null ? settings.prefetch : 0,
      leaseMs: settings.leaseMs,
      pollMs: null,
      ackBatchSize: 1000,
      ackBatchMs: settings.settleMs,
      stopGraceMs: settings.stopGraceMs,
    }),
    targetVersion: queue.version,
    ...(drain && { ...drain, fixedLeases: true, keepMs: drain.placeWithinMs, onStale: stop }),
    // while the memory is full, every claim has to wait for its turn
    mayFollow: () => !bounds.memory.isFull && (drain?.mayFollow() ?? true),
    onLimit(limit) {
      if (limit === 'target') stop()
    },
  }
}

async function requestOf(queue: TargetQueue, message: ClaimedMessage, signer: Signer, now: Date) {
  const { id, body } = formatMessage(queue.name, message)
  const timestamp = Math.floor(now.getTime() / 1000)
  const made = signer.sign(id, timestamp, body)
  const traceparent = activeTraceparent() ?? validTraceparent(message.headers?.traceparent)
  const headers = {
    ...(traceparent !== undefined && { traceparent }),
    'content-type': 'application/json',
    'webhook-id': id,
    'webhook-timestamp': String(timestamp),
    'webhook-signature': typeof made === 'string' ? made : await made,
  }
  return { url: queue.url, headers, body, timeoutMs: queue.timeoutMs }
}

/**
 * Wraps the waker: if the worker has been idle for `lingerMs` and would have to wait longer than that again, it
 * ends.
 */
function endWhenIdle(
  waker: Waker,
  clock: Ports['clock'],
  lingerMs: number,
  isIdle: () => boolean,
  onIdle: () => void,
): Waker {
  return {
    ...waker,
    async wait({ dueInMs = Infinity, signal } = {}) {
      const dueAt = clock.now() + dueInMs
      for (;;) {
        const leftMs = dueAt - clock.now()
        if (isIdle() && leftMs > lingerMs) {
          onIdle()
          return waker.wait({ signal })
        }
        const why = await waker.wait({ signal, dueInMs: Math.min(leftMs, lingerMs) })
        if (why !== 'due' || clock.now() >= dueAt) return why
      }
    },
  }
}
