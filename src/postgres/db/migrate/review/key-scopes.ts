import type { Review } from './review.ts'

/** Keys whose `read` included `work`, and tenants' keys with a prefix, whose `manage` didn't reach webhooks and keys. */
export const reviewKeyScopes: Review = async ({ connection, schema }) => {
  const rows = await connection.query(
    `select k.id, k.name, k.tenant, pg_catalog.array_to_string(k.scopes, ','::text) as scopes from "${schema}"."api_keys" k
      where case when k.tenant is null then k.stream_prefix is null and 'read'::text = any (k.scopes)
        else k.stream_prefix is not null and 'manage'::text = any (k.scopes) end
      order by k.tenant nulls first, k.id`,
  )
  return rows.map(({ id, name, tenant, scopes }) => {
    if (tenant === null)
      return `the API key "${name}" gets the scope work, so it can still claim and settle messages. Unless a worker uses it, take that away: millrace keys update ${id} --scopes ${scopes}`
    const others = String(scopes).replace(/,?manage/, '')
    const command =
      others === '' ? `millrace keys revoke ${id}` : `millrace keys update ${id} --scopes ${others}`
    return `the API key "${name}" of the tenant "${tenant}" has the scope manage, so it can manage that tenant's webhooks and keys within its prefix. To prevent that: ${command}`
  })
}
