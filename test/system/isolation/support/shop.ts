// A started app with two customers and an operator. Whatever belongs to one of them has its mark, such as `~acme~`.
import { defineApp } from '../../../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../../../src/app/lifecycle/runtime.ts'
import { silentLog } from '../../../../src/base/ports/system-ports.ts'
import { createClient } from '../../../../src/client/client.ts'
import { rootKey } from '../../../app/support/apps.ts'
import { encryptionKey } from '../../../support/encryption.ts'
import { createWorld } from '../../../webhooks/delivery/support/world.ts'

export const customers = ['acme', 'globex']
export const mark = (owner: string): string => `~${owner}~`

/** Whose data a value shows. */
export function marksIn(value: unknown): string[] {
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? '')
  return [...new Set(text.match(/(?<=~)(?:acme|globex|operator)(?=~)/g))].toSorted()
}

const api = 'http://app.test/millrace'

export type Shop = Awaited<ReturnType<typeof openShop>>

export async function openShop() {
  const world = await createWorld()
  const app = defineApp({ log: silentLog })
  const env = {
    DATABASE_URL: world.url,
    MILLRACE_ROOT_KEY: rootKey,
    MILLRACE_ENCRYPTION_KEY: encryptionKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  runtimeOf(app).setHost(() => ({ env }))
  const orders = app.stream('orders')
  const internal = app.stream('internal')
  const part = app.job('part', {}, ({ data }) => data)
  const report = app.job('report', {}, async ({ data, step, emit, log }) => {
    await step.run(String(data), () => emit(data))
    await step.callMany('parts', part, [{ data }])
    log.info(String(data))
    return data
  })
  const later = app.job('later', {}, () => {})
  await app.start()
  const { store } = app
  const fetch = (url: string | URL | Request, init?: RequestInit) => app.fetch(new Request(url, init))
  const client = createClient({ url: api, key: rootKey, fetch })

  let endpoints = 0
  /** The receiver's path says for whom an endpoint was meant. */
  const urlOf = (tenant: string): string => `${world.receiver.url}/${tenant}/${endpoints++}`

  /** An event for each customer, and the operator's own. The internal stream is the operator's, whomever its events are about. */
  async function publishForAll(type: string): Promise<void> {
    await orders.publishMany([
      ...customers.map((tenant) => ({ type, tenant, key: 'k', data: mark(tenant) })),
      { type, key: 'k', data: mark('operator') },
    ])
    await internal.publishMany(customers.map((tenant) => ({ type, tenant, data: mark('operator') })))
  }

  const ids: Record<string, { webhook: string; key: string; run: number }> = {}
  for (const tenant of customers) {
    const own = { tenant, description: mark(tenant) }
    await store.tenants.put(tenant, { description: mark(tenant) })
    const webhook = await store.webhooks.create({ ...own, stream: 'orders', url: urlOf(tenant) })
    const key = await store.keys.create({ name: mark(tenant), tenant, streams: ['orders'], scopes: ['read'] })
    const run = await report.send(mark(tenant), { tenant, dedupeKey: 'january' })
    await report.result(run.id)
    ids[tenant] = { webhook: webhook.id, key: key.id, run: run.id }
  }
  // the operator's own endpoint, for its events about acme
  const alerts = await store.webhooks.create({
    stream: 'internal',
    tenant: 'acme',
    url: urlOf('operator'),
    description: mark('operator'),
  })
  for (const stream of [orders, internal]) await stream.openToAgents(true)
  await publishForAll('paid')
  await world.receiver.waitFor(3)
  await store.tenants.put('initech', {})
  const offsets = (await orders.read()).events.map(({ offset }) => offset)

  return {
    ...{ app, store, client, orders, report, later, ids, offsets, urlOf, publishForAll },
    alerts: alerts.id,
    receiver: world.receiver,

    async request(credential: string, method: string, path: string, body?: unknown) {
      const response = await fetch(`${api}${path}`, {
        method,
        headers: { authorization: `Bearer ${credential}`, 'content-type': 'application/json' },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      })
      return { status: response.status, text: await response.text() }
    },

    /** Gives both customers a waiting run with the same new keys. */
    async sendWaiting(): Promise<string> {
      const key = `waiting-${endpoints++}`
      for (const tenant of customers)
        await later.send(mark(tenant), { tenant, key, dedupeKey: key, delayMs: 3_600_000 })
      return key
    },

    /** The receiver's paths of the webhooks that get every type. */
    async pathsForAllTypes(): Promise<string[]> {
      const rows = await world.sql<{ url: string }>('select url from millrace.webhooks where types is null')
      return rows.map(({ url }) => new URL(url).pathname)
    },

    /** What globex and the operator have, without what changes by itself. */
    stateOfOthers: () =>
      world.sql(`select row(id, state)::text as line from millrace.job_runs where tenant = 'globex'
        union all select row(run_id, name)::text from millrace.steps s join millrace.job_runs r on r.id = s.run_id where r.tenant = 'globex'
        union all select row(id, url, state, description)::text from millrace.webhooks where tenant = 'globex' or id = '${alerts.id}'
        union all select row(id, name)::text from millrace.api_keys where tenant = 'globex' or name = '${mark('operator')}'
        union all select "offset"::text from millrace.events e join millrace.streams s on s.id = e.stream_id
          where (tenant = 'globex' or s.name = 'internal') and s.name !~ '^millrace'
        order by 1`),

    async close(): Promise<void> {
      await app.close()
      await world.close()
    },
  }
}
