import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { DeliveryProgress } from '../../parts/delivery-progress.tsx'
import { EndpointHealth } from '../../parts/endpoint-health.tsx'
import { shownUrl } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button, ButtonLink } from '../parts/button.tsx'
import { EndpointFilter } from '../parts/endpoint-filter.tsx'
import { EndpointState } from '../parts/endpoint-state.tsx'
import { EndpointTypes } from '../parts/endpoint-types.tsx'
import { Notice, Outcome, type NoticeProps } from '../parts/notice.tsx'
import { Page } from '../parts/page.tsx'
import { Answer } from '../parts/states.tsx'
import { useTexts } from '../texts/texts.ts'
import { Deliveries } from './deliveries.tsx'
import { EndpointFailure } from './endpoint-failure.tsx'
import css from './endpoint.module.css'
import { EndpointFormat } from './format-field.tsx'
import { History } from './history.tsx'
import { ResendDialog } from './resend-dialog.tsx'
import { ResumeButtons, WaitingEvents } from './resume.tsx'
import { TestButton } from './test-button.tsx'

export function useEndpoint(id: string) {
  const { client } = useAccess()
  return useQuery({
    queryKey: ['endpoint', id],
    queryFn: ({ signal }) => client.webhooks.get(id, { signal }),
  })
}

/** How one endpoint does, and what became of each event. */
export function EndpointPage({ id }: { id: string }) {
  const t = useTexts()
  const endpoint = useEndpoint(id)
  if (endpoint.data !== undefined) return <Shown endpoint={endpoint.data} />
  return (
    <Page title={t.endpoints} back={{ to: '#/', label: t.endpoints }}>
      <Answer query={endpoint}>{() => null}</Answer>
    </Page>
  )
}

function Shown({ endpoint }: { endpoint: Endpoint }) {
  const t = useTexts()
  const { client, readOnly } = useAccess()
  const { id, description, state, suspended } = endpoint
  const isSending = state === 'active' && !suspended
  const [notice, tell] = useState<NoticeProps>()
  const [isResending, setResending] = useState(false)
  const actions = !readOnly && (
    <>
      {!suspended && <TestButton endpoint={endpoint} tell={tell} />}
      {isSending && <Button onClick={() => setResending(true)}>{t.resend}</Button>}
      <ButtonLink href={`#/endpoints/${id}/settings`}>{t.settings}</ButtonLink>
    </>
  )
  return (
    <Page
      title={shownUrl(endpoint)}
      back={{ to: '#/', label: t.endpoints }}
      lead={
        <div className={css.facts}>
          <EndpointState endpoint={endpoint} />
          <span>
            <EndpointTypes endpoint={endpoint} />
          </span>
          <EndpointFormat endpoint={endpoint} />
          {description && <span>{description}</span>}
        </div>
      }
      actions={actions}
    >
      <EndpointFailure endpoint={endpoint} tell={tell} />
      <Trouble endpoint={endpoint} tell={tell} />
      <Losses endpoint={endpoint} />
      <Outcome notice={notice} />
      <EndpointHealth client={client} webhook={endpoint} words={t} />
      <DeliveryProgress client={client} webhook={endpoint} words={t} />
      <EndpointFilter endpoint={endpoint} />
      <Deliveries endpoint={endpoint} isSending={isSending} />
      <History id={id} />
      {isResending && <ResendDialog id={id} tell={tell} onClose={() => setResending(false)} />}
    </Page>
  )
}

/** What the endpoint has missed, and when it will miss more. */
function Losses({ endpoint: { missed, missesAt, filter } }: { endpoint: Endpoint }) {
  const t = useTexts()
  const day = (at: string): string => new Date(at).toLocaleDateString(t.language, { dateStyle: 'long' })
  // a filter might have left out some of them
  const amount = `${filter === null ? '' : '≤ '}${missed.toLocaleString(t.language)}`
  return (
    <>
      {missed > 0 && <Notice tone="warn" title={t.missed(amount)} />}
      {missesAt !== null && <Notice tone="warn" title={t.missesFrom(day(missesAt))} />}
    </>
  )
}

/** Why nothing is sent. */
function Trouble({ endpoint, tell }: { endpoint: Endpoint; tell: (notice: NoticeProps) => void }) {
  const t = useTexts()
  const { readOnly } = useAccess()
  const { state, suspended } = endpoint
  if (suspended) return <Notice tone="warn" title={t.suspendedHelp} />
  if (state === 'paused') {
    return (
      <Notice
        tone="warn"
        title={t.paused}
        action={
          !readOnly && (
            <div className={css.buttons}>
              <ResumeButtons endpoint={endpoint} tell={tell} words={t.resume} />
            </div>
          )
        }
      >
        <p>{t.pausedHelp}</p>
        <WaitingEvents endpoint={endpoint} />
      </Notice>
    )
  }
  return null
}
