import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { HistoryEntry } from './history-words.ts'

/** Who has paused a webhook, and when; undefined: its history doesn't say. */
export function usePause(client: Client, id: string): HistoryEntry | undefined {
  const { data } = useQuery({
    queryKey: ['pause', id],
    queryFn: ({ signal }) => client.webhooks.history(id, { signal }),
    placeholderData: undefined,
    refetchInterval: false,
    gcTime: 0,
  })
  const last = data?.find(({ type, fields }) => type === 'webhook.created' || fields.includes('state'))
  return last?.state === 'paused' ? last : undefined
}
