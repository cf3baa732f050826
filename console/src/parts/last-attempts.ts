import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import type { Attempt } from '../api.ts'

/** The log keeps successes this long, and failures longer. Counting older attempts would inflate the share of failures. */
const bothKeptMs = 7 * 86_400_000

/** After this time without a failure, an endpoint that answers counts as healthy again. */
const recentMs = 15 * 60_000

/** Up to 100 attempts of a webhook, the oldest first. Early tries that failed only count if there is nothing else. */
export function useLastAttempts(
  client: Client,
  id: string,
  options?: { enabled: boolean; refetchInterval: false },
): Attempt[] {
  const { data = [] } = useQuery({
    queryKey: ['last attempts', id],
    async queryFn({ signal }) {
      // oxlint-disable-next-line no-restricted-properties -- a date to compare with the log's, not a duration
      const since = new Date(Date.now() - bothKeptMs)
      const { attempts } = await client.webhooks.attempts(id, { since, limit: 100, signal })
      const counted = attempts.filter((attempt) => !(attempt.early && hasFailed(attempt)))
      return (counted.length > 0 ? counted : attempts).sort((a, b) => Date.parse(a.at) - Date.parse(b.at))
    },
    placeholderData: undefined,
    ...options,
  })
  return data
}

export function hasFailed({ outcome }: Attempt): boolean {
  return outcome !== 'delivered'
}

/** At least a tenth have failed, more than once, and that isn't over. */
export function isFlaky(attempts: Attempt[]): boolean {
  const failures = attempts.filter(hasFailed)
  if (failures.length < Math.max(2, attempts.length / 10)) return false
  const last = attempts.findLastIndex(hasFailed)
  if (last === attempts.length - 1) return true
  // failures in one row were an outage, which the first success has ended
  const cameBack = last - attempts.findIndex(hasFailed) >= failures.length
  // oxlint-disable-next-line no-restricted-properties -- a date to compare with the log's, not a duration
  return cameBack && last >= attempts.length - 20 && Date.parse(attempts[last]!.at) > Date.now() - recentMs
}
