import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createSystemPorts, silentLog } from '../../src/base/ports/system-ports.ts'
import { createClient, type Client } from '../../src/client/client.ts'
import { createMillrace } from '../../src/millrace.ts'
import { startApiServer, type ApiServer } from '../support/api-server.ts'
import { envOf, run } from './support/run.ts'

let server: ApiServer
let client: Client
let store: ReturnType<typeof createMillrace>

beforeAll(async () => {
  server = await startApiServer()
  client = createClient({ url: server.url, key: server.rootKey })
  store = createMillrace({ db: server.db, ports: createSystemPorts(silentLog) })
})
afterAll(() => server.close())

const cli = (line: string) => run(line.split(' '), { env: envOf(server) })
const create = async (stream: string, more = {}) =>
  (await client.webhooks.create({ stream, url: server.url, ...more })).id

it('--skip-waiting says how many of its own events a webhook has skipped, or that it has skipped none', async () => {
  const id = await create('skipped', { tenant: 'acme', paused: true })
  const publish = () =>
    client
      .stream('skipped')
      .publishMany(['acme', 'other', 'acme'].map((tenant) => ({ type: 'a', tenant, data: 1 })))
  await publish()
  expect((await cli(`webhooks resume ${id} --skip-waiting`)).out).toContain('has skipped 2 events')
  await publish()
  const { out, err } = await cli(`webhooks resume ${id} --skip-waiting`)
  expect(out + err).toContain('with 2 events waiting\nNothing was skipped')
})

it('the library and the HTTP API refuse the same values', async () => {
  const id = await create('refused', { paused: true })
  for (const { webhooks } of [store, client])
    for (const [call, code] of [
      [() => webhooks.resume(id, { skipWaiting: 'false' }), 'INVALID_INPUT'],
      [() => webhooks.resume('wh_none', { skipWaiting: true }), 'NOT_FOUND'],
      [() => webhooks.retry(id, 1.5), 'INVALID_INPUT'],
      [() => webhooks.giveUp(id, 1.5), 'INVALID_INPUT'],
    ])
      await expect(call(), String(call)).rejects.toMatchObject({ code })
})

it('the library refuses what the HTTP API or the command line refuses', async () => {
  const id = await create('warned')
  await expect(store.webhooks.resume(id, { skipRetries: true })).rejects.toThrow('skipRetries is not')
  await expect(store.webhooks.seek(id, { offset: 0, time: new Date() })).rejects.toThrow('time cannot')
  await expect(store.webhooks.redrive(id, { ids: [1] })).rejects.toThrow('ids is not')
  await expect(store.webhooks.rotateSecret(id, { overlap: 0 })).rejects.toThrow('`overlapMs`')
})

it('pausing an unknown queue warns, and the list shows the pause', async () => {
  expect((await cli('queues pause mials')).err).toContain('There was no queue or job "mials"')
  expect((await cli('queues list')).out).toContain('mials (paused)')
  expect((await cli('queues resume mials')).err).toBe('')
  expect((await store.queue('malis').configure({ paused: true })).warning).toContain('Check the name')
})

it("a stream's readers say what has stopped them", async () => {
  const ids = [
    await create('read'),
    await create('read', { paused: true }),
    await create('read', { tenant: 'late' }),
  ]
  await client.tenants.suspend('late')
  const { consumers } = await client.stream('read').info()
  expect(ids.map((id) => consumers.find(({ name }) => name === id).stopped)).toEqual([
    undefined,
    'paused',
    'suspended',
  ])
})

it("names the user of a change, and revokes a tenant's links", async () => {
  const { id } = await client.webhooks.create({
    stream: 'named',
    tenant: 'acme',
    url: 'https://example.com/',
  })
  const changes = [`webhooks update ${id} --description new`, `webhooks resume ${id}`, 'tenants suspend acme']
  for (const change of [`webhooks pause ${id}`, ...changes]) await cli(`${change} --user Kim`)
  expect((await cli(`webhooks history ${id}`)).out.match(/Kim, with the key root/g)).toHaveLength(4)

  const { token } = await client.createToken({ stream: 'named', tenant: 'acme' })
  expect((await cli('tenants revoke-links acme')).out).toBe('✓ revoked the links and tokens of acme\n')
  const response = await fetch(`${server.url}/v1/streams/named/events`, {
    headers: { authorization: `Bearer ${token}` },
  })
  expect(response.status).toBe(401)
})

it('says that a tenant is being erased, and that a changed schedule stays paused', async () => {
  await client.tenants.put('gone', {})
  await server.db.drizzle.execute(sql`update millrace.tenants set erasing_since = now() where name = 'gone'`)
  expect((await cli('tenants list')).out).toMatch(/gone .*being erased/)
  const put = 'schedules put pulse 1 --queue q --every-ms 60000'
  await cli(put)
  await cli('schedules pause pulse')
  expect((await cli(put)).out).toContain('still paused')
})
