import type { ReactNode } from 'react'
import type { Overview } from '../../api.ts'
import { Advice } from '../../parts/advice.tsx'
import { Notice } from '../../parts/notice.tsx'

/** Who keeps Postgres from removing old rows. */
export function OldSnapshot({ summary, advice }: NonNullable<Overview['oldSnapshot']>): ReactNode {
  return (
    <Notice title="An old snapshot blocks vacuum" tone="warn">
      <p>In Postgres, {summary}.</p>
      <Advice text={advice} />
    </Notice>
  )
}
