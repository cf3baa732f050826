import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Webhook } from '../api.ts'
import { eventAmount } from './amounts.ts'

/** A place in a webhook's stream. */
export type Place = { offset: number } | { time: Date }

/** A skip that has been counted. */
export interface Skip {
  /** For `seek`. It leaves out what is published after the count, and is the same at a second press. */
  target: Place & { direction: 'forward'; skipRetries: boolean }
  isEmpty: boolean
  /** `12`, `100,000+`, or `≤ 12` if the webhook's filter may leave some out. */
  amount: string
}

/** Counts once what a skip would drop, for as long as the component is shown. @param until undefined: it isn't chosen yet */
export function useSkip(
  { webhooks }: Client,
  { id, filter }: Webhook,
  { until, skipRetries }: { until: Place | 'now' | undefined; skipRetries: boolean },
  language = 'en',
): UseQueryResult<Skip> {
  return useQuery({
    queryKey: ['skip', id, until, skipRetries],
    async queryFn({ signal }): Promise<Skip> {
      const [newest] = (await webhooks.deliveries(id, { limit: 1, signal })).deliveries
      const isOpenEnded = until === 'now' || isAfter(until!, newest)
      const place = isOpenEnded ? { offset: newest?.offset ?? 0 } : until!
      const target = { ...place, direction: 'forward' as const, skipRetries }
      const { skipped, skippedCapped } = await webhooks.seek(id, { ...target, dryRun: true }, { signal })
      const amount = eventAmount(skipped, { capped: skippedCapped, isFiltered: filter !== null }, language)
      return { target, isEmpty: skipped === 0 && !skippedCapped, amount }
    },
    enabled: until !== undefined,
    placeholderData: undefined,
    // a count that changed under the pointer would not be the one that was read
    refetchInterval: ({ state }) => state.data === undefined && 5_000,
    staleTime: 'static',
    gcTime: 0,
  })
}

function isAfter(place: Place, event?: { publishedAt: string | null }): boolean {
  return 'time' in place && place.time > new Date(event?.publishedAt ?? 0)
}
