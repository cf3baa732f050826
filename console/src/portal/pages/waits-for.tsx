import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { findDeliveries } from '../../parts/find-deliveries.ts'
import { useAccess, type Delivery, type Endpoint } from '../api.ts'
import { Ago } from '../parts/ago.tsx'
import { Notice } from '../parts/notice.tsx'
import { useTexts } from '../texts/texts.ts'

/** Why a delivery isn't being sent: its endpoint stands still, an earlier event is retried, or others come first. */
export function WaitsFor({ endpoint, delivery }: { endpoint: Endpoint; delivery: Delivery }): ReactNode {
  const { id, ordering, state, suspended, rateLimit } = endpoint
  const t = useTexts()
  const { client } = useAccess()
  const standstill = suspended ? 'suspended' : state === 'active' ? null : state
  const key = ordering === 'key' ? (delivery.key ?? undefined) : undefined
  const isInLine = standstill === null && (ordering === 'stream' || key !== undefined)
  const { data, isPending } = useQuery({
    queryKey: ['endpoint', id, 'before', delivery.offset],
    queryFn: ({ signal }) =>
      findDeliveries(
        (cursor) => client.webhooks.deliveries(id, { state: 'retrying', key, cursor, limit: 1, signal }),
        delivery.offset,
      ),
    enabled: isInLine,
  })
  if (standstill !== null) return <Notice tone="warn" title={t.waitsFor[standstill]} />
  if (isInLine && isPending) return null
  const [earlier] = data?.deliveries ?? []
  if (earlier === undefined)
    return <Notice tone="warn" title={rateLimit === null ? t.waitsFor.turn : t.waitsFor.rate(rateLimit)} />
  return (
    <Notice tone="warn" title={key === undefined ? t.waitsFor.earlier : t.waitsFor.sameKey}>
      <p>
        <code>{earlier.type}</code> {earlier.publishedAt !== null && <Ago at={earlier.publishedAt} />}
      </p>
      {earlier.trouble?.formatError !== undefined && <p>{t.notPrepared}</p>}
      {earlier.trouble?.dueAt && (
        <p>
          {t.nextAttempt}: <Ago at={earlier.trouble.dueAt} expected />
        </p>
      )}
    </Notice>
  )
}
