import { neonConfig } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/pglite'
import { migrate } from 'drizzle-orm/pglite/migrator'
import { sign } from 'hono/jwt'
import { createNeonGateway } from 'millrace/gateway'
import { testApp } from 'millrace/testing'
import { expect, it, onTestFinished } from 'vitest'
import { shop } from '../src/index.ts'
import { app, email } from '../src/millrace.ts'
import { sales } from '../src/schema.ts'

it('tells a customer of their own orders', { timeout: 120_000 }, async () => {
  const test = await testApp(app)
  onTestFinished(test.close)
  const db = drizzle({ client: test.pglite })
  await migrate(db, { migrationsFolder: 'drizzle' })

  // lets Neon's driver reach the test's database
  const env = { DATABASE_URL: await test.listen(), JWT_SECRET: 'test' }
  const gateway = await createNeonGateway({
    connectionString: env.DATABASE_URL,
    log: console,
  })
  onTestFinished(gateway.close)
  neonConfig.fetchEndpoint = `http://${gateway.host}:${gateway.port}/sql`

  async function post(sub: string, path: string, data = {}) {
    const headers = { authorization: `Bearer ${await sign({ sub }, 'test')}` }
    const body = JSON.stringify(data)
    return (await shop.request(path, { method: 'POST', headers, body }, env)).json()
  }

  await post('acme', '/webhooks', { url: 'https://acme.example/hooks' })
  const order = await post('acme', '/orders', { id: 'o1', total: 42 })
  expect(await post('acme', '/orders', { id: 'o1', total: 42 })).toEqual(order)
  await post('globex', '/orders', { id: 'o1', total: 7 })
  await post('acme', '/orders/o1/pay')
  await post('acme', '/orders/o1/pay')
  await post('globex', '/orders/o1/pay')
  await test.runUntilIdle()

  expect(test.delivered()).toMatchObject([
    { payload: { type: 'order.placed', data: order } },
    { payload: { type: 'order.paid', data: { id: 'o1', status: 'paid' } } },
  ])
  const runs = await test.runs(email)
  expect(runs.map(({ state }) => state)).toEqual(['succeeded', 'succeeded'])
  expect(await db.select().from(sales)).toContainEqual({
    tenant: 'acme',
    total: 42,
  })
})
