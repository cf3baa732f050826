import type { Memory } from '../limits/limits.ts'
import { firstLoadRows } from '../read/load-deliveries.ts'
import type { Item } from './order.ts'
import type { EngineSettings } from '../limits/settings.ts'

/** With fewer deliveries for each unit, a backlog of many keys would need too many loads. */
const leastPerUnit = 16

/**
 * The stored deliveries of one webhook that are in memory, and how many more to load. Loads only grow while the endpoint
 * waits for them. So a slow endpoint takes little memory, and its new events don't queue behind many old ones.
 */
export class RetryWindow {
  /** How many deliveries the next load may return. */
  loadRows: number
  /** Deliveries with an outcome that isn't written yet. */
  readonly unwritten = new Set<number>()
  readonly #settings: EngineSettings
  readonly #memory: Memory
  readonly #held = new Set<number>()
  /** How many are held of each unit. */
  readonly #units = new Map<string, number>()
  #unordered = 0
  /** How many have had an attempt. */
  #retries = 0
  #bytes = 0

  constructor({ settings, memory }: { settings: EngineSettings; memory: Memory }) {
    this.#settings = settings
    this.#memory = memory
    this.loadRows = Math.min(firstLoadRows, settings.maxWindow)
  }

  get isEmpty(): boolean {
    return this.#held.size === 0
  }

  /** The deliveries that a load must skip: the database still has them as waiting. */
  get offsets(): number[] {
    return [...this.#held, ...this.unwritten]
  }

  /**
   * Whether it is time to load more. Deliveries that wait behind a slow one of their key don't keep others out (W4).
   *
   * @param forFirsts retries don't keep them out either (W18)
   */
  runsLow(forFirsts: boolean): boolean {
    const { maxWindowBytes, maxConcurrency } = this.#settings
    if (this.#bytes >= maxWindowBytes || this.#memory.roomFor(this.#bytes) === 0) return false
    const [half, ignored] = [this.loadRows / 2, forFirsts ? this.#retries : 0]
    return this.#held.size - ignored <= half || this.#sendable - ignored < Math.min(maxConcurrency, half)
  }

  /** How many deliveries to load for each of so many units. */
  shareOf(units: number): number {
    return Math.max(leastPerUnit, Math.floor(this.loadRows / (this.#units.size + units)))
  }

  has(offset: number): boolean {
    return this.#held.has(offset)
  }

  add(item: Item): void {
    this.#held.add(item.event.offset)
    this.#count(item, 1)
  }

  delete(item: Item): void {
    if (this.#held.delete(item.event.offset)) this.#count(item, -1)
  }

  /** A load has returned so many deliveries, which aren't added yet. */
  loaded(rows: number): void {
    const { maxWindow, maxConcurrency } = this.#settings
    if (rows >= this.loadRows / 2 && this.#sendable < maxConcurrency)
      this.loadRows = Math.min(2 * this.loadRows, maxWindow)
  }

  /** The head of the unit has failed. If others wait behind it, they were loaded in vain. */
  failed(unit: string): void {
    if (this.#units.has(unit)) this.loadRows = Math.min(firstLoadRows, this.loadRows)
  }

  /** How many could be sent at the same time. */
  get #sendable(): number {
    return this.#unordered + this.#units.size
  }

  #count({ unit, event, attempts }: Item, by: 1 | -1): void {
    if (attempts > 0) this.#retries += by
    this.#bytes += by * event.dataText.length
    if (unit === null) return void (this.#unordered += by)
    const count = (this.#units.get(unit) ?? 0) + by
    if (count === 0) this.#units.delete(unit)
    else this.#units.set(unit, count)
  }
}
