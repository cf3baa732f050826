import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express, { type RequestHandler } from 'express'
import { expect, it, onTestFinished, vi } from 'vitest'
import { expressHandler } from '../../src/app/adapters/node-express.ts'
import { runtimeOf } from '../../src/app/runtime.ts'
import { appSettings } from '../support/main-job.ts'
import { hostedApp, useSettings, withKey } from './support/host.ts'

useSettings()

async function serve(parsers: RequestHandler[], mountedAt = '/') {
  const app = hostedApp({ basePath: '/admin/jobs' })
  const server = express()
    .use(mountedAt, ...parsers, expressHandler(app))
    .use((_request, response) => void response.send('mine'))
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const call = (path: string, body?: string, method = body === undefined ? 'GET' : 'POST') =>
    fetch(`${origin}/admin/jobs${path}`, { method, headers: { ...withKey, origin }, body })
  return { app, call }
}

const keepingBytes = express.json({
  verify: (request, _response, rawBody) => Object.assign(request, { rawBody }),
})

it.each([
  ['alone', [], '/'],
  ['parsed', [express.json()], '/'],
  ['mounted', [express.json()], '/admin'],
])('the API works in Express, and other paths stay the app’s: %s', async (stream, parsers, mountedAt) => {
  const { call } = await serve(parsers, mountedAt)
  expect((await call(`/v1/streams/${stream}/events`, '{ "type": "made", "data": "Zoë" }')).status).toBe(201)
  expect(await (await call(`/v1/streams/${stream}/events?limit=1`)).json()).toMatchObject({
    events: [{ data: 'Zoë' }],
  })
  expect((await call('/v1/webhooks', '')).status).toBe(400)
  expect(await (await call('-of-mine')).text()).toBe('mine')
})

it.each([
  ['no parser', []],
  ['express.raw()', [express.raw({ type: '*/*' })]],
  ['a parser that keeps req.rawBody', [keepingBytes]],
])('an inbound webhook keeps its exact bytes behind %s', async (_name, parsers) => {
  const { app, call } = await serve(parsers)
  vi.spyOn(runtimeOf(app), 'fetch').mockImplementation(async (request) => new Response(await request.text()))
  expect(await (await call('/in/stripe', '{ "total": 1.0 }')).text()).toBe('{ "total": 1.0 }')
})

it.each([
  ['/in/stripe', '{}'],
  ['/v1/streams/orders/events', '{"type":"made","data":9007199254740993}'],
])('%s says what to do if express.json() has lost what matters of %s', async (path, body) => {
  const response = await (await serve([express.json()])).call(path, body)
  expect(response.status).toBe(500)
  expect((await response.json()).detail).toContain('before express.json()')
})

it('the console’s login needs a key, and its cookie stays below the base path', async () => {
  const { call } = await serve([express.json()])
  expect((await call('/v1/session', '{"key":"wrong"}')).status).toBe(401)
  const login = await call('/v1/session', JSON.stringify({ key: appSettings.MILLRACE_ROOT_KEY }))
  expect(login.headers.get('set-cookie')).toContain('Path=/admin/jobs; HttpOnly; SameSite=Strict')
  const logout = await call('/v1/session', undefined, 'DELETE')
  expect(logout.headers.get('set-cookie')).toContain('Max-Age=0; Path=/admin/jobs')
})

it('without a root key, nobody gets in', async () => {
  vi.stubEnv('MILLRACE_ROOT_KEY', '')
  const response = await (await serve([])).call('/v1/session', '{"key":""}')
  expect(await response.json()).toMatchObject({ status: 500, code: 'INVALID_SETTING' })
})
