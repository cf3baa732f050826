import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { EndpointHealth } from '../../parts/endpoint-health.tsx'
import { count, splitUrl } from '../../parts/format.ts'
import { isFlaky, useLastAttempts } from '../../parts/last-attempts.ts'
import { Page, Views } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import { stillTrue } from '../../parts/still-true.ts'
import { TenantLink } from '../../parts/tenant-link.tsx'
import { useIsPast, When } from '../../parts/when.tsx'
import { WebhookState } from '../../parts/webhook-state.tsx'
import { useMay, useOwnTenant } from '../../shell/grant.ts'
import { WebhookActions } from './actions.tsx'
import { Attempts } from './attempts.tsx'
import { Banner, Slowdown } from './banner.tsx'
import { Deliveries } from './deliveries.tsx'
import { FormatTrouble } from './format-trouble.tsx'
import { History } from './history.tsx'
import { RateLimitAdvice } from './rate-limit-advice.tsx'
import { ResendProgress } from './resend-progress.tsx'
import { Settings } from './settings.tsx'
import { LastTest } from './test-button.tsx'
import css from './webhook.module.css'

/** A webhook: how it does, what can be done, its views, and one of them. */
function WebhookPage({ id, children }: { id: string; children: (webhook: Webhook) => ReactNode }) {
  const webhook = useQuery({
    queryKey: ['webhook', id],
    queryFn: ({ signal }) => client.webhooks.get(id, { signal }),
  })
  const known = stillTrue(webhook)
  const { host = id, path = '' } = known === undefined ? {} : splitUrl(known.url)
  const attempts = useLastAttempts(client, id)
  const params = { id }
  const isBound = useOwnTenant() !== null
  // the deliveries, the attempts and the history need it
  const mayRead = useMay()('read')
  return (
    <Page
      title={`${host}${path}`}
      under={{ label: 'Webhooks', to: '/webhooks' }}
      actions={known && <WebhookActions webhook={known} />}
    >
      <Answer query={webhook}>
        {(data) => (
          <>
            <p className={css.line}>
              <WebhookState webhook={data} isFlaky={isFlaky(attempts)} />
              <span>
                Stream{' '}
                {isBound || !mayRead ? (
                  data.stream
                ) : (
                  <Link to="/streams/$stream" params={{ stream: data.stream }}>
                    {data.stream}
                  </Link>
                )}
              </span>
              {data.tenant !== null && (
                <span>
                  Tenant <TenantLink tenant={data.tenant} />
                </span>
              )}
              {data.allTenants && <span>All tenants</span>}
              <span>
                {typesOf(data)}
                {data.filter !== null && ', filtered'}
              </span>
              {data.lastTest && <LastTest {...data.lastTest} />}
              {data.description !== null && <span className={css.about}>{data.description}</span>}
              {data.agent !== null && <AgentLine agent={data.agent} />}
            </p>
            <FormatTrouble webhook={data} />
            <Banner webhook={data} />
            {data.resend && <ResendProgress webhook={data} resend={data.resend} />}
            <Slowdown webhook={data} />
            <RateLimitAdvice webhook={data} />
            <EndpointHealth client={client} webhook={data} />
            <Losses webhook={data} />
            {mayRead && (
              <Views label="Views of the webhook">
                <Link
                  to="/webhooks/$id"
                  params={params}
                  activeOptions={{ exact: true, includeSearch: false }}
                >
                  Deliveries
                </Link>
                <Link to="/webhooks/$id/attempts" params={params} activeOptions={{ includeSearch: false }}>
                  Attempts
                </Link>
                <Link to="/webhooks/$id/history" params={params}>
                  History
                </Link>
                <Link to="/webhooks/$id/settings" params={params}>
                  Settings
                </Link>
              </Views>
            )}
            {mayRead ? children(data) : <Settings webhook={data} />}
          </>
        )}
      </Answer>
    </Page>
  )
}

/** The settings name all of them. */
function typesOf({ types }: Webhook): string {
  if (types === null) return 'All event types'
  return types.length > 5 ? `${types.length} event types` : types.join(', ')
}

function Losses({ webhook: { missed, ahead } }: { webhook: Webhook }): ReactNode {
  if (missed === 0 && !ahead) return null
  return (
    <p>
      {missed > 0 &&
        `It has missed ${count(missed)} ${missed === 1 ? 'event' : 'events'}, which retention or a trim deleted first. `}
      {ahead &&
        'This webhook is ahead of its stream: it has delivered events that this database lost, in a failover or a restore. New events are delivered. To repeat earlier ones, choose “Send again”.'}
    </p>
  )
}

/** Who subscribed, and for how long. */
function AgentLine({ agent: { owner, expiresAt } }: { agent: NonNullable<Webhook['agent']> }) {
  const hasEnded = useIsPast(expiresAt)
  return (
    <span>
      AI agent, subscribed as <code>{owner}</code>
      {expiresAt !== null && (
        <>
          , {hasEnded ? 'ended' : 'ends'} <When at={expiresAt} />
        </>
      )}
    </span>
  )
}

const deliveriesRoute = getRouteApi('/webhooks/$id')
const attemptsRoute = getRouteApi('/webhooks/$id/attempts')
const historyRoute = getRouteApi('/webhooks/$id/history')
const settingsRoute = getRouteApi('/webhooks/$id/settings')

export function DeliveriesView() {
  const { id } = deliveriesRoute.useParams()
  return <WebhookPage id={id}>{(webhook) => <Deliveries webhook={webhook} />}</WebhookPage>
}

export function AttemptsView() {
  const { id } = attemptsRoute.useParams()
  return <WebhookPage id={id}>{() => <Attempts id={id} />}</WebhookPage>
}

export function HistoryView(): ReactNode {
  const { id } = historyRoute.useParams()
  return <WebhookPage id={id}>{() => <History id={id} />}</WebhookPage>
}

export function SettingsView() {
  const { id } = settingsRoute.useParams()
  return <WebhookPage id={id}>{(webhook) => <Settings webhook={webhook} />}</WebhookPage>
}
