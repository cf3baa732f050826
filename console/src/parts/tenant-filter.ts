/** To spread into a call of the client, which refuses a missing `tenant`. On the operator's pages, none means all. */
export function tenantFilter(tenant: string | undefined): { tenant?: string } {
  return tenant === undefined || tenant === '' ? {} : { tenant }
}
