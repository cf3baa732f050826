import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type Attempt, type Webhook } from '../../api.ts'
import { useLastAttempts } from '../../parts/last-attempts.ts'
import { Notice } from '../../parts/notice.tsx'
import { isChat } from '../../parts/webhook-formats.ts'

/** How many 429s both the last ten minutes and the rest of the hour need. Also in rate-limit-findings.ts, for `doctor`. */
const leastRefusals = 10

const isRefused = ({ status }: Attempt): boolean => status === 429

async function keepsBeingRefused(id: string, signal: AbortSignal): Promise<boolean> {
  // oxlint-disable-next-line no-restricted-properties -- dates to compare with the log's, not a duration
  const now = Date.now()
  const [hourAgo, lately] = [new Date(now - 3_600_000), new Date(now - 600_000)]
  const periods = await Promise.all(
    [{ since: lately }, { since: hourAgo, until: lately }].map((period) =>
      client.webhooks.attempts(id, { ...period, outcome: 'retry', limit: 100, signal }),
    ),
  )
  return periods.every(({ attempts }) => attempts.filter(isRefused).length >= leastRefusals)
}

/** Advises a rate limit to a webhook that has none, and keeps getting 429s. A slowdown's notice gives that advice itself. */
export function RateLimitAdvice({ webhook }: { webhook: Webhook }): ReactNode {
  const { id, state, suspended, rateLimit, slowdown } = webhook
  const wasRefused = useLastAttempts(client, id).some(isRefused)
  const enabled =
    wasRefused && rateLimit === null && state === 'active' && !suspended && !slowdown && !isChat(webhook)
  const { data } = useQuery({
    queryKey: ['refusals', id],
    queryFn: ({ signal }) => keepsBeingRefused(id, signal),
    placeholderData: undefined,
    enabled,
  })
  if (!enabled || !data) return null
  return (
    <Notice title="The endpoint keeps responding with 429" tone="warn">
      <p>
        <Link to="/webhooks/$id/settings" params={{ id }}>
          Set the webhook’s rate limit
        </Link>{' '}
        just below the endpoint’s limit. If that limit also counts refused requests, the retries alone can
        exceed it.
      </p>
    </Notice>
  )
}
