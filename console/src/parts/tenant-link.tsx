import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { useMay, useOwnTenant } from '../shell/grant.ts'

/** A customer's name. It leads to the customer's page, if the key may see that. */
export function TenantLink({ tenant }: { tenant: string }): ReactNode {
  const may = useMay()
  if (useOwnTenant() !== null || !may('manage')) return tenant
  return (
    <Link to="/tenants/$tenant" params={{ tenant }}>
      {tenant}
    </Link>
  )
}
