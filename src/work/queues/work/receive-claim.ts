import type { LeaseRequest, PacedClaim } from '../claim-messages.ts'
import type { ClaimedMessage } from '../message.ts'
import { extendMessages } from '../settle-messages.ts'
import { changeStock, freeHandlers, type ReceiverState } from './receiver-state.ts'
import { lateMs, noteStartTimes } from './start-times.ts'

/**
 * The maximum size of a claim. It counts from the start of the claim, because many queues can claim at once.
 */
const claimBytes = 3 * 1024 * 1024

/** If a queue has a rate limit, messages are claimed this long before their time, or earlier if answers are late. */
const aheadMs = 50
const maxAheadMs = 1000

/** Runs a statement that claims, and adds its messages to the stock. */
export async function receive<Claim extends PacedClaim>(
  state: ReceiverState,
  limit: number,
  statement: (request: LeaseRequest) => Promise<Claim>,
): Promise<Claim> {
  const { options, stock } = state
  const claimedAt = options.ports.clock.now()
  const canStart = !stock.isHeld && freeHandlers(state) > stock.size && (options.gate?.isFree ?? true)
  changeStock(state, claimBytes)
  const claimed = await statement({
    limit,
    types: options.types,
    leaseMs: options.leaseMs,
    aheadMs: Math.min(aheadMs + Math.ceil(state.usualDelayMs), maxAheadMs),
    targetVersion: options.targetVersion,
    canStart,
  }).finally(() => changeStock(state, -claimBytes))
  obey(state, claimed)
  const { messages, suspects } = claimed
  const times = noteStartTimes(state, claimed, claimedAt)
  const answeredAt = options.ports.clock.now()
  state.refillAt = answeredAt + (answeredAt - claimedAt) / 2
  const isLate = messages.some(({ leaseMs }) => answeredAt - claimedAt >= Math.min(leaseMs, lateMs))
  const areHeld = !isLate || (await renew(state, messages))
  options.onClaimed(messages, isLate ? answeredAt : claimedAt)
  if (areHeld) stock.add(messages, suspects, times)
  else options.giveBack(messages)
  // another claim took the handler or the place meanwhile, and a crash during the wait could cost an attempt
  if (canStart && times === undefined && isStuck(state, messages[0])) stock.recall()
  return claimed
}

function isStuck(state: ReceiverState, message: ClaimedMessage | undefined): boolean {
  const { stock, options } = state
  const ahead = stock.positionOf(message)
  return ahead >= (options.gate === undefined ? freeHandlers(state) : 0)
}

/** Whether all leases are still valid. This process may have been frozen while another one ran the messages (Q1). */
function renew({ db, queue, options }: ReceiverState, messages: ClaimedMessage[]): Promise<boolean> {
  return extendMessages(db, queue, messages, { leaseMs: options.leaseMs }).then(
    (held) => held.every(Boolean),
    () => false,
  )
}

export function obey({ options, stock }: ReceiverState, { limitedBy }: PacedClaim): void {
  if (limitedBy !== undefined) options.onLimit?.(limitedBy)
  if (limitedBy === 'paused' || limitedBy === 'target') stock.recall()
}
