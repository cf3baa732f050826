import { startDelivery, type RunningDelivery } from '../../src/runtime/node/start-delivery.ts'
import { readSettings } from '../../src/admin/settings/settings.ts'
import { publishEvents } from '../../src/events/streams/publish-events.ts'
import { createSystemPorts } from '../../src/base/ports/system-ports.ts'
import { createWebhook } from '../../src/webhooks/registry/create-webhook.ts'
import type { Base } from './lab.ts'
import { payloadText } from './load.ts'
import { unencrypted } from '../../test/support/encryption.ts'

/** Receivers run on this machine. An encrypted secret couldn't be copied to other webhooks. */
const rules = { sealer: unencrypted, policy: { allowInsecure: true } }

/** The name of a customer, from 1. */
export const customer = (n: number): string => `customer-${n}`

/**
 * Registers so many webhooks on a stream, all with the same receiver: one, and copies of it made by the database.
 *
 * @param ofCustomers each belongs to a customer of its own
 */
export async function addWebhooks(
  { db, pool }: Base,
  stream: string,
  url: string,
  count: number,
  ofCustomers = false,
): Promise<void> {
  const recipient = ofCustomers ? { tenant: customer(1) } : { allTenants: true }
  const { id } = await createWebhook(db, { stream, url, from: 'start', ...recipient }, rules)
  await pool.query(
    `with copied as (
       insert into millrace.webhooks (id, stream_id, url, types, ordering, format, signature, state, max_attempts,
           schedule_ms, jitter_percent, timeout_ms, rate_limit, headers, "offset", tenant)
         select w.id || 'n' || n, w.stream_id, w.url, w.types, w.ordering, w.format, w.signature, w.state, w.max_attempts,
             w.schedule_ms, w.jitter_percent, w.timeout_ms, w.rate_limit, w.headers, w."offset",
             case when w.tenant is not null then 'customer-' || n end
           from millrace.webhooks w, generate_series(2, $2::integer) n where w.id = $1
         returning id)
     insert into millrace.webhook_secrets (id, webhook_id, sealed)
       select c.id, c.id, s.sealed from copied c, millrace.webhook_secrets s where s.webhook_id = $1`,
    [id, count],
  )
  // as autovacuum does within a minute, so that no round has the statistics and the dead rows of the one before
  await pool.query('vacuum analyze millrace.webhooks, millrace.webhook_secrets, millrace.successes')
}

/** Removes all webhooks. */
export async function removeWebhooks({ pool }: Base): Promise<void> {
  await pool.query('delete from millrace.webhooks')
}

/**
 * Publishes so many events under 500 keys. Each has its number, as `n`.
 *
 * @param customers each event belongs to one of so many, in turn; 0: to nobody
 */
export async function publishKeyed(
  { db }: Base,
  stream: string,
  count: number,
  customers = 0,
): Promise<void> {
  const perCall = 500
  for (let n = 0; n < count; n += perCall) {
    const batch = Array.from({ length: Math.min(perCall, count - n) }, (_, i) => ({
      type: 'bench.event',
      key: `k${(n + i) % perCall}`,
      tenant: customers === 0 ? null : customer(((n + i) % customers) + 1),
      dataText: `{"n":${n + i},${payloadText.slice(1)}`,
    }))
    await publishEvents(db, stream, batch)
  }
}

/** Starts what a forwarder on a VM runs: the LISTEN and the engine, with their defaults. */
export function startEngine({ db, url }: Pick<Base, 'db' | 'url'>): RunningDelivery {
  const settings = readSettings({ DATABASE_URL: url, MILLRACE_ALLOW_INSECURE_TARGETS: '1' })
  return startDelivery({ db, settings, sealer: null, ports: createSystemPorts() })
}
