import type { Review } from './review.ts'

/** Keys whose `read` included `work`. */
export const reviewKeyScopes: Review = async ({ connection, schema }) => {
  const rows = await connection.query(
    `select k.id, k.name, pg_catalog.array_to_string(k.scopes, ','::text) as scopes from "${schema}"."api_keys" k
      where k.tenant is null and k.stream_prefix is null and 'read'::text = any (k.scopes) order by k.id`,
  )
  return rows.map(
    ({ id, name, scopes }) =>
      `the API key "${name}" gets the scope work, so it can still claim and settle messages. Unless a worker uses it, take that away: millrace keys update ${id} --scopes ${scopes}`,
  )
}
