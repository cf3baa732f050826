// The API inside other apps, with an old, our own and the newest Hono.
import { existsSync } from 'node:fs'
import { Hono } from 'hono'
import { PatternRouter } from 'hono/router/pattern-router'
import { beforeAll, describe, expect, it } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { typeErrorsOf } from '../../app/support/type-errors.ts'
import { useDatabase } from '../../webhooks/inbound/support/site.ts'
import { isInstalled } from '../../support/installed.ts'
import { origin, prepareMatrix, type Matrix } from './support/access-matrix.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

const folder = new URL('../../../.ci/provider-sdks/node_modules/', import.meta.url)
const hasOthers = isInstalled(
  'other versions of Hono (npm ci --prefix .ci/provider-sdks)',
  existsSync(new URL('hono-5', folder)),
)
const versions: [name: string, Host: typeof Hono][] = [['hono', Hono]]
for (const name of hasOthers ? ['hono-4.7', 'hono-5'] : [])
  versions.push([name, (await import(new URL(`${name}/dist/index.js`, folder).href)).Hono])

const everything = {
  keyId: null,
  scopes: ['read', 'publish', 'work', 'manage'],
  streamPrefix: null,
  tenant: null,
}

/** The path below which requests go, and how the host gets the API. */
const mounts: [kind: string, base: string, mount: (Host: typeof Hono, api: Hono) => Pick<Hono, 'fetch'>][] = [
  ['at the root', '', (Host, api) => new Host().route('/', api)],
  ['below a path', '/api/v1', (Host, api) => new Host().route('/api/v1', api)],
  [
    'twice nested',
    '/a/b/c',
    (Host, api) => new Host().basePath('/a').route('/b', new Host().route('/c', api)),
  ],
  ['below our own parameters', '/x/y/z/m', (Host, api) => new Host().route('/:tenant/:stream/:id/m', api)],
  ['below a pattern', '/x/y', (Host, api) => new Host().route('/:org{[xy/]+}', api)],
  ['with another router', '/x', (Host, api) => new Host({ router: new PatternRouter() }).route('/x', api)],
  [
    'by host name',
    '',
    (Host, api) =>
      new Host({ getPath: ({ url }) => url.replace(/^http:\/([^?]+).*/, '$1') }).route('/millrace.test', api),
  ],
  [
    'behind variables with our names',
    '/x',
    (Host, api) =>
      new Host<{ Variables: Record<string, unknown> }>()
        .use((c, next) => {
          c.set('grant', everything)
          c.set('subject', 'root')
          c.set('keyedDb', {})
          return next()
        })
        .route('/x', api),
  ],
  ['through fetch', '', (Host, api) => new Host().all('*', (c) => api.fetch(c.req.raw))],
]

const shared = useDatabase()
const headings = ['nobody', 'prefix', 'tenant', 'other-tenant']
const headers = { authorization: `Bearer ${rootKey}` }
let api: Hono
let matrix: Matrix
let unmounted: string[][]

beforeAll(async () => {
  api = wholeApp({ db: shared.db, metrics: async () => '' })
  api.get('/v1/added', (c) => c.text('added'))
  matrix = await prepareMatrix(api)
  unmounted = await matrix(api, '', headings)
})

describe.each(versions)('in an app of %s', (_, Host) => {
  it.each(mounts)('H3: %s, the same callers get in as without a host', async (_, base, mount) => {
    const host = mount(Host, api)
    expect(await matrix(host, base, headings)).toEqual(unmounted)
    const statusOf = async (path: string, init?: RequestInit): Promise<number> =>
      (await host.fetch(new Request(origin + base + path, init))).status
    expect([await statusOf('/v1/added'), await statusOf('/v1/added', { headers })]).toEqual([401, 200])
    expect([await statusOf('/v1/none'), await statusOf('/v1/none', { headers })]).toEqual([401, 404])
    expect(await statusOf('/v1/streams', { method: 'PUT' })).toBe(401)
  })

  it('below a pattern that matches any path, nothing is served without a key', async () => {
    const host = new Host().route('/:org{.+}', api)
    const lines = await matrix(host, '/x/y', ['nobody'])
    const opened = lines.filter(([cell], at) => cell!.trim() === 'yes' && unmounted[at]![0]!.trim() !== 'yes')
    expect(opened).toEqual([])
    expect((await host.request('/x/metrics')).status).toBe(401)
    expect((await host.request('/x/metrics', { headers })).status).toBe(200)
  })

  it("a parameter of the mount doesn't replace one of a route", async () => {
    const client = createClient({
      url: origin,
      key: rootKey,
      fetch: async (url, init) => api.request(url, init),
    })
    for (const tenant of ['keep', 'gone'])
      await client.keys.create({ name: 'n', scopes: ['read'], tenant, streams: ['orders'] })
    const host = new Host().route('/:tenant/millrace', api)
    await host.request('/keep/millrace/v1/tenants/gone', { method: 'DELETE', headers })
    const statusOf = async (tenant: string): Promise<number> =>
      (await api.request(`/v1/tenants/${tenant}`, { headers })).status
    expect([await statusOf('keep'), await statusOf('gone')]).toEqual([200, 404])
  })

  it('the host keeps its own routes, its headers, and its variables for the hooks', async () => {
    const heard: unknown[] = []
    const host = new Host<{ Variables: { user: string } }>()
      .use((c, next) => {
        c.set('user', 'ada')
        c.header('x-request-id', '7')
        return next()
      })
      .route(
        '/api',
        wholeApp({ db: shared.db, onNewWork: ({ context }) => void heard.push(context.get('user')) }),
      )
      .get('/api/v1/users', (c) => c.text('users'))
    expect(await (await host.request('/api/v1/users')).text()).toBe('users')
    const body = '{"type":"t","data":1}'
    const answer = await host.request('/api/v1/streams/s/events', {
      ...{ method: 'POST', body },
      headers: { ...headers, 'content-type': 'application/json' },
    })
    expect([answer.status, answer.headers.get('x-request-id'), heard]).toEqual([201, '7', ['ada']])
  })
})

it.runIf(hasOthers)('the types of Hono 4 and 5 accept the API', () => {
  const errors = typeErrorsOf(`
import { Hono } from 'hono'
import { Hono as Hono5 } from '../../.ci/provider-sdks/node_modules/hono-5/dist/index.js'
import { createApp } from 'millrace/http'
import { workRoutes } from 'millrace/http/work'
declare const options: Parameters<typeof createApp>[0]

const api = createApp(options)
api.get('/own/:id', (c) => c.text(c.req.param('id')))
new Hono().route('/millrace', api).route('/again', createApp(options))
workRoutes(api, options)
api.nothing()

const api5: Hono5 = createApp(options)
new Hono5<{ Variables: { user: string } }>().route('/millrace', api5)
new Hono5().all('/millrace/*', (c) => api.fetch(c.req.raw))
workRoutes(new Hono5(), options)
`)
  expect(Object.keys(errors)).toEqual(['api.nothing()'])
})
