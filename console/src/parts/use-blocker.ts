import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Delivery, Webhook } from '../api.ts'
import { findDeliveries } from './find-deliveries.ts'

/** The earlier event whose retries a delivery waits for; null: there is none; undefined: that isn't known yet. */
export function useBlocker(
  client: Client,
  { id, ordering }: Webhook,
  delivery: Pick<Delivery, 'offset' | 'key'>,
): Delivery | null | undefined {
  const key = ordering === 'key' ? (delivery.key ?? undefined) : undefined
  const isInLine = ordering === 'stream' || key !== undefined
  const { data } = useQuery({
    queryKey: ['blocker', id, delivery.offset],
    queryFn: ({ signal }) =>
      findDeliveries(
        (cursor) => client.webhooks.deliveries(id, { state: 'retrying', key, cursor, limit: 1, signal }),
        delivery.offset,
      ),
    placeholderData: undefined,
    enabled: isInLine,
  })
  return isInLine ? data && (data.deliveries[0] ?? null) : null
}
