import { Hono } from 'hono'
import { cors } from 'hono/cors'
import { expect, it } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { createKey } from '../../../src/admin/keys/create-key.ts'
import { addDoctorRoutes } from '../../../src/app/lifecycle/doctor-routes.ts'
import type { KeptDeployment } from '../../../src/app/lifecycle/keep-deployment.ts'
import type { Opened } from '../../../src/app/lifecycle/platform.ts'
import { doctorRoutes } from '../../../src/base/api/routes/doctor.ts'
import { doorbellRoutes } from '../../../src/base/api/routes/doorbell.ts'
import { methodAndPath, type Route } from '../../../src/base/api/routes/route.ts'
import { routes, routesOfWork } from '../../../src/base/api/routes/routes.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { addDoorbell } from '../../../src/runtime/host/api.ts'
import type { Dispatcher } from '../../../src/runtime/host/dispatcher.ts'
import { createGate } from '../../../src/server/http/auth.ts'
import { asMillraceError, problemResponse } from '../../../src/server/http/problem.ts'
import { workRoutes } from '../../../src/server/http/work-routes.ts'
import { siteOf, useDatabase } from '../../webhooks/inbound/support/site.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'
import { sealer } from '../../support/encryption.ts'

const shared = useDatabase()
const ports = createSystemPorts()
const bearer = (key: string) => ({ headers: { authorization: `Bearer ${key}` } })

/** The status of a request without credentials. */
async function statusOf(app: Hono, name: string, value = '1'): Promise<number> {
  const [method, path] = methodAndPath(name)
  const body = method === 'GET' ? null : '{"id":1,"method":"ping"}'
  const headers = { 'content-type': 'application/json' }
  const query = name === 'GET /in/:name' ? '?hub.mode=subscribe&hub.verify_token=guess&hub.challenge=1' : ''
  return (await app.request(path.replace(/:\w+/g, value) + query, { method, headers, body })).status
}

it('H3: without any middleware, each route refuses a stranger, unless it is declared public', async () => {
  const app = wholeApp({ db: shared.db, metrics: async () => '' })
  const settings = readSettings({ MILLRACE_ROOT_KEY: rootKey })
  addDoorbell(app, { settings, ports }, {} as Dispatcher)
  addDoctorRoutes(app, { db: shared.db, settings, ports } as Opened, {} as KeptDeployment, {} as Dispatcher)
  const source = await siteOf(app).add('meta')
  const declared: Record<string, Route> = { ...routes, ...doorbellRoutes, ...doctorRoutes }
  const statuses: Record<string, number> = {}
  for (const { method, path, handler } of app.routes.filter(({ method }) => method !== 'ALL')) {
    const alone = new Hono()
      .onError((error) => problemResponse(asMillraceError(error)))
      .on(method, path, handler)
    statuses[`${method} ${path}`] = await statusOf(alone, `${method} ${path}`, source.name)
  }
  const names = Object.keys(declared).toSorted()
  expect(Object.keys(statuses).toSorted()).toEqual(names)
  const isPublic = (name: string): boolean => declared[name]!.callers === 'everyone'
  expect(names.filter((name) => !isPublic(name) && statuses[name] !== 401)).toEqual([])
  expect(names.filter(isPublic)).toEqual([
    'DELETE /v1/session',
    'GET /.well-known/oauth-protected-resource',
    'GET /.well-known/oauth-protected-resource/mcp',
    'GET /docs',
    'GET /errors/:code',
    'GET /healthz',
    'GET /openapi.json',
    'GET /readyz',
    'POST /receiver',
    'POST /v1/session',
  ])
})

it('`workRoutes` checks keys in an app of your own', async () => {
  const app = new Hono()
  workRoutes(app, { db: shared.db, rootKey, ports, targetPolicy: {}, sealer })
  for (const name of Object.keys(routesOfWork)) expect([name, await statusOf(app, name)]).toEqual([name, 401])
  const { key } = await createKey(shared.db, { name: 'n', scopes: ['publish'] })
  expect((await app.request('/v1/queues', bearer(key))).status).toBe(403)
  expect((await app.request('/v1/queues', bearer(rootKey))).status).toBe(200)
})

it("a grant in the host's variables lets nobody in", async () => {
  const gate = createGate({ db: shared.db, rootKey, ports })
  const api = wholeApp({ db: shared.db })
  const { grant } = (await gate.identify(rootKey))!
  const host = new Hono<{ Variables: { grant: object } }>()
  host.use((c, next) => {
    c.set('grant', grant)
    return next()
  })
  expect((await host.route('/', api).request('/v1/streams')).status).toBe(401)
})

it("the key of one API doesn't open another in the same host", async () => {
  const first = wholeApp({ db: shared.db, workRoutes: () => {} })
  const second = wholeApp({ db: shared.db, rootKey: `${rootKey}-2` })
  const host = new Hono().route('/', first).route('/', second)
  expect((await host.request('/v1/queues', bearer(rootKey))).status).toBe(401)
})

it("H4: another origin can't read with the console's session, even if the host allows that origin", async () => {
  const [own, other] = ['http://api.shop.test', 'http://www.shop.test']
  const host = new Hono()
    .use(cors({ origin: other, credentials: true }))
    .route('/', wholeApp({ db: shared.db }))
  const login = await host.request(`${own}/v1/session`, {
    method: 'POST',
    headers: { origin: own, 'content-type': 'application/json' },
    body: JSON.stringify({ key: rootKey }),
  })
  const cookie = login.headers.get('set-cookie')!.split(';')[0]!
  const read = async (headers: Record<string, string>): Promise<number> =>
    (await host.request(`${own}/v1/streams`, { headers: { cookie, ...headers } })).status
  expect([await read({ origin: other }), await read({ 'sec-fetch-site': 'same-site' })]).toEqual([403, 403])
  expect([await read({}), await read({ 'sec-fetch-site': 'same-origin' })]).toEqual([200, 200])
})

it.each(['undefined', 'null', ' ', undefined])('refuses the root key %j', (key) => {
  expect(() => wholeApp({ db: shared.db, rootKey: key! })).toThrow('MILLRACE_ROOT_KEY')
})
