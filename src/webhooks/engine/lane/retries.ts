import type { Clock } from '../../../base/ports/ports.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'
import type { DrainTerms } from '../limits/drain-terms.ts'
import { memoryPauseMs, slowMs, type Memory } from '../limits/limits.ts'
import { firstLoadRows, type LoadedDelivery, type LoadLimits } from '../read/load-deliveries.ts'
import type { IntakeOptions } from './intake.ts'
import type { Item } from './order.ts'
import type { Requests } from './requests.ts'
import { RetryWindow } from './retry-window.ts'
import type { EngineSettings } from '../limits/settings.ts'

/** What {@link Retries} needs from the engine. */
export interface RetriesServices {
  clock: Clock
  memory: Memory
  settings: EngineSettings
  drain?: DrainTerms | undefined
  /** Loads some units, or else the due retries. Returns null if there is no memory for them right now, or if the webhook was changed. */
  load(webhook: ClaimedWebhook, units: string[] | null, limits: LoadLimits): Promise<LoadedDelivery[] | null>
  /** Requests a flush within this many milliseconds. */
  requestFlush(withinMs: number): void
  /** A database call failed. Returns how many milliseconds the lane pauses. */
  pauseAfter(error: unknown, webhookId: string): number
}

/** The options of {@link Retries}. */
export interface RetriesOptions extends Omit<IntakeOptions, 'services' | 'progress'> {
  services: RetriesServices
  /** The item is in memory from now on. */
  onHeld: (item: Item) => void
}

/** A load that is too early finds nothing, and timers may ring slightly early. */
const lateMs = 2
/** While due retries are in memory, asking again sooner than this finds nothing new. */
const pauseMs = 1_000
/** With fewer requests left for a webhook, a drain lengthens that pause. */
const fewRequests = 20
const maxUnitsPerLoad = 256
const trimmed = 'the event was trimmed from the stream before it could be delivered'

/**
 * Tracks a webhook's rows in `deliveries`, and decides when to load those that may be sent (W1). While a delivery
 * is in memory, it is also due in the database, until its outcome is written. Loads skip those, so a backlog is
 * loaded, sent and written at the same time.
 */
export class Retries {
  /** The number of retrying deliveries without a unit, or fewer: a claim stops counting at a limit. */
  unordered: number
  readonly #options: RetriesOptions
  /** Null: no delivery ever had a row, as for most of the thousands of webhooks. */
  #usedWindow: RetryWindow | null = null
  /** The last load of due retries reached its limit. */
  #hasMore = false
  /** When the next retry is due, as the database last reported. */
  #dueAt = Infinity
  #loadedAt = 0
  /**
   * While due retries are loading: the deliveries that changed in the meantime, for which the result may be wrong.
   */
  #touched: Set<number> | null = null
  #loadsUnits = false
  #pausedUntil = 0

  constructor(options: RetriesOptions) {
    const { webhook } = options
    this.#options = options
    this.unordered = webhook.unorderedRetries
    this.dueIn(webhook.dueInMs)
  }

  /** Takes the retries that were due at the claim. They were loaded for all webhooks at once. */
  begin(dueNow: readonly LoadedDelivery[]): void {
    this.#beginLoad(this.#options.leasedAt)
    this.#takeDue(dueNow, dueNow.length >= firstLoadRows)
    this.#touched = null
  }

  /** Loads due retries and units whose head is gone, while other events are being sent. */
  load(requests: Requests): void {
    const { services, order, alarm } = this.#options
    const wantsDue = this.#touched === null && (this.#hasMore || this.#nextLoadAt !== Infinity)
    const wantsUnits = !this.#loadsUnits && order.reloadsWanted
    // this runs for nearly every event, and almost no webhook is in trouble
    if (!wantsDue && !wantsUnits) return
    const now = services.clock.now()
    if (now < this.#pausedUntil) return alarm.ring(this.#pausedUntil - now)
    if (wantsUnits && this.#makeRoom(true)) this.#reloadUnits()
    if (wantsDue && this.#makeRoom(false)) this.#loadDue(now, requests)
  }

  /** These rows were written, so a load that started earlier may show outdated values for them. */
  written(rows: readonly { offset: number }[]): void {
    for (const { offset } of rows) {
      this.#touched?.add(offset)
      if (!this.#options.outbox.has(offset)) this.#usedWindow?.unwritten.delete(offset)
    }
  }

  get dueAt(): number {
    return this.#dueAt
  }

  /** The database has just reported when the next retry is due; null: there is none. */
  dueIn(ms: number | null): void {
    this.#dueAt = ms === null ? Infinity : this.#options.services.clock.now() + ms + lateMs
  }

  /** The item gets a row, or another attempt failed. */
  enter(item: Item): void {
    if (item.unit === null && !item.hasRow) this.unordered++
    item.hasRow = true
    this.#window.unwritten.add(item.event.offset)
    if (item.unit === null) return
    this.#options.outbox.keepHead(item.unit)
    this.#window.failed(item.unit)
  }

  /** The item's row is no longer needed. */
  leave({ event, unit }: Item): void {
    this.#finish(event.offset, unit)
  }

  /** The item is in memory. If someone makes it due in the meantime, it isn't sent a second time. */
  took(item: Item): void {
    this.#window.add(item)
  }

  /** The item was sent, or dropped so that it is loaded again. */
  gaveUp(item: Item): void {
    this.#usedWindow?.delete(item)
    this.#touched?.add(item.event.offset)
  }

  /** A load is under way, or follows as soon as there is room. */
  get isLoading(): boolean {
    return this.#touched !== null || this.#loadsUnits || this.#hasMore
  }

  /**
   * After a load, only a flush says when the next retry is due. A slow retry causes none, so other keys' retries would wait
   * for the lease's renewal (W4). A drain with few requests left loads less often, so that they last.
   */
  get #nextLoadAt(): number {
    if (this.#dueAt !== Infinity || this.#usedWindow?.isEmpty !== false) return this.#dueAt
    const { services, order } = this.#options
    if (order.troubledCount + this.unordered <= 1) return Infinity
    const left = services.drain?.attemptsLeft() ?? Infinity
    return this.#loadedAt + pauseMs * Math.max(1, fewRequests / left)
  }

  get #window(): RetryWindow {
    return (this.#usedWindow ??= new RetryWindow(this.#options.services))
  }

  /** The delivery has succeeded or is dead. */
  #finish(offset: number, unit: string | null): void {
    this.#window.unwritten.add(offset)
    if (unit === null) this.unordered = Math.max(0, this.unordered - 1)
    else this.#options.outbox.promote(unit)
  }

  /**
   * Returns whether more may be loaded. If not, an answer or a flush will change that. A crash repeats what isn't written,
   * so that has a limit too.
   */
  #makeRoom(forFirsts: boolean): boolean {
    if (this.#usedWindow === null) return true
    const { services, outbox } = this.#options
    const { maxWindow } = services.settings
    const [runsLow, { unwritten }] = [this.#usedWindow.runsLow(forFirsts), this.#usedWindow]
    if (runsLow && unwritten.size >= maxWindow / 2 && !outbox.flying) services.requestFlush(0)
    return runsLow && unwritten.size < 2 * maxWindow
  }

  #loadDue(now: number, requests: Requests): void {
    const notBefore = this.#usedWindow?.isEmpty === false ? this.#loadedAt + pauseMs : 0
    const waitMs = this.#hasMore ? 0 : Math.max(this.#nextLoadAt, notBefore) - now
    const { services, alarm } = this.#options
    if (waitMs > 0) return alarm.ring(waitMs)
    // unless a retry is slow, a flush will soon report what is due, and a drain saves its request
    const isReported = this.#hasMore || this.#dueAt !== Infinity
    if (!isReported && services.drain !== undefined && requests.slowRetries === 0)
      return alarm.ring(slowMs / 4)
    this.#beginLoad(now)
    void this.#fetch(() => this.#fetchDue())
  }

  /** From now on, only a newer `dueIn` counts: the load returns what was due before, or says that there is more. */
  #beginLoad(now: number): void {
    this.#loadedAt = now
    this.#dueAt = Infinity
    this.#hasMore = false
    this.#touched = new Set()
  }

  /** If it fails, loading pauses for a moment. */
  async #fetch(work: () => Promise<void>): Promise<void> {
    const { services, webhook, onLoaded } = this.#options
    try {
      await work()
    } catch (error) {
      this.#pausedUntil = services.clock.now() + services.pauseAfter(error, webhook.id)
    }
    onLoaded()
  }

  async #fetchDue(): Promise<void> {
    const { services, webhook } = this.#options
    const { loadRows: rows, offsets: skip } = this.#window
    try {
      const due = await services.load(webhook, null, { each: rows, rows, skip })
      if (due === null) return void (this.#dueAt = this.#pause())
      this.#window.loaded(due.length)
      this.#takeDue(due)
    } catch (error) {
      this.#dueAt = services.clock.now()
      throw error
    } finally {
      this.#touched = null
    }
  }

  /** Pauses after a load that has returned null. Returns until when. */
  #pause(): number {
    return (this.#pausedUntil = this.#options.services.clock.now() + memoryPauseMs)
  }

  #takeDue(due: readonly LoadedDelivery[], isFull = false): void {
    const { order } = this.#options
    const fresh = due.filter((one) => this.#isFresh(one)).toSorted((a, b) => a.offset - b.offset)
    // if none was of use, the next load would return the same
    this.#hasMore = fresh.length > 0 && (isFull || due.at(-1)!.cut)
    for (const delivery of fresh) {
      // if several deliveries of a unit are due, only the first may be sent
      if (delivery.unit !== null && !order.isAtRest(delivery.unit)) continue
      const item = this.#toItem(delivery)
      if (delivery.unit === null) {
        if (item !== null) order.place(item)
      } else if (item !== null) order.loaded(delivery.unit, [item])
      else order.reloadSoon(delivery.unit)
    }
  }

  /** Whether the loaded row is still correct: nothing has happened to the delivery since the load started. */
  #isFresh({ offset, unit }: LoadedDelivery): boolean {
    const { outbox, order } = this.#options
    if (this.#window.has(offset) || this.#touched?.has(offset) === true || outbox.has(offset)) return false
    return unit === null || order.isAtRest(unit)
  }

  /**
   * The item is in memory from now on. Returns null if its event was trimmed: the delivery becomes a dead letter
   * that says so (W1).
   */
  #toItem({ event, offset, unit, attempts, plannedInMs }: LoadedDelivery): Item | null {
    if (event !== null) {
      const item: Item = { event, unit, attempts, entry: null, hasRow: true }
      if (plannedInMs > 0) item.plannedAt = this.#options.services.clock.now() + plannedInMs
      this.#window.add(item)
      this.#options.onHeld(item)
      return item
    }
    const { outbox, services } = this.#options
    outbox.put({ offset, unit, state: 'dead', attempts, error: trimmed })
    this.#finish(offset, unit)
    services.requestFlush(0)
    return null
  }

  #reloadUnits(): void {
    const { order, outbox } = this.#options
    const wanted = order.takeReloads(maxUnitsPerLoad)
    if (wanted.length === 0) return
    // A unit can have two heads, as after `recover`. A load would skip one that has just failed, and pass it (W3).
    const failed = outbox.unitsWith('retrying')
    for (const name of wanted) if (failed.has(name)) order.reloadAfterFlush(name)
    const names = wanted.filter((name) => !failed.has(name))
    if (names.length === 0) return
    // by the time the load is answered, these rows may be in the database and no longer in the outbox
    const growing = outbox.unitsWith('blocked')
    for (const name of names) if (growing.has(name)) order.mayMiss(name)
    void this.#fetch(() => this.#fetchUnits(names))
  }

  async #fetchUnits(names: string[]): Promise<void> {
    const { services, webhook, order } = this.#options
    const window = this.#window
    const limits = { each: window.shareOf(names.length), rows: window.loadRows, skip: [...window.unwritten] }
    let reached = 0
    this.#loadsUnits = true
    try {
      const found = await services.load(webhook, names, limits)
      if (found === null) return void this.#pause()
      const last = found.at(-1)
      reached = last?.cut === true ? names.indexOf(last.unit!) + 1 : names.length
      window.loaded(found.length)
      this.#takeUnits(names.slice(0, reached), found)
    } finally {
      this.#loadsUnits = false
      order.reloadFirst(names.slice(reached))
    }
  }

  #takeUnits(names: readonly string[], found: readonly LoadedDelivery[]): void {
    const growing = this.#options.outbox.unitsWith('blocked')
    const units = new Map<string, LoadedDelivery[]>(names.map((name) => [name, []]))
    for (const delivery of found) units.get(delivery.unit!)!.push(delivery)
    for (const [name, deliveries] of units) this.#takeUnit(name, deliveries, growing.has(name))
  }

  /** @param grows the unit has blocked rows that aren't written yet */
  #takeUnit(unit: string, found: readonly LoadedDelivery[], grows: boolean): void {
    const { services, order } = this.#options
    const head = found.find(({ event }) => event !== null)
    // the head is due later, so nothing else in the unit may be sent before that
    const waits = (head?.dueInMs ?? 0) > 0
    const items = found.flatMap((delivery) => {
      if (waits && delivery.event !== null) return []
      return this.#toItem(delivery) ?? []
    })
    if (waits) return order.waits(unit)
    // all of these were trimmed, but more may follow
    if (items.length === 0 && found.length > 0) return order.reloadSoon(unit)
    if (items.length > 0 || !grows) return order.loaded(unit, items)
    services.requestFlush(0)
    order.reloadAfterFlush(unit)
  }
}
