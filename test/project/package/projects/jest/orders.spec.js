const { createMillrace } = require('millrace')
const { defineApp } = require('millrace/app')
const { createApp } = require('millrace/http')
const { mcpRoutes } = require('millrace/mcp')
const { migrate } = require('millrace/migrate')
const { readMigrationFiles } = require('millrace/migrations')
const { createNodePostgresDb } = require('millrace/node-postgres')
const { createSystemPorts } = require('millrace/ports')
const { readSettings } = require('millrace/settings')
const { testApp } = require('millrace/testing')

test('an order is published', async () => {
  const store = createMillrace({ db: createNodePostgresDb({ url: process.env.DATABASE_URL }) })
  await migrate(store.db, { files: await readMigrationFiles() })
  await store.stream('orders').publish({ type: 'order.placed', data: 1 })
  expect((await store.stream('orders').read()).events).toHaveLength(1)
  await store.close()
}, 60_000)

test('a token of an identity provider is checked', async () => {
  const fetch = jest.fn(async () => Response.json({ jwks_uri: 'https://login.example/keys', keys: [] }))
  const { mcp } = readSettings({
    MILLRACE_MCP_ISSUER: 'https://login.example',
    MILLRACE_MCP_TENANT_CLAIM: 'none',
    MILLRACE_PUBLIC_URL: 'https://app.example',
  })
  const app = createApp({
    db: createNodePostgresDb({}),
    rootKey: 'a-root-key-for-this-test',
    ports: { ...createSystemPorts(), fetch },
    mcpRoutes: mcpRoutes(mcp),
  })
  const token = `${Buffer.from('{"alg":"ES256"}').toString('base64url')}.e30.AAAA`
  const response = await app.request('/mcp', {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json' },
    body: '{"jsonrpc":"2.0","id":1,"method":"ping"}',
  })
  expect(response.status).toBe(401)
  expect(fetch).toHaveBeenCalledTimes(2)
}, 60_000)

test('testApp names the flag that it needs', async () => {
  await expect(testApp(defineApp())).rejects.toThrow('NODE_OPTIONS=--experimental-vm-modules')
})
