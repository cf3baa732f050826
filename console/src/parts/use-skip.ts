import { useQuery, type UseQueryResult } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Webhook } from '../api.ts'
import { eventAmount } from './amounts.ts'

/** A place in a webhook's stream. */
export type Place = { offset: number } | { time: Date }

interface Count {
  isEmpty: boolean
  /** `12`, `100,000+`, or `≤ 12` if the webhook's filter may leave some out. */
  amount: string
}

/** What a skip has dropped. Unknown: nothing is left, but an earlier request without an answer may have dropped it. */
export type Skipped = Count | 'unknown'

/** A skip that has been counted. */
export interface Skip extends Count {
  /** If it is empty, what it would drop with `skipRetries`; otherwise null. */
  retries: string | null
  /** Skips, but nothing that was published after the count. A second call does nothing more. */
  run(): Promise<Skipped>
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
      async function count(asked: typeof target, options?: { signal: AbortSignal }): Promise<Count> {
        const { skipped, skippedCapped } = await webhooks.seek(id, { ...asked, dryRun: true }, options)
        const amount = eventAmount(skipped, { capped: skippedCapped, isFiltered: filter !== null }, language)
        return { isEmpty: skipped === 0 && !skippedCapped, amount }
      }
      const counted = await count(target, { signal })
      const all =
        counted.isEmpty && !skipRetries ? await count({ ...target, skipRetries: true }, { signal }) : null
      return {
        ...counted,
        retries: all?.isEmpty === false ? all.amount : null,
        run: countingAgain(
          () => count(target),
          () => webhooks.seek(id, target),
        ),
      }
    },
    enabled: until !== undefined,
    placeholderData: undefined,
    // a count that changed under the pointer would not be the one that was read
    refetchInterval: ({ state }) => state.data === undefined && 5_000,
    staleTime: 'static',
    gcTime: 0,
  })
}

/** The events may have gone out since they were counted, and a seek doesn't tell how many it has skipped. */
function countingAgain(count: () => Promise<Count>, seek: () => Promise<unknown>): Skip['run'] {
  let wasSent = false
  let skipped: Skipped | undefined
  return async () => {
    if (skipped !== undefined) return skipped
    const left = await count()
    // the history would show a skip. A repeat is sent anyway, or its idempotency key would be left for a later skip
    if (left.isEmpty && !wasSent) return left
    wasSent = true
    await seek()
    skipped = left.isEmpty ? 'unknown' : left
    return skipped
  }
}

function isAfter(place: Place, event?: { publishedAt: string | null }): boolean {
  return 'time' in place && place.time > new Date(event?.publishedAt ?? 0)
}
