import { useQuery } from '@tanstack/react-query'
import { client } from '../api.ts'

/** So many streams are searched for the tenant's events. */
const mostSearched = 10

/**
 * The stream to offer first for a tenant: one with its events, or else one with other tenants' webhooks.
 * Null: nothing speaks for any. Undefined: it isn't known yet.
 */
export function useLikelyStream(tenant: string, streams: string[]): string | null | undefined {
  const { data, isError } = useQuery({
    queryKey: ['portal stream', tenant, streams],
    async queryFn({ signal }) {
      const { webhooks } = await client.webhooks.list({ limit: 100, signal })
      const uses = (name: string): number =>
        webhooks.filter((webhook) => webhook.stream === name && webhook.tenant !== null).length
      const ranked = streams.toSorted((a, b) => uses(b) - uses(a)).slice(0, mostSearched)
      const found = await Promise.all(
        ranked.map((name) => client.stream(name).search({ tenant, limit: 1, signal })),
      )
      return ranked.find((_, place) => found[place]!.events.length > 0) ?? ranked.find(uses) ?? null
    },
    enabled: streams.length > 1,
    refetchInterval: false,
    staleTime: 'static',
    gcTime: 0,
  })
  if (streams.length === 1) return streams[0]
  return isError ? null : data
}
