import type { Review } from './review.ts'

/** In the home database of several, the API keys and sources of the tenants that live in another one. */
export const reviewTenantsElsewhere: Review = async ({ connection, schema }) => {
  const away = `join "${schema}"."placements" p using (tenant) where p.away`
  const keys = await connection.query(
    `select k.id, k.name, k.tenant, p.database from "${schema}"."api_keys" k ${away}
      and pg_catalog.cardinality(k.scopes) > 0 order by k.tenant, k.id`,
  )
  const sources = await connection.query(
    `select s.name, s.tenant, p.database from "${schema}"."sources" s ${away} order by s.tenant, s.name`,
  )
  return [
    ...keys.map(
      ({ id, name, tenant, database }) =>
        `the API key "${name}" (${id}) of the tenant "${tenant}" is revoked here. Create a new one in the installation of the database "${database}"`,
    ),
    ...sources.map(
      ({ name, tenant, database }) =>
        `the source "${name}" of the tenant "${tenant}" stores its events here from now on, where the tenant has no webhooks. Create it in the installation of the database "${database}", give its provider the new URL, and then delete it here`,
    ),
  ]
}
