import { invalidInput } from '../errors/millrace-error.ts'
import type { DeclaredSource } from '../inbound/known-sources.ts'
import type { Retention } from '../streams/stream-info.ts'
import type { DescribedEvent } from './stream-types.ts'

/** For a stream whose events Millrace itself writes. */
export interface StreamForm {
  /** The types that filters may name. Default: any. */
  types?: readonly string[] | undefined
  /** Turns stored data into what readers and jobs get. */
  decode?: (data: unknown) => unknown
}

export interface DeclaredStream extends StreamForm {
  name: string
  retention: Partial<Retention> | undefined
  /** Undefined: any type, with any data. */
  events: ReadonlyMap<string, DescribedEvent> | undefined
}

/** The declarations of one kind, by name. */
export interface Register<Item> {
  /** @throws INVALID_INPUT if the name is taken */
  add(name: string, item: Item): void
  get(name: string): Item | undefined
  all(): Item[]
}

/** What an app has declared so far. */
export interface Declared {
  sources: Register<DeclaredSource>
  streams: Register<DeclaredStream>
}

export function createDeclared(onChange: () => void): Declared {
  return {
    sources: createRegister('source', onChange),
    streams: createRegister('stream', onChange),
  }
}

/** A name that comes twice while the app loads is a mistake. Later, it comes from a hot reload, and replaces the first. */
function createRegister<Item>(kind: string, onChange: () => void): Register<Item> {
  const items = new Map<string, Item>()
  const loading = new Set<string>()
  return {
    add(name, item) {
      if (loading.has(name)) throw invalidInput('name', `is taken: the app already has a ${kind} "${name}"`)
      if (loading.size === 0) void Promise.resolve().then(() => loading.clear())
      loading.add(name)
      items.set(name, item)
      onChange()
    },
    get: (name) => items.get(name),
    all: () => [...items.values()],
  }
}
