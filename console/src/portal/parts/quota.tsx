import type { ReactNode } from 'react'
import type { Quota } from '../api.ts'
import { useTexts } from '../texts/texts.ts'
import { Notice } from './notice.tsx'

export function isFull(quota: Quota | undefined): boolean {
  return quota !== undefined && quota.used >= quota.max
}

/** Why no endpoint can be added, and what helps. */
export function LimitReached({ quota: { used, max } }: { quota: Quota }): ReactNode {
  const { limit } = useTexts()
  return (
    <Notice tone="warn" title={limit.reached}>
      <p>
        {limit.usage(used, max)} {max > 0 && limit.deleteSome(used - max + 1)} {limit.ask}
      </p>
    </Notice>
  )
}
