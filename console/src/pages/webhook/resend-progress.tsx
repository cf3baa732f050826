import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { atLeast, fullTime } from '../../parts/format.ts'
import { Notice } from '../../parts/notice.tsx'
import css from './webhook.module.css'

type Resend = NonNullable<Webhook['resend']>

/** What a resend means for new events, by the webhook's `ordering`. */
export const delayWords: Record<Webhook['ordering'], string> = {
  stream: 'All new events wait until the resend is done.',
  key: 'A new event waits for the resent events with its key. Others don’t have to, but a large resend delays them too.',
  none: 'New events don’t have to wait, but a large resend delays them.',
}

/** How far a resend has come, and the button that stops it. */
export function ResendProgress({ webhook, resend }: { webhook: Webhook; resend: Resend }): ReactNode {
  const { id, ordering } = webhook
  // the webhook's own count stops early, and would seem to stand still
  const { data } = useQuery({
    queryKey: ['resend', id, resend.startedAt],
    queryFn: async ({ signal }) => (await client.webhooks.get(id, { countTo: 1_000_000, signal })).resend,
    enabled: resend.leftCapped,
    placeholderData: undefined,
  })
  const { startedAt, total, totalCapped, left, leftCapped } = (resend.leftCapped && data) || resend
  return (
    <Notice title="Events are being sent again" tone="warn">
      <p aria-live="off">
        {atLeast(left, leftCapped)} of {atLeast(total, totalCapped)} left. {delayWords[ordering]} It started
        on {fullTime(new Date(startedAt))}.
      </p>
      {!leftCapped && !totalCapped && (
        <progress className={css.progress} max={total} value={total - left} aria-label="Resend" />
      )}
      <Action
        scopes={['manage', 'read']}
        run={() => client.webhooks.stopResend(id)}
        done="The resend has ended. The webhook continues where it was before."
      >
        Stop resending
      </Action>
    </Notice>
  )
}
