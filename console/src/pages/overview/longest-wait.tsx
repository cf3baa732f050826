import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { Figure } from '../../parts/figures.tsx'
import { span, splitUrl } from '../../parts/format.ts'
import { isLate } from '../../parts/is-late.ts'
import { TenantName } from '../../parts/tenant-link.tsx'
import { useNow } from '../../parts/when.tsx'

/** The overview names this many webhooks for each problem. */
const mostNamed = 5

/** How long an event has waited for its first attempt, for a retry or in a pause, and whose it is. */
export function LongestWait({ overview }: { overview: Overview }): ReactNode {
  const { troubled, webhooks, capped } = overview
  const [retrying = [], paused = [], late = []] = (['retrying', 'paused', 'late'] as const).map((kind) =>
    troubled.filter(({ problem }) => problem === kind),
  )
  const [oldest] = [...late, ...retrying, ...paused].sort((a, b) => Date.parse(a.since) - Date.parse(b.since))
  const now = useNow()
  const ms = now - Date.parse(oldest?.since ?? '')
  const owner = ms >= 1_000 ? oldest : undefined
  const isPartial =
    capped.includes('oldestWaitingAt') || Math.max(retrying.length, paused.length) >= mostNamed
  const limit = isPartial ? 'among those checked' : webhooks.disabled > 0 && 'not counting disabled webhooks'
  if (owner === undefined)
    return (
      <Figure label="Longest wait" hint={limit || undefined}>
        None
      </Figure>
    )
  return (
    <Figure
      label={
        <Link to="/webhooks/$id" params={{ id: owner.id }}>
          Longest wait
        </Link>
      }
      hint={
        <>
          for {owner.tenant === null ? splitUrl(owner.url).host : <TenantName tenant={owner.tenant} />}
          {limit && `, ${limit}`}
        </>
      }
      tone={isLate(ms) ? 'warn' : undefined}
    >
      {span(ms)}
    </Figure>
  )
}
