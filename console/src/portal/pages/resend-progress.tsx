import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { useAccess, type Endpoint } from '../api.ts'
import { Button } from '../parts/button.tsx'
import { Notice, type NoticeProps } from '../parts/notice.tsx'
import { useTellProblem } from '../parts/problem.tsx'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { useAction } from '../../parts/use-action.ts'

/** How far a running resend has come, and the button that stops it. */
export function ResendProgress(props: {
  endpoint: Endpoint
  resend: NonNullable<Endpoint['resend']>
  tell: (notice: NoticeProps) => void
}): ReactNode {
  const { endpoint, resend, tell } = props
  const { id, unread } = endpoint
  const t = useTexts()
  const words = useEndpointTexts().resend
  const { client, readOnly } = useAccess()
  // a large resend would seem to stand still; the key is that of `useWaiting`, so that the server counts once for both
  const { data } = useQuery({
    queryKey: ['waiting', id, unread],
    queryFn: ({ signal }) => client.webhooks.get(id, { countTo: 1_000_000, signal }),
    enabled: resend.leftCapped,
  })
  const { left, leftCapped, total, totalCapped } = (resend.leftCapped && data?.resend) || resend
  const stop = useAction({
    mutationFn: () => client.webhooks.stopResend(id),
    onSuccess: () => tell({ title: words.stopped }),
    onError: useTellProblem(tell),
  })
  const amount = (count: number, isCapped: boolean): string =>
    `${count.toLocaleString(t.language)}${isCapped ? '+' : ''}`
  const action = !readOnly && (
    <Button isBusy={stop.isPending} onClick={() => stop.mutate()}>
      {words.stop}
    </Button>
  )
  return (
    <Notice title={t.resending} action={action}>
      {!leftCapped && !totalCapped && <progress aria-label={t.resending} max={total} value={total - left} />}
      <p aria-live="off">
        {words.left(amount(left, leftCapped), amount(total, totalCapped))} {words.delays[endpoint.ordering]}
      </p>
      {!readOnly && <p>{words.stopHelp}</p>}
    </Notice>
  )
}
