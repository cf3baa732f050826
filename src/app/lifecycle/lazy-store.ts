import { libraryCalls } from '../../postgres/wakes/library-calls.ts'
import { assertNoTenant } from '../../base/errors/misspelled-tenant.ts'
import type { Millrace } from '../../millrace.ts'
import { assertLocalName, assertReadableName, assertSharedName } from '../../base/names/names.ts'
import type { Runtime } from './runtime.ts'

type Calls = Record<string, (...given: unknown[]) => unknown>

/** The calls that return a handle, with the checks that they make at once. */
const handleChecks: Record<string, (name: string, options?: object) => void> = {
  stream(name, options = {}) {
    assertNoTenant(options, 'pass it to each publish or read')
    assertReadableName('stream', name)
  },
  consumer: (name) => assertLocalName('consumer', name),
  queue: (name) => assertSharedName('queue', name),
  topic: (name) => assertSharedName('topic', name),
  lock: (name) => assertSharedName('lock', name),
}

/**
 * `app.store`. It and its handles look for the real store with each call. So a module can keep them before there are
 * settings, and they follow the app into a test, into each invocation, and past `close`.
 */
export function lazyStore(runtime: Runtime): Millrace {
  const store = { ...lazyCalls(libraryCalls, () => runtime.store), close: () => runtime.close() }
  for (const name of ['db', 'notifier', 'forwarder'] as const) {
    const current = (): object => runtime.store[name]
    const kept = forwardTo(current)
    // caches are kept for each `db`, and every test has another database
    Object.defineProperty(store, name, { get: () => (runtime.isInTest ? current() : kept) })
  }
  return store as Millrace
}

function lazyCalls(table: object, current: () => object): object {
  const members = Object.entries(table).map(([name, below]: [string, string | object]) => {
    const call = (...given: unknown[]): unknown => (current() as Calls)[name]!(...given)
    if (typeof below === 'string') return [name, call]
    if (name in handleChecks) return [name, lazyHandle(name, below, current)]
    return [name, lazyCalls(below, () => (current() as Calls)[name]!)]
  })
  return Object.fromEntries(members) as object
}

function lazyHandle(kind: string, table: object, parent: () => object) {
  return (name: string, options?: object): object => {
    handleChecks[kind]!(name, options)
    // kept, because concurrent calls of one handle share their statements
    const made = new WeakMap<object, object>()
    function current(): object {
      const of = parent() as Calls
      if (!made.has(of)) made.set(of, of[kind]!(name, options) as object)
      return made.get(of)!
    }
    return { name, ...lazyCalls(table, current) }
  }
}

/** For an object that has values as well as calls. */
function forwardTo(current: () => object): object {
  return new Proxy(
    {},
    {
      get: (_, name) => Reflect.get(current(), name),
      has: (_, name) => name in current(),
      ownKeys: () => Reflect.ownKeys(current()),
      getOwnPropertyDescriptor: (_, name) => Reflect.getOwnPropertyDescriptor(current(), name),
    },
  )
}
