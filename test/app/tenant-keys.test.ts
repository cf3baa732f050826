import { expect, it } from 'vitest'
import { call, useApps } from './support/apps.ts'

const apps = useApps()

it("a tenant's key can't mark its data as checked by the app", async () => {
  const app = apps.create()
  const orders = app.stream('orders')
  const { key } = await (
    await call(app, '/v1/keys', { name: 'acme', scopes: ['publish'], tenant: 'acme', streams: ['orders'] })
  ).json()
  const event = { type: 'placed', data: 1, headers: { 'millrace-checked': 'abc', source: 'shop' } }
  expect((await call(app, '/v1/streams/orders/events', event, key)).status).toBe(201)
  expect((await orders.read()).events.map(({ headers }) => headers)).toEqual([{ source: 'shop' }])
})

it("a tenant's key revokes only the keys of its tenant", async () => {
  const app = apps.create()
  const create = (tenant: string) =>
    app.store.keys.create({ name: 'admin', scopes: ['manage'], tenant, streams: ['orders'] })
  const [own, foreign] = [await create('acme'), await create('globex')]
  const options = { method: 'DELETE', headers: { authorization: `Bearer ${own.key}` } }
  const revoke = (id: string) => app.fetch(new Request(`http://app.test/millrace/v1/keys/${id}`, options))
  expect((await revoke(foreign.id)).status).toBe(404)
  expect((await app.store.keys.list({ tenant: 'globex' })).keys).toHaveLength(1)
  expect((await revoke(own.id)).status).toBe(204)
})
