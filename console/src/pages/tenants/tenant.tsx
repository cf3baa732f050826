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
import { stillTrue } from '../../parts/still-true.ts'
import { WebhookState } from '../../parts/webhook-state.tsx'
import { When } from '../../parts/when.tsx'
import { useMay, useOwnTenant } from '../../shell/grant.ts'
import { RunList } from '../jobs/run-list.tsx'
import css from '../overview/overview.module.css'
import { OpenPortal } from '../webhooks/open-portal.tsx'
import { EditTenant } from './edit-tenant.tsx'
import { findTenant } from './find-tenant.ts'
import { Erasure, LinkRevocation, Suspension } from './tenant-actions.tsx'
import { TenantEvents } from './tenant-events.tsx'
import { mostCounted, TenantState } from './tenants.tsx'

const route = getRouteApi('/tenants/$tenant')

/** One customer: whether its webhooks work, why not, and what was published for it. */
export function TenantPage(): ReactNode {
  const { tenant } = route.useParams()
  const mayRead = useMay()('read')
  const ownTenant = useOwnTenant()
  const found = useQuery({
    queryKey: ['tenant', tenant],
    // the form must never start with another tenant's values
    placeholderData: undefined,
    // a tenant's key can't read its tenant
    queryFn: ({ signal }) => (ownTenant === tenant ? null : findTenant(tenant, signal)),
  })
  const webhooks = useQuery({
    queryKey: ['tenant', tenant, 'webhooks'],
    queryFn: ({ signal }) => client.webhooks.list({ tenant, limit: 20, signal }),
  })
  const known = stillTrue(found)
  const page = { title: tenant, under: { label: 'Tenants', to: '/tenants' } } as const
  if (known === undefined || known?.erasingSince)
    return (
      <Page {...page}>
        <Panel>
          {ownTenant === null && hasCode(found.error, 'NOT_FOUND') ? (
            <NoTenant name={tenant} />
          ) : (
            <Answer query={found}>{() => <Erasing name={tenant} />}</Answer>
          )}
        </Panel>
      </Page>
    )
  const stream = webhooks.data?.webhooks[0]?.stream
  const actions = (
    <>
      {mayRead && <OpenPortal tenant={tenant} stream={stream} />}
      {ownTenant === null && (
        <>
          <EditTenant name={tenant} tenant={known} />
          <Suspension name={tenant} isSuspended={Boolean(known?.suspendedAt)} size="xs" />
          <LinkRevocation name={tenant} />
          <Erasure name={tenant} />
        </>
      )}
    </>
  )
  return (
    <Page {...page} actions={actions}>
      {known && <Numbers tenant={known} />}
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
      {mayRead && ownTenant === null && webhooks.data !== undefined && (
        <TenantEvents tenant={tenant} usual={stream} />
      )}
      {mayRead && ownTenant === null && (
        <Panel title="Runs">
          <RunList filter={{ tenant, limit: 10 }} />
        </Panel>
      )}
    </Page>
  )
}

function NoTenant({ name }: { name: string }): ReactNode {
  return (
    <Empty title="Not here">
      No tenant has the id “{name}”. It may have been erased. Ids are case-sensitive, so you can also{' '}
      <Link to="/search" search={{ q: name }}>
        search for it
      </Link>
      .
    </Empty>
  )
}

function Erasing({ name }: { name: string }): ReactNode {
  return (
    <Empty title={`${name} is being erased`}>
      Nothing is sent to it any more. The server goes on deleting its events, runs and webhooks.
    </Empty>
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
