// Next.js replaces the global `fetch` with one that caches responses, even those to POST. It would answer a repeated
// publish itself, and nothing would be stored. So no two requests of ours are equal. The options of `fetch` don't help:
// - `cache: 'no-store'` loses against `fetchCache = 'force-cache'`, makes static pages dynamic, and throws in older Workers.
// - `next: { internal: true }` hides the request, so a page that is dynamic because of it would become static.
import type { Storage } from './async-context.ts'

let requests = 0

/**
 * A text that makes a request differ from all others, also from those of other processes that share the cache. It uses neither
 * random numbers nor `Date`: with `cacheComponents`, those fail the build of a page.
 */
export function nonce(): string {
  return `${performance.timeOrigin + performance.now()}-${++requests}`
}

/**
 * Makes a statement over HTTP unique. The app's own Drizzle lets us change nothing else of a request. Without the semicolon, each `call`
 * would get an entry of its own in pg_stat_statements before Postgres 16, and push out the app's.
 */
export function uniqueStatement(text: string): string {
  return `${text}; /* ${nonce()} */`
}

/** Makes the header `accept` unique. A header of our own would need the consent of each server's CORS rules. */
export function uniqueAccept(types: string): string {
  return `${types}, nonce/${nonce()}`
}

/** Next.js's state of the current request or build. Without a cache in it, its `fetch` neither looks up nor stores. */
interface NextState {
  incrementalCache?: unknown
}

type NextFetch = { __nextGetStaticStore?: () => Storage<NextState> | undefined }

const withoutCache: ProxyHandler<NextState> = {
  get: (state, name) => (name === 'incrementalCache' ? undefined : Reflect.get(state, name)),
}

/**
 * Runs `send` so that Next.js doesn't write the responses to its disk, where each unique request would leave a file. Next.js still
 * decides by the requests whether a page is static. Outside of Next.js, or if a wrapper hides its `fetch`, this only calls `send`.
 */
export function uncached<Sent extends PromiseLike<unknown>>(send: () => Sent): Sent | Promise<Awaited<Sent>> {
  // oxlint-disable-next-line no-underscore-dangle -- the name is Next.js's
  const storage = (globalThis.fetch as NextFetch | undefined)?.__nextGetStaticStore?.()
  const state = storage?.getStore()
  if (storage === undefined || state?.incrementalCache === undefined) return send()
  // A proxy, because Next.js notes in its state that a page is dynamic. `await` starts a lazy query in this context.
  return storage.run(new Proxy(state, withoutCache), async (): Promise<Awaited<Sent>> => await send())
}
