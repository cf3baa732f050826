import type { ReactNode } from 'react'
import { useBlocker } from '../../parts/use-blocker.ts'
import { useAccess, type Delivery, type Endpoint } from '../api.ts'
import { NextAttempt } from '../parts/next-attempt.tsx'
import { Notice } from '../parts/notice.tsx'
import { Time } from '../parts/time.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'

/** Why a delivery isn't being sent: its endpoint stands still, an earlier event is retried, or others come first. */
export function WaitsFor({ endpoint, delivery }: { endpoint: Endpoint; delivery: Delivery }): ReactNode {
  const { ordering, state, suspended, rateLimit } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const standstill = suspended ? 'suspended' : state === 'active' ? null : state
  const earlier = useBlocker(client, endpoint, delivery)
  if (standstill !== null) return <Notice tone="warn" title={words.waitsFor[standstill]} />
  if (earlier === undefined) return null
  if (earlier === null)
    return (
      <Notice tone="warn" title={rateLimit === null ? words.waitsFor.turn : words.waitsFor.rate(rateLimit)} />
    )
  return (
    <Notice tone="warn" title={ordering === 'key' ? words.waitsFor.sameKey : words.waitsFor.earlier}>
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
