import type { Webhook } from '../api.ts'
import { deliveryCount } from './amounts.ts'
import { failingTone } from './failing-tone.ts'
import { span } from './format.ts'
import { isLate } from './is-late.ts'
import { Status } from './status.tsx'
import { Since, useNow } from './when.tsx'

/** The server's problem `flaky`, which lasts for an hour after the endpoint has recovered. */
export const flakyWords = 'Failures in the last hour'

/** How a webhook does, in a few words. @param isFlaky its last attempts say so */
export function WebhookState({ webhook, isFlaky }: { webhook: Webhook; isFlaky?: boolean }) {
  const { state, suspended, failingSince, slowdown, retrying, dead, lag, lagMs, resend, problems } = webhook
  const now = useNow()
  const isDown = isLate(now - Date.parse(failingSince ?? ''))
  if (state === 'disabled') return <Status tone="bad">Disabled</Status>
  if (problems?.includes('paused')) return <Status tone="warn">Paused, events wait</Status>
  if (state === 'paused') return <Status tone="off">Paused</Status>
  if (suspended) return <Status tone="off">Tenant suspended</Status>
  // in a slowdown, the last attempt has often failed
  if (slowdown && !isDown)
    return <Status tone="warn">Slowed {slowdown.cause === 'refused' ? 'by refusals' : 'on request'}</Status>
  if (failingSince !== null)
    return (
      <Status tone={failingTone(webhook, now)}>
        Failing for <Since at={failingSince} />
      </Status>
    )
  if (retrying > 0) return <Status tone="warn">Retrying {deliveryCount(webhook, 'retrying')}</Status>
  // the events of a resend are old, so their lag says nothing about the endpoint
  if (resend) return <Status tone="warn">Resending</Status>
  if (isLate(lagMs)) return <Status tone="warn">{span(lagMs)} behind</Status>
  if (dead > 0) return <Status tone="warn">{deliveryCount(webhook, 'dead')} given up</Status>
  if (isFlaky) return <Status tone="warn">Recent attempts failed</Status>
  if (problems?.includes('flaky')) return <Status tone="warn">{flakyWords}</Status>
  return <Status tone="good">{lag > 100 ? 'Catching up' : 'Delivering'}</Status>
}
