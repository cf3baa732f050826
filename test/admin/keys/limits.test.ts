// A key's streams and the scope `work`, through an app's HTTP API.
import { describe, expect, it } from 'vitest'
import type { App } from '../../../src/app/entries/node-app.ts'
import type { NewKey } from '../../../src/base/api/key.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'

const apps = useApps()
const api = 'http://app.test/millrace'
const url = 'https://example.com/'
const scopes = ['publish', 'read', 'manage'] as const
const [forbidden, notFound] = [{ code: 'FORBIDDEN' }, { code: 'NOT_FOUND' }]
const invalid = (field: string): object => ({ code: 'INVALID_INPUT', details: { field } })

const clientOf = (app: App, key: string): Client =>
  createClient({ url: api, key, fetch: (to, init) => app.fetch(new Request(to, init)) })

/** A customer with an event and a webhook on the streams `mine` and `internal`, and a key. */
async function customer(tenant: string, limits: Partial<NewKey>) {
  const app = apps.create()
  const hook = async (stream: string): Promise<string> => {
    await app.store.stream(stream).publish({ type: 'a', tenant, data: 1 })
    return (await app.store.webhooks.create({ stream, tenant, url, paused: true })).id
  }
  const hooks = { mine: await hook('mine'), internal: await hook('internal') }
  const { id, key } = await app.store.keys.create({ name: 'own', scopes, tenant, ...limits })
  return { app, hooks, id, key, own: clientOf(app, key) }
}

describe.each([
  ['streams', { streams: ['mine', 'more'] }],
  ['a prefix', { streamPrefix: 'm' }],
])("H6: a tenant's key with %s", (kind, limits) => {
  it('reads, publishes and manages webhooks there, and nowhere else', async () => {
    const tenant = `uses ${kind}`
    const { app, hooks, own } = await customer(tenant, limits)
    const alert = await app.store.webhooks.create({ stream: 'millrace.webhooks', tenant, url })
    const calls = (stream: string): (() => Promise<unknown>)[] => [
      () => own.stream(stream).read(),
      () => own.stream(stream).publish({ type: 'a', data: 1 }),
      () => own.stream(stream).consumer('c').read(),
      () => own.eventTypes.list(stream),
      () => own.webhooks.list({ stream }),
      () => own.webhooks.create({ stream, url }),
      () => own.createToken({ stream, tenant }),
      () => own.createPortalLink({ stream, tenant }),
      () => own.keys.create({ name: 'child', scopes, streams: [stream] }),
    ]
    expect((await own.webhooks.list()).webhooks.map(({ id }) => id)).toEqual([hooks.mine])
    for (const call of calls('mine')) await call()
    for (const stream of ['internal', 'unknown']) {
      for (const call of calls(stream)) await expect(call()).rejects.toMatchObject(forbidden)
      const imported = await own.webhooks.import(stream, [{ id: '1', tenant, url }])
      expect(imported).toMatchObject([{ error: forbidden }])
    }
    expect(await app.store.stream('unknown').info()).toBeNull()
    for (const id of [hooks.internal, alert.id])
      for (const call of [own.webhooks.get, own.webhooks.history, own.webhooks.delete])
        await expect(call(id)).rejects.toMatchObject(notFound)
    await own.webhooks.delete(hooks.mine)
  })

  it('passes its limits on, and neither sees, revokes nor becomes a wider key', async () => {
    const tenant = `creates with ${kind}`
    const { app, id, own } = await customer(tenant, limits)
    const child = await own.keys.create({ name: 'child', scopes })
    expect(child).toMatchObject({ tenant, ...limits })
    await expect(own.keys.create({ name: 'n', scopes, streamPrefix: 'i' })).rejects.toMatchObject(forbidden)
    for (const wider of [{ streams: ['mine', 'internal'] }, { streamPrefix: 'i' }]) {
      const other = await app.store.keys.create({ name: 'wider', scopes, tenant, ...wider })
      await expect(own.keys.revoke(other.id)).rejects.toMatchObject(notFound)
    }
    expect((await own.keys.list()).keys.map(({ name }) => name).toSorted()).toEqual(['child', 'own'])
    await expect(own.keys.update(id, { streams: ['internal'] })).rejects.toMatchObject(notFound)
    await own.keys.revoke(child.id)
  })

  it('gets other streams without being replaced, and its tokens, links and open requests follow', async () => {
    const tenant = `changes ${kind}`
    const { app, hooks, id, key, own } = await customer(tenant, limits)
    const { token } = await own.createToken({ stream: 'mine', tenant })
    const link = (await own.createPortalLink({ stream: 'mine', tenant })).url.split('#token=')[1]!
    const follow = (stream: string, bearer: string): Promise<Response> =>
      app.fetch(
        new Request(`${api}/v1/streams/${stream}/events`, {
          headers: { authorization: `Bearer ${bearer}`, accept: 'text/event-stream' },
        }),
      )
    await app.start()
    const open = [await follow('mine', key), await follow('mine', token)].map((answer) => answer.text())
    const changed = await clientOf(app, rootKey).keys.update(id, { streams: ['internal'] })
    expect(changed).toMatchObject({ id, scopes, streams: ['internal'], streamPrefix: null })
    await Promise.all(open)
    expect((await own.stream('internal').read()).events).toHaveLength(1)
    for (const client of [own, clientOf(app, token)])
      await expect(client.stream('mine').read()).rejects.toMatchObject(forbidden)
    await expect(clientOf(app, link).webhooks.get(hooks.mine)).rejects.toMatchObject(notFound)
  })
})

describe.each(['library', 'client'])('the %s', (kind) => {
  const keysOf = (app: App) => (kind === 'library' ? app.store.keys : clientOf(app, rootKey).keys)

  it("refuses a key whose tenant or streams are missing, but needs neither for the operator's", async () => {
    const keys = keysOf(apps.create())
    const streams = ['mine']
    for (const [given, field] of [
      [{ tenant: 'acme' }, 'streams'],
      [{ tenant: 'acme', streams: [] }, 'streams'],
      [{ tenant: 'acme', streams: 'mine' }, 'streams'],
      [{ tenant: 'acme', stream: 'mine' }, 'stream'],
      [{ tenant: 'acme', streams, streamPrefix: 'm' }, 'streams'],
      [{ streams }, 'streams'],
      ...[null, undefined, ''].map((tenant) => [{ tenant, streamPrefix: 'm' }, 'tenant']),
      [{ tenantId: 'acme', streamPrefix: 'm' }, 'tenantId'],
    ] as [object, string][])
      await expect(keys.create({ name: 'n', scopes, ...given })).rejects.toMatchObject(invalid(field))
    await expect(
      keys.create({ name: 'n', scopes, tenant: 'acme', streams: ['millrace.audit'] }),
    ).rejects.toMatchObject({ code: 'INVALID_NAME' })
    for (const tenant of [null, undefined, ''])
      await expect(keys.list({ tenant } as never)).rejects.toMatchObject(invalid('tenant'))
    expect(await keys.create({ name: 'n', scopes })).toMatchObject({ tenant: null, streams: null })
  })

  it('refuses a change that would leave a key without limits or scopes', async () => {
    const keys = keysOf(apps.create())
    const ours = await keys.create({ name: 'n', scopes })
    const theirs = await keys.create({ name: 'n', scopes, tenant: 'acme', streams: ['mine'] })
    for (const [{ id }, change, field] of [
      [ours, { streams: ['mine'] }, 'streams'],
      [theirs, { streams: null }, 'streams'],
      [theirs, { streams: [] }, 'streams'],
      [theirs, { streams: undefined }, 'streams'],
      [theirs, { scopes: [] }, 'scopes'],
      [theirs, { tenant: 'globex' }, 'tenant'],
    ] as const)
      await expect(keys.update(id, change as never)).rejects.toMatchObject(invalid(field))
    await expect(keys.update('key_0', { scopes })).rejects.toMatchObject(notFound)
  })
})

it("a change ends the subscriptions of the key's agent to the streams that it loses", async () => {
  const { app, hooks, id } = await customer('agent', { streams: ['mine', 'internal'] })
  await app.store.db.drizzle.execute(
    `update millrace.webhooks set owner = '${id}', subscription = '{}' where tenant = 'agent'`,
  )
  await app.store.keys.update(id, { streams: ['mine'] })
  expect((await app.store.webhooks.list({ tenant: 'agent' })).webhooks).toMatchObject([{ id: hooks.mine }])
})

it('H7: only the scope work claims and settles, and no key gives it to a token or gets it from a lesser key', async () => {
  const app = apps.create()
  const root = clientOf(app, rootKey)
  const reader = await root.keys.create({ name: 'agent', scopes: ['read', 'manage'] })
  const worker = await root.keys.create({ name: 'worker', scopes: ['work'] })
  const { token } = await root.createToken({ stream: 'plain' })
  await root.queue('mail').send({ data: 1 })
  const queueOf = (key: string) => clientOf(app, key).queue('mail')
  for (const key of [reader.key, token]) await expect(queueOf(key).claim()).rejects.toMatchObject(forbidden)
  const { messages } = await queueOf(worker.key).claim()
  await expect(queueOf(reader.key).ack(messages)).rejects.toMatchObject({ details: { scope: 'work' } })
  await expect(clientOf(app, reader.key).keys.update(reader.id, { scopes: ['work'] })).rejects.toMatchObject(
    forbidden,
  )
  expect((await clientOf(app, token).session.get()).scopes).toEqual(['read'])
  await queueOf(worker.key).ack(messages)
  expect(await root.queue('mail').stats()).toMatchObject({ ready: 0, leased: 0 })
})
