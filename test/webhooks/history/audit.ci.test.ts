import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { slack } from '../../../src/webhooks/chat/formats.ts'
import { getWebhookHistory } from '../../../src/webhooks/registry/log/get-history.ts'
import { appWith, call, rootKey } from '../../app/support/apps.ts'
import { checkedClient } from '../../server/http/support/checked-client.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'
import { createWorld, type World } from '../delivery/support/world.ts'
import { withKey } from '../../support/encryption.ts'

let world: World
let store: Millrace
let url: string
const stream = 'orders'
const insecure = { targets: { allowInsecure: true } }

beforeAll(async () => {
  world = await createWorld()
  store = createMillrace({ db: world.db, webhooks: insecure })
  url = `${world.receiver.url}/hush`
})
afterAll(() => world.close())

async function eventsOf(key: string) {
  return (await store.stream('millrace.audit').search({ key })).events.toReversed()
}

function createApp(): ReturnType<typeof appWith> {
  const env = {
    MILLRACE_ROOT_KEY: rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  return appWith({ DATABASE_URL: world.url, ...env }, { authorize: () => true })
}

/** Without a key, it has the app's login. */
function clientOf(key?: string): Client {
  const app = createApp()
  return createClient({
    url: 'http://app.test/millrace',
    key,
    fetch(input, init) {
      const request = new Request(input, init)
      request.headers.set('sec-fetch-site', 'same-origin')
      return app.fetch(request)
    },
  })
}

it.for([
  ['library', 'acme'],
  ['library', null],
  ['key', 'globex'],
  ['key', null],
] as const)(
  'W21: each change by a %s is one event without values, for the tenant %s',
  async ([kind, tenant]) => {
    const { webhooks, tenants } = kind === 'key' ? checkedClient(world.db) : store
    const { id } = await webhooks.create(orAllTenants({ stream, tenant, url, description: 'same' }))
    // the repeats change nothing
    for (const _ of [1, 2]) {
      await webhooks.update(id, {
        url: `${url}?hush`,
        description: 'same',
        types: null,
        headers: {},
        metadata: {},
        auth: null,
        secretHeaders: {},
      })
      await webhooks.pause(id)
    }
    for (const _ of [1, 2]) await webhooks.resume(id)
    await webhooks.update(id, {})
    await webhooks.update(id, { secretHeaders: { 'x-key': 'hush' } })
    await webhooks.update(id, { auth: { type: 'basic', username: 'hush', password: 'hush' } })
    await webhooks.rotateSecret(id)
    await webhooks.seek(id, { offset: 0 })
    await expect(webhooks.seek(id, { offset: 1e9 })).rejects.toMatchObject({ code: 'OFFSET_AHEAD' })
    await webhooks.pause(id)
    await webhooks.resume(id, { skipWaiting: true })
    if (tenant !== null)
      for (const call of ['suspend', 'suspend', 'resume'] as const) await tenants[call](tenant)
    const history = await webhooks.history(id)
    await webhooks.delete(id)

    const by = { kind, name: kind === 'key' ? 'root' : null, isCustomer: false }
    const entry = (fields: string[], state: string | null = null, type = 'webhook.updated') => ({
      type,
      fields,
      state,
      by,
    })
    const expected = [
      entry([], null, 'webhook.created'),
      entry(['url']),
      entry(['state'], 'paused'),
      entry(['state'], 'active'),
      ...['secretHeaders', 'auth', 'secret'].map((field) => entry([field])),
      entry(['offset', 'resent']),
      entry(['state'], 'paused'),
      entry(['offset', 'skipped', 'state'], 'active'),
      ...(tenant === null ? [] : [entry(['suspended'], 'suspended'), entry(['suspended'], 'active')]),
    ]
    const urls = [
      { from: null, to: url },
      { from: url, to: `${url}?hush` },
    ]
    expect(history.toReversed()).toEqual(
      expected.map((one, place) => ({
        ...one,
        url: urls[place],
        at: expect.any(String),
        next: place === 0 ? null : expect.any(Number),
      })),
    )
    const events = await eventsOf(id)
    expect(events.map((event) => [event.type, event.tenant, event.data])).toEqual(
      [...expected, entry([], null, 'webhook.deleted')].map(({ type, ...data }) => [
        type,
        tenant,
        { webhookId: id, stream, ...data },
      ]),
    )
    expect(JSON.stringify(events)).not.toMatch(/hush|whsec/)
    const alerts = await store.stream('millrace.webhooks').search({ key: id })
    expect(alerts.events.map(({ type }) => type)).toEqual(['webhook.secret_rotated'])
  },
)

it('W21: a new secret URL is a change of the URL', async () => {
  const app = createApp()
  app.stream('chat', { formats: { slack: slack({}) } })
  const { webhooks } = app.store
  const { id, url: hidden } = await webhooks.create({ stream: 'chat', format: 'slack', url })
  for (const given of [hidden, `${url}/2`]) await webhooks.update(id, { url: given })
  expect(await webhooks.history(id)).toMatchObject([{ fields: ['url'] }, { type: 'webhook.created' }])
})

it('W21: an import records what it creates, and a dry run or a repeat nothing', async () => {
  const endpoints = [
    { id: '1', tenant: 'one', url, paused: true },
    { id: '2', tenant: 'two', url },
  ]
  for (const [kind, { webhooks }] of Object.entries({ library: store, key: checkedClient(world.db) })) {
    await webhooks.import(kind, endpoints, { dryRun: true })
    await webhooks.import(kind, endpoints)
    for (const [n, { id }] of (await webhooks.import(kind, endpoints)).entries())
      expect(await eventsOf(id!)).toMatchObject([
        { type: 'webhook.created', tenant: endpoints[n]!.tenant, data: { stream: kind, by: { kind } } },
      ])
  }
})

it('W21: a change that rolls back leaves no event, and hides no other while it is open', async () => {
  const { webhooks } = store
  const { id } = await webhooks.create({ stream, url })
  const tx = await world.transaction('select')
  await webhooks.pause(id, { tx })
  expect(await webhooks.history((await webhooks.create({ stream, url })).id)).toHaveLength(1)
  await tx.query('rollback')
  expect(await eventsOf(id)).toHaveLength(1)
})

it('W21: a change that waits for another is compared with the result of that one', async () => {
  const { id } = await store.webhooks.create({ stream, url })
  const other = await world.transaction(
    `update millrace.webhooks set url = url || '2', state = 'paused' where id = '${id}'`,
  )
  const changes = [store.webhooks.update(id, { url }), store.webhooks.resume(id)]
  await world.until(
    `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`,
    (rows) => rows.length === 2,
  )
  await other.query('commit')
  await Promise.all(changes)
  expect((await store.webhooks.history(id)).flatMap(({ fields }) => fields).toSorted()).toEqual([
    'state',
    'url',
  ])
})

it("W21: a customer sees its own history, without the names of the operator's keys", async () => {
  const tenant = 'initech'
  const withKey = async (name: string, of: string | null): Promise<Client> =>
    clientOf(
      (
        await store.keys.create({
          name,
          scopes: ['read', 'manage'],
          ...(of && { tenant: of, streams: [stream] }),
        })
      ).key,
    )
  const [support, own] = [await withKey('support', null), await withKey('deploys', tenant)]
  const link = await support.createPortalLink({ tenant, stream })
  const portal = clientOf(/mr_token_[\w.-]+/.exec(link.url)![0])
  const { id } = await own.webhooks.create({ stream, url })
  await support.webhooks.pause(id)
  await portal.webhooks.resume(id)
  await clientOf().webhooks.rotateSecret(id)
  for (const client of [support, own, portal])
    expect((await client.webhooks.history(id)).map(({ by }) => by)).toEqual([
      { kind: 'login', name: null, isCustomer: false },
      { kind: 'portal', name: null, isCustomer: true },
      { kind: 'key', name: client === support ? 'support' : null, isCustomer: false },
      { kind: 'key', name: 'deploys', isCustomer: true },
    ])
  await expect((await withKey('other', 'other')).webhooks.history(id)).rejects.toMatchObject({
    code: 'NOT_FOUND',
  })
  await expect(own.stream('millrace.audit').read()).rejects.toMatchObject({ code: 'NOT_FOUND' })
  await expect(own.webhooks.create({ stream: 'millrace.audit', url })).rejects.toMatchObject({
    code: 'INVALID_NAME',
  })
})

it.for(['library', 'key'] as const)(
  'W21: every recorded call of a %s can name its user, whom the customer sees too',
  async (kind) => {
    const [tenant, user] = [`named by ${kind}`, 'Zoë 李 <b>&user=+%41 (u_42)']
    const { webhooks, tenants } = kind === 'key' ? checkedClient(world.db) : store
    const { id } = await webhooks.create({ stream, tenant, url }, { user })
    await webhooks.update(id, { description: 'new' }, { user })
    await webhooks.pause(id, { user })
    await webhooks.resume(id, { user })
    await webhooks.rotateSecret(id, { user })
    const { offset } = await store.stream(stream).publish({ type: 'a', data: 1, tenant })
    await webhooks.seek(id, { offset }, { user })
    await webhooks.seek(id, { offset: 0 }, { user })
    await webhooks.stopResend(id, { user })
    await world.sql(`update millrace.webhooks set state = 'disabled' where id = $1`, [id])
    await webhooks.recover(id, { user })
    await tenants.suspend(tenant, { user })
    await tenants.resume(tenant, { user })
    const link = await clientOf(rootKey).createPortalLink({ tenant, stream })
    const shown = await clientOf(link.url.split('#token=')[1]).webhooks.history(id)
    await webhooks.delete(id, { user })
    const [imported] = await webhooks.import(stream, [{ id: kind, tenant, url }], { user })

    const by = { kind, name: user, isCustomer: false }
    expect(shown.map((entry) => entry.by)).toEqual(Array.from({ length: 11 }, () => by))
    const events = [...(await eventsOf(id)), ...(await eventsOf(imported!.id!))]
    const keyName = kind === 'key' ? 'root' : undefined
    // a server of an earlier release shows a customer all of `by` except its name
    const recorded = events.map(({ data }) => data as { by: unknown; keyName?: string })
    expect(recorded.map((data) => [data.by, data.keyName])).toEqual(
      Array.from({ length: 13 }, () => [by, keyName]),
    )
    expect(await webhooks.history(imported!.id!)).toEqual([
      expect.objectContaining({ by: { ...by, keyName } }),
    ])
  },
)

it.for(['library', 'key'] as const)(
  "W21: a %s can name who has ended agents' subscriptions",
  async (kind) => {
    const caller = kind === 'key' ? checkedClient(world.db) : store
    const user = 'Kim (u_42)'
    const ends = [
      (key: string) => caller.keys.update(key, { scopes: ['manage'] }, { user }),
      (key: string) => caller.keys.revoke(key, { user }),
      () => caller.stream('agents').openToAgents(false, { user }),
    ]
    for (const end of ends) {
      const key = await store.keys.create({ name: 'agent', scopes: ['read'] })
      await caller.stream('agents').openToAgents(true, { user })
      const { id } = await store.webhooks.create({ stream: 'agents', url })
      await world.sql(`update millrace.webhooks set owner = $1, format = 'mcp' where id = $2`, [key.id, id])
      await end(key.id)
      expect((await eventsOf(id)).at(-1)).toMatchObject({
        type: 'webhook.deleted',
        data: { by: { name: user } },
      })
    }
  },
)

it("W21: a customer's key, a link and a login can't name a user, and a bad name changes nothing", async () => {
  const tenant = 'hooli'
  const { id } = await store.webhooks.create({ stream, tenant, url })
  const { key } = await store.keys.create({
    name: 'n',
    scopes: ['read', 'manage'],
    tenant,
    streams: [stream],
  })
  const link = await clientOf(rootKey).createPortalLink({ tenant, stream, user: 'Kim' })
  const details = { field: 'user' }
  const callers = [clientOf(key), clientOf(link.url.split('#token=')[1]), clientOf()]
  for (const { webhooks } of callers)
    await expect(webhooks.pause(id, { user: 'Sam' })).rejects.toMatchObject({ code: 'FORBIDDEN', details })
  for (const { webhooks } of [store, clientOf(rootKey)])
    for (const user of ['', 'a\r\nb', '\0', 'x'.repeat(129), '\ud800', 42, { name: 'Kim' }] as string[])
      await expect(webhooks.pause(id, { user })).rejects.toMatchObject({ code: 'INVALID_INPUT', details })
  for (const query of ['user=Zo%EB', 'user=a&user=b']) {
    const response = await call(createApp(), `/v1/webhooks/${id}/pause?${query}`, {})
    expect(await response.json()).toMatchObject({ code: 'INVALID_INPUT' })
  }
  expect(await eventsOf(id)).toHaveLength(1)

  for (const { webhooks } of [...callers, store]) await webhooks.rotateSecret(id, { user: null })
  const names = (await store.webhooks.history(id)).map(({ by }) => by.name)
  expect(names).toEqual([null, null, 'Kim', 'n', null])
})

it("W21: an operator can't give a customer a webhook on the stream, whose deliveries would show these names", async () => {
  await expect(
    store.webhooks.create({ stream: 'millrace.audit', tenant: 'initech', url }),
  ).rejects.toMatchObject({
    code: 'INVALID_INPUT',
    details: { field: 'tenant' },
  })
})

it('W21: a request that is repeated with its Idempotency-Key is one change', async () => {
  const app = createApp()
  async function post(path: string, body: object): Promise<string> {
    const headers = {
      authorization: `Bearer ${rootKey}`,
      'content-type': 'application/json',
      'idempotency-key': path,
    }
    const init = { method: 'POST', headers, body: JSON.stringify(body) }
    const send = () => app.fetch(new Request(`http://app.test/millrace/v1${path}`, init))
    await Promise.all([send(), send()])
    return ((await (await send()).json()) as { id: string }).id
  }
  const id = await post('/webhooks', { stream, url, allTenants: true })
  await post(`/webhooks/${id}/rotate-secret`, {})
  expect(await store.webhooks.history(id)).toMatchObject([
    { fields: ['secret'] },
    { type: 'webhook.created' },
  ])
})

it("W21: erasing a tenant erases its history, also of changes meanwhile, which never count as the tenant's events", async () => {
  const { id } = await store.webhooks.create({ stream, tenant: 'gone', url })
  expect(await store.tenants.get('gone')).toMatchObject({ lastEventAt: null })
  await world.sql(`select millrace.begin_tenant_erasure('gone')`)
  await store.webhooks.pause(id)
  expect(await eventsOf(id)).toHaveLength(2)
  expect(await store.tenants.erase('gone')).toMatchObject({ done: true, events: 0, webhooks: 1 })
  expect(await eventsOf(id)).toEqual([])
})

it('lets a role that may not publish change webhooks as before', async () => {
  const role = await createRuntimeRole((name) => [
    `grant usage on schema millrace to ${name}`,
    `grant select on all sequences in schema millrace to ${name}`,
    `grant select, insert, update, delete on all tables in schema millrace to ${name}`,
  ])
  const db = createNodePostgresDb({ url: role.url })
  onTestFinished(() => db.close().then(role.drop))
  const { webhooks } = createMillrace({ db, webhooks: insecure })
  const { id } = await webhooks.create({ stream, url })
  expect(await webhooks.pause(id)).toMatchObject({ state: 'paused' })
  expect(await webhooks.history(id)).toEqual([])
  await webhooks.delete(id)
})

it('reads a history without the events of 50,000 other webhooks, whatever the statistics say', async () => {
  const ids: string[] = []
  for (const tenant of ['quiet', null])
    ids.push((await store.webhooks.create(orAllTenants({ stream, tenant, url }))).id)
  await world.sql(`analyze millrace.events;
    insert into millrace.events (stream_id, "offset", type, key, tenant, data, published_at)
    select s.id, nextval('millrace.event_offset'), 'webhook.created', n, case when n % 2 = 0 then n end, '{}', now()
    from millrace.streams s, generate_series(1, 50000) n where s.name = 'millrace.audit'`)
  const rowsRead = sql`select (seq_tup_read + idx_tup_fetch)::integer as rows from pg_stat_xact_user_tables where relname = 'events'`
  for (const statistics of ['select', 'analyze millrace.events']) {
    await world.sql(statistics)
    await world.db.transaction(async (tx) => {
      const [before] = await runQuery<{ rows: number }>(tx, rowsRead)
      for (const id of ids) expect(await getWebhookHistory(tx, id)).toHaveLength(1)
      const [after] = await runQuery<{ rows: number }>(tx, rowsRead)
      expect(after!.rows - before!.rows).toBe(2)
    })
  }
})

it("keeps a history after 11,000 changes of the same customer's other webhook", async () => {
  const { id } = await store.webhooks.create({ stream, tenant: 'restless', url })
  await world.sql(`insert into millrace.events (stream_id, "offset", type, key, tenant, data, published_at)
    select s.id, nextval('millrace.event_offset'), 'webhook.updated', 'wh_other', 'restless', '{}', now()
    from millrace.streams s, generate_series(1, 11000) where s.name = 'millrace.audit'`)
  expect(await store.webhooks.history(id)).toMatchObject([{ type: 'webhook.created' }])
})
