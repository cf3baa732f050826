// A tenant's `maxWebhooks`, and a portal link's `types`.
import { expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { overlapping } from '../support/overlapping.ts'
import { startReceiver } from '../support/receiver.ts'
import { call, useApps } from './support/apps.ts'
import { clientOf, portalOf } from './support/clients.ts'

const apps = useApps()
const stream = 'orders'
const input = { stream, url: 'https://example.com/' }
const full = (maxWebhooks: number) => ({ code: 'FORBIDDEN', details: { maxWebhooks } })

it("binds a tenant's links and keys on all streams, but not the operator", async () => {
  const app = apps.create()
  const [operator, portal, tenant] = [clientOf(app), await portalOf(app, 'acme', { stream }), 'acme']
  const own = clientOf(
    app,
    (
      await app.store.keys.create({
        name: 'own',
        scopes: ['read', 'manage'],
        tenant,
        streams: [stream, 'other', 'third'],
      })
    ).key,
  )
  const quota = async () => (await portal.webhooks.list()).quota
  expect(await quota()).toEqual({ max: 500, used: 0 })
  await operator.tenants.put(tenant, { maxWebhooks: 3 })
  expect(await operator.tenants.put(tenant, { description: 'Acme' })).toMatchObject({ maxWebhooks: 3 })
  await expect(own.tenants.put(tenant, { maxWebhooks: 9 })).rejects.toMatchObject({ code: 'NOT_FOUND' })

  const { id } = await portal.webhooks.create(input)
  await own.webhooks.create({ ...input, stream: 'other' })
  const endpoints = ['1', '2'].map((one) => ({ id: one, tenant, url: input.url + one }))
  expect(await own.webhooks.import('third', endpoints)).toMatchObject([
    { result: 'created' },
    { error: full(3) },
  ])
  for (const client of [portal, own])
    await expect(client.webhooks.create(input)).rejects.toMatchObject(full(3))
  for (const { webhooks } of [operator, app.store]) await webhooks.create({ ...input, tenant })

  expect(await operator.tenants.put(tenant, { maxWebhooks: 0 })).toMatchObject({ webhooks: 5 })
  expect(await quota()).toEqual({ max: 0, used: 5 })
  expect(await portal.webhooks.update(id, { description: 'still mine' })).toMatchObject({ state: 'active' })
  await operator.tenants.put(tenant, { maxWebhooks: null })
  await portal.webhooks.create(input)
  expect(await quota()).toEqual({ max: 500, used: 4 })
  for (const maxWebhooks of [-1, 1.5, 10_001])
    await expect(operator.tenants.put(tenant, { maxWebhooks })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    })
})

it.for(['create-create-create', 'import-import-import', 'create-import-create'])(
  "lets no requests at once pass a tenant's limit on any stream: %s",
  async (tenant) => {
    const app = apps.create()
    const { key } = await app.store.keys.create({
      name: 'own',
      scopes: ['read', 'manage'],
      tenant,
      streamPrefix: tenant,
    })
    await app.store.tenants.put(tenant, { maxWebhooks: 1 })
    const endpoints = [{ id: '1', tenant, url: input.url }]
    await overlapping(apps.url(), 'select from millrace.tenants for update', () =>
      tenant
        .split('-')
        .map((kind, place) =>
          kind === 'create'
            ? call(app, '/v1/webhooks', { ...input, stream: tenant + place }, key)
            : call(app, '/v1/webhooks/import', { stream: tenant + place, endpoints }, key),
        ),
    )
    expect(await app.store.tenants.get(tenant)).toMatchObject({ webhooks: 1 })
  },
)

it('hides the other types in the catalogue, in test events and in samples', async () => {
  const [app, receiver] = [apps.create(), await startReceiver()]
  onTestFinished(() => receiver.close())
  for (const type of ['invoice.paid', 'sso.login'])
    await app.store.eventTypes.set(stream, type, { example: {} })
  const portal = await portalOf(app, 'initech', { stream, types: ['invoice.*'] })
  const { id } = await portal.webhooks.create({ stream, url: receiver.url })
  expect(await portal.eventTypes.list(stream)).toMatchObject([{ type: 'invoice.paid' }])
  expect(await (await portalOf(app, 'initech', { stream })).eventTypes.list(stream)).toHaveLength(2)
  for (const use of [portal.webhooks.test, portal.webhooks.sign]) {
    await use(id, { type: 'invoice.paid' })
    await expect(use(id, { type: 'sso.login' })).rejects.toMatchObject({ code: 'INVALID_INPUT' })
  }
})

it("doesn't test a format in code with the example of a hidden type", async () => {
  const app = apps.create()
  const seen: string[] = []
  const described = { schema: z.object({}), example: {} }
  app.stream('coded', {
    events: { 'invoice.paid': described, 'sso.login': described },
    formats: {
      own({ event }) {
        seen.push(event.type)
        return false
      },
    },
  })
  const portal = await portalOf(app, 'initech', { format: 'own', types: ['invoice.*'] })
  await portal.webhooks.test((await portal.webhooks.create({ ...input, stream: 'coded' })).id)
  expect(seen).toEqual(['millrace.test', 'invoice.paid'])
})

it("keeps an endpoint's hidden types when the customer edits it", async () => {
  const app = apps.create()
  const { webhooks } = await portalOf(app, 'hooli', { stream, types: ['invoice.*', 'user.created'] })
  const hidden = ['sso.login', 'scim.*']
  for (const type of ['invoice.paid', 'invoice.sent', 'user.created', 'sso.login', 'scim.synced'])
    await app.store.eventTypes.set(stream, type)
  const { id } = await app.store.webhooks.create({
    ...input,
    tenant: 'hooli',
    types: ['invoice.paid', 'user.*', ...hidden],
  })
  expect((await webhooks.list()).webhooks).toMatchObject([{ types: ['invoice.paid', 'user.*'] }])
  for (const types of [['invoice.sent'], []]) {
    expect(await webhooks.update(id, { types })).toMatchObject({ types })
    expect(await app.store.webhooks.get(id)).toMatchObject({ types: [...types, ...hidden] })
  }
  await webhooks.update(id, { types: null })
  expect(await app.store.webhooks.get(id)).toMatchObject({ types: ['invoice.*', 'user.created', ...hidden] })
})

it("refuses a link's types that are invalid, or too long for a request's header", async () => {
  const long = Array.from({ length: 100 }, (_, place) => `${'x'.repeat(30)}${place}`)
  for (const types of [[], [''], ['*.paid'], long])
    await expect(apps.create().portalLink('acme', { stream, types })).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    })
})
