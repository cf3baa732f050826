import type { Webhook } from '../api.ts'
import { present, useIsPast } from './when.tsx'

type Sender = Pick<Webhook, 'state' | 'suspended' | 'tenant' | 'agent'>

/** Why a webhook sends no events now, and until when; null: it sends them. */
export function useStandstill(webhook: Sender): string | null {
  return standstillOf(webhook, useIsPast(webhook.agent?.expiresAt ?? null))
}

/** The same for a webhook that has just been read. @param hasEnded its agent's subscription has */
export function standstillOf(
  { state, suspended, tenant, agent }: Sender,
  hasEnded = Date.parse(agent?.expiresAt ?? '') < present(),
): string | null {
  if (suspended) return `Nothing is sent until the tenant ${tenant} is resumed.`
  if (state !== 'active') return 'Nothing is sent until the webhook is resumed.'
  return hasEnded ? 'Nothing is sent until the agent subscribes again.' : null
}
