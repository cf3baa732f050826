import { useInfiniteQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import IconBuilding from '@tabler/icons-react/icons/IconBuilding'
import { client, type Tenant } from '../../api.ts'
import { AddTenant } from './add-tenant.tsx'
import { capped } from '../../parts/format.ts'
import { More } from '../../parts/more.tsx'
import { Page, Panel } from '../../parts/page.tsx'
import { Answer, Empty } from '../../parts/states.tsx'
import { Status } from '../../parts/status.tsx'
import table from '../../parts/table.module.css'
import { When } from '../../parts/when.tsx'
import { useMay } from '../../shell/grant.ts'
import { Suspension } from './tenant-actions.tsx'

/** Counts of tenants end there. */
export const mostCounted = 1_000

/** The customers, and how each is doing. */
export function TenantsPage() {
  const tenants = useInfiniteQuery({
    queryKey: ['tenants'],
    queryFn: ({ pageParam, signal }) => client.tenants.list({ cursor: pageParam, limit: 50, signal }),
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ next }) => next ?? undefined,
  })
  return (
    <Page title="Tenants" actions={<AddTenant />}>
      <Panel>
        <Answer query={tenants}>
          {({ pages }) => {
            const found = pages.flatMap((page) => page.tenants)
            if (found.length > 0) return <List tenants={found} />
            return (
              <Empty icon={<IconBuilding size={20} />} title="No tenants yet" actions={<AddTenant />}>
                A tenant is one of your customers. It shows up here with its first webhook or key, or when you
                add it.
              </Empty>
            )
          }}
        </Answer>
        <More query={tenants} />
      </Panel>
    </Page>
  )
}

function List({ tenants }: { tenants: Tenant[] }) {
  const may = useMay()
  return (
    <table className={table.table}>
      <thead>
        <tr>
          <th>Name</th>
          <th>State</th>
          <th className={`${table.number} ${table.wide}`}>Webhooks</th>
          <th className={`${table.number} ${table.wide}`}>Given up</th>
          <th className={`${table.narrow} ${table.wide}`}>Last event</th>
          {may('manage') && <th className={table.narrow}>Actions</th>}
        </tr>
      </thead>
      <tbody>
        {tenants.map((tenant) => {
          const { name, description, webhooks, dead, lastEventAt } = tenant
          return (
            <tr key={name}>
              <td>
                <Link className={table.main} to="/tenants/$tenant" params={{ tenant: name }}>
                  {name}
                </Link>{' '}
                <span className={table.quiet}>{description}</span>
              </td>
              <td>
                <TenantState tenant={tenant} />
              </td>
              <td className={`${table.number} ${table.wide}`}>{capped(webhooks, mostCounted)}</td>
              <td className={`${table.number} ${table.wide}`}>{capped(dead, mostCounted)}</td>
              <td className={`${table.narrow} ${table.wide} ${table.quiet}`}>
                {lastEventAt !== null && <When at={lastEventAt} />}
              </td>
              {may('manage') && (
                <td className={`${table.above} ${table.narrow}`}>
                  {tenant.erasingSince === null && (
                    <Suspension name={name} isSuspended={tenant.suspendedAt !== null} />
                  )}
                </td>
              )}
            </tr>
          )
        })}
      </tbody>
    </table>
  )
}

export function TenantState({ tenant: { suspendedAt, erasingSince, failing, dead } }: { tenant: Tenant }) {
  if (erasingSince !== null) return <Status tone="off">Being erased</Status>
  if (suspendedAt !== null) return <Status tone="off">Suspended</Status>
  if (failing > 0) return <Status tone="warn">{capped(failing, mostCounted)} failing</Status>
  return dead > 0 ? <Status tone="warn">Events given up</Status> : <Status tone="good">Fine</Status>
}
