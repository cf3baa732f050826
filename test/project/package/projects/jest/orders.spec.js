const { createMillrace } = require('millrace')
const { defineApp } = require('millrace/app')
const { migrate } = require('millrace/migrate')
const { readMigrationFiles } = require('millrace/migrations')
const { createNodePostgresDb } = require('millrace/node-postgres')
const { testApp } = require('millrace/testing')

test('an order is published', async () => {
  const store = createMillrace({ db: createNodePostgresDb({ url: process.env.DATABASE_URL }) })
  await migrate(store.db, { files: await readMigrationFiles() })
  await store.stream('orders').publish({ type: 'order.placed', data: 1 })
  expect((await store.stream('orders').read()).events).toHaveLength(1)
  await store.close()
}, 60_000)

test('testApp names the flag that it needs', async () => {
  await expect(testApp(defineApp())).rejects.toThrow('NODE_OPTIONS=--experimental-vm-modules')
})
