import type { Hono } from 'hono'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { docRoutes } from '../../../src/server/http/openapi/doc-routes.ts'
import type { OpenApi } from '../../../src/server/http/openapi/document.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { sealer } from '../../support/encryption.ts'

const rootKey = 'a-root-key-for-these-tests'
let store: Millrace
let app: Hono
let drop: () => Promise<void>
beforeAll(async () => {
  const database = await createMigratedDatabase()
  const db = createNodePostgresDb({ url: database.url })
  ;[store, drop] = [createMillrace({ db }), database.drop]
  const options = { db, rootKey, ports: createSystemPorts(), targetPolicy: {}, sealer }
  app = createApp({ ...options, docRoutes: docRoutes('1') })
})
afterAll(async () => {
  await store.close()
  await drop()
})

async function webhooksFor(key?: string): Promise<OpenApi['webhooks']> {
  const headers: Record<string, string> = key === undefined ? {} : { authorization: `Bearer ${key}` }
  return ((await (await app.request('/openapi.json', { headers })).json()) as OpenApi).webhooks
}

it('the API document has the event types as webhooks, whose references lead to their own parts', async () => {
  const schema = { properties: { next: { $ref: '#/$defs/a~1b' } }, $defs: { 'a/b': { type: 'object' } } }
  await store.eventTypes.set('orders', 'order/created', { schema, description: 'New', example: {} })
  const webhooks = await webhooksFor(rootKey)
  expect(webhooks).toMatchObject({
    'orders/order/created': { post: { summary: 'order/created', description: 'New' } },
  })
  const [, reference] = /"\$ref":"#\/(.*?)"/.exec(JSON.stringify(webhooks)) ?? []
  const parts = reference!.split('/').map((part) => decodeURIComponent(part).replaceAll('~1', '/'))
  const found = parts.reduce<unknown>((at, part) => (at as Record<string, unknown>)[part], { webhooks })
  expect(found).toEqual({ type: 'object' })
})

it('tells strangers and customers nothing of them, and a limited key those of its streams', async () => {
  await store.eventTypes.set('shop.orders', 'a')
  const create = async (limits: object) =>
    (await store.keys.create({ name: 'k', scopes: ['read'], ...limits })).key
  expect(await webhooksFor()).toBeUndefined()
  expect(await webhooksFor('mr_key_unknown')).toBeUndefined()
  expect(await webhooksFor(await create({ tenant: 'acme', streams: ['shop.orders'] }))).toBeUndefined()
  expect(await webhooksFor(await create({ scopes: ['publish'] }))).toBeUndefined()
  expect(Object.keys((await webhooksFor(await create({ streamPrefix: 'shop.' })))!)).toEqual([
    'shop.orders/a',
  ])
})

it('spells `nullable` as OpenAPI 3.1 does, and publishes the null', async () => {
  const schema = { properties: { note: { type: 'string', nullable: true } } }
  expect(await store.eventTypes.set('notes', 'made', { schema, example: { note: null } })).toMatchObject({
    schema,
  })
  await store.stream('notes').publish({ type: 'made', data: { note: null } })
  expect(JSON.stringify(await webhooksFor(rootKey))).toContain('"note":{"type":["string","null"]}')
})
