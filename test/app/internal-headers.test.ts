import { createServer } from 'node:http'
import { once } from 'node:events'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { call, useApps } from './support/apps.ts'

const apps = useApps()

async function storedHeaders(): Promise<unknown[]> {
  const client = new pg.Client(apps.url())
  await client.connect()
  onTestFinished(() => client.end())
  const { rows } = await client.query(
    `select headers from millrace.events where type = 'placed' order by "offset"`,
  )
  return rows.map(({ headers }) => headers)
}

it("no reader or webhook gets Millrace's own headers, and no customer sets them", async () => {
  const requests: string[] = []
  const server = createServer(async (request, response) => {
    requests.push(JSON.stringify(request.headers) + (await request.toArray()).join(''))
    response.end()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  const app = apps.create()
  const orders = app.stream('orders', {
    events: { placed: z.number() },
    formats: { echo: ({ event }) => ({ body: JSON.stringify(event.headers) }) },
  })
  const [tenant, url] = ['acme', `http://127.0.0.1:${server.address().port}/`]
  await runtimeOf(app).drainAll(600_000)
  for (const options of [{ eventHeaders: true }, { format: 'echo' }])
    await app.store.webhooks.create({ stream: 'orders', tenant, url, ...options })
  const headers = { 'millrace-alert': '1', 'millrace-due-at': 'noon', region: 'north' }
  await orders.publish({ type: 'placed', data: 1, tenant, headers })
  await runtimeOf(app).drainAll(600_000)

  const scopes = ['read', 'publish'] as const
  const { key } = await app.store.keys.create({ name: tenant, tenant, streamPrefix: 'orders', scopes })
  const pulled = await call(app, '/v1/streams/orders/events', undefined, key)
  const seen = [...requests, await pulled.text(), JSON.stringify(await orders.read({ tenant }))]
  expect(seen).toHaveLength(4)
  for (const text of seen) {
    expect(text).toContain('"millrace-due-at":"noon","region":"north"')
    expect(text).not.toMatch(/millrace-(checked|alert)/)
  }

  const forged = { type: 'placed', data: 1, headers: { 'millrace-checked': 'abc', 'millrace-alert': '1' } }
  await call(app, '/v1/streams/orders/events', forged, key)
  expect(await storedHeaders()).toEqual([{ ...headers, 'millrace-checked': expect.any(String) }, null])
})
