import type { ReactNode } from 'react'
import type { Quota } from '../api.ts'
import { useTexts } from '../texts/texts.ts'
import { Notice } from './notice.tsx'

export function isFull(quota: Quota | undefined): boolean {
  return quota !== undefined && quota.used >= quota.max
}

/**
 * Why no endpoint can be added, and what helps.
 *
 * @param listed how many of the used ones this portal has. The others are on other streams.
 */
export function LimitReached({ quota: { used, max }, listed }: { quota: Quota; listed: number }): ReactNode {
  const { limit } = useTexts()
  const surplus = used - max + 1
  return (
    <Notice tone="warn" title={limit.reached}>
      <p>
        {limit.usage(used, max)} {used > listed && limit.elsewhere(used - listed)}{' '}
        {surplus <= listed && limit.deleteSome(surplus)} {limit.ask}
      </p>
    </Notice>
  )
}
