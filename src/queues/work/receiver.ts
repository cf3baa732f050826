import type { Db } from '../../db/port.ts'
import { isMillraceError } from '../../errors/millrace-error.ts'
import type { Clock, Ports } from '../../ports/ports.ts'
import type { Waker } from '../../ports/waker.ts'
import {
  ackAndLease,
  leaseMessages,
  maxMessagesPerClaim,
  startMessage,
  type ClaimLimit,
  type LeaseRequest,
  type PacedClaim,
  type PacedClaimOptions,
} from '../claim-messages.ts'
import type { ClaimedMessage } from '../message.ts'
import { ackMessages, extendMessages } from '../settle-messages.ts'
import { createBackoff } from '../../ports/backoff.ts'
import { endsWithin } from '../../ports/deadline.ts'
import { createDelayMeter, type DelayMeter } from './delay-meter.ts'
import { afterError } from './options.ts'
import { sleep } from '../../ports/sleep.ts'
import { freshMs, Stock, type Gate } from './stock.ts'

/** How a sender for a queue's target steers its receiver. */
export interface ReceiverControls extends Pick<PacedClaimOptions, 'targetVersion'> {
  gate?: Gate
  /** How many messages may be claimed and not started; 0: claim nothing until one is done. Default: no limit. */
  room?: () => number
  /** Runs each claim when it is this receiver's turn. Default: at once. */
  inTurn?: <T>(claim: () => Promise<T>) => Promise<T>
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

/** Options of {@link createReceiver}. */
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

/**
 * One loop that claims messages for everyone who is waiting. However many there are, an idle queue gets one query
 * per poll or wake. A claim that found something is followed by another one right away.
 */
export interface Receiver {
  /** Whether the loop still claims: see `claimsAgain`. */
  claims(): boolean
  /** Whether messages wait for their start. */
  hasStock(): boolean
  /** The next message; undefined if the receiver stops. */
  next(): Promise<ClaimedMessage | undefined>
  /** Ask right before a message starts. If it may not, give it back. */
  mayStart(message: ClaimedMessage): boolean | Promise<boolean>
  /** One of `handlers` has finished a message. The receiver only claims ahead what they can start soon. */
  handled(durationMs: number, handlers: number): void
  /** Like `ackMessages`. If handlers wait, the same statement claims the next messages of the keys. One call at a time. */
  ack(messages: readonly ClaimedMessage[]): Promise<boolean[]>
  /**
   * A message was settled. That can make another one available without a wake, such as the next one with the same
   * key, so it claims again, now or after the claim in progress.
   *
   * @param isDone false: the message may come again
   * @returns whether its acknowledgement has already claimed the next message of its key
   */
  settled(message: ClaimedMessage, isDone: boolean): boolean
  /** Call it when a message is no longer held, for whatever reason. */
  released(message: ClaimedMessage): void
  /** Drops a message, unless it was handed out. */
  drop(message: ClaimedMessage): void
  /**
   * Stops claiming, gives back the messages that nobody took, and ends all calls of `next`. Resolves after the claims in
   * progress.
   */
  stop(): Promise<void>
}

/** The state that the parts of a receiver share. */
interface ReceiverState {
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

/** While messages wait here, a wake may mean a pause. Each send is a wake too, so it checks at most this often. */
const checkMs = 50
/** How long an acknowledgement waits for the loop's claim, which can't see the messages that follow it. */
const followWaitMs = 100

/** If the answer to a claim takes this long, or as long as a lease, the leases are checked before anything starts. */
export const lateMs = 5_000

/** If messages are large, fewer are claimed ahead than `prefetch` allows. */
const maxStockBytes = 4 * 1024 * 1024
/**
 * The maximum size of a claim. It counts from the start of the claim, because many queues can claim at once.
 */
const claimBytes = 3 * 1024 * 1024

/** If a queue has a rate limit, messages are claimed this long before their time, or earlier if answers are late. */
const aheadMs = 50
const maxAheadMs = 1000
/**
 * A message can start this long after its time. A later start could coincide with others and exceed the rate, so the
 * message is given back and gets another time.
 */
const graceMs = 50

/** The start times of messages from queues with a rate limit, by the local clock. Not fields, because users see those. */
const startTimes = new WeakMap<ClaimedMessage, number>()

/** Whether it is too late to start a message. */
export function isTooLate(message: ClaimedMessage, clock: Clock): boolean {
  const startAt = startTimes.get(message)
  return startAt !== undefined && clock.now() > startAt + graceMs
}

export function createReceiver(db: Db, queue: string, options: ReceiverOptions): Receiver {
  const state = createState(db, queue, options)
  const { stock } = state
  const running = run(state)
  return {
    claims: () => state.claims,
    hasStock: () => stock.size > 0,
    next: () => stock.take(),
    mayStart: (message) =>
      !isTooLate(message, options.ports.clock) &&
      (!stock.needsConfirming(message) || confirm(state, message)),
    handled(durationMs, handlers) {
      const startSoon = handlers * Math.floor(freshMs / 2 / durationMs)
      state.prefetch = Math.min(state.prefetch + 1, options.prefetch, startSoon)
    },
    ack: (messages) => ack(state, messages),
    settled(message, isDone) {
      if (message.key !== null && state.followed.has(message)) return true
      state.freed = true
      if (message.key !== null || !isDone || state.limitedBy === 'concurrency') options.waker.wake()
      return false
    },
    released: (message) => stock.released(message),
    drop: (message) => stock.drop(message),
    async stop() {
      state.stopping.abort()
      state.wanted?.()
      options.waker.wake()
      stock.close()
      await Promise.allSettled([running, state.following?.answer])
    },
  }
}

function createState(db: Db, queue: string, options: ReceiverOptions): ReceiverState {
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

function changeStock(state: ReceiverState, bytes: number): void {
  state.stockBytes += bytes
  state.options.onStock?.(bytes)
}

function confirm({ db, queue, options }: ReceiverState, message: ClaimedMessage): boolean | Promise<boolean> {
  const { clock } = options.ports
  const lateAt = clock.now() + Math.min(message.leaseMs, lateMs)
  // this process may have been frozen since the database answered (Q1)
  const confirmed = startMessage(db, message).then(
    (isHeld) => isHeld && clock.now() < lateAt,
    (error: unknown) => {
      options.ports.log.warn({ queue, message: message.id, err: error }, 'Could not start a message')
      return false
    },
  )
  const startAt = startTimes.get(message)
  if (startAt === undefined) return confirmed
  // a request can't crash this process before that is saved, so it doesn't have to miss its start time
  if (options.gate?.isRemote === true) return true
  // a handler can, but the statement only has to be on its way, and a late start would exceed the rate (Q7)
  return Promise.race([confirmed, sleep(clock, startAt + graceMs / 2 - clock.now()).then(() => true)])
}

async function run(state: ReceiverState): Promise<void> {
  const { options, stopping } = state
  const backoff = createBackoff({ ...afterError, random: options.ports.random })
  let foreign = false
  // the first claim is for everybody who starts to wait in this tick
  await Promise.resolve()
  while (!stopping.signal.aborted) {
    try {
      if (demandOf(state, state.following) === 0) {
        if ((await forDemand(state)) === 'woken') await state.stock.holdDuring(checkForPause(state))
        continue
      }
      const nextDueMs = await (options.inTurn?.(() => claim(state)) ?? claim(state))
      if (!state.claims) return
      backoff.reset()
      if (foreign) {
        const facts = { queue: state.queue }
        options.ports.log.info(facts, 'The database now belongs to this environment: claiming resumes')
      }
      foreign = false
      if (nextDueMs !== 'more') await forReason(state, nextDueMs)
    } catch (error) {
      if (isMillraceError(error) && error.code === 'WRONG_ENVIRONMENT') {
        // logged only once; adopting the database wakes everyone
        if (!foreign) options.ports.log.error({ queue: state.queue }, error.message)
        foreign = true
        await forReason(state, null)
        continue
      }
      options.ports.log.warn({ queue: state.queue, err: error }, 'Could not claim messages')
      await sleep(options.ports.clock, backoff.next(), stopping.signal)
    }
  }
}

/**
 * How many messages to claim now. If nobody is waiting, more are claimed once half of the prefetched ones are gone.
 *
 * @param other a claim in progress, whose messages are on their way
 */
function demandOf(state: ReceiverState, other: Claiming | undefined): number {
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

function freeHandlers({ stock, options }: ReceiverState): number {
  return stock.waiters + (options.spare?.() ?? 0)
}

function checkDemand(state: ReceiverState): void {
  if (state.wanted !== undefined && demandOf(state, state.following) > 0) state.wanted()
}

/**
 * Claims once and hands out the messages. Returns `more` if another claim is worthwhile, otherwise when something
 * is due.
 */
async function claim(state: ReceiverState): Promise<'more' | number | null> {
  const { db, queue, options } = state
  const limit = demandOf(state, state.following)
  // that can change while it waits for its turn
  if (limit === 0 || state.stopping.signal.aborted) return 'more'
  forgetWakes(state)
  const answer = receive(state, limit, async (request) => {
    const claimed = await leaseMessages(db, queue, request)
    state.limitedBy = claimed.limitedBy
    state.claims = options.claimsAgain?.(claimed) ?? true
    return claimed
  }).finally(() => (state.claiming = undefined))
  state.claiming = { limit, answer }
  const { messages, nextDueMs, limitedBy } = await answer
  if (limitedBy === 'concurrency') return state.freed ? 'more' : nextDueMs
  return nextDueMs === 0 || (messages.length > 0 && limitedBy === undefined) ? 'more' : nextDueMs
}

async function checkForPause(state: ReceiverState): Promise<void> {
  const { db, queue, options } = state
  forgetWakes(state)
  obey(state, await leaseMessages(db, queue, { limit: 0, targetVersion: options.targetVersion }))
}

/** The next statement finds everything from earlier wakes. */
function forgetWakes(state: ReceiverState): void {
  state.options.waker.forget()
  state.freed = false
  state.isWoken = false
  state.askedAt = state.options.ports.clock.now()
}

function obey({ options, stock }: ReceiverState, { limitedBy }: PacedClaim): void {
  if (limitedBy !== undefined) options.onLimit?.(limitedBy)
  if (limitedBy === 'paused' || limitedBy === 'target') stock.recall()
}

/** Runs a statement that claims, and adds its messages to the stock. */
async function receive<Claim extends PacedClaim>(
  state: ReceiverState,
  limit: number,
  statement: (request: LeaseRequest) => Promise<Claim>,
): Promise<Claim> {
  const { options, stock } = state
  const claimedAt = options.ports.clock.now()
  const canStart = freeHandlers(state) > stock.size && (options.gate?.isFree ?? true)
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

function noteStartTimes(
  state: ReceiverState,
  { messages, paced }: PacedClaim,
  claimedAt: number,
): number[] | undefined {
  if (paced === undefined) return undefined
  const now = state.options.ports.clock.now()
  const delayMs = state.measureDelay(claimedAt, now, paced.from.getTime())
  state.usualDelayMs = Math.min(delayMs, state.delayMs)
  state.delayMs = delayMs
  const times = paced.startsInMs.map((ms) => now - delayMs + ms)
  messages.forEach((message, index) => startTimes.set(message, times[index]!))
  return times
}

async function ack(state: ReceiverState, done: readonly ClaimedMessage[]): Promise<boolean[]> {
  const { db, queue, options, limitedBy, stock } = state
  const follows = stock.size === 0 && limitedBy !== 'rate' && options.mayFollow?.() !== false
  const limit = follows ? done.filter(({ key }) => key !== null).length : 0
  if (limit === 0) return ackMessages(db, queue, done)
  const answer = follow(state, done, limit)
  state.following = { limit, answer }
  // whatever is wrong with claims must not keep results from being saved, and the loop reports it
  const held = await answer.catch(() => undefined)
  state.following = undefined
  checkDemand(state)
  return held ?? ackMessages(db, queue, done)
}

/** Acknowledges and claims in one statement. Undefined if no message is wanted, and it did nothing. */
async function follow(
  state: ReceiverState,
  done: readonly ClaimedMessage[],
  most: number,
): Promise<boolean[] | undefined> {
  const { db, queue, options, claiming } = state
  // at least a tick, in which the handlers that have finished ask for more
  await (claiming && endsWithin(options.ports.clock, followWaitMs, claiming.answer))
  const limit = Math.min(most, demandOf(state, state.claiming))
  if (limit === 0 || state.stopping.signal.aborted) return undefined
  const { messages, held } = await receive(state, limit, (request) => ackAndLease(db, queue, done, request))
  options.onFollow?.(messages.length)
  const keys = new Set(messages.map(({ key }) => key))
  for (const message of done) if (keys.delete(message.key)) state.followed.add(message)
  return held
}

/** Waits until somebody wants a message, or the receiver stops. While messages wait for their start, a wake ends it too. */
function forDemand(state: ReceiverState): Promise<'wanted' | 'woken'> {
  const { options, stock } = state
  const { clock } = options.ports
  return new Promise((resolve) => {
    let listening: AbortController | undefined
    const end = (why: 'wanted' | 'woken'): void => {
      state.wanted = undefined
      if (timer !== undefined) clock.clearTimeout(timer)
      listening?.abort()
      resolve(why)
    }
    const listen = async (): Promise<void> => {
      const { signal } = (listening = new AbortController())
      const why = state.isWoken ? 'woken' : await options.waker.wait({ signal })
      if (why !== 'aborted' && !signal.aborted && stock.isWaiting) end('woken')
    }
    const inMs = Math.max(0, state.askedAt + checkMs - clock.now())
    const timer = stock.isWaiting ? clock.setTimeout(() => void listen(), inMs) : undefined
    state.wanted = () => end('wanted')
  })
}

/**
 * Waits for a wake, the next due time, the next poll, a settled message, or the end. It doesn't react to new
 * demand.
 */
async function forReason(state: ReceiverState, nextDueMs: number | null): Promise<void> {
  const { options, stopping, limitedBy } = state
  const { signal } = stopping
  const { clock } = options.ports
  const dueInMs = Math.min(nextDueMs ?? Infinity, options.pollMs ?? Infinity)
  const dueAt = clock.now() + dueInMs
  // no message can start before this time, whatever happens
  const inVainUntil = limitedBy === 'rate' ? Math.min(dueAt, clock.now() + 1000) : 0
  let why = await options.waker.wait({ signal, dueInMs })
  while (why === 'woken' && clock.now() < inVainUntil)
    why = await options.waker.wait({ signal, dueInMs: dueAt - clock.now() })
  state.isWoken = why === 'woken'
  // there will be no more wakes; waiting a second prevents a busy loop
  if (why === 'aborted') await sleep(options.ports.clock, Math.min(dueInMs, 1000), signal)
}
