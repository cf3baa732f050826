import { createHash } from 'node:crypto'
import type pg from 'pg'
import { payloadText } from './load.ts'

/** Customers are numbered from 1, and have a webhook each. */
export interface Population {
  customers: number
  /** Tenants of the stream `orders`; webhooks without a tenant, which all get its events; or tenants with a stream each. */
  layout: 'tenants' | 'shared' | 'streams'
}

export const eventsEach = 20
export const webhookOf = (n: number): string => `wh_${md5(String(n)).slice(0, 20)}`
const isDisabled = (n: number): boolean => n % 20 === 0
export const isFailing = (n: number): boolean => n % 20 === 10

const md5 = (text: string): string => createHash('md5').update(text).digest('hex')

/** The customers that aren't disabled, in an order that has nothing to do with that of their rows. */
export function activeOf(customers: number): number[] {
  return Array.from({ length: customers }, (_, n) => ((n * 7919) % customers) + 1).filter(
    (n) => !isDisabled(n),
  )
}

export const healthyOf = (customers: number): number[] => activeOf(customers).filter((n) => !isFailing(n))

/**
 * Stores what 20 hours of service leave behind, without `publish`. Each customer's events have the key `k`, and count from 1 in `n`.
 * Healthy customers have got them all. Disabled ones stopped halfway. Those and the failing ones have a dead letter, and the failing
 * ones a retry in five hours. Further retries wait for an hour. Secrets aren't encrypted.
 *
 * @param url each endpoint's number is added to it
 */
export async function seedCustomers(
  pool: pg.Pool,
  { customers, layout }: Population,
  url: string,
): Promise<void> {
  const perRound = layout === 'shared' ? 1 : customers
  const stream = layout === 'streams' ? `'orders-' || n` : `'orders'`
  const offsetIn = (round: string | number): string => `(${round} - 1) * ${perRound} + least(n, ${perRound})`
  await pool.query(`
    insert into millrace.streams (name) select distinct ${stream} from generate_series(1, ${customers}) n;
    create temporary table customers on commit drop as
      select n, 'wh_' || left(md5(n::text), 20) as id, s.id as stream_id, n % 20 = 0 as disabled, n % 20 = 10 as failing,
          ${layout === 'shared' ? 'null' : `'customer-' || n`} as tenant,
          case when n % 20 = 0 then ${offsetIn(eventsEach / 2)} else ${offsetIn(eventsEach)} end as reached
        from generate_series(1, ${customers}) n join millrace.streams s on s.name = ${stream};
    insert into millrace.events (stream_id, "offset", type, key, tenant, data, published_at)
      select stream_id, ${offsetIn('round')}, 'order.placed', 'k', tenant, ('{"n":' || round || ',${payloadText.slice(1)}')::json,
          now() - (${eventsEach + 1} - round) * interval '1 hour'
        from generate_series(1, ${eventsEach}) round, customers where n <= ${perRound} order by 2;
    select setval('millrace.event_offset', ${eventsEach * perRound});
    insert into millrace.webhooks (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, schedule_ms,
        timeout_ms, "offset", due_at, failing_since, created_at, updated_at)
      select id, stream_id, tenant, '${url}/' || n, 'key', 'standard', 'v1', case when disabled then 'disabled' else 'active' end, 10,
          '{0, 3600000}', 15000, reached, case when failing then now() + interval '5 hours' end,
          case when failing or disabled then now() - interval '2 hours' end, now() - interval '21 hours', now() - interval '21 hours'
        from customers;
    insert into millrace.webhook_secrets (id, webhook_id, sealed) select id, id, 'whsec_' || md5('customer-' || n) from customers;
    insert into millrace.webhook_spans (webhook_id, after) select id, 0 from customers;
    -- creating a webhook leaves this row
    insert into millrace.backlog (webhook_id, due_at) select id, now() - interval '21 hours' from customers;
    insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts, due_at, last_status)
      select id, reached - ${perRound}, 'k', 'dead', 10, null, 500 from customers where failing or disabled
      union all select id, reached, 'k', 'retrying', 1, now() + interval '5 hours', 500 from customers where failing`)
  await pool.query('vacuum analyze')
}

/** As after an outage: the last event of each of these healthy customers has failed once, and is due again in `dueInMs`. */
export async function seedRetries(pool: pg.Pool, customers: number[], dueInMs: number): Promise<void> {
  await pool.query(
    `with failed as (
       update millrace.webhooks set due_at = now() + $2 * interval '1 millisecond', failing_since = now() where id = any ($1) returning *)
     insert into millrace.deliveries (webhook_id, "offset", unit, state, attempts, due_at, last_status)
       select w.id, e."offset", 'k', 'retrying', 1, w.due_at, 500 from failed w, lateral (
         select e."offset" from millrace.events e where e.stream_id = w.stream_id and e.tenant = any (array[w.tenant])
           order by e.tenant desc, e."offset" desc limit 1) e`,
    [customers.map(webhookOf), dueInMs],
  )
}
