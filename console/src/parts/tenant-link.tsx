import { useQuery } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { client } from '../api.ts'
import { useMay, useOwnTenant } from '../shell/grant.ts'

/** A customer's name. It leads to the customer's page, if the key may see that. */
export function TenantLink({ tenant }: { tenant: string }): ReactNode {
  const may = useMay()
  if (useOwnTenant() !== null || !may('manage')) return tenant
  return (
    <Link to="/tenants/$tenant" params={{ tenant }}>
      <TenantName tenant={tenant} />
    </Link>
  )
}

/** The longest description that is shown beside an id. */
const mostCharacters = 40

/** `Acme Ltd. (org_4)`, or only the id if the tenant has no description. Needs a key that manages all tenants. */
export function TenantName({ tenant }: { tenant: string }): ReactNode {
  const { data: name } = useQuery({
    queryKey: ['tenant', tenant, 'description'],
    queryFn: async ({ signal }) => (await client.tenants.get(tenant, { signal })).description,
    placeholderData: undefined,
    refetchInterval: false,
    staleTime: 60_000,
  })
  if (!name) return tenant
  return `${name.length > mostCharacters ? `${name.slice(0, mostCharacters)}…` : name} (${tenant})`
}
