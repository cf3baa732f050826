// What a receiver knows, and how many messages it wants because of that.
import type { Db } from '../../../postgres/db/port.ts'
import type { Ports } from '../../../base/ports/ports.ts'
import type { Waker } from '../../../base/ports/waker.ts'
import {
  maxMessagesPerClaim,
  type ClaimLimit,
  type PacedClaim,
  type PacedClaimOptions,
} from '../claim-messages.ts'
import type { ClaimedMessage } from '../message.ts'
import type { ClaimPace } from './claim-pace.ts'
import { createDelayMeter, type DelayMeter } from './delay-meter.ts'
import { freshMs, Stock, type Gate } from './stock.ts'

/** How a sender for a queue's target steers its receiver. */
export interface ReceiverControls extends Pick<PacedClaimOptions, 'targetVersion'> {
  gate?: Gate
  /** How many messages may be claimed and not started; 0: claim nothing until one is done. Default: no limit. */
  room?: () => number
  /** Runs each claim when it is this receiver's turn. Default: at once. */
  inTurn?: <T>(claim: () => Promise<T>) => Promise<T>
  /** Spaces out claims during a stream of sends. Default: it claims at once. */
  pace?: ClaimPace
  /** Whether every new message brings a wake. Then a claim that has left nothing needs no second one. Default: no. */
  isListening?: () => boolean
  /**
   * Called when the size of claimed messages that nobody has taken yet changes, with the difference in bytes.
   */
  onStock?: (bytes: number) => void
  /** How long a message may wait for its start. Default: {@link freshMs}. */
  keepMs?: number
  /** Called when messages have waited that long, and were given back. */
  onStale?: () => void
  /** Called after each claim. Once it returns false, only acknowledgements claim. Default: never. */
  claimsAgain?: (claim: PacedClaim) => boolean
  /** Whether an acknowledgement may claim the messages that follow. Default: always. */
  mayFollow?: () => boolean
  /** Called with the number of messages that an acknowledgement has claimed. */
  onFollow?: (count: number) => void
  /** Called when a limit of the queue held back messages. */
  onLimit?: (limit: ClaimLimit) => void
}

/** Options of `createReceiver`. */
export interface ReceiverOptions extends ReceiverControls, Pick<PacedClaimOptions, 'types' | 'leaseMs'> {
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  waker: Waker
  /** How often to poll without a wake; null: never. */
  pollMs: number | null
  /** How many messages to claim at most, in addition to those that somebody is waiting for. */
  prefetch: number
  /** How many handlers are free, besides those that wait in `next`. Default: none. */
  spare?: () => number
  /**
   * Called with the messages of each claim, before they are handed out. @param claimedAt local time before the
   * claim was sent
   */
  onClaimed(messages: readonly ClaimedMessage[], claimedAt: number): void
  /** Called with claimed messages that won't start here. */
  giveBack(messages: ClaimedMessage[]): void
}

/** The state that the parts of a receiver share. */
export interface ReceiverState {
  db: Db
  queue: string
  options: ReceiverOptions
  stock: Stock
  /** The size of the claimed messages that nobody has taken yet. */
  stockBytes: number
  /** How many messages to claim ahead now. */
  prefetch: number
  stopping: AbortController
  /** Set while the loop waits for demand. */
  wanted: (() => void) | undefined
  /** How late the last answer was, and the smaller delay of the last two. */
  delayMs: number
  usualDelayMs: number
  measureDelay: DelayMeter
  /** The limit that held back messages at the last claim. */
  limitedBy: ClaimLimit | undefined
  /** A message was settled since the last claim started. */
  freed: boolean
  /** When the loop last asked the database, and whether it was woken since. */
  askedAt: number
  isWoken: boolean
  /** False after the last claim. */
  claims: boolean
  /** The claims in progress: the loop's, and that of an acknowledgement. */
  claiming: Claiming | undefined
  following: Claiming | undefined
  /** Acknowledged messages whose successors were claimed in the same statement. */
  followed: WeakSet<ClaimedMessage>
  /**
   * If half of the stock is gone before this time, handlers are faster than claims. Then it is better to let them finish,
   * and to claim twice as many.
   */
  refillAt: number
}

interface Claiming {
  limit: number
  answer: Promise<unknown>
}

/** If messages are large, fewer are claimed ahead than `prefetch` allows. */
const maxStockBytes = 4 * 1024 * 1024

export function createState(db: Db, queue: string, options: ReceiverOptions): ReceiverState {
  const state: ReceiverState = {
    db,
    queue,
    options,
    stock: new Stock({
      clock: options.ports.clock,
      gate: options.gate,
      keepMs: options.keepMs ?? freshMs,
      onBytes: (bytes) => changeStock(state, bytes),
      onRoom: () => checkDemand(state),
      onStale() {
        state.prefetch = 0
        options.onStale?.()
      },
      giveBack: options.giveBack,
    }),
    stockBytes: 0,
    prefetch: options.prefetch,
    stopping: new AbortController(),
    wanted: undefined,
    delayMs: 0,
    usualDelayMs: 0,
    measureDelay: createDelayMeter(),
    limitedBy: undefined,
    freed: false,
    askedAt: 0,
    isWoken: false,
    claims: true,
    claiming: undefined,
    following: undefined,
    followed: new WeakSet(),
    refillAt: 0,
  }
  return state
}

export function changeStock(state: ReceiverState, bytes: number): void {
  state.stockBytes += bytes
  state.options.onStock?.(bytes)
}

/**
 * How many messages to claim now. If nobody is waiting, more are claimed once half of the prefetched ones are gone.
 *
 * @param other a claim in progress, whose messages are on their way
 */
export function demandOf(state: ReceiverState, other: Claiming | undefined): number {
  const { limitedBy, options } = state
  if (state.stockBytes >= maxStockBytes) return 0
  // prefetched messages would keep other workers from starting any
  const prefetch = limitedBy === undefined ? state.prefetch : 0
  const stock = state.stock.size + (other?.limit ?? 0)
  const free = freeHandlers(state)
  if (free === 0 && stock * 2 > prefetch) return 0
  if (free === 0 && stock > 0 && options.ports.clock.now() < state.refillAt) return 0
  const wanted = Math.min(free + prefetch, options.room?.() ?? Infinity)
  return Math.min(Math.max(0, wanted - stock), maxMessagesPerClaim)
}

export function freeHandlers({ stock, options }: ReceiverState): number {
  return stock.waiters + (options.spare?.() ?? 0)
}

export function checkDemand(state: ReceiverState): void {
  if (state.wanted !== undefined && demandOf(state, state.following) > 0) state.wanted()
}
