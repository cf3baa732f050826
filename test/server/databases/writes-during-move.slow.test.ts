import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { createFront } from '../../../src/server/databases/front.ts'
import { moveTenant } from '../../../src/server/databases/move-tenant.ts'
import { placeTenant } from '../../../src/server/databases/placements.ts'
import { createGate } from '../../../src/server/http/auth.ts'
import type { Ports } from '../../../src/base/ports/ports.ts'
import { createSystemPorts, silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { getOffset, saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { putTenant } from '../../../src/admin/tenants/change-tenant.ts'
import { countStatements } from '../../webhooks/delivery/support/counting-db.ts'
import { createApi, freshName, type Api } from '../http/suite/target.ts'
import { idsFrom, linksFilter } from '../scopes/support/ids.ts'
import { createInstallation, type Installation } from './support/installation.ts'

/** Time limits never end, and short pauses end at once. */
const ports: Ports = {
  ...createSystemPorts(),
  log: silentLog,
  clock: {
    ...systemClock,
    now: () => 0,
    setTimeout: (fn, ms) => systemClock.setTimeout(fn, ms > 1_000 ? ms : 5),
  },
}

let installation: Installation
let api: Api
/** Called when a database has answered a request. */
let onAnswer = (): void => {}

beforeAll(async () => {
  installation = await createInstallation(['home', 'eu', 'us'])
  const { databases, directory, apps, rootKey } = installation
  const db = installation.db('home')
  const front = createFront({
    ...{ databases, directory, ports, allowedOrigins: [], tenantClaim: null },
    gate: createGate({ db, rootKey, ports }),
    appOf: (name) => ({
      fetch: (request) => Promise.resolve(apps.get(name)!.fetch(request)).finally(onAnswer),
    }),
  })
  api = createApi(() => ({
    fetch: async (request) => front.fetch(request),
    db,
    rootKey,
    close: async () => {},
  }))
})
afterAll(() => installation.close())

async function ok<Body = object>(...request: Parameters<Api['call']>): Promise<Body> {
  const answer = await api.call(...request)
  const text = await answer.text()
  expect(answer.ok, text).toBe(true)
  return JSON.parse(text || '{}') as Body
}

/** A tenant in `eu` with a webhook and two events. */
async function createTenant() {
  const tenant = freshName('tenant')
  await ok('PUT', `/v1/tenants/${tenant}?database=eu`)
  const stream = `/v1/streams/${tenant}`
  const publish = (data: number) =>
    ok<{ offset: number }>(
      'POST',
      `${stream}/events`,
      { type: 'a', data, tenant },
      { 'idempotency-key': `k${data}` },
    )
  const { offset: first } = await publish(1)
  await publish(2)
  const { id } = await ok<{ id: string }>('POST', '/v1/webhooks', {
    stream: tenant,
    tenant,
    url: 'http://127.0.0.1:1',
  })
  const data = async (path = stream) =>
    (await ok<{ events: { data: unknown }[] }>('GET', `${path}/events?tenant=${tenant}`)).events.map(
      (one) => one.data,
    )
  return {
    tenant,
    path: `/v1/tenants/${tenant}`,
    webhook: `/v1/webhooks/${id}`,
    stream,
    first,
    publish,
    data,
  }
}

/** Moves a tenant to `us`, which stops before its first call of an SQL function until a database has answered the write. */
async function moveDuring(tenant: string, step: string, write: () => Promise<unknown>): Promise<void> {
  let written: Promise<unknown> | undefined
  const stopping = Array.from(installation.databases, ([name, db]) => {
    const counting = countStatements(db)
    counting.before(async (text) => {
      if (written !== undefined || !text.includes(step)) return
      const answered = new Promise<void>((resolve) => (onAnswer = resolve))
      written = write()
      await Promise.race([answered, written])
    })
    return [name, counting.db] as const
  })
  await moveTenant(new Map(stopping), ports, { tenant, to: 'us' })
  await expect(written).resolves.toBeDefined()
}

describe.each(['end_departure', 'settle_tenant'])('a move keeps what is written just before %s:', (step) => {
  it('S3: the offset of a consumer', async () => {
    const { tenant, stream } = await createTenant()
    const { key } = await ok<{ key: string }>('POST', '/v1/keys', {
      name: tenant,
      tenant,
      streams: [tenant],
      scopes: ['read'],
    })
    const bound = { authorization: `Bearer ${key}` }
    const { events } = await ok<{ events: { offset: number }[] }>('GET', `${stream}/events`, undefined, bound)
    const { offset } = events[1]!
    await moveDuring(tenant, step, () => ok('PUT', `${stream}/consumers/c`, { offset }, bound))
    expect(await ok('GET', `${stream}/consumers/c`, undefined, bound)).toEqual({ offset })
  })

  it('a suspension', async () => {
    const { tenant, path } = await createTenant()
    await moveDuring(tenant, step, () => ok('POST', `${path}/suspend`))
    expect(await ok('GET', path)).toMatchObject({ suspendedAt: expect.any(String) })
  })

  it('a change of a webhook', async () => {
    const { tenant, webhook } = await createTenant()
    await moveDuring(tenant, step, () => ok('PATCH', webhook, { maxAttempts: 3 }))
    expect(await ok('GET', webhook)).toMatchObject({ maxAttempts: 3 })
  })

  it('an import', async () => {
    const { tenant } = await createTenant()
    const body = { stream: tenant, endpoints: [{ id: '1', tenant, url: 'http://127.0.0.1:1' }] }
    await moveDuring(tenant, step, () => ok('POST', '/v1/webhooks/import', body))
    expect(await ok('POST', '/v1/webhooks/import', body)).toMatchObject({ results: [{ result: 'exists' }] })
  })

  it('an erasure', async () => {
    const { tenant, path, webhook, publish, data } = await createTenant()
    await moveDuring(tenant, step, () => ok('DELETE', path))
    expect((await api.call('GET', webhook)).status).toBe(404)
    // its idempotency keys are gone, too
    await publish(1)
    expect(await data()).toEqual([1])
  })
})

it('S4: events that are trimmed after a move has copied them stay deleted', async () => {
  const { tenant, stream, first, data } = await createTenant()
  await moveDuring(tenant, 'end_departure', () =>
    ok('DELETE', `${stream}/events?through=${first}&database=eu`),
  )
  expect(await data()).toEqual([2])
})

it('a move keeps the notice of a secret that is rotated while the tenant is on hold', async () => {
  const { tenant, webhook, data } = await createTenant()
  await moveDuring(tenant, 'export_tenant', () => ok('POST', `${webhook}/rotate-secret`, {}))
  expect(await data('/v1/streams/millrace.webhooks')).toContainEqual(
    expect.objectContaining({ overlapUntil: expect.any(String) }),
  )
})

it("W21: a move keeps a webhook's history, also of a change while the tenant is on hold", async () => {
  const { tenant, webhook } = await createTenant()
  await moveDuring(tenant, 'end_departure', () => ok('PATCH', webhook, { description: 'moving' }))
  expect(await ok('GET', `${webhook}/history`)).toMatchObject({
    history: [{ fields: ['description'] }, { type: 'webhook.created' }],
  })
})

it("W21: a move keeps the history's URLs, and the tenant's limit", async () => {
  const { tenant, webhook } = await createTenant()
  const { url: from } = await ok<{ url: string }>('GET', webhook)
  await ok('PUT', `/v1/tenants/${tenant}`, { maxWebhooks: 3 })
  await moveDuring(tenant, 'end_departure', () => ok('PATCH', webhook, { url: `${from}2` }))
  expect(await ok('GET', `${webhook}/history`)).toMatchObject({
    history: [{ url: { from, to: `${from}2` } }, { url: { from: null, to: from } }],
  })
  expect(await ok('GET', `/v1/tenants/${tenant}`)).toMatchObject({ database: 'us', maxWebhooks: 3 })
})

it("W21: a move doesn't count the history among the tenant's events", async () => {
  const { tenant } = await createTenant()
  expect(await moveTenant(installation.databases, ports, { tenant, to: 'us' })).toMatchObject({ events: 2 })
})

it('W21: the history of a deleted webhook keeps no tenant at home, and is still erased there', async () => {
  const tenant = freshName('tenant')
  const { id } = await ok<{ id: string }>('POST', '/v1/webhooks', {
    stream: tenant,
    tenant,
    url: 'http://127.0.0.1:1/',
  })
  await ok('DELETE', `/v1/webhooks/${id}`)
  await ok('PUT', `/v1/tenants/${tenant}?database=eu`)
  const history = `/v1/streams/millrace.audit/search?key=${id}`
  expect(await ok('GET', history)).toMatchObject({ events: [{ tenant }, { tenant }] })
  await ok('DELETE', `/v1/tenants/${tenant}`)
  expect(await ok('GET', history)).toMatchObject({ events: [] })
})

it('a move keeps a filter of 1,000 ids', async () => {
  const { tenant, webhook } = await createTenant()
  const filter = linksFilter(idsFrom(0))
  await moveDuring(tenant, 'export_tenant', () => ok('PATCH', webhook, { filter }))
  expect(await ok('GET', webhook)).toMatchObject({ filter })
})

it('S3: a move waits for a save that has not committed yet', async () => {
  const [tenant, eu] = [freshName('tenant'), installation.db('eu')]
  await placeTenant(installation.databases, ports.clock, { tenant, database: 'eu' })
  const { offsets } = await publishEvents(eu, tenant, [{ type: 'a', dataText: '1', tenant }])
  const id = { stream: tenant, consumer: 'c', tenant }
  const waiting = `select 1 from pg_stat_activity where datname = current_database() and wait_event = 'advisory'`
  const { moving } = await eu.transaction(async ({ drizzle: tx }) => {
    await saveOffset(eu, id, offsets[0]!, { tx })
    const begun = moveTenant(installation.databases, ports, { tenant, to: 'us' })
    await vi.waitFor(
      async () => expect(await eu.drizzle.execute(waiting)).toMatchObject({ rowCount: 1 }),
      20_000,
    )
    return { moving: begun }
  })
  await moving
  expect(await getOffset(installation.db('us'), id)).toBe(offsets[0])
})

it('a transaction with a snapshot from before a move cannot write to the old database', async () => {
  const [tenant, home] = [freshName('tenant'), installation.db('home')]
  const writing = home.drizzle.transaction(
    async (tx) => {
      await tx.execute('select 1')
      await moveTenant(installation.databases, ports, { tenant, to: 'us' })
      await putTenant(home, tenant, { description: 'late' }, { tx })
    },
    { isolationLevel: 'repeatable read' },
  )
  await expect(writing).rejects.toMatchObject({ code: 'DATABASE_BUSY' })
})
