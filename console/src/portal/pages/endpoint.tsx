import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { EndpointHealth } from '../../parts/endpoint-health.tsx'
import { stillTrue } from '../../parts/still-true.ts'
import { shownUrl } from '../../parts/webhook-formats.ts'
import { useAccess, type Endpoint } from '../api.ts'
import { Button, ButtonLink } from '../parts/button.tsx'
import { EndpointFilter } from '../parts/endpoint-filter.tsx'
import { EndpointState } from '../parts/endpoint-state.tsx'
import { EndpointTypes } from '../parts/endpoint-types.tsx'
import { Fold } from '../parts/fold.tsx'
import { Page } from '../parts/page.tsx'
import { Answer } from '../parts/states.tsx'
import { useRoute } from '../route.ts'
import { useEndpointTexts } from '../texts/endpoint-texts.ts'
import { useTexts } from '../texts/texts.ts'
import { Banner } from './banner.tsx'
import { Deliveries } from './deliveries.tsx'
import css from './endpoint.module.css'
import { EndpointFormat } from './format-field.tsx'
import { History } from './history.tsx'
import { LastTest } from './last-test.tsx'
import { ResendDialog } from './resend-dialog.tsx'
import { ResendProgress } from './resend-progress.tsx'
import { TestButton } from './test-button.tsx'
import { useUntilOutdated, type ActionNotice } from './use-until-outdated.ts'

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
  const View = useRoute()[2] === 'history' ? History : Shown
  const known = stillTrue(endpoint)
  if (known !== undefined) return <View endpoint={known} />
  return (
    <Page title={t.endpoints} back={{ to: '#/', label: t.endpoints }}>
      <Answer query={endpoint}>{() => null}</Answer>
    </Page>
  )
}

function Shown({ endpoint }: { endpoint: Endpoint }) {
  const t = useTexts()
  const words = useEndpointTexts()
  const { client, readOnly } = useAccess()
  const { id, description, state, suspended, missed, filter } = endpoint
  const isSending = state === 'active' && !suspended
  const [told, tell] = useState<ActionNotice>()
  const notice = useUntilOutdated(told, endpoint)
  const [isResending, setResending] = useState(false)
  const actions = !readOnly && (
    <>
      {!suspended && <TestButton endpoint={endpoint} tell={tell} />}
      <ButtonLink href={`#/endpoints/${id}/settings`}>{t.settings}</ButtonLink>
    </>
  )
  // it stands below the banner, whose button sends nothing twice
  const resend = !readOnly && isSending && <Button onClick={() => setResending(true)}>{t.resend}</Button>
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
          <a href={`#/endpoints/${id}/history`}>{words.history.title}</a>
        </div>
      }
      actions={actions}
    >
      <Banner endpoint={endpoint} notice={notice} tell={tell} />
      {endpoint.resend && <ResendProgress endpoint={endpoint} resend={endpoint.resend} tell={tell} />}
      {endpoint.lastTest && !notice?.test && <LastTest test={endpoint.lastTest} />}
      <Fold label={t.health.title}>
        <EndpointHealth client={client} webhook={endpoint} words={t} />
      </Fold>
      {/* a filter might have left out some of them */}
      {missed > 0 && (
        <p>{words.missed(`${filter === null ? '' : '≤ '}${missed.toLocaleString(t.language)}`)}</p>
      )}
      <EndpointFilter endpoint={endpoint} />
      <Deliveries endpoint={endpoint} isSending={isSending} action={resend} />
      {isResending && <ResendDialog endpoint={endpoint} tell={tell} onClose={() => setResending(false)} />}
    </Page>
  )
}
