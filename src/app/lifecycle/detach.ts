import { currentScope } from '../../postgres/db/drivers/invocation-scope.ts'
import type { Dispatcher } from '../../runtime/host/dispatcher.ts'

/** What platforms keep in the context of an invocation. Their SDKs need it: Vercel's queue finds its token there. */
interface PlatformGlobals {
  [vercel]?: { get(): { waitUntil?: unknown } | undefined }
  [openNext]?: unknown
  Netlify?: { context?: unknown }
  awslambda?: { InvokeStore?: { getRequestId?(): unknown } }
}

interface Storage {
  run<Result>(value: unknown, work: () => Result): Result
}

const vercel = Symbol.for('@vercel/request-context')
const openNext = Symbol.for('__cloudflare-context__')

/** Looked up instead of imported, because Workers without `nodejs_compat` don't have it. */
const hooks = globalThis.process?.getBuiltinModule?.('node:async_hooks')
let root = createRoot()
// workerd runs pending promises when this is first read, which Neon's driver may do later at its top level
Reflect.get(globalThis, 'Buffer')
// not at the top level, because workerd would parse the whole Worker again for the stack trace of the check's error
void Promise.resolve().then(() => {
  if (isInWorkerRequest()) root = undefined
})

/** Runs work outside of the caller's `AsyncLocalStorage` contexts, so that no job inherits the customer of a request. */
export function detached<Result>(work: () => Result): Result {
  return root === undefined ? work() : root.runInAsyncScope(work)
}

/** The same for the work that a dispatcher starts. @param detach default: {@link detached} */
export function withDetachedWake<Given extends Dispatcher>(
  dispatcher: Given,
  detach: (work: () => Promise<void> | void) => Promise<void> | void = detached,
): Given {
  return { ...dispatcher, wake: (work) => detach(() => dispatcher.wake(work)) }
}

/**
 * Like {@link detached}, but keeps the contexts of the platform, and those that `readHost` looks into. If the platform's
 * can't be told from the others, all stay.
 */
export function detachedInInvocation<Result>(readHost: () => unknown, work: () => Result): Result {
  if (root === undefined) return work()
  const platform = readPlatform()
  const kept = storagesReadBy(() => [readHost(), readPlatform()])
  const within = <Value>(inner: () => Value): Value =>
    detached(
      kept.reduce(
        (next, [storage, value]) =>
          () =>
            storage.run(value, next),
        inner,
      ),
    )
  return within(readPlatform) === platform ? within(work) : work()
}

/** Which of the platforms' values are there. */
function readPlatform(): string {
  const globals = globalThis as PlatformGlobals
  const values = [
    currentScope(),
    globals[vercel]?.get()?.waitUntil,
    globals[openNext],
    globals.Netlify?.context,
    globals.awslambda?.InvokeStore?.getRequestId?.(),
  ]
  return values.map(Boolean).join()
}

/** No runtime lists its storages, and platforms don't export theirs. So this watches who is asked, during one call. */
function storagesReadBy(read: () => unknown): [Storage, unknown][] {
  const { prototype } = hooks!.AsyncLocalStorage
  const getStore = Reflect.get(prototype, 'getStore')
  const found = new Map<Storage, unknown>()
  Reflect.set(prototype, 'getStore', function (this: Storage): unknown {
    const value: unknown = getStore.call(this)
    if (value !== undefined) found.set(this, value)
    return value
  })
  try {
    read()
  } finally {
    Reflect.set(prototype, 'getStore', getStore)
  }
  return [...found]
}

/** The context in which this module is loaded. A framework may do that during a request. */
function createRoot(): { runInAsyncScope<Result>(work: () => Result): Result } | undefined {
  if (hooks === undefined) return undefined
  const resource = new hooks.AsyncResource('millrace')
  // Node has no call that leaves all contexts. It keeps them under these symbols: the first until version 22.
  for (const key of Object.getOwnPropertySymbols(resource))
    if (key.description === 'kResourceStore' || key.description === 'context_frame')
      Reflect.set(resource, key, undefined)
  return resource
}

/** In workerd, no other request can use the context of one. Outside of requests, it refuses to make random values. */
function isInWorkerRequest(): boolean {
  if (globalThis.navigator?.userAgent !== 'Cloudflare-Workers') return false
  try {
    crypto.getRandomValues(new Uint8Array(1))
    return true
  } catch {
    return false
  }
}
