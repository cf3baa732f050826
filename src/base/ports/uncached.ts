// Next.js replaces the global `fetch` with one that caches responses, even those to POST. It would answer a repeated
// publish itself, and nothing would be stored. The request's own options can't prevent that safely:
// - `cache: 'no-store'` loses against `fetchCache = 'force-cache'`, makes static pages dynamic, and throws in older Workers.
// - A unique header makes Next.js write every response to its disk.
// - `next: { internal: true }` hides the request, so a page that is dynamic because of it would become static.
import type { Storage } from './async-context.ts'

/** Next.js's state of the current request or build. Without a cache in it, its `fetch` neither looks up nor stores. */
interface NextState {
  incrementalCache?: unknown
}

type NextFetch = { __nextGetStaticStore?: () => Storage<NextState> | undefined }

const withoutCache: ProxyHandler<NextState> = {
  get: (state, name) => (name === 'incrementalCache' ? undefined : Reflect.get(state, name)),
}

/**
 * Runs `send` so that its requests bypass the data cache of Next.js. They stay as they are, and Next.js still decides by
 * them whether a page is static. Outside of Next.js, this only calls `send`.
 */
export function uncached<Sent extends PromiseLike<unknown>>(send: () => Sent): Sent | Promise<Awaited<Sent>> {
  // oxlint-disable-next-line no-underscore-dangle -- the name is Next.js's
  const storage = (globalThis.fetch as NextFetch | undefined)?.__nextGetStaticStore?.()
  const state = storage?.getStore()
  if (storage === undefined || state?.incrementalCache === undefined) return send()
  // A proxy, because Next.js notes in its state that a page is dynamic. `await` starts a lazy query in this context.
  return storage.run(new Proxy(state, withoutCache), async (): Promise<Awaited<Sent>> => await send())
}
