import { lacksItsKey } from '../several-databases.ts'
import type { Review } from './review.ts'

/** In one of several databases: the API keys and sources of tenants that live elsewhere, and the subscriptions of keys that do. */
export const reviewSeparation: Review = async ({ connection, schema }) => {
  const away = `join "${schema}"."placements" p using (tenant) where p.away`
  const keys = await connection.query(
    `select k.id, k.name, k.tenant, p.database from "${schema}"."api_keys" k ${away}
      and pg_catalog.cardinality(k.scopes) > 0 order by k.tenant, k.id`,
  )
  const sources = await connection.query(
    `select s.name, s.tenant, p.database from "${schema}"."sources" s ${away} order by s.tenant, s.name`,
  )
  const subscriptions = await connection.query(
    `select w.id, w.owner from "${schema}"."webhooks" w where ${lacksItsKey(schema)} order by w.id`,
  )
  return [
    ...subscriptions.map(
      ({ id, owner }) =>
        `the agent's subscription ${id} ends, because its API key ${owner} isn't valid here. Let the agent subscribe again with a new key`,
    ),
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
