import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, type Webhook } from '../../api.ts'
import { DeliveryProgress } from '../../parts/delivery-progress.tsx'
import { EndpointHealth } from '../../parts/endpoint-health.tsx'
import { Figure, Figures } from '../../parts/figures.tsx'
import { capped, count, fullTime, span, splitUrl } from '../../parts/format.ts'
import { Notice } from '../../parts/notice.tsx'
import { Page, Views } from '../../parts/page.tsx'
import { Answer } from '../../parts/states.tsx'
import { TenantLink } from '../../parts/tenant-link.tsx'
import { useIsPast, When } from '../../parts/when.tsx'
import { WebhookState } from '../../parts/webhook-state.tsx'
import { useOwnTenant } from '../../shell/grant.ts'
import { Resumption } from '../tenants/tenant-actions.tsx'
import { WebhookActions } from './actions.tsx'
import { Attempts } from './attempts.tsx'
import { Deliveries } from './deliveries.tsx'
import { FormatTrouble } from './format-trouble.tsx'
import { History } from './history.tsx'
import { Settings } from './settings.tsx'
import { WaitingEvents } from './waiting-events.tsx'
import { WebhookFailure } from './webhook-failure.tsx'
import css from './webhook.module.css'

/** A webhook: how it does, what can be done, its views, and one of them. */
function WebhookPage({ id, children }: { id: string; children: (webhook: Webhook) => ReactNode }) {
  const webhook = useQuery({
    queryKey: ['webhook', id],
    queryFn: ({ signal }) => client.webhooks.get(id, { signal }),
  })
  const { host = id, path = '' } = webhook.data === undefined ? {} : splitUrl(webhook.data.url)
  const params = { id }
  const isBound = useOwnTenant() !== null
  return (
    <Page
      title={`${host}${path}`}
      under={{ label: 'Webhooks', to: '/webhooks' }}
      actions={webhook.data && <WebhookActions webhook={webhook.data} />}
    >
      <Answer query={webhook}>
        {(data) => (
          <>
            <p className={css.line}>
              <WebhookState webhook={data} />
              <span>
                Stream{' '}
                {isBound ? (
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
              <span>
                {typesOf(data)}
                {data.filter !== null && ', filtered'}
              </span>
              {data.description !== null && <span className={css.about}>{data.description}</span>}
              {data.agent !== null && <AgentLine agent={data.agent} />}
            </p>
            <FormatTrouble webhook={data} />
            <WebhookFailure webhook={data} />
            <Standstill webhook={data} />
            <EndpointHealth client={client} webhook={data} />
            <DeliveryProgress client={client} webhook={data} />
            <Numbers webhook={data} />
            <Views label="Views of the webhook">
              <Link to="/webhooks/$id" params={params} activeOptions={{ exact: true, includeSearch: false }}>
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
            {children(data)}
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

/** Why nothing is delivered, and what to do about it. */
function Standstill({ webhook }: { webhook: Webhook }) {
  const { state, stateReason, suspended, tenant, ahead, missed, missesAt } = webhook
  const waiting =
    missesAt === null
      ? 'Its events wait, as long as the stream keeps them.'
      : `Its events wait, but the stream’s retention deletes the oldest on ${fullTime(new Date(missesAt))}.`
  return (
    <>
      {suspended && tenant !== null && (
        <Notice title={`The tenant ${tenant} is suspended`} tone="warn">
          <p>Nothing is sent until it is resumed. {waiting}</p>
          <Resumption name={tenant}>Resume the tenant</Resumption>
        </Notice>
      )}
      {state === 'paused' && (
        <Notice title="This webhook is paused" tone="warn">
          <p>Nothing is sent until you resume it. {!suspended && waiting}</p>
          <WaitingEvents webhook={webhook} />
        </Notice>
      )}
      {state === 'disabled' && (
        <Notice title={stateReason === null ? 'Disabled' : `Disabled: ${stateReason}`} tone="bad">
          <p>{waiting} Once the endpoint works again, resume the webhook.</p>
          <WaitingEvents webhook={webhook} />
        </Notice>
      )}
      {missed > 0 && (
        <Notice title={`It has missed ${count(missed)} ${missed === 1 ? 'event' : 'events'}`} tone="warn">
          <p>Retention or a trim deleted them before they were delivered.</p>
        </Notice>
      )}
      {ahead && (
        <Notice title="This webhook is ahead of its stream" tone="warn">
          <p>
            It has delivered events that this database lost, in a failover or a restore. New events are
            delivered. To repeat earlier ones, choose “Send again or skip”.
          </p>
        </Notice>
      )}
    </>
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

function Numbers({ webhook }: { webhook: Webhook }) {
  const { id, unread, lagMs, retrying, blocked, dead } = webhook
  const leading = (state: string, label: string): ReactNode => (
    <Link to="/webhooks/$id" params={{ id }} search={{ state }}>
      {label}
    </Link>
  )
  return (
    <Figures>
      <Figure label="Unread" hint={unread > 0 ? `for ${span(lagMs)}` : undefined}>
        {capped(unread)}
      </Figure>
      <Figure label={leading('retrying', 'Retrying')} tone={retrying > 0 ? 'warn' : undefined}>
        {capped(retrying)}
      </Figure>
      <Figure label={leading('waiting', 'Blocked by a retry')}>{capped(blocked)}</Figure>
      <Figure label={leading('dead', 'Dead letters')} tone={dead > 0 ? 'bad' : undefined}>
        {capped(dead)}
      </Figure>
    </Figures>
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
