import { batchTimeoutOf } from '../../../postgres/db/lock-retry.ts'
import { endsWithin } from '../../../base/ports/deadline.ts'
import { ackAndLease } from '../claim-messages.ts'
import type { ClaimedMessage } from '../message.ts'
import type { OfRuns, RunResult } from '../run-result.ts'
import { ackMessages } from '../settle-messages.ts'
import { receive } from './receive-claim.ts'
import { checkDemand, demandOf, type ReceiverState } from './receiver-state.ts'

/** How long an acknowledgement waits for the loop's claim, which can't see the messages that follow it. */
const followWaitMs = 100

/** See `Receiver.ack`. */
export async function ackAndFollow(
  state: ReceiverState,
  done: readonly ClaimedMessage[],
  results: OfRuns<RunResult>,
): Promise<boolean[]> {
  const { db, queue, options, limitedBy, stock } = state
  const follows = stock.size === 0 && limitedBy !== 'rate' && options.mayFollow?.() !== false
  const limit = follows ? done.filter(({ key }) => key !== null).length : 0
  const ack = (): Promise<boolean[]> =>
    ackMessages(db, queue, done, { lockTimeoutMs: batchTimeoutOf(db) }, results)
  if (limit === 0) return ack()
  const answer = follow(state, done, results, limit)
  state.following = { limit, answer }
  // whatever is wrong with claims must not keep results from being saved, and the loop reports it
  const held = await answer.catch(() => undefined)
  state.following = undefined
  checkDemand(state)
  return held ?? ack()
}

/** Acknowledges and claims in one statement. Undefined if no message is wanted, and it did nothing. */
async function follow(
  state: ReceiverState,
  done: readonly ClaimedMessage[],
  results: OfRuns<RunResult>,
  most: number,
): Promise<boolean[] | undefined> {
  const { db, queue, options, claiming } = state
  // at least a tick, in which the handlers that have finished ask for more
  await (claiming && endsWithin(options.ports.clock, followWaitMs, claiming.answer))
  const limit = Math.min(most, demandOf(state, state.claiming))
  if (limit === 0 || state.stopping.signal.aborted) return undefined
  const { messages, held } = await receive(state, limit, (request) =>
    ackAndLease(db, queue, done, request, results, batchTimeoutOf(db)),
  )
  options.onFollow?.(messages.length)
  const keys = new Set(messages.map(({ key }) => key))
  for (const message of done) if (keys.delete(message.key)) state.followed.add(message)
  return held
}
