import { expect, it } from 'vitest'
import { z } from 'zod'
import type { App } from '../../src/app/entries/node-app.ts'
import { routes } from '../../src/base/api/routes/routes.ts'
import { version } from '../../src/base/api/version.ts'
import type { OpenApi } from '../../src/server/http/openapi/document.ts'
import { call, rootKey, useApps } from './support/apps.ts'

const apps = useApps()

async function documentOf(app: App, key?: string): Promise<OpenApi> {
  const response = await call(app, '/openapi.json', undefined, key)
  expect(response.status).toBe(200)
  return response.json()
}

it('H3: any key gets the document, and only the operator the event types, even with the first request', async () => {
  const app = apps.create()
  app.stream('orders', { events: { placed: z.object({ total: z.number() }) } })
  const { info, paths, webhooks } = await documentOf(app)
  expect([info.version, Object.keys(webhooks!)]).toEqual([version, ['orders/placed']])
  expect(paths['/openapi.json']!.get!.security).toEqual([{ key: [] }])
  for (const grant of [
    { scopes: ['publish'] },
    { scopes: ['read'], tenant: 'acme', streams: ['orders'] },
  ] as const) {
    const { key } = await app.store.keys.create({ name: 'k', ...grant, scopes: [...grant.scopes] })
    expect(await documentOf(app, key)).not.toHaveProperty('webhooks')
  }
  const { token } = await (await call(app, '/v1/tokens', { stream: 'orders' })).json()
  expect((await call(app, '/openapi.json', undefined, token)).status).toBe(403)
  expect((await call(app, '/openapi.json', undefined, 'wrong')).status).toBe(401)
  expect((await app.fetch(new Request('http://app.test/millrace/openapi.json'))).status).toBe(401)
})

it('describes the routes that the app answers, and no others', async () => {
  const app = apps.create()
  const { paths } = await documentOf(app)
  const headers = { authorization: `Bearer ${rootKey}` }
  for (const name of Object.keys(routes)) {
    const [method, path] = name.split(' ') as [string, string]
    // no route takes this method, so an address that exists lists its own
    const url = `http://app.test/millrace${path.replace(/:\w+/g, '1')}`
    const allowed = (await app.fetch(new Request(url, { method: 'REPORT', headers }))).headers.get('allow')
    const isDescribed = method.toLowerCase() in (paths[path.replace(/:(\w+)/g, '{$1}')] ?? {})
    expect(isDescribed, name).toBe(allowed?.includes(method) ?? false)
  }
  expect(paths).toHaveProperty(['/v1/jobs/{job}/runs'])
  expect(paths).not.toHaveProperty(['/mcp'])
})

it.each([
  [undefined, {}, 'http://app.test/millrace/openapi.json', 'http://app.test/millrace'],
  ['', {}, 'https://app.test/openapi.json', 'https://app.test'],
  ['/a/b', {}, 'http://app.test:81/a/b/openapi.json/', 'http://app.test:81/a/b'],
  ['/a/b', {}, 'http://app.test/openapi.json', 'http://app.test/a/b'],
  [
    '/a',
    { MILLRACE_PUBLIC_URL: 'https://shop.test/b/' },
    'http://inner/a/openapi.json',
    'https://shop.test/b',
  ],
])('with the base path %j and %j, %s names the server %s', async (basePath, env, asked, url) => {
  const headers = { authorization: `Bearer ${rootKey}` }
  const response = await apps.create({ basePath }, env).fetch(new Request(asked, { headers }))
  expect(await response.json()).toMatchObject({ servers: [{ url }] })
})
