import { useQuery } from '@tanstack/react-query'
import type { Client } from 'millrace/client'
import { useState, type ReactNode } from 'react'
import { eventAmount } from '../../parts/amounts.ts'
import { localSpan } from '../../parts/local-span.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Dialog } from '../parts/dialog.tsx'
import fields from '../parts/fields.module.css'
import type { NoticeProps } from '../parts/notice.tsx'
import { hoursAgo, PeriodFields } from '../parts/period.tsx'
import { Problem } from '../parts/problem.tsx'
import type { Texts } from '../texts/en.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { useAction } from '../../parts/use-action.ts'

type Estimate = Awaited<ReturnType<typeof estimate>>

interface Start {
  since?: Date | undefined
  /** Of a preset. */
  hours?: number | undefined
}

/** By endpoint, the resend that may have started, although no answer has said so. */
const unanswered = new Map<string, Start>()
/** As long as `pageFetch` knows a repeat. */
const repeatMs = 10 * 60_000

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
  const [start, setStart] = useState(() => orUnanswered(id, { since: hoursAgo(1), hours: 1 }))
  const { since } = start
  const ofCount = { SERVER_UNREACHABLE: t.noAnswer, DATABASE_UNAVAILABLE: t.noAnswer }
  const cost = useQuery({
    queryKey: ['resend', id, since],
    queryFn: ({ signal }) => estimate(client, id, since!, signal),
    enabled: since !== undefined,
    placeholderData: undefined,
    refetchInterval: false,
    gcTime: 0,
  })
  const action = useAction({
    mutationFn: () => resend(client, id, start),
  })
  return (
    <Dialog
      title={t.resend}
      confirm={t.sendAgain}
      action={action}
      reasons={unanswered.has(id) ? undefined : ofCount}
      isLoading={cost.isLoading}
      onDone={(sent) =>
        tell({ title: isEmpty(sent) ? t.recovery.none : t.recovery.queued(amountOf(t, endpoint, sent)) })
      }
      onClose={onClose}
    >
      <PeriodFields
        value={{ since }}
        onChange={(period, hours) => setStart(orUnanswered(id, { ...period, hours }))}
      />
      <div aria-live="polite">
        {cost.isLoading && <p>{words.resend.counting}</p>}
        {cost.data && <Cost endpoint={endpoint} since={since!} cost={cost.data} />}
        <Problem error={cost.error} reasons={ofCount} />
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

/** The same preset has to give the same time again, or the server wouldn't know the repeat. */
function orUnanswered(id: string, start: Start): Start {
  const earlier = unanswered.get(id)
  return start.hours !== undefined && earlier?.hours === start.hours ? earlier : start
}

/** Counts again, because the dialog may have been open for long. */
async function resend(client: Client, id: string, start: Start): Promise<Estimate> {
  const time = start.since!
  const cost = await estimate(client, id, time)
  if (!isEmpty(cost)) {
    const sent = { ...start }
    unanswered.set(id, sent)
    setTimeout(() => unanswered.get(id) === sent && unanswered.delete(id), repeatMs)
    await client.webhooks.seek(id, { time, direction: 'back', skipRetries: false })
  }
  unanswered.delete(id)
  return cost
}

function isEmpty({ count, capped }: Estimate): boolean {
  return count === 0 && !capped
}

function amountOf({ language }: Texts, { filter }: Endpoint, { count, capped }: Estimate): string {
  return eventAmount(count, { capped, isFiltered: filter !== null }, language)
}
