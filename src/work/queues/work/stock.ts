import { Alarm } from '../../../base/ports/alarm.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import type { ClaimedMessage } from '../message.ts'

/** A claimed message that hasn't started after this time is given back, so that another worker can take it (Q8). */
export const freshMs = 500

/** Something that a message needs before it starts, besides a free handler. */
export interface Gate {
  /** The messages are processed elsewhere. They can't crash this process, so suspects don't take turns. */
  readonly isRemote: boolean
  /** Whether a message that is claimed now will certainly get through. */
  readonly isFree: boolean
  /** Lets a message through. If it can't, it calls `onOpen` when that has changed. */
  enter(message: ClaimedMessage, onOpen: () => void): boolean
  /** A message that got through has ended. */
  leave(message: ClaimedMessage): void
}

/** Options of {@link Stock}. */
export interface StockOptions {
  clock: Clock
  gate: Gate | undefined
  /** How long a message may wait. */
  keepMs: number
  /** Called with the difference when the size of the stock changes. */
  onBytes(bytes: number): void
  /** There may be room for more messages. */
  onRoom(): void
  /** The handlers or the gate didn't keep up. */
  onStale(): void
  giveBack(messages: ClaimedMessage[]): void
}

interface Item {
  message: ClaimedMessage
  /** The local time from which it can start. */
  from: number
  isSuspect: boolean
}

type Waiter = (message: ClaimedMessage | undefined) => void

/** The messages that a worker has claimed and not started, and the handlers that wait for them. */
export class Stock {
  readonly #options: StockOptions
  readonly #alarm: Alarm
  #alarmAt = Infinity
  readonly #waiters: Waiter[] = []
  /** Claimed before their time. */
  readonly #early: Item[] = []
  readonly #ready: Item[] = []
  /** They run one at a time, which shows who crashes the worker. Other messages pass them. */
  readonly #suspects: Item[] = []
  #onTrial: ClaimedMessage | undefined
  readonly #unconfirmed = new WeakSet<ClaimedMessage>()
  #isHeld = false
  #isClosed = false

  constructor(options: StockOptions) {
    this.#options = options
    this.#alarm = new Alarm(options.clock, () => {
      this.#alarmAt = Infinity
      this.#handOut()
    })
  }

  /** Without the suspects. */
  get size(): number {
    return this.#ready.length + this.#early.length
  }

  /** Some messages could start, if a handler took them. */
  get isWaiting(): boolean {
    return this.#ready.length + this.#suspects.length > 0
  }

  get isHeld(): boolean {
    return this.#isHeld
  }

  get waiters(): number {
    return this.#waiters.length
  }

  /** @param startTimes local times, if the messages can't start at once */
  add(messages: ClaimedMessage[], suspects?: ReadonlySet<number>, startTimes?: readonly number[]): void {
    const now = this.#options.clock.now()
    this.#options.onBytes(bytesOf(messages))
    messages.forEach((message, index) => {
      const item = {
        message,
        from: startTimes?.[index] ?? now,
        isSuspect: suspects?.has(message.id) === true,
      }
      if (item.from > now) this.#early.push(item)
      else this.#lineUp(item)
    })
    if (this.#isClosed) this.recall()
    else this.#handOut()
  }

  /** The next message; undefined once it is closed. */
  take(): Promise<ClaimedMessage | undefined> {
    if (this.#isClosed) return Promise.resolve(undefined)
    return new Promise((resolve) => {
      this.#waiters.push(resolve)
      this.#handOut()
    })
  }

  /** How many messages wait for a start before this one; -1 if it isn't among them. */
  positionOf(message: ClaimedMessage | undefined): number {
    return this.#ready.findIndex((item) => item.message === message)
  }

  /** Whether the database has to confirm the start of a message that was taken. */
  needsConfirming(message: ClaimedMessage): boolean {
    return this.#unconfirmed.has(message)
  }

  /** The worker no longer holds the message. */
  released(message: ClaimedMessage): void {
    if (this.#onTrial !== message) return
    this.#onTrial = undefined
    this.#handOut()
  }

  /** Forgets a message, unless it was taken. Returns whether it has. */
  drop(message: ClaimedMessage): boolean {
    const isIt = (item: Item): boolean => item.message === message
    const items = [this.#early, this.#ready, this.#suspects].find((list) => list.some(isIt))
    if (items !== undefined) this.#remove(items.splice(items.findIndex(isIt), 1))
    this.#handOut()
    return items !== undefined
  }

  /** Hands out nothing until `work` has ended. */
  async holdDuring(work: Promise<void>): Promise<void> {
    this.#isHeld = true
    try {
      await work
    } finally {
      this.#isHeld = false
      this.#handOut()
    }
  }

  /** Gives everything back. */
  recall(): void {
    this.#giveBack([this.#early, this.#ready, this.#suspects].flatMap((items) => items.splice(0)))
    this.#handOut()
  }

  /** Gives back what it has and what it gets later, and ends all calls of `take`. */
  close(): void {
    this.#isClosed = true
    for (const waiter of this.#waiters.splice(0)) waiter(undefined)
    this.recall()
  }

  readonly #handOut = (): void => {
    const now = this.#options.clock.now()
    while (firstTime(this.#early) <= now) this.#lineUp(this.#early.shift()!)
    // not only by the alarm, which can't ring while handlers block the event loop
    this.#giveBackStale(now)
    while (this.#waiters.length > 0 && !this.#isHeld) {
      const item = this.#pick()
      if (item === undefined) break
      if (item.isSuspect || now - item.from > freshMs) this.#unconfirmed.add(item.message)
      this.#options.onBytes(-item.message.dataText.length)
      this.#waiters.shift()!(item.message)
    }
    this.#setAlarm(now)
    this.#options.onRoom()
  }

  #lineUp(item: Item): void {
    if (item.isSuspect && this.#options.gate?.isRemote !== true) this.#suspects.push(item)
    else this.#ready.push(item)
  }

  #pick(): Item | undefined {
    const items = this.#onTrial === undefined && this.#suspects.length > 0 ? this.#suspects : this.#ready
    const first = items[0]
    if (first === undefined || this.#options.gate?.enter(first.message, this.#handOut) === false)
      return undefined
    if (items === this.#suspects) this.#onTrial = first.message
    return items.shift()
  }

  #giveBackStale(now: number): void {
    const { keepMs } = this.#options
    if (firstTime(this.#suspects) + keepMs <= now) this.#giveBack(this.#suspects.splice(0))
    if (firstTime(this.#ready) + keepMs > now) return
    this.#giveBack(this.#ready.splice(0))
    this.#options.onStale()
  }

  #setAlarm(now: number): void {
    const staleAt = Math.min(firstTime(this.#ready), firstTime(this.#suspects)) + this.#options.keepMs
    const at = Math.min(staleAt, firstTime(this.#early))
    if (at === Infinity) this.#alarm.cancel()
    else if (at !== this.#alarmAt) this.#alarm.ring(at - now)
    this.#alarmAt = at
  }

  #giveBack(items: Item[]): void {
    if (items.length > 0) this.#options.giveBack(this.#remove(items))
  }

  #remove(items: Item[]): ClaimedMessage[] {
    const messages = items.map(({ message }) => message)
    this.#options.onBytes(-bytesOf(messages))
    return messages
  }
}

function firstTime(items: readonly Item[]): number {
  return items.length === 0 ? Infinity : items[0]!.from
}

function bytesOf(messages: readonly ClaimedMessage[]): number {
  return messages.reduce((sum, { dataText }) => sum + dataText.length, 0)
}
