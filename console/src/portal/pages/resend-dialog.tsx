import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import { useState, type ReactNode } from 'react'
import { eventAmount } from '../../parts/amounts.ts'
import { localSpan } from '../../parts/local-span.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import fields from '../parts/fields.module.css'
import type { NoticeProps } from '../parts/notice.tsx'
import { hoursAgo, PeriodFields, type Period } from '../parts/period.tsx'
import { Problem } from '../parts/problem.tsx'
import type { Texts } from '../texts/en.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { useAction } from '../../parts/use-action.ts'

type Estimate = Awaited<ReturnType<typeof estimate>>

/** Sends all events since a time again, and first says what that costs. */
export function ResendDialog(props: {
  endpoint: Endpoint
  tell: (notice: NoticeProps) => void
  onClose: () => void
}) {
  const { endpoint, tell, onClose } = props
  const { id } = endpoint
  const t = useTexts()
  const words = useEndpointTexts()
  const { client } = useAccess()
  const [period, setPeriod] = useState<Period>(() => ({ since: hoursAgo(1) }))
  const { since } = period
  const cost = useQuery({
    queryKey: ['resend', id, since],
    queryFn: ({ signal }) => estimate(client, id, since!, signal),
    enabled: since !== undefined,
    placeholderData: undefined,
    refetchInterval: false,
    gcTime: 0,
  })
  const action = useAction({
    mutationFn: () => resend(client, id, since!),
  })
  return (
    <Dialog
      title={t.resend}
      confirm={t.sendAgain}
      action={action}
      isLoading={cost.isLoading}
      onDone={(sent) =>
        tell({ title: isEmpty(sent) ? t.recovery.none : t.recovery.queued(amountOf(t, endpoint, sent)) })
      }
      onClose={onClose}
    >
      <PeriodFields value={period} onChange={setPeriod} />
      <div aria-live="polite">
        {cost.isLoading && <p>{words.resend.counting}</p>}
        {cost.data && <Cost endpoint={endpoint} since={since!} cost={cost.data} />}
        <Problem error={cost.error} reasons={{ SERVER_UNREACHABLE: t.noAnswer }} />
      </div>
      <p className={fields.help}>{words.resendHelp}</p>
    </Dialog>
  )
}

function Cost({ endpoint, since, cost }: { endpoint: Endpoint; since: Date; cost: Estimate }): ReactNode {
  const { capped, waitMs } = cost
  const t = useTexts()
  const words = useEndpointTexts().resend
  const wait = capped ? words.waitAtLeast : words.waitAbout
  return (
    <>
      <p>
        <b>{words.count(amountOf(t, endpoint, cost))}</b> {capped && words.capped}{' '}
        {!isEmpty(cost) && since < new Date(endpoint.createdAt) && words.includesEarlier}
      </p>
      {!isEmpty(cost) && (
        <p>
          {words.delays[endpoint.ordering]}{' '}
          {waitMs !== null && wait(localSpan(Math.max(waitMs, 2_000), t.language))}
        </p>
      )}
    </>
  )
}

function estimate({ webhooks }: Client, id: string, time: Date, signal?: AbortSignal) {
  return webhooks.seek(id, { time, direction: 'back', skipRetries: false, dryRun: true }, { signal })
}

/** Counts again, because the dialog may have been open for long. */
async function resend(client: Client, id: string, time: Date): Promise<Estimate> {
  const cost = await estimate(client, id, time)
  if (!isEmpty(cost)) await client.webhooks.seek(id, { time, direction: 'back', skipRetries: false })
  return cost
}

function isEmpty({ count, capped }: Estimate): boolean {
  return count === 0 && !capped
}

function amountOf({ language }: Texts, { filter }: Endpoint, { count, capped }: Estimate): string {
  return eventAmount(count, { capped, isFiltered: filter !== null }, language)
}
