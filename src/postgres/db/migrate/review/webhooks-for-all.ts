import type { Review } from './review.ts'

/** Webhooks without a tenant on streams that have tenants. They keep all events, and `doctor` asks for `allTenants`. */
export const reviewWebhooksForAll: Review = async ({ connection, schema }) => {
  // `used` steps through the index events_tenant, with one look-up for each tenant and stream
  const rows = await connection.query(
    `with recursive used (tenant, stream_id) as (
        (select e.tenant, e.stream_id from "${schema}"."events" e where e.tenant is not null order by 1, 2 limit 1)
        union all
        select n.* from used u cross join lateral (
          select e.tenant, e.stream_id from "${schema}"."events" e
          where e.tenant is not null and (e.tenant, e.stream_id) > (u.tenant, u.stream_id) order by 1, 2 limit 1) n)
      select w.id, s.name as stream from "${schema}"."webhooks" w join "${schema}"."streams" s on s.id = w.stream_id
      where w.tenant is null and (w.expires_at is null or w.expires_at > pg_catalog.now())
        and not pg_catalog.starts_with(s.name, 'millrace.')
        and (exists (select from "${schema}"."webhooks" o where o.stream_id = s.id and o.tenant is not null)
          or s.id in (select u.stream_id from used u))
      order by s.name, w.id`,
  )
  return rows.map(({ id, stream }) => {
    const webhook = String(id)
    return `the webhook ${webhook} on the stream ${String(stream)} goes on getting the events of all tenants. If it is a customer's, delete it and create it with its tenant. If it is yours, run \`millrace webhooks update ${webhook} --all-tenants\` after the upgrade`
  })
}
