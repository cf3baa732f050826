/** The fields of a webhook for this tenant, or for all if there is none. For tests that go through both kinds. */
export function orAllTenants<Input extends { tenant?: string | null | undefined }>({
  tenant,
  ...input
}: Input): Omit<Input, 'tenant'> & { tenant?: string; allTenants?: true } {
  return tenant === undefined || tenant === null ? { ...input, allTenants: true } : { ...input, tenant }
}
