import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import { useRef } from 'react'
import type { Run } from '../../api.ts'

/** How often a run's page asks again. */
export const refreshMs = {
  queued: 2_000,
  running: 1_000,
  waiting: 5_000,
  failed: 15_000,
  succeeded: false,
  cancelled: false,
} as const

/**
 * Keeps a part of a run up to date, and reads it once more after the run has ended.
 *
 * @param load gets what it has returned before, so that it only has to ask for what is new
 */
export function useRunQuery<Data>(
  { job, id, state, endedAt }: Run,
  part: string,
  load: (known: Data | undefined, signal: AbortSignal) => Promise<Data>,
): UseQueryResult<Data> {
  const known = useRef<Data>(undefined)
  return useQuery({
    queryKey: ['run', job, id, part, endedAt],
    queryFn: async ({ signal }) => (known.current = await load(known.current, signal)),
    refetchInterval: endedAt === null && refreshMs[state],
    // a run that is retried must not show what it had before its end
    gcTime: 0,
  })
}
