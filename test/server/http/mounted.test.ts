import { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { docRoutes } from '../../../src/server/http/openapi/doc-routes.ts'
import { workRoutes } from '../../../src/server/http/work-routes.ts'
import { startHttp, type RunningHttp } from '../../../src/runtime/node/start-http.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { sealer } from '../../support/encryption.ts'

const key = 'a-root-key-for-these-tests'
const authorization = `Bearer ${key}`
let database: TestDatabase
let db: Db
let http: RunningHttp
let url: string

function millrace(basePath: string): Hono {
  const ports = createSystemPorts()
  const docs = docRoutes('1')
  return createApp({
    ...{ db, rootKey: key, ports, basePath, targetPolicy: {}, sealer, workRoutes, docRoutes: docs },
  })
}

beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
  const app = new Hono()
  app.get('/', (c) => c.text('the app that was there before'))
  const below = millrace('/millrace')
  app.all('/millrace/*', (c) => below.fetch(c.req.raw))
  http = await startHttp(app, { port: 0, hostname: '127.0.0.1' })
  url = `http://127.0.0.1:${http.port}`
})
afterAll(async () => {
  await http.stop({ withinMs: 1_000 })
  await db.close()
  await database.drop()
})

describe('below a path of another app', () => {
  it('the client works with that path in its address, whatever names hold', async () => {
    const client = createClient({ url: `${url}/millrace`, key })
    const stream = client.stream('orders')
    await stream.publish({ type: 't', data: 1 })
    expect((await stream.read()).events).toMatchObject([{ data: 1 }])
    expect(await stream.consumer('a/b c').save(1)).toBe(1)
    expect(await client.health()).toMatchObject({ ready: true })
    expect(await (await fetch(url)).text()).toBe('the app that was there before')
  })

  it('links lead to the app: of problems, of the API description, of portals', async () => {
    const problem = await fetch(`${url}/millrace/v1/streams/none`, { headers: { authorization } })
    expect(problem.status).toBe(404)
    const { type } = (await problem.json()) as { type: string }
    expect(await (await fetch(new URL(type, problem.url))).json()).toMatchObject({ code: 'NOT_FOUND' })
    const refused = (await (await fetch(`${url}/millrace/v1/streams`)).json()) as { type: string }
    expect(refused.type).toBe('/millrace/errors/UNAUTHORIZED')
    const document = (await (await fetch(`${url}/millrace/openapi.json`)).json()) as object
    expect(document).toMatchObject({ servers: [{ url: '/millrace' }] })
    const link = await fetch(`${url}/millrace/v1/portal-links`, {
      method: 'POST',
      headers: { authorization, 'content-type': 'application/json' },
      body: JSON.stringify({ tenant: 'acme', stream: 'orders' }),
    })
    expect(await link.json()).toMatchObject({ url: expect.stringContaining(`${url}/millrace/portal#token=`) })
  })

  it('a host may take the path off, as Express does', async () => {
    const app = millrace('/millrace')
    expect((await app.request('/healthz')).status).toBe(200)
    expect((await app.request('/millrace/healthz')).status).toBe(200)
    expect((await app.request('/millracehealthz')).status).toBe(404)
  })

  it.each(['millrace', '/millrace/', '/', '/a b'])('refuses %j', (basePath) => {
    expect(() => millrace(basePath)).toThrow('basePath')
  })
})
