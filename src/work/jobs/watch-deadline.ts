import { sql } from 'drizzle-orm'
import { toNumberOrNull } from '../../postgres/db/decode.ts'
import { pastThePool } from '../../postgres/db/past-the-pool.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { runFacts } from '../queues/log-facts.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { timeLeftHeader } from '../queues/run-headers.ts'
import type { Outcome } from '../queues/work/outcome.ts'
import type { JobContext, JobHandler } from './local-job.ts'

type WatchPorts = Pick<Ports, 'clock' | 'log'>

/** The pause after a check that has failed. */
const againMs = 1000
/** The time that is left was measured by the claim, so the deadline may be this much earlier than it seems here. */
const claimDelayMs = 1000

/**
 * Cancels a run whose `finishWithinMs` ends while it is running here, and aborts its signal (R16). Only then does it send a
 * statement. The signal aborts after the cancellation, so that an error which it causes can't fail the run.
 */
export function watchingDeadline(handler: JobHandler, ports: WatchPorts): JobHandler {
  return (message, context) =>
    message.headers?.[timeLeftHeader] === undefined
      ? handler(message, context)
      : handleWithin(handler, message, context, ports)
}

async function handleWithin(
  handler: JobHandler,
  message: ClaimedMessage,
  context: JobContext,
  ports: WatchPorts,
): Promise<Outcome> {
  const own = new AbortController()
  const done = new AbortController()
  const { signal } = context
  const late = (): MillraceError =>
    new MillraceError('LEASE_LOST', `run ${message.id} did not finish in time (finishWithinMs)`)
  const dueAt = ports.clock.now() + Number(message.headers?.[timeLeftHeader]) - claimDelayMs
  // the worker may hear of the cancellation first, but not of its reason
  const passOn = (): void =>
    own.abort(signal.reason?.code === 'LEASE_LOST' && ports.clock.now() >= dueAt ? late() : signal.reason)
  if (signal.aborted) passOn()
  else signal.addEventListener('abort', passOn)
  context.signal = own.signal
  let hasEnded = false
  void untilEnded(context.db, message, ports, done.signal, own.signal).then((isOver) => {
    if (!(hasEnded = isOver)) return
    own.abort(late())
    context.onWork()
  })
  try {
    const outcome = await handler(message, context)
    return hasEnded ? { outcome: 'lost', stopped: outcome.stopped } : outcome
  } catch (error) {
    if (hasEnded) return { outcome: 'lost' }
    throw error
  } finally {
    done.abort()
  }
}

/** Resolves with true once the run has ended at its deadline, and with false if one of the signals aborts first. */
async function untilEnded(
  db: Db,
  message: ClaimedMessage,
  { clock, log }: WatchPorts,
  ...signals: AbortSignal[]
): Promise<boolean> {
  const { id, headers } = message
  const stopping = new AbortController()
  for (const signal of signals) signal.addEventListener('abort', () => stopping.abort())
  let leftMs: number | null = Math.max(1, Number(headers?.[timeLeftHeader]) || 0)
  while (leftMs !== null && leftMs > 0) {
    await sleep(clock, leftMs, stopping.signal)
    if (stopping.signal.aborted) return false
    leftMs = await pastThePool(db, clock, (on) => checkDeadline(on, id)).catch((err: unknown) => {
      log.warn({ ...runFacts(message), err }, 'Could not check the deadline of a run; retrying')
      return againMs
    })
  }
  return leftMs === 0
}

async function checkDeadline(db: Db, id: number): Promise<number | null> {
  const [row] = await runQuery<{ ms: string | null }>(
    db,
    sql`select ${qualified(db, 'check_deadline')}(${id}::bigint)::text as ms`,
  )
  return toNumberOrNull(row?.ms)
}
