import { sql } from 'drizzle-orm'
import type { RouteName } from '../../../../src/base/api/routes/routes.ts'
import type { Client } from '../../../../src/client/client.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { tenantHeader } from '../../../../src/work/queues/run-headers.ts'
import { startRun, url } from './repeat-cases.ts'

/** Prepares a request. Returns its body, its query, and the parameters of its path that aren't `name`. */
type Case = (client: Client, name: string, db: Db) => Promise<Prepared>
type Prepared = { body?: object; query?: string; id?: string | number; run?: number; offset?: number }

const webhook: Case = async (client, name) => ({
  id: (await client.webhooks.create({ stream: name, tenant: name, url })).id,
})

const event: Case = async (client, name) => ({
  offset: (await client.stream(name).publish({ type: 'a', data: 1, tenant: name })).offset,
})

const delivery: Case = async (client, name, db) => {
  const [{ id }, { offset }] = [await webhook(client, name, db), await event(client, name, db)]
  await runQuery(
    db,
    sql`insert into millrace.deliveries (webhook_id, "offset", state, due_at) values (${id}::text, ${offset}::bigint, 'retrying', now() + interval '1 hour')`,
  )
  return { id: id!, offset: offset! }
}

const consumer: Case = async (client, name, db) => {
  const { offset } = await event(client, name, db)
  await client.stream(name).consumer(name).save(offset!)
  return {}
}

const message: Case = async (client, name) => ({
  id: (await client.queue(name).send({ data: 1, headers: { [tenantHeader]: name } })).id,
})

const deadRun: Case = async (client, name, db) => {
  await startRun(client, name, db)
  const { messages } = await client.queue(name).claim()
  await client.queue(name).fail([{ ...messages[0]!, reason: 'broken' }])
  return {}
}

const failures: Case = async (client, name, db) => {
  await deadRun(client, name, db)
  const { groups } = await client.job(name).failures()
  return { body: { state: 'failed', pattern: groups[0]!.pattern } }
}

const tenant: Case = async (client, name) => (await client.tenants.put(name, { description: name }), {})

const timing = { target: { kind: 'queue', name: 'reports' }, cron: '@yearly', data: 1 } as const
const schedule: Case = async (client, name) => (await client.schedules.put(name, timing), {})

const key: Case = async (client, name) => ({
  id: (await client.keys.create({ name, tenant: name, streams: [name], scopes: ['read'] })).id,
})

const having =
  (prepare: Case, more: Prepared): Case =>
  async (...given) => ({ ...(await prepare(...given)), ...more })

/** A request to each route with `keepsResponse`. Null: it needs an app that declares a consumer. */
export const keptCases: Partial<Record<RouteName, Case | null>> = {
  'PATCH /v1/webhooks/:id': having(webhook, { body: { description: 'changed' } }),
  'POST /v1/webhooks/:id/pause': webhook,
  'POST /v1/webhooks/:id/resume': webhook,
  'POST /v1/webhooks/:id/stop-resend': webhook,
  'POST /v1/webhooks/:id/test': webhook,
  'POST /v1/webhooks/:id/challenge': webhook,
  'POST /v1/webhooks/:id/retry': delivery,
  'POST /v1/webhooks/:id/deliveries/:offset/retry': delivery,
  'POST /v1/webhooks/:id/deliveries/:offset/give-up': delivery,
  'POST /v1/webhooks/:id/recover': delivery,
  'POST /v1/webhooks/:id/redrive': delivery,
  'POST /v1/webhooks/:id/seek': having(delivery, { body: { offset: 0 } }),
  'DELETE /v1/webhooks/:id': webhook,
  'POST /v1/streams/:stream/consumers/:consumer/rebuild': null,
  'POST /v1/streams/:stream/consumers/:consumer/retry': null,
  'POST /v1/streams/:stream/consumers/:consumer/seek': having(consumer, { body: { offset: 0 } }),
  'PUT /v1/streams/:stream/consumers/:consumer': async (...given) => ({
    body: { offset: (await event(...given)).offset },
  }),
  'DELETE /v1/streams/:stream/consumers/:consumer': consumer,
  'PATCH /v1/streams/:stream': having(event, { body: { retention: { count: 10 } } }),
  'PUT /v1/streams/:stream/agents': event,
  'DELETE /v1/streams/:stream/agents': event,
  'DELETE /v1/streams/:stream/events': async (...given) => ({
    query: `through=${(await event(...given)).offset}`,
  }),
  'POST /v1/streams/:stream/erase': async (...given) => ({
    body: { offsets: [(await event(...given)).offset] },
  }),
  'PUT /v1/streams/:stream/types/:type': async () => ({ body: { description: 'changed' } }),
  'DELETE /v1/streams/:stream/types/:type': async (client, name) => (
    await client.eventTypes.set(name, name, {}),
    {}
  ),
  'DELETE /v1/queues/:queue/dead': having(deadRun, { query: 'all=true' }),
  'POST /v1/queues/:queue/redrive': having(deadRun, { body: {} }),
  'PATCH /v1/queues/:queue/messages/:id': having(message, { body: { delayMs: 60_000 } }),
  'DELETE /v1/queues/:queue/messages/:id': message,
  'POST /v1/jobs/:job/failures/retry': failures,
  'POST /v1/jobs/:job/failures/cancel': failures,
  'POST /v1/jobs/:job/runs/:run/cancel': async (...given) => ({ run: await startRun(...given) }),
  'PUT /v1/tenants/:tenant': having(tenant, { body: { description: 'changed' } }),
  'POST /v1/tenants/:tenant/suspend': tenant,
  'POST /v1/tenants/:tenant/resume': tenant,
  'POST /v1/tenants/:tenant/revoke-links': tenant,
  'DELETE /v1/tenants/:tenant': tenant,
  'PATCH /v1/keys/:id': having(key, { body: { scopes: ['read', 'manage'] } }),
  'DELETE /v1/keys/:id': key,
  'PUT /v1/schedules/:name': async () => ({ body: timing }),
  'POST /v1/schedules/:name/pause': schedule,
  'POST /v1/schedules/:name/resume': schedule,
  'DELETE /v1/schedules/:name': schedule,
  'PUT /v1/sources/:name': async (_client, name) => ({
    body: { stream: name, tenant: name, provider: 'github', secret: 'a-secret-of-the-provider' },
  }),
  async 'DELETE /v1/sources/:name'(client, name) {
    await client.sources.put(name, { stream: name, provider: 'github', secret: 'a-secret-of-the-provider' })
    return {}
  },
  'PUT /v1/topics/:topic/queues/:queue': async () => ({}),
  'DELETE /v1/topics/:topic/queues/:queue': async (client, name) => (await client.topic(name).bind(name), {}),
}
