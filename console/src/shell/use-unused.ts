import { useQueries } from '@tanstack/react-query'
import { client } from '../api.ts'

/** The sections that many installations never use, and how to find the first thing in each. */
const firstOf: Record<string, (page: { limit: number; signal: AbortSignal }) => Promise<unknown[]>> = {
  '/sources': async (page) => (await client.sources.list(page)).sources,
  '/jobs': async (page) => (await client.jobs(page)).jobs,
  '/queues': async (page) => (await client.queues({ ...page, plain: true })).queues,
  '/schedules': async (page) => (await client.schedules.list(page)).schedules,
  '/locks': async (page) => (await client.locks(page)).locks,
}

/**
 * Which of these sections are empty, or not yet known to have anything. Each is checked once. Only the open one is checked again
 * after a change, which may have added its first thing.
 */
export function useUnused(sections: string[], open: string): string[] {
  const optional = sections.filter((section) => section in firstOf)
  const results = useQueries({
    queries: optional.map((section) => ({
      queryKey: ['is used', section],
      queryFn: async ({ signal }: { signal: AbortSignal }) =>
        (await firstOf[section]!({ limit: 1, signal })).length > 0,
      enabled: ({ state }: { state: { data?: unknown } }) =>
        state.data === undefined || (state.data === false && section === open),
      refetchInterval: false as const,
    })),
  })
  return optional.filter((_, place) => results[place]!.data !== true)
}
