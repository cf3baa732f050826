import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Failure, Webhook } from '../api.ts'
import type { Wording } from './health-words.ts'

/** Why a webhook fails; null: it doesn't, or somebody has stopped it on purpose. */
export function useFailure(client: Client, webhook: Webhook): Failure | null {
  const { id, state, suspended, failingSince, retrying } = webhook
  const enabled = !suspended && state !== 'paused' && (failingSince !== null || retrying > 0)
  const { data = null } = useQuery({
    queryKey: ['failure', id],
    queryFn: ({ signal }) => client.webhooks.failure(id, { signal }),
    placeholderData: undefined,
    enabled,
  })
  return enabled ? data : null
}

/** Whether a button can make events go out that otherwise wouldn't now. */
export function isHeldUp({ state, suspended, retrying, dead }: Webhook): boolean {
  return !suspended && (state !== 'active' || retrying + dead > 0)
}

/** How many events "Send undelivered events" would queue, to follow its label: ` (12)`. */
export function undeliveredCount(
  { retrying, blocked, dead, deliveriesCapped }: Webhook,
  language = 'en',
): string {
  const count = retrying + blocked + dead
  return count > 0 ? ` (${count.toLocaleString(language)}${deliveriesCapped ? '+' : ''})` : ''
}

/** Whether an event that is sent by hand, or a retry that its success releases, can pass a dead letter. */
export function mayPassDead({ dead, ordering }: Webhook): boolean {
  return dead > 0 && ordering !== 'none'
}

/** Queues all undelivered events, and turns a disabled webhook on. Returns what has happened, in words. */
export async function recover(
  { webhooks }: Client,
  { id, unread, retrying, blocked }: Webhook,
  { language, recovery: words }: Wording,
  onProgress: (text: string) => void,
): Promise<string> {
  let total = 0
  const queued = (): string => (total > 0 ? words.queued(total.toLocaleString(language)) : words.none)
  for (;;) {
    const { resent, hasMore } = await webhooks.recover(id)
    total += resent
    if (!hasMore) break
    if (total > 0) onProgress(`${queued()} ${words.keepOpen}`)
  }
  // somebody may have stopped it since the page last asked
  const now = await webhooks.get(id)
  if (now.state !== 'active' || now.suspended) return `${queued()} ${words.held}`
  return unread > retrying + blocked ? `${queued()} ${words.othersFollow}` : queued()
}
