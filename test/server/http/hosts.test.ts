// What an app around the API can rely on.
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { cors } from 'hono/cors'
import { inspectRoutes } from 'hono/dev'
import { expect, it, onTestFinished } from 'vitest'
import { useDatabase } from '../../webhooks/inbound/support/site.ts'
import { rootKey, wholeApp } from './support/whole-app.ts'

const shared = useDatabase()
const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
const publish = { method: 'POST', headers, body: '{"type":"t","data":1}' }

/** The status without and with a key. */
async function statusesOf(app: Pick<Hono, 'request'>, path: string): Promise<number[]> {
  return [(await app.request(path)).status, (await app.request(path, { headers })).status]
}

it("a refusal leaves the host's variables as they were", async () => {
  const seen: unknown[] = []
  const host = new Hono<{ Variables: { subject: string; grant: string } }>().use(async (c, next) => {
    c.set('subject', 'ada')
    c.set('grant', 'password')
    await next()
    seen.push(c.res.status, c.var.subject, c.var.grant)
  })
  await host.route('/api', wholeApp({ db: shared.db })).request('/api/v1/streams')
  expect(seen).toEqual([401, 'ada', 'password'])
})

it("an unknown address gets the host's headers, and the host's own 404 if it has one", async () => {
  const host = () => new Hono().use(cors()).route('/api', wholeApp({ db: shared.db }))
  const refused = await host().request('/api/v1/none')
  expect([refused.status, refused.headers.get('access-control-allow-origin')]).toEqual([401, '*'])
  expect(await refused.json()).toMatchObject({ code: 'UNAUTHORIZED' })
  const own = await host()
    .notFound((c) => c.text('No such page', 404))
    .request('/api/v1/none')
  expect([own.status, await own.text()]).toEqual([404, 'No such page'])
})

it('H3: an added route needs a key wherever its pattern matches /v1, also below a path', async () => {
  const api = wholeApp({ db: shared.db })
  api.use((_, next) => next()).get('/:version/report', (c) => c.text('report'))
  const host = new Hono().route('/api', api).get('/api/v1/users', (c) => c.text('users'))
  expect(await statusesOf(host, '/api/v1/report')).toEqual([401, 200])
  expect(await statusesOf(host, '/api/v2/report')).toEqual([200, 200])
  expect(await statusesOf(host, '/api/v1/users')).toEqual([200, 200])
})

it("Hono's tools still find the handler of an added route", () => {
  const api = wholeApp({ db: shared.db }).get('/v1/added', function added(c) {
    return c.text('added')
  })
  expect(inspectRoutes(api).at(-1)).toMatchObject({ name: 'added', isMiddleware: false })
})

it.each([{}, { 'idempotency-key': 'k' }])(
  'a body that a host has unpacked is only read up to the limit, whatever its Content-Length (%j)',
  async (more) => {
    let megabytes = 0
    const body = new ReadableStream({
      pull: (into) => (++megabytes > 50 ? into.close() : into.enqueue(new Uint8Array(2 ** 20))),
    })
    const init = { method: 'POST', headers: { ...headers, ...more, 'content-length': '10' }, body }
    const api = wholeApp({ db: shared.db })
    const answer = await api.request('/v1/keys', { ...init, duplex: 'half' } as RequestInit)
    expect(answer.status).toBe(413)
    expect(megabytes).toBeLessThan(10)
  },
)

it("on Hono's Node server, a body of known length is read without a stream", async () => {
  const api = wholeApp({ db: shared.db })
  const noStream = (request: Request): Request =>
    Object.defineProperty(request, 'body', { get: () => expect.unreachable() })
  const { port } = await new Promise<AddressInfo>((resolve) => {
    const options = { hostname: '127.0.0.1', port: 0, overrideGlobalObjects: false }
    const server = serve({ ...options, fetch: (request) => api.fetch(noStream(request)) }, resolve) as Server
    onTestFinished(() => server.close().closeAllConnections())
  })
  expect((await fetch(`http://127.0.0.1:${port}/v1/streams/s/events`, publish)).status).toBe(201)
})
