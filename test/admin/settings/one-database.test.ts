// What could choose one of several databases is refused, so that nothing runs on another one than was meant.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { unknownSettings } from '../../../src/admin/settings/unknown-settings.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createClient } from '../../../src/client/client.ts'
import { createMillrace } from '../../../src/millrace.ts'
import { ringDoorbell } from '../../../src/runtime/doorbell/ring-doorbell.ts'
import { createEdge } from '../../../src/runtime/edge/node-edge.ts'
import { appWith, rootKey } from '../../app/support/apps.ts'
import { run } from '../../cli/support/run.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { folderWith } from '../../support/folder-with.ts'

let server: ApiServer
let list: string
beforeAll(async () => {
  server = await startApiServer()
  list = `home=${server.databaseUrl}?hush, eu=${server.databaseUrl}?hush`
})
afterAll(() => server.close())

const ports = createSystemPorts(silentLog)
const refusal =
  /MILLRACE_DATABASES is no longer .*all tenants home .*0\.9\.0.*DATABASE_URL.* new API keys and the same MILLRACE_ENCRYPTION_KEY/

describe('MILLRACE_DATABASES', () => {
  async function expectRefusal(use: () => unknown): Promise<void> {
    const error = await Promise.resolve()
      .then(use)
      .catch((thrown: unknown) => thrown)
    expect(error).toMatchObject({ code: 'INVALID_SETTING', message: expect.stringMatching(refusal) })
    expect(inspect(error, { depth: null })).not.toContain('hush')
  }

  it('is refused with the upgrade step, and without its addresses', async () => {
    for (const MILLRACE_DATABASES of [list, 'hush.txt', [list]])
      for (const DATABASE_URL of [undefined, server.databaseUrl])
        await expectRefusal(() => readSettings({ MILLRACE_DATABASES, DATABASE_URL }))
    expect(unknownSettings({ MILLRACE_DATABASES: list })).toEqual([])
  })

  it.each(['', ' ', '""'])('counts as absent if it is %j', (MILLRACE_DATABASES) => {
    const { databaseUrl } = readSettings({ MILLRACE_DATABASES, DATABASE_URL: server.databaseUrl })
    expect(databaseUrl).toBe(server.databaseUrl)
  })

  it.each([
    'init',
    'dev --port 0',
    'dev --database-only',
    'serve --port 0 --host 127.0.0.1',
    'forward',
    'migrate',
    'migrate --deploy',
    'doctor',
    'tenants list',
  ])('stops `%s`, wherever it is set', async (command) => {
    const line = `MILLRACE_DATABASES="${list}"`
    for (const [file, real] of [
      ['', { MILLRACE_DATABASES: list }],
      [line, {}],
      [line, { DATABASE_URL: server.databaseUrl }],
      [`$env:${line}`, {}],
    ] as const) {
      const cwd = folderWith({ '.env': file })
      const env = { ...real, MILLRACE_DATA_DIR: join(cwd, 'data'), MILLRACE_URL: server.url }
      const { code, out, err } = await run(command.split(' '), { cwd, env })
      expect({ code, out, err }).toEqual({ code: 1, out: '', err: expect.stringMatching(refusal) })
      expect(err).not.toContain('hush')
      expect(existsSync(env.MILLRACE_DATA_DIR)).toBe(false)
    }
  })

  it('stops an app, and the requests and drains of an edge', async () => {
    const env = { MILLRACE_DATABASES: list, DATABASE_URL: server.databaseUrl, MILLRACE_ROOT_KEY: rootKey }
    await expectRefusal(() => appWith(env).stream('orders').publish({ type: 'placed', data: 1 }))
    const edge = createEdge(ports)
    await expectRefusal(() => edge.fetch(new Request(`${server.url}/healthz`), env, { waitUntil() {} }))
    await expectRefusal(() => edge.drainAll(env, 1_000))
    await expectRefusal(() => edge.drainWakes(env, [{ all: true }], 1_000))
  })
})

describe('the name of a database', () => {
  async function send(method: string, path: string, body?: object): Promise<Response> {
    const headers = { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json' }
    return fetch(`${server.url}${path}`, { method, headers, body: body && JSON.stringify(body) })
  }

  it.each([
    ['GET', '/v1/tenants?database=eu', undefined],
    ['PUT', '/v1/tenants/acme?database=eu', {}],
    ['PUT', '/v1/tenants/acme', { database: 'eu' }],
    ['POST', '/v1/streams/orders/events?database=eu', { type: 'placed', data: 1 }],
    ['POST', '/v1/streams/orders/events', { type: 'placed', data: 1, database: 'eu' }],
    ['POST', '/v1/webhooks', { stream: 'orders', url: `https://example.com/`, paused: true, database: 'eu' }],
  ])('is refused in %s %s %j', async (method, path, body) => {
    const response = await send(method, path, body)
    expect(await response.json()).toMatchObject({ status: 400, detail: expect.stringContaining('database') })
    expect(await (await send('GET', '/v1/tenants')).json()).toMatchObject({ tenants: [] })
    expect((await send('GET', '/v1/streams/orders')).status).toBe(404)
  })

  it('is refused by the client and the command line', async () => {
    const options = { url: server.url, key: server.rootKey }
    expect(() => createClient({ ...options, database: 'eu' } as never)).toThrow('its own installation')
    await createClient({ ...options, database: undefined } as never).tenants.list()
    const env = { MILLRACE_URL: server.url, MILLRACE_KEY: server.rootKey }
    expect((await run(['tenants', 'list', '--database', 'eu'], { env })).code).toBe(2)
    expect((await run(['tenants', 'list'], { env })).code).toBe(0)
  })

  it('is refused by a doorbell, which accepts other parameters', async () => {
    const env = { DATABASE_URL: server.databaseUrl, MILLRACE_ROOT_KEY: rootKey }
    const edge = createEdge(ports, { openDb: () => server.db })
    const drains: Promise<unknown>[] = []
    const fetch: typeof globalThis.fetch = (...request) =>
      edge.fetch(new Request(...request), env, { waitUntil: (drain) => drains.push(drain) })
    for (const [query, status] of [
      ['database=eu', 400],
      ['bypass=1', 202],
    ] as const) {
      const url = `${server.url}/doorbell?${query}`
      const ring = { streamIds: 'all' } as const
      expect(await ringDoorbell({ url, secret: rootKey, ports: { ...ports, fetch }, ring })).toMatchObject({
        status,
      })
    }
    await Promise.all(drains)
  })
})

it("refuses to erase only a tenant's old copy, instead of erasing the whole tenant", async () => {
  const { tenants, keys } = createMillrace({ db: server.db })
  await keys.create({ name: 'n', scopes: ['read'], tenant: 'moved', streams: ['orders'] })
  await expect(tenants.erase('moved', { left: true } as never)).rejects.toMatchObject({
    code: 'INVALID_INPUT',
    details: { field: 'left' },
  })
  expect(await tenants.get('moved')).toMatchObject({ keys: 1, erasingSince: null })
  expect(await tenants.erase('moved')).toMatchObject({ done: true })
})
