import type { ReactNode } from 'react'
import { useBlocker } from '../../parts/use-blocker.ts'
import { useAccess, type Delivery, type Endpoint } from '../api.ts'
import { Notice } from '../parts/notice.tsx'
import { NextAttempt, Time } from '../parts/time.tsx'
import { useTexts } from '../texts/texts.ts'

/** Why a delivery isn't being sent: its endpoint stands still, an earlier event is retried, or others come first. */
export function WaitsFor({ endpoint, delivery }: { endpoint: Endpoint; delivery: Delivery }): ReactNode {
  const { ordering, state, suspended, rateLimit } = endpoint
  const t = useTexts()
  const { client } = useAccess()
  const standstill = suspended ? 'suspended' : state === 'active' ? null : state
  const earlier = useBlocker(client, endpoint, delivery)
  if (standstill !== null) return <Notice tone="warn" title={t.waitsFor[standstill]} />
  if (earlier === undefined) return null
  if (earlier === null)
    return <Notice tone="warn" title={rateLimit === null ? t.waitsFor.turn : t.waitsFor.rate(rateLimit)} />
  return (
    <Notice tone="warn" title={ordering === 'key' ? t.waitsFor.sameKey : t.waitsFor.earlier}>
      <p>
        <code>{earlier.type}</code> {earlier.publishedAt !== null && <Time at={earlier.publishedAt} />}
      </p>
      {earlier.trouble?.formatError !== undefined && <p>{t.notPrepared}</p>}
      {earlier.trouble?.nextRequestAt && (
        <p>
          <NextAttempt at={earlier.trouble.nextRequestAt} />
        </p>
      )}
    </Notice>
  )
}
