import { expect, it } from 'vitest'
import { call, useApps } from './support/apps.ts'

const apps = useApps()

it("a tenant's key can't mark its data as checked by the app", async () => {
  const app = apps.create()
  const orders = app.stream('orders')
  const { key } = await (
    await call(app, '/v1/keys', { name: 'acme', scopes: ['publish'], tenant: 'acme' })
  ).json()
  const event = { type: 'placed', data: 1, headers: { 'millrace-checked': 'abc', source: 'shop' } }
  expect((await call(app, '/v1/streams/orders/events', event, key)).status).toBe(201)
  expect((await orders.read()).events.map(({ headers }) => headers)).toEqual([{ source: 'shop' }])
})
