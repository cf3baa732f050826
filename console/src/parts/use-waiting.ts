import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Webhook } from '../api.ts'
import { eventAmount } from './amounts.ts'

/** How many events a webhook has yet to deliver: `12`, `10,000+`, or `≤ 12` if its filter may leave some out. */
export function useWaiting(client: Client, webhook: Webhook, language = 'en'): string {
  const { id, types, filter, state, suspended } = webhook
  const isSending = state === 'active' && !suspended
  // a large backlog should be seen to shrink; and beyond the limit of a count, events of other types count too (U1)
  const countsOn = isSending ? webhook.lagCapped : types !== null && webhook.unread > 0
  const { data } = useQuery({
    queryKey: ['waiting', id, webhook.unread],
    queryFn: ({ signal }) => client.webhooks.get(id, { countTo: 1_000_000, signal }),
    enabled: countsOn,
    ...(!isSending && { refetchInterval: false }),
    // it can take seconds, so a dialog or a return to the tab doesn't repeat it
    staleTime: 60_000,
    gcTime: 0,
  })
  const counted = countsOn ? data : webhook
  if (counted?.id !== id) return '…'
  const { unread, retrying, blocked, lagCapped } = counted
  const isFiltered = filter !== null && unread > retrying + blocked
  return eventAmount(unread, { capped: lagCapped, isFiltered }, language)
}
