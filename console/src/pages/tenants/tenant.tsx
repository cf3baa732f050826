import { useQuery } from '@tanstack/react-query'
import { getRouteApi, Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client, hasCode, type Tenant, type Webhook } from '../../api.ts'
import { causes } from '../../parts/causes.ts'
import { Figure, Figures } from '../../parts/figures.tsx'
import { capped, count } from '../../parts/format.ts'
import { Hidden } from '../../parts/hidden.tsx'
import { LeftOut } from '../../parts/left-out.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { useFailure } from '../../parts/recovery.ts'
import { Answer, Empty } from '../../parts/states.tsx'
import { WebhookState } from '../../parts/webhook-state.tsx'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import { RunList } from '../jobs/run-list.tsx'
import css from '../overview/overview.module.css'
import { OpenPortal } from '../webhooks/open-portal.tsx'
import { EditTenant } from './edit-tenant.tsx'
import { Erasure, LinkRevocation, Suspension } from './tenant-actions.tsx'
import { TenantEvents } from './tenant-events.tsx'
import { mostCounted, TenantState } from './tenants.tsx'

const route = getRouteApi('/tenants/$tenant')

/** One customer: whether its webhooks work, why not, and what was published for it. */
export function TenantPage(): ReactNode {
  const { tenant } = route.useParams()
  const mayRead = useMay()('read')
  const found = useQuery({
    queryKey: ['tenant', tenant],
    // the form must never start with another tenant's values
    placeholderData: undefined,
    // a tenant that only has events or runs is not registered
    queryFn: ({ signal }) =>
      client.tenants
        .get(tenant, { signal })
        .catch((error: unknown) => (hasCode(error, 'NOT_FOUND') ? null : Promise.reject(error))),
  })
  const webhooks = useQuery({
    queryKey: ['tenant', tenant, 'webhooks'],
    queryFn: ({ signal }) => client.webhooks.list({ tenant, limit: 20, signal }),
  })
  const stream = webhooks.data?.webhooks[0]?.stream
  const actions = (
    <>
      {mayRead && <OpenPortal tenant={tenant} stream={stream} />}
      {found.data !== undefined && <EditTenant name={tenant} tenant={found.data} />}
      <Suspension name={tenant} isSuspended={Boolean(found.data?.suspendedAt)} size="xs" />
      <LinkRevocation name={tenant} />
      <Erasure name={tenant} />
    </>
  )
  return (
    <Page title={tenant} under={{ label: 'Tenants', to: '/tenants' }} actions={actions}>
      <Answer query={found} rows={2}>
        {(data) => data && <Numbers tenant={data} />}
      </Answer>
      <Panel
        title="Webhooks"
        actions={
          <Link to="/webhooks" search={{ tenant }}>
            Manage webhooks
          </Link>
        }
      >
        <Answer query={webhooks} rows={2}>
          {({ webhooks: all }) =>
            all.length === 0 ? (
              <Empty title={`No webhooks for ${tenant}`}>Your customer can add one in the portal.</Empty>
            ) : (
              <ul className={css.rows}>
                {all.map((webhook) => (
                  <WebhookRow key={webhook.id} webhook={webhook} />
                ))}
              </ul>
            )
          }
        </Answer>
        {webhooks.data?.next && (
          <LeftOut>
            This tenant has more webhooks.{' '}
            <Link to="/webhooks" search={{ tenant }}>
              Show all
            </Link>
          </LeftOut>
        )}
      </Panel>
      <Hidden what="Events and runs" needs={['read']} />
      {mayRead && webhooks.isSuccess && <TenantEvents tenant={tenant} usual={stream} />}
      {mayRead && (
        <Panel title="Runs">
          <RunList filter={{ tenant, limit: 10 }} />
        </Panel>
      )}
    </Page>
  )
}

function Numbers({ tenant }: { tenant: Tenant }): ReactNode {
  const { description, webhooks, maxWebhooks, dead, keys, lastEventAt } = tenant
  return (
    <>
      <p>
        <TenantState tenant={tenant} />
        {description && ` · ${description}`}
      </p>
      <Figures>
        <Figure label="Webhooks" hint={maxWebhooks === null ? undefined : `limit: ${count(maxWebhooks)}`}>
          {capped(webhooks, mostCounted)}
        </Figure>
        <Figure label="Given up" tone={dead > 0 ? 'bad' : undefined}>
          {capped(dead, mostCounted)}
        </Figure>
        <Figure label="API keys">{capped(keys, mostCounted)}</Figure>
        <Figure label="Last event">{lastEventAt === null ? 'None' : <When at={lastEventAt} />}</Figure>
      </Figures>
    </>
  )
}

function WebhookRow({ webhook }: { webhook: Webhook }): ReactNode {
  const { id, url, stream } = webhook
  const failure = useFailure(client, webhook)
  return (
    <li>
      <div>
        <Link to="/webhooks/$id" params={{ id }}>
          {url}
        </Link>
        <small>
          {failure === null || webhook.failingSince === null ? stream : causes[failure.cause].title}
        </small>
      </div>
      <WebhookState webhook={webhook} />
    </li>
  )
}
