import type { Query, QueryClient } from '@tanstack/react-query'

/** A retry or a redrive only queues work. Its result usually shows within these times. */
const followUpsMs = [700, 2_000]

let timers: ReturnType<typeof setTimeout>[] = []

/** Whatever was changed, what is on the page may show it: now, or a moment later. */
export function refreshQueries(queries: QueryClient): void {
  const filter = { predicate: ({ queryKey }: Query) => queryKey[0] !== 'session' }
  void queries.invalidateQueries(filter)
  for (const timer of timers) clearTimeout(timer)
  timers = followUpsMs.map((ms) =>
    setTimeout(() => void queries.invalidateQueries(filter, { cancelRefetch: false }), ms),
  )
}
