import type { StoredEvent } from '../../../events/streams/event.ts'
import { createLinkedList, type Link, type LinkedList } from '../../sending/linked-list.ts'
import type { Entry } from '../read/progress.ts'
import type { OwnRequest } from '../attempt/run-format.ts'

/** One event on its way to one webhook. */
export interface Item {
  event: StoredEvent
  /** The ordering unit: an event in it is only sent after all earlier ones are done. Null: unordered. */
  unit: string | null
  /** The number of attempts so far. */
  attempts: number
  /** Its place in the window; null if it came from `deliveries`. */
  entry: Entry | null
  /** It has a row in `deliveries`. */
  hasRow: boolean
  /** For an early try: the local time at which its attempt is planned. */
  plannedAt?: number
  /** What a format of the app has made for its next attempt, and when by the local clock. */
  prepared?: { request: OwnRequest; at: number } | undefined
}

interface Unit {
  /** Items that wait behind the one that is being sent; null: there never were any. */
  queue: LinkedList<Item> | null
  active: boolean
  /** Some of its events are in `deliveries`, so later ones have to go there too. */
  troubled: boolean
  /** Its head is gone, and the rest has to be loaded, right away or after the next flush. */
  reload: 'no' | 'wanted' | 'after-flush' | 'underway'
  /** A row was added or written while the rest was loading, so the result may be incomplete. */
  grew: boolean
}

/** The ordering unit of an event: the whole stream, its key, or none. */
export function unitOf(ordering: 'stream' | 'key' | 'none', event: StoredEvent): string | null {
  if (ordering === 'stream') return ''
  return ordering === 'key' ? event.key : null
}

/** Creates the item for an event that was just read from the stream. */
export function itemOf(event: StoredEvent, ordering: 'stream' | 'key' | 'none', entry: Entry): Item {
  return { event, unit: unitOf(ordering, event), attempts: 0, entry, hasRow: false }
}

/** The order of one webhook's events: which may be sent now, which have to wait, and for what (W3, W4). */
export class Order {
  readonly #units = new Map<string, Unit>()
  /** Units whose rest has to be loaded. Null: there never were any, as for most of the thousands of webhooks. */
  #reloads: { wanted: Set<string>; afterFlush: Set<string> } | null = null
  /** The first attempts and the retries that may be sent. Null: there never were any. */
  readonly #ready = createLinkedList<Item>()
  #retries: LinkedList<Item> | null = null
  /** The number of units in trouble. Kept up to date, because it is needed for every request. */
  troubledCount = 0

  /** @param inTrouble the units that have rows in `deliveries` at the start */
  constructor(inTrouble: readonly string[]) {
    for (const name of inTrouble) this.#units.set(name, createUnit())
    for (const unit of this.#units.values()) this.#trouble(unit)
  }

  /**
   * Adds an event in stream order. If the result is `blocked`, its unit is in trouble, and the event needs a row.
   */
  place(item: Item): 'accepted' | 'blocked' {
    if (item.unit === null) {
      this.#listOf(item).add(item)
      return 'accepted'
    }
    let unit = this.#units.get(item.unit)
    if (unit === undefined) this.#units.set(item.unit, (unit = createUnit()))
    if (unit.troubled) {
      unit.grew = true
      return 'blocked'
    }
    if (unit.active) (unit.queue ??= createLinkedList()).add(item)
    else {
      unit.active = true
      this.#listOf(item).add(item)
    }
    return 'accepted'
  }

  /** Takes the next retry or first attempt that may be sent. From now on, it counts as being sent. */
  next(isRetry: boolean, below: number = Infinity): Item | undefined {
    const link = this.#firstReady(isRetry, below)
    if (link !== null) this.#listOf(link.value).remove(link)
    return link?.value
  }

  /** The item could not be sent. It is ready again, and still the first of its unit. */
  putBack(item: Item): void {
    this.#listOf(item).add(item)
  }

  /** Undoes `next`: the item is the next one again. */
  putFirst(item: Item): void {
    this.#listOf(item).addFirst(item)
  }

  /** The item is done: delivered or dead. */
  left({ unit: name }: Item): void {
    const unit = name === null ? undefined : this.#units.get(name)
    if (name === null || unit === undefined) return
    unit.active = false
    if (hasQueued(unit)) this.#schedule(unit)
    else if (unit.troubled) this.#setReload(name, 'wanted')
    else if (unit.reload === 'no') this.#units.delete(name)
    else this.#end(name)
  }

  /** The item gets a row in `deliveries`. Returns the items behind it, which need one as well. */
  troubled(item: Item): Item[] {
    const unit = item.unit === null ? undefined : this.#units.get(item.unit)
    if (unit === undefined) return []
    unit.active = false
    this.#trouble(unit)
    const behind: Item[] = []
    for (let next = unit.queue?.take(); next !== undefined; next = unit.queue?.take()) behind.push(next)
    return behind
  }

  /**
   * Takes the units whose rest has to be loaded. Report the result with `loaded`, `waits` or one of the `reload…`
   * methods.
   */
  takeReloads(limit = Infinity): string[] {
    const names = [...(this.#reloads?.wanted ?? [])].slice(0, limit)
    for (const name of names) {
      this.#setReload(name, 'underway')
      this.#units.get(name)!.grew = false
    }
    return names
  }

  /**
   * The load in progress may miss rows of the unit, so an empty result doesn't mean that the trouble is over.
   */
  mayMiss(name: string): void {
    const unit = this.#units.get(name)
    if (unit !== undefined) unit.grew = true
  }

  /** Load the rest of the unit as soon as possible. */
  reloadSoon(name: string): void {
    this.#setReload(name, 'wanted')
  }

  /** A load didn't get to these units: they keep their turn (W4). */
  reloadFirst(names: readonly string[]): void {
    for (const name of names) this.#setReload(name, 'wanted')
    if (this.#reloads !== null) this.#reloads.wanted = new Set([...names, ...this.#reloads.wanted])
  }

  /** Load the rest of the unit after the next flush has written its rows. */
  reloadAfterFlush(name: string): void {
    this.#setReload(name, 'after-flush')
  }

  /** A flush was written. */
  flushed(): void {
    if (this.#reloads === null) return
    for (const name of [...this.#reloads.afterFlush]) this.#setReload(name, 'wanted')
  }

  /**
   * The unit's head is gone and the next one isn't known yet. Whoever adds to the unit has to make sure that it
   * gets a head.
   */
  isHeadless(name: string): boolean {
    return (this.#units.get(name)?.reload ?? 'no') !== 'no'
  }

  /** The head of the unit is due later, so nothing of the unit is in memory. */
  waits(name: string): void {
    this.#setReload(name, 'no')
  }

  /** Nothing of the unit is queued, being sent, or waiting to be loaded. */
  isAtRest(name: string): boolean {
    const unit = this.#units.get(name)
    return unit === undefined || (!unit.active && unit.reload === 'no' && !hasQueued(unit))
  }

  /**
   * Adds the loaded items of a unit in trouble. If there are none, and none was added in the meantime, the trouble
   * is over.
   */
  loaded(name: string, items: readonly Item[]): void {
    if (items.length === 0) {
      const grew = this.#units.get(name)?.grew === true
      return grew ? this.#setReload(name, 'wanted') : this.#end(name)
    }
    const unit = this.#units.get(name) ?? createUnit()
    this.#units.set(name, unit)
    this.#setReload(name, 'no')
    this.#trouble(unit)
    unit.queue = createLinkedList()
    for (const item of items) unit.queue.add(item)
    this.#schedule(unit)
  }

  hasReady(isRetry: boolean, below: number = Infinity): boolean {
    return this.#firstReady(isRetry, below) !== null
  }

  get reloadsWanted(): boolean {
    return this.#reloads !== null && this.#reloads.wanted.size + this.#reloads.afterFlush.size > 0
  }

  #listOf({ attempts }: Item): LinkedList<Item> {
    return attempts === 0 ? this.#ready : (this.#retries ??= createLinkedList())
  }

  #trouble(unit: Unit): void {
    if (!unit.troubled) this.troubledCount++
    unit.troubled = true
  }

  #schedule(unit: Unit): void {
    const item = unit.active ? undefined : unit.queue?.take()
    if (item === undefined) return
    unit.active = true
    this.#listOf(item).add(item)
  }

  #setReload(name: string, reload: Unit['reload']): void {
    const unit = this.#units.get(name)
    if (unit === undefined || unit.reload === reload) return
    unit.reload = reload
    const { wanted, afterFlush } = (this.#reloads ??= { wanted: new Set(), afterFlush: new Set() })
    wanted.delete(name)
    afterFlush.delete(name)
    if (reload === 'wanted') wanted.add(name)
    if (reload === 'after-flush') afterFlush.add(name)
  }

  #end(name: string): void {
    this.#setReload(name, 'no')
    if (this.#units.get(name)?.troubled === true) this.troubledCount--
    this.#units.delete(name)
  }

  /** @param below if finite, only first attempts count that were read from the stream before this offset; 0: none */
  #firstReady(isRetry: boolean, below: number): Link<Item> | null {
    if (below === Infinity) return (isRetry ? this.#retries : this.#ready)?.first ?? null
    let link = isRetry || below === 0 ? null : this.#ready.first
    while (link !== null && (link.value.entry?.offset ?? Infinity) >= below) link = link.next
    return link
  }
}

function hasQueued({ queue }: Unit): boolean {
  return queue !== null && queue.size > 0
}

function createUnit(): Unit {
  return { queue: null, active: false, troubled: false, reload: 'no', grew: false }
}
