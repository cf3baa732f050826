import type { Alarm } from '../../../base/ports/alarm.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'
import type { EventPage } from '../../../events/streams/read-events.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'
import { Cursor, type PageReader } from '../read/cursor.ts'
import { demandOf } from '../read/demand.ts'
import type { DrainTerms } from '../limits/drain-terms.ts'
import { memoryPauseMs, type Memory } from '../limits/limits.ts'
import { itemOf, type Item, type Order } from './order.ts'
import type { Outbox } from '../save/outbox.ts'
import type { Progress } from '../read/progress.ts'
import { largeChars } from '../read/reads.ts'
import type { EngineSettings } from '../limits/settings.ts'

/** What an {@link Intake} needs from the engine. */
export interface IntakeServices {
  clock: Clock
  reader: PageReader
  drain?: DrainTerms | undefined
  memory: Memory
  settings: EngineSettings
  /** Requests a flush within this many milliseconds. */
  requestFlush(withinMs: number): void
}

/** The options of an {@link Intake}. */
export interface IntakeOptions {
  webhook: ClaimedWebhook
  services: IntakeServices
  /** Local time just before the claim was sent. */
  leasedAt: number
  progress: Progress
  order: Order
  outbox: Outbox
  /** Rings when there may be memory again, or something is due. */
  alarm: Alarm
  /** A read from the database has ended, or has failed. */
  onLoaded: () => void
}

function sizeOf({ event }: Item): number {
  return event.dataText.length
}

/** Reads the events of one webhook from its stream, as many as its window and the memory have room for. */
export class Intake {
  readonly #options: IntakeOptions
  readonly #cursor: Cursor
  /** Size of the events in memory. */
  #bytes = 0
  /** When the last page of a tenant was requested. */
  #readAt: number
  /** The events that were open then, and those taken since. */
  #handled = 0

  constructor(options: IntakeOptions) {
    const { webhook, services, onLoaded } = options
    this.#options = options
    this.#cursor = new Cursor(services.reader, webhook, onLoaded)
    this.#readAt = options.leasedAt
  }

  /** The offset up to which the stream was read. */
  get position(): number {
    return this.#options.progress.scanned
  }

  /** A tenant's webhook has more events and room for them: call {@link readMore}. */
  get needsPage(): boolean {
    return this.#cursor.needsPage && this.#options.webhook.tenant !== null && this.hasRoom
  }

  /** The stream had nothing more when it was last read. */
  get atEnd(): boolean {
    return this.#cursor.atEnd
  }

  /**
   * There are events above the horizon: for a tenant's webhook, the stream ended before the last event that a claim has
   * seen. The horizon can move back a little, because publishers read the sequence before they take their lock.
   */
  get isHeldBack(): boolean {
    const { webhook, progress } = this.#options
    const { atEnd, endedEarly, head } = this.#cursor
    return atEnd && (webhook.tenant === null ? endedEarly : progress.scanned < head)
  }

  /** The last event that is known to be for this webhook; Infinity if it has no tenant. */
  get head(): number {
    return this.#cursor.head
  }

  /** The window has room for another event. */
  get hasRoom(): boolean {
    const { services, progress, outbox } = this.#options
    const { maxWindow, maxWindowBytes } = services.settings
    return (
      progress.size < maxWindow &&
      progress.bytes < maxWindowBytes &&
      // the next flush writes the rows of blocked events
      outbox.size < maxWindow * 4
    )
  }

  /** There may be more events; for a tenant's webhook, up to `head`. */
  wake(head?: number): void {
    this.#cursor.wake(head)
  }

  /** Takes the page after {@link position} from a claim. */
  offer(page: EventPage): void {
    this.#cursor.offer(page)
  }

  /**
   * Requests the next page of a tenant, if its events can be sent soon.
   *
   * @param seeks it could send more at once, if it had events of other keys
   */
  readMore(underway: number, seeks: boolean): void {
    const { services, progress, alarm } = this.#options
    const { clock, memory, drain } = services
    const { open } = progress
    const demand = demandOf({
      open,
      underway,
      seeks,
      elapsedMs: clock.now() - this.#readAt,
      settled: this.#handled - open,
      readPerTaken: this.#cursor.readPerTaken,
      // if memory is short, a webhook may only hold one event
      allowed: memory.roomFor(1) === 0 ? 1 : (drain?.attemptsLeft() ?? Infinity),
    })
    if (demand === 0) return
    if (memory.roomFor(this.#bytes) === 0) return alarm.ring(memoryPauseMs)
    this.#readAt = clock.now()
    this.#handled = open
    this.#cursor.readOwn(progress.scanned, demand)
  }

  /**
   * Takes events from the stream until the window is full, the stream ends, or the next page is missing.
   *
   * @throws the error of the last failed read, once; the next call reads again
   */
  fill(): void {
    const { progress, alarm } = this.#options
    while (!this.#cursor.atEnd && this.hasRoom) {
      const next = this.#cursor.next(progress.scanned, this.#maxBytes)
      if (next === null) return
      if (next === 'too large') return alarm.ring(memoryPauseMs)
      if ('readTo' in next) progress.scannedTo(next.readTo)
      else this.#take(next)
    }
    if (!this.#cursor.atEnd) this.#makeRoom()
  }

  /** The event needs a row, because an earlier one of its unit is in trouble. */
  block({ event, unit, entry }: Item): void {
    const { services, progress, order, outbox } = this.#options
    outbox.put({ offset: event.offset, tenant: event.tenant, unit, state: 'blocked' })
    if (unit !== null && order.isHeadless(unit)) outbox.promote(unit)
    if (entry !== null) progress.settle(entry)
    services.requestFlush(services.settings.flushMs)
  }

  /** Forgets all events after this one: they are read again. */
  rewindTo({ offset }: StoredEvent): void {
    this.#options.progress.rewind(offset)
    this.#cursor.rewind()
  }

  /** The item is in memory from now on. */
  keep(item: Item): void {
    this.#change(sizeOf(item))
  }

  /** The item is no longer in memory. */
  drop(item: Item): void {
    this.#change(-sizeOf(item))
  }

  dropAll(): void {
    this.#change(-this.#bytes)
  }

  /** A tenant's page is only requested while there is room. Its small events are taken, so that they aren't read twice. */
  get #maxBytes(): number {
    const { webhook, services } = this.#options
    const room = services.memory.roomFor(this.#bytes)
    return room === 0 && webhook.tenant !== null && !services.memory.isFull ? largeChars : room
  }

  #change(bytes: number): void {
    this.#bytes += bytes
    this.#options.services.memory.change(bytes)
  }

  #take(event: StoredEvent): void {
    const { webhook, progress, order } = this.#options
    const entry = progress.add(event.offset, event.dataText.length)
    this.#handled++
    const item = itemOf(event, webhook.ordering, entry)
    if (order.place(item) === 'blocked') this.block(item)
    else this.keep(item)
  }

  /** Makes room by storing the offset reached so far. */
  #makeRoom(): void {
    const { services, progress, order, outbox } = this.#options
    const { maxWindow } = services.settings
    const enough = progress.isWorthStoring(maxWindow, order.hasReady(false))
    if ((enough || outbox.size >= maxWindow) && !outbox.flying) services.requestFlush(0)
  }
}
