import { expose, type CallPath } from '../../postgres/db/calls.ts'
import type { Millrace } from '../../millrace.ts'
import { storeCalls, type StoreCalls } from '../../store.ts'
import type { Connections } from './connections.ts'
import type { Runtime } from './runtime.ts'
import { ofStore } from '../../base/errors/known-options.ts'

/**
 * `app.store`. It and its handles look for the real store with each call. So a module can keep them before there are
 * settings, and they follow the app into a test, into each invocation, and past `close`.
 */
export function lazyStore(runtime: Runtime): Millrace {
  const path: CallPath<Connections> = { ...runtime.path, open: () => runtime.connect() }
  const store = {
    ...expose<StoreCalls, Connections>(storeCalls, ofStore, path, (opened) => opened.store),
    close: () => runtime.close(),
  }
  for (const name of ['db', 'notifier'] as const) {
    const current = (): object => runtime.connect().store[name]
    const kept = forwardTo(current)
    // caches are kept for each `db`, and every test has another database
    Object.defineProperty(store, name, {
      enumerable: true,
      configurable: true,
      get: () => (runtime.isInTest ? current() : kept),
    })
  }
  return store as Millrace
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
