import { isLate } from '../../parts/is-late.ts'
import { isFlaky, useLastAttempts } from '../../parts/last-attempts.ts'
import { localSpan } from '../../parts/local-span.ts'
import { Status } from '../../parts/status.tsx'
import { useNow } from '../../parts/when.tsx'
import { useAccess, type Endpoint } from '../api.ts'
import { useTexts } from '../texts/texts.ts'

/** A single failure is no news: the next attempt may succeed. `webhook.failing` waits as long. */
const patienceMs = 1_800_000

/** Whether nothing has arrived for long, although events are being sent. */
function useIsFailing({ failingSince, retrying }: Endpoint): boolean {
  const now = useNow()
  return failingSince !== null && retrying > 0 && now - Date.parse(failingSince) > patienceMs
}

/** How an endpoint does, in a word or two. */
export function EndpointState({ endpoint }: { endpoint: Endpoint }) {
  const t = useTexts()
  const isFailing = useIsFailing(endpoint)
  const { state, suspended, failingSince, retrying, dead, lag, lagMs } = endpoint
  const enabled = state === 'active' && !suspended && retrying + dead === 0
  const attempts = useLastAttempts(useAccess().client, endpoint.id, { enabled, refetchInterval: false })
  if (suspended) return <Status tone="off">{t.suspended}</Status>
  if (state === 'disabled') return <Status tone="bad">{t.disabled}</Status>
  if (state === 'paused') return <Status tone="off">{t.paused}</Status>
  if (isFailing) return <Status tone="bad">{t.failing}</Status>
  if (endpoint.slowdown) return <Status tone="warn">{t.slowdown.title}</Status>
  if (failingSince !== null && retrying + dead > 0) return <Status tone="warn">{t.lastFailed}</Status>
  if (retrying > 0) return <Status tone="warn">{t.retrying}</Status>
  // the age of resent events says nothing about the endpoint
  if (endpoint.resend) return <Status tone="busy">{t.resending}</Status>
  if (isLate(lagMs)) return <Status tone="warn">{t.health.behind(localSpan(lagMs, t.language))}</Status>
  if (dead > 0) return <Status tone="warn">{t.hasDead}</Status>
  if (isFlaky(attempts)) return <Status tone="warn">{t.lastFailed}</Status>
  return <Status tone="good">{lag > 100 ? t.catchingUp : t.active}</Status>
}
