import { sql } from 'drizzle-orm'
import { sign } from 'hono/jwt'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { CreatedKey } from '../../../src/base/api/key.ts'
import type { TenantPage } from '../../../src/base/api/tenant.ts'
import type { ImportResult } from '../../../src/base/api/webhook-import.ts'
import type { CreatedWebhook, Webhook } from '../../../src/base/api/webhook.ts'
import { createFront } from '../../../src/server/databases/front.ts'
import { moveTenant } from '../../../src/server/databases/move-tenant.ts'
import { createDirectory, placeTenant } from '../../../src/server/databases/placements.ts'
import { createSharedSettings } from '../../../src/server/databases/shared-settings.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { openToAgents } from '../../../src/events/streams/open-to-agents.ts'
import { createGate } from '../../../src/server/http/auth.ts'
import { createSystemPorts, silentLog, systemClock } from '../../../src/base/ports/system-ports.ts'
import { expectJson, expectProblem } from '../http/suite/answers.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { listWebhooks } from '../../../src/webhooks/registry/list-webhooks.ts'
import { subscriptionIds } from '../../../src/webhooks/registry/subscriptions.ts'
import { tenantTag } from '../../../src/webhooks/registry/webhook-id.ts'
import { createApi, freshName, type Api } from '../http/suite/target.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'
import { createInstallation, type Installation } from './support/installation.ts'
import { sealer } from '../../support/encryption.ts'

let installation: Installation
let api: Api
beforeAll(async () => {
  installation = await createInstallation(['home', 'eu', 'us'])
  const { app, db, rootKey } = installation
  const fetch = async (request: Request) => app.fetch(request)
  api = createApi(() => ({ fetch, db: db('home'), rootKey, close: async () => {} }))
})
afterAll(() => installation.close())

const place = async (database: string): Promise<string> => {
  const tenant = freshName('tenant')
  await expectJson(await api.call('PUT', `/v1/tenants/${tenant}?database=${database}`), 200)
  return tenant
}
const publish = (stream: string, events: unknown) => api.call('POST', `/v1/streams/${stream}/events`, events)
const event = (tenant?: string) => ({ type: 'a', data: 1, tenant })
const countIn = async (name: string, stream: string): Promise<number> => {
  const db = installation.db(name)
  const rows = await runQuery(
    db,
    sql`select 1 as one from ${db.tables.events} e join ${db.tables.streams} s on s.id = e.stream_id where s.name = ${stream}`,
  )
  return rows.length
}

describe('a request', () => {
  it('places no tenant unless its key may do that', async () => {
    const tenant = freshName('tenant')
    const created = await api.call('POST', '/v1/keys', { name: 'n', scopes: ['read'] })
    const headers = { authorization: `Bearer ${((await created.json()) as CreatedKey).key}` }
    const url = `http://millrace.test/v1/tenants/${tenant}?database=us`
    await expectProblem(
      await installation.app.fetch(new Request(url, { method: 'PUT', headers })),
      'FORBIDDEN',
    )
    await expectJson(await api.call('PUT', `/v1/tenants/${tenant}?database=eu`), 200)
  })

  it('goes where its tenant lives, and what is for none goes home', async () => {
    const [stream, acme] = [freshName(), await place('eu')]
    for (const tenant of [acme, freshName('tenant'), undefined])
      await expectJson(await publish(stream, event(tenant)), 201)
    expect(await Promise.all(['home', 'eu', 'us'].map((name) => countIn(name, stream)))).toEqual([2, 1, 0])
    const mine = await api.call('GET', `/v1/streams/${stream}/events?tenant=${acme}`)
    expect(await expectJson(mine, 200)).toMatchObject({ events: [{ tenant: acme }] })
  })

  it("imports each endpoint into its tenant's database, or only into the one that it names", async () => {
    const stream = freshName()
    const tenants = [await place('us'), null, await place('eu'), freshName('tenant')]
    const endpoints = tenants.map((tenant, id) =>
      orAllTenants({ id: `${id}`, tenant, url: 'https://example.com/' }),
    )
    async function results(query: string): Promise<string[]> {
      const answer = await api.call('POST', `/v1/webhooks/import${query}`, { stream, endpoints })
      const body = await expectJson<{ results: ImportResult[] }>(answer, 200)
      return body.results.map(({ result, error }) => error?.code ?? result)
    }
    expect(await results('?database=eu')).toEqual([
      'TENANT_ELSEWHERE',
      'created',
      'created',
      'TENANT_ELSEWHERE',
    ])
    expect(await results('')).toEqual(['created', 'exists', 'exists', 'created'])
    for (const [name, own] of Object.entries({
      us: [tenants[0]],
      eu: [tenants[2]],
      home: [null, tenants[3]],
    })) {
      const { webhooks } = await listWebhooks(installation.db(name), { stream })
      expect(new Set(webhooks.map(({ tenant }) => tenant))).toEqual(new Set(own))
    }
  })

  it('can be retried if its wait ends between two databases, but not after an interrupted placement', async () => {
    const [fromHome, fromUs, unsettled] = [await place('home'), await place('us'), await place('eu')]
    const { placements } = installation.db('home').tables
    for (const [from, tenant] of Object.entries({ home: fromHome, us: fromUs })) {
      const change = (name, set) =>
        runQuery(installation.db(name), sql`update ${placements} set ${set} where tenant = ${tenant}`)
      await change('home', sql`copy_in = 'eu'`)
      await change(from, sql`database = 'eu', away = true`)
    }
    await runQuery(installation.db('eu'), sql`delete from ${placements} where tenant = ${unsettled}`)
    const codes = [fromHome, fromUs, unsettled].map(
      async (tenant) => (await (await publish(freshName(), event(tenant))).json()).code,
    )
    expect(await Promise.all(codes)).toEqual(['TENANT_MOVING', 'TENANT_MOVING', 'TENANT_ELSEWHERE'])
  })

  it('finds a webhook by its id alone', async () => {
    const acme = await place('us')
    const input = { stream: freshName(), url: 'https://example.com/', tenant: acme }
    const { id } = await expectJson<CreatedWebhook>(await api.call('POST', '/v1/webhooks', input), 201)
    const shown = await api.call('GET', `/v1/webhooks/${id}`)
    expect(await expectJson(shown, 200)).toMatchObject({ id, tenant: acme })
    expect((await api.call('DELETE', `/v1/webhooks/${id}`)).status).toBe(204)
    await expectProblem(await api.call('GET', `/v1/webhooks/${id}`), 'NOT_FOUND')
  })

  it('with a key that is bound to a tenant stays in its database, whatever it names', async () => {
    const [stream, acme] = [freshName(), await place('eu')]
    const input = { name: 'acme', scopes: ['publish', 'read'], tenant: acme, streams: [stream] }
    const { key } = await expectJson<CreatedKey>(await api.call('POST', '/v1/keys', input), 201)
    const authorization = { authorization: `Bearer ${key}` }
    const path = `/v1/streams/${stream}/events`
    await expectJson(await api.call('POST', path, event(), authorization), 201)
    expect(await countIn('eu', stream)).toBe(1)
    await expectProblem(
      await api.call('GET', `${path}?database=home`, undefined, authorization),
      'INVALID_INPUT',
      'database',
    )
  })

  it('of an agent goes where the tenant of its key lives, in a header or in the address', async () => {
    const [stream, acme] = [freshName(), await place('eu')]
    await openToAgents(installation.db('eu'), stream, true)
    await expectJson(await publish(stream, event(acme)), 201)
    const input = { name: 'agent', scopes: ['read'], tenant: acme, streams: [stream] }
    const { key } = await expectJson<CreatedKey>(await api.call('POST', '/v1/keys', input), 201)
    const call = {
      jsonrpc: '2.0',
      id: 1,
      method: 'tools/call',
      params: { name: 'read_events', arguments: { stream } },
    }
    const answers = [
      await api.call('POST', '/mcp', call, { authorization: `Bearer ${key}` }),
      await api.call('POST', `/mcp/${key}`, call, { authorization: '' }),
    ]
    for (const answer of answers)
      expect(JSON.stringify(await expectJson(answer, 200))).toContain(`\\"tenant\\":\\"${acme}`)
  })

  it('of a user of the identity provider goes where the tenant lives that the token names', async () => {
    const { databases, directory } = installation
    const ports = createSystemPorts()
    const gate = createGate({ db: installation.db('home'), rootKey: installation.rootKey, ports })
    const front = createFront({
      ...{ databases, directory, ports, gate, allowedOrigins: [], tenantClaim: 'org' },
      appOf: (name) => ({ fetch: () => new Response(name) }),
    })
    const databaseFor = async (bearer: string) => {
      const headers = { authorization: `Bearer ${bearer}` }
      return (await front.fetch(new Request('http://millrace.test/mcp', { method: 'POST', headers }))).text()
    }
    const tokenOf = (claims: object) => sign(claims as { org?: string }, 'whoever signs it')
    expect(await databaseFor(await tokenOf({ org: await place('eu') }))).toBe('eu')
    for (const bearer of [await tokenOf({}), await tokenOf({ org: 5 }), 'no.token.', 'nothing'])
      expect(await databaseFor(bearer)).toBe('home')
  })

  it('of an agent gets the same error as any other if the home database is down', async () => {
    const { databases, directory } = installation
    const ports = createSystemPorts()
    const gate = createGate({ db: installation.db('home'), rootKey: installation.rootKey, ports })
    const down = new MillraceError('DATABASE_UNAVAILABLE', 'the database does not answer')
    const front = createFront({
      ...{ databases, directory, allowedOrigins: [], tenantClaim: null },
      ports: { ...ports, log: silentLog },
      gate: { ...gate, identify: () => Promise.reject(down) },
      appOf: (name) => ({ fetch: () => new Response(name) }),
    })
    const answer = await front.fetch(new Request('http://millrace.test/mcp', { method: 'POST' }))
    expect(answer.status).toBe(503)
    expect(await answer.json()).toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
  })

  it('changes settings for all customers in the home database, whichever it names', async () => {
    const stream = freshName()
    const input = { stream, url: 'https://example.com/', allTenants: true }
    const { id } = await expectJson<CreatedWebhook>(
      await api.call('POST', '/v1/webhooks?database=eu', input),
      201,
    )
    await createSharedSettings(installation.databases).copyTo('eu')
    const stateIn = async (database: string) =>
      (await expectJson<Webhook>(await api.call('GET', `/v1/webhooks/${id}?database=${database}`), 200)).state
    expect([await stateIn('home'), await stateIn('eu')]).toEqual(['active', 'active'])
    await expectJson(await api.call('POST', `/v1/webhooks/${id}/pause?database=eu`), 200)
    const skipping = await api.call('POST', `/v1/webhooks/${id}/resume`, { skipWaiting: true })
    expect(await skipping.text()).toContain('--skip-retries --database NAME')
    expect([await stateIn('home'), await stateIn('eu')]).toEqual(['paused', 'active'])
    const retention = { count: 5 }
    await expectJson(await api.call('PATCH', `/v1/streams/${stream}?database=eu`, { retention }), 200)
    expect(await expectJson(await api.call('GET', `/v1/streams/${stream}`), 200)).toMatchObject({ retention })
    expect((await api.call('DELETE', `/v1/webhooks/${id}?database=eu`)).status).toBe(204)
    await expectProblem(await api.call('GET', `/v1/webhooks/${id}`), 'NOT_FOUND')
  })

  it('cannot publish for tenants of several databases at once', async () => {
    const events = [event(await place('eu')), event(await place('us'))]
    await expectProblem(await publish(freshName(), events), 'INVALID_INPUT', 'tenant')
    await expectProblem(await api.call('GET', '/v1/streams?database=moon'), 'INVALID_INPUT', 'database')
  })
})

describe('a tenant', () => {
  it('is placed once, and only before it has anything elsewhere', async () => {
    const acme = await place('eu')
    await expectJson(await api.call('PUT', `/v1/tenants/${acme}?database=eu`), 200)
    await expectProblem(await api.call('PUT', `/v1/tenants/${acme}?database=us`), 'CONFLICT')
    const globex = freshName('tenant')
    await expectJson(await publish(freshName(), event(globex)), 201)
    await expectProblem(await api.call('PUT', `/v1/tenants/${globex}?database=eu`), 'CONFLICT')
    await expectJson(await publish(freshName(), event(globex)), 201)
  })

  it('is found at once after a move, with its webhooks and the positions of its consumers', async () => {
    const [stream, acme] = [freshName(), await place('eu')]
    const input = { name: 'acme', scopes: ['publish', 'read', 'manage'], tenant: acme, streams: [stream] }
    const { key } = await expectJson<CreatedKey>(await api.call('POST', '/v1/keys', input), 201)
    const authorization = { authorization: `Bearer ${key}` }
    const call = async <T>(method: string, path: string, body?: unknown) =>
      (await (await api.call(method, path, body, authorization)).json()) as T
    await call('POST', '/v1/webhooks', { stream, url: 'https://example.com/' })
    const { offset } = await call<{ offset: number }>('POST', `/v1/streams/${stream}/events`, event())
    const consumer = `/v1/streams/${stream}/consumers/billing`
    const saved = { offset }
    expect(await call('PUT', consumer, saved)).toEqual(saved)
    for (const to of ['us', 'home']) {
      await moveTenant(installation.databases, createSystemPorts(), { tenant: acme, to })
      expect(await call('GET', consumer)).toEqual(saved)
      await moveTenant(installation.databases, createSystemPorts(), { tenant: acme, to: 'eu' })
      expect(await call('GET', '/v1/webhooks')).toMatchObject({ webhooks: [{ stream }] })
    }
  })

  it("cannot be reached by a process that does not list its database, which is not the caller's fault", async () => {
    const [acme, { databases }] = [await place('us'), installation]
    const fewer = new Map([...databases].filter(([name]) => name !== 'us'))
    const missing = {
      code: 'DATABASE_UNAVAILABLE',
      message: 'the tenant lives in the database "us", which is missing in MILLRACE_DATABASES',
    }
    const found = createDirectory(fewer, systemClock).find([await tenantTag(acme)])
    await expect(found).rejects.toMatchObject(missing)
    const moved = moveTenant(fewer, createSystemPorts(), { tenant: acme, to: 'eu' })
    await expect(moved).rejects.toMatchObject(missing)
  })

  it('is shown with its keys, which are in the home database', async () => {
    const acme = await place('eu')
    await expectJson(
      await api.call('POST', '/v1/keys', {
        name: 'acme',
        scopes: ['read'],
        tenant: acme,
        streams: ['orders'],
      }),
      201,
    )
    const shown = await api.call('GET', `/v1/tenants/${acme}`)
    expect(await expectJson(shown, 200)).toMatchObject({ database: 'eu', keys: 1 })
    const list = await expectJson<TenantPage>(await api.call('GET', '/v1/tenants?database=eu&limit=100'), 200)
    expect(list.tenants.find(({ name }) => name === acme)?.keys).toBe(1)
  })

  it('is erased with its keys, which are in the home database', async () => {
    const acme = await place('eu')
    const { id } = await expectJson<CreatedKey>(
      await api.call('POST', '/v1/keys', {
        name: 'acme',
        scopes: ['read'],
        tenant: acme,
        streams: ['orders'],
      }),
      201,
    )
    await expectJson(await publish(freshName(), event(acme)), 201)
    const erased = await api.call('DELETE', `/v1/tenants/${acme}`)
    expect(await expectJson(erased, 200)).toMatchObject({ done: true, events: 1 })
    await expectProblem(await api.call('DELETE', `/v1/keys/${id}`), 'NOT_FOUND')
  })

  it('has single events erased where they are', async () => {
    const stream = freshName()
    const offsets: number[] = []
    for (const tenant of [await place('eu'), await place('home')])
      offsets.push((await expectJson<{ offset: number }>(await publish(stream, event(tenant)), 201)).offset)
    const erased = await api.call('POST', `/v1/streams/${stream}/erase`, { offsets })
    expect(await expectJson(erased, 200)).toEqual({ done: true, events: 2 })
  })

  it('is only warned of a name that no database knows', async () => {
    const [stream, tenant] = [freshName(), await place('eu')]
    const { offset } = await expectJson<{ offset: number }>(await publish(stream, event(tenant)), 201)
    const erase = async (typo: string) => [
      await expectJson<object>(
        await api.call('POST', `/v1/streams/${stream}${typo}/erase`, { offsets: [offset] }),
        200,
      ),
      await expectJson<object>(await api.call('DELETE', `/v1/tenants/${tenant}${typo}`), 200),
    ]
    for (const result of await erase('x')) expect(result).toHaveProperty('warning')
    for (const result of await erase('')) expect(result).not.toHaveProperty('warning')
  })

  it('lives in one place, whoever places it at the same time', async () => {
    const tenant = freshName('tenant')
    const names = ['eu', 'us', 'home', 'us', 'eu', 'home']
    const outcomes = await Promise.allSettled(
      names.map((database) => placeTenant(installation.databases, systemClock, { tenant, database })),
    )
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(2)
  })

  it('is refused by every other database, in a transaction too, which then writes nothing', async () => {
    const [stream, acme, globex] = [freshName(), await place('eu'), freshName('tenant')]
    const elsewhere = { code: 'TENANT_ELSEWHERE' }
    for (const [name, tenant] of [
      ['home', acme],
      ['us', acme],
      ['us', globex],
    ] as const) {
      const store = createMillrace({ db: installation.db(name) })
      const write = store.transaction(async (tx) => {
        await store.stream(stream).publish({ type: 'a', data: 1 }, { tx })
        await store.stream(stream).publish({ type: 'a', data: 1, tenant }, { tx })
      })
      await expect(write).rejects.toMatchObject(elsewhere)
      await expect(store.tenants.suspend(tenant)).rejects.toMatchObject(elsewhere)
      const webhook = store.webhooks.create({ stream, url: 'https://example.com/', tenant })
      await expect(webhook).rejects.toMatchObject(elsewhere)
      expect(await countIn(name, stream)).toBe(0)
    }
  })
})

describe('the directory', () => {
  it('goes by what it knew while the home database cannot be reached', async () => {
    let isDown = false
    const home = installation.db('home')
    const failing = new Proxy(home, {
      get(target, name) {
        if (isDown && name === 'drizzle') throw new MillraceError('DATABASE_UNAVAILABLE', 'down')
        return Reflect.get(target, name) as unknown
      },
    })
    let now = 0
    const clock = { ...systemClock, now: () => now }
    const directory = createDirectory(new Map([...installation.databases, ['home', failing]]), clock)
    await place('eu')
    const [row] = await runQuery<{ tag: string }>(
      home,
      sql`select p.tag from ${home.tables.placements} p where p.database = 'eu' limit 1`,
    )
    expect(await directory.find([row!.tag, 'nobody00'])).toEqual(['eu', 'home'])
    isDown = true
    now = 60_000
    expect(await directory.find([row!.tag, 'nobody00'])).toEqual(['eu', 'home'])
    await expect(directory.find(['stranger'])).rejects.toMatchObject({ code: 'DATABASE_UNAVAILABLE' })
  })
})

it('the event types of the home database hold in the others once these have looked', async () => {
  const [stream, acme] = [freshName(), await place('eu')]
  const shared = createSharedSettings(installation.databases)
  const type = `/v1/streams/${stream}/types/a`
  await expectJson(await api.call('PUT', type, { schema: { type: 'string' } }), 200)
  await shared.copyTo('eu')
  await expectProblem(await publish(stream, event(acme)), 'EVENT_INVALID')
  await api.call('DELETE', type)
  await shared.refresh()
  await shared.copyTo('eu')
  await expectJson(await publish(stream, event(acme)), 201)
})

it('what an agent subscribed to ends in every database: with its key, and when its stream is closed', async () => {
  const [stream, acme] = [freshName(), await place('eu')]
  const eu = installation.db('eu')
  const shared = createSharedSettings(installation.databases)
  await api.call('PUT', `/v1/streams/${stream}/agents`)
  await shared.refresh()
  await shared.copyTo('eu')
  const input = { name: 'agent', scopes: ['read'], tenant: acme, streams: [stream] }
  const { id: owner } = await expectJson<CreatedKey>(await api.call('POST', '/v1/keys', input), 201)
  const subscribe = async (of: string): Promise<string> => {
    const key = {
      owner: of,
      url: 'https://example.com/',
      event: 'event.published',
      arguments: { stream },
      tenant: acme,
    }
    const agent = { ...key, ...(await subscriptionIds(key)), ttlMs: null }
    const made = { stream, url: key.url, tenant: acme, format: 'mcp' as const }
    return (await createWebhook(eu, made, { sealer, policy: {} }, { agent })).id
  }
  const ids = [await subscribe(owner), await subscribe('root')]
  const left = async () => (await listWebhooks(eu, { stream })).webhooks.map(({ id }) => id)
  expect((await left()).toSorted()).toEqual(ids.toSorted())
  await api.call('PATCH', `/v1/keys/${owner}`, { streams: [stream, 'other'] })
  expect(await left()).toHaveLength(2)
  await api.call('PATCH', `/v1/keys/${owner}`, { streams: ['other'] })
  expect(await left()).toEqual([ids[1]])
  await subscribe(owner)
  await api.call('DELETE', `/v1/keys/${owner}`)
  expect(await left()).toEqual([ids[1]])
  await api.call('DELETE', `/v1/streams/${stream}/agents`)
  await shared.refresh()
  await shared.copyTo('eu')
  expect(await left()).toEqual([])
})
