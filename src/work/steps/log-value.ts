import { withoutValues } from '../../base/errors/query-values.ts'
import { cutText, storable } from '../../base/errors/text.ts'
import type { JsonSafe } from '../../base/errors/millrace-error.ts'
import { isError, isSecret, runErrorOf } from './saved-error.ts'

const maxDepth = 8
const maxKeyLength = 200
/** More than any budget. It bounds the search for a query's values. */
const maxTextLength = 100_000
/** What a value costs apart from its text, so that the work for a huge list ends, too. */
const valueCost = 4

/**
 * Copies any values as JSON that Postgres can store, within a budget that they share. It never throws, and its time
 * depends on the budget. What doesn't fit is replaced by `…`.
 */
export class ValueCopier {
  isCut = false
  #left: number
  readonly #parents: unknown[] = []

  /** @param length about how many characters the copies may have */
  constructor(length: number) {
    this.#left = length
  }

  text(given: string): string {
    const text = withoutValues(given.slice(0, maxTextLength))
    const room = Math.max(0, this.#left)
    const kept = text.length > room ? cutText(text, room) + this.#cut() : text
    this.#left -= kept.length
    return storable(kept)
  }

  value(value: unknown): JsonSafe {
    return this.#read(() => value)
  }

  /** A getter, a proxy or `toJSON` can throw at any access. */
  #read(get: () => unknown): JsonSafe {
    const { length } = this.#parents
    this.#left -= valueCost
    try {
      return this.#copy(get())
    } catch {
      return '[Unreadable]'
    } finally {
      this.#parents.length = length
    }
  }

  #copy(value: unknown): JsonSafe {
    if (value === null || value === undefined) return null
    if (typeof value === 'boolean' || Number.isFinite(value)) return value as boolean | number
    if (typeof value === 'function') return '[Function]'
    if (typeof value !== 'object') return this.text(String(value))
    if (this.#parents.includes(value)) return '[Circular]'
    if (this.#parents.push(value) > maxDepth) return this.#cut()
    // its toJSON may show the request of an HTTP client, with the credentials
    if (isError(value)) return this.#copy(runErrorOf(value, Math.max(0, this.#left)))
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return `[${value.byteLength} bytes]`
    if (Array.isArray(value) || value instanceof Set || value instanceof Map) return this.#list(value)
    if (value instanceof URLSearchParams || value instanceof FormData) return this.#list(value)
    if (value instanceof Headers) return this.#list([...value].filter(([name]) => !isSecret(name)))
    if (value instanceof RegExp) return this.text(String(value))
    if (value instanceof Response) return { status: value.status }
    const { toJSON } = value as { toJSON?: unknown }
    const shown: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value
    return shown === value ? this.#object(value as Record<string, unknown>) : this.#copy(shown)
  }

  #list(items: Iterable<unknown>): JsonSafe[] {
    const copies: JsonSafe[] = []
    for (const item of items) {
      if (this.#left <= 0) return [...copies, this.#cut()]
      copies.push(this.value(item))
    }
    return copies
  }

  #object(object: Record<string, unknown>): JsonSafe {
    const copies: [string, JsonSafe][] = []
    for (const key of Object.keys(object)) {
      if (this.#left <= 0) return Object.fromEntries([...copies, ['…', this.#cut()]])
      const name = storable(cutText(key, maxKeyLength))
      this.#left -= name.length
      copies.push([name, this.#read(() => object[key])])
    }
    return Object.fromEntries(copies)
  }

  #cut(): string {
    this.isCut = true
    return '…'
  }
}
