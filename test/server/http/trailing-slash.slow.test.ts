import type { Hono } from 'hono'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { methodAndPath } from '../../../src/base/api/routes/route.ts'
import { routes } from '../../../src/base/api/routes/routes.ts'
import { createClient } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { ringApp } from '../../../src/runtime/doorbell/ring-app.ts'
import { addDoorbell } from '../../../src/runtime/host/api.ts'
import { createStartingApp } from '../../../src/runtime/node/starting-app.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

const origin = 'http://millrace.test'
const base = `${origin}/millrace`
const ports = createSystemPorts()
let database: TestDatabase
let db: Db
let app: Hono
beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
  app = wholeApp({ db, basePath: '/millrace', metrics: async () => '' })
  const settings = readSettings({ MILLRACE_ROOT_KEY: rootKey })
  addDoorbell(app, { settings, ports }, { wake() {}, isNeeded: () => true })
})
afterAll(() => db.close().then(() => database.drop()))

async function ask(method: string, path: string, key: string | null = rootKey): Promise<string> {
  const answer = await app.request(base + path, {
    method,
    headers: { origin, 'content-type': 'application/json', ...(key && { authorization: `Bearer ${key}` }) },
    body: ['GET', 'DELETE'].includes(method) ? null : '{"id":1,"method":"ping"}',
  })
  const text = await answer.text()
  return `${answer.status} ${answer.ok ? '' : text}`
}

it('each route answers the same with a slash at the end, also to a caller without a key', async () => {
  for (const name of Object.keys(routes)) {
    const [method, pattern] = methodAndPath(name)
    const path = pattern.replace(':code', 'FORBIDDEN').replace(/:\w+/g, '1')
    // a route refuses an unknown parameter by naming its own, so no request changes anything
    for (const key of [rootKey, null])
      expect(await ask(method, `${path}/?unknown=1`, key), name).toBe(
        await ask(method, `${path}?unknown=1`, key),
      )
  }
  expect(await ask('GET', '/v1/streams/')).toBe('200 ')
  expect(await ask('GET', '/v1/streams//')).toMatch(/^404/)
  expect((await createStartingApp(ports).app.fetch(new Request(`${origin}/healthz/`))).status).toBe(200)
})

it('an empty last parameter changes nothing', async () => {
  const emptied = Object.keys(routes)
    .filter((name) => /^(DELETE|PUT|PATCH) \/v1|^POST \/v1.*:\w+$/.test(name))
    .filter((name) => /:\w+$/.test(name) || /^DELETE.*:/.test(name))
    .map((name) => `${name.replace(/\/:\w+$/, '').replace(/:\w+/g, '1')}/`)
  expect(emptied).toContain('DELETE /v1/queues/1/dead/')
  for (const name of emptied)
    expect(await ask(...methodAndPath(name)), name).toMatch(/^(40[05]|422|404.*no such endpoint)/)
})

it('the client deletes whole lists where a framework adds the slash', async () => {
  const client = createClient({
    url: base,
    key: rootKey,
    fetch: async (url, init) => app.request(String(url).replace(/\?|$/, '/$&'), init),
  })
  const queue = client.queue('mail')
  await queue.send({ data: 1 })
  await client.stream('orders').openToAgents(true)
  await client.stream('orders').openToAgents(false)
  expect(await ask('DELETE', '/v1/queues/mail/dead/')).toContain('may be an empty id')
  expect(await ask('DELETE', '/v1/queues/mail/dead?all=false')).toContain('must be true')
  expect(await queue.purge()).toBe(0)
  expect(await queue.purge({ ids: [1] })).toBe(0)
})

it('a ring follows a redirect that only adds the slash, and no other', async () => {
  const redirecting = (location: string): typeof ports => ({
    ...ports,
    fetch: async (url, init) =>
      String(url).endsWith('/')
        ? app.request(url, init)
        : new Response(null, { status: 308, headers: { location } }),
  })
  await ringApp(base, rootKey, redirecting('/millrace/doorbell/'))
  await ringApp(base, rootKey, redirecting(`${base}/doorbell/`))
  await expect(ringApp(base, rootKey, redirecting('http://other.test/millrace/doorbell/'))).rejects.toThrow(
    '308',
  )
})
