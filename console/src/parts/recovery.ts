import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Failure, Webhook } from '../api.ts'
import type { Redrive } from './redrive.tsx'

/** What to do about a failure that is older than the webhook's settings. */
export const changedHint = 'Settings changed after this error. Retry to test them.'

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

/** After a fix: sends all that has failed, and turns a disabled webhook on again. */
export async function recover(
  { webhooks }: Client,
  { id, state, dead }: Webhook,
  redrive: Redrive,
): Promise<void> {
  await webhooks.retryAll(id)
  if (dead > 0) await redrive.run()
  if (state === 'disabled') await webhooks.resume(id)
}
