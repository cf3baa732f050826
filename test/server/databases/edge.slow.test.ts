import { afterEach, beforeEach, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Edge } from '../../../src/runtime/edge/create-edge.ts'
import { createEdge } from '../../../src/runtime/edge/node-edge.ts'
import { createSystemPorts, systemClock } from '../../../src/base/ports/system-ports.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { orAllTenants } from '../../support/or-all-tenants.ts'
import { createInstallation, type Installation } from './support/installation.ts'
import { sealer, withKey } from '../../support/encryption.ts'

let installation: Installation
let receiver: Receiver
let minute: number
let edge: Edge
let env: Record<string, unknown>
let after: Promise<unknown>[]

beforeEach(async () => {
  installation = await createInstallation(['home', 'eu', 'us'])
  receiver = await startReceiver()
  minute = 0
  const clock = { ...systemClock, date: () => new Date(Date.UTC(2026, 0, 1, 0, minute)) }
  edge = createEdge(
    { ...createSystemPorts(), clock },
    { openDb: ({ url }) => createNodePostgresDb({ url, maxConnections: 2 }) },
  )
  env = {
    MILLRACE_DATABASES: Array.from(installation.urls, ([name, url]) => `${name}=${url}`).join(','),
    MILLRACE_ROOT_KEY: installation.rootKey,
    ...withKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  }
  after = []
})
afterEach(async () => {
  await receiver.close()
  await installation.close()
})

async function call(method: string, path: string, body?: object): Promise<unknown> {
  const headers = { authorization: `Bearer ${installation.rootKey}`, 'content-type': 'application/json' }
  const request = new Request(`http://millrace.test${path}`, {
    ...{ method, headers },
    ...(body && { body: JSON.stringify(body) }),
  })
  const answer = await edge.fetch(request, env, { waitUntil: (work) => void after.push(work) })
  expect(answer.ok).toBe(true)
  await Promise.all(after.splice(0))
  return answer.json()
}
const hook = (path: string, tenant?: string) =>
  call('POST', '/v1/webhooks', orAllTenants({ stream: 's', url: receiver.url + path, tenant }))
const publish = (tenant: string) => call('POST', '/v1/streams/s/events', { type: 'a', data: 1, tenant })
const came = (): string[] => receiver.requests.map(({ path }) => path).toSorted()

it('an edge app of several databases delivers from the one that was published to', async () => {
  await call('PUT', '/v1/tenants/acme?database=eu')
  await hook('/acme', 'acme')
  await publish('acme')
  expect(came()).toEqual(['/acme'])
})

it('looks after as many databases at a time as its requests allow, all of them in turns', async () => {
  for (const database of ['eu', 'us']) await call('PUT', `/v1/tenants/of-${database}?database=${database}`)
  const input = { stream: 's', url: `${receiver.url}/all` }
  await createWebhook(
    installation.databases.get('home')!,
    { ...input, allTenants: true },
    {
      sealer,
      policy: { allowInsecure: true },
    },
  )
  // it wasn't created through the app, so the other databases learn of it when it is their turn
  for (const database of ['eu', 'us']) await publish(`of-${database}`)
  expect(came()).toEqual([])
  for (minute = 0; minute < 2; minute++) await edge.drainAll(env, 10_000)
  expect(came()).toEqual(['/all', '/all'])
})

it('works on what a wake of its queue names', async () => {
  const sent: unknown[] = []
  env.MILLRACE_QUEUE = { send: async (body: unknown) => void sent.push(body) }
  await call('PUT', '/v1/tenants/acme?database=us')
  await hook('/acme', 'acme')
  sent.length = 0
  await publish('acme')
  expect(sent).toEqual([{ streamIds: [expect.any(Number)], database: 'us' }])
  await edge.drainWakes(env, sent.splice(0), 10_000)
  expect(came()).toEqual(['/acme'])
})

it('routes by tenant below a base path, too', async () => {
  edge = createEdge(createSystemPorts(), {
    basePath: '/millrace',
    openDb: ({ url }) => createNodePostgresDb({ url, maxConnections: 2 }),
  })
  await call('PUT', '/v1/tenants/acme?database=eu')
  await call('POST', '/millrace/v1/webhooks', { stream: 's', url: `${receiver.url}/acme`, tenant: 'acme' })
  await call('POST', '/millrace/v1/streams/s/events', { type: 'a', data: 1, tenant: 'acme' })
  expect(came()).toEqual(['/acme'])
  const problemFor = async (key: string): Promise<unknown> => {
    const request = new Request('http://millrace.test/millrace/v1/nothing', {
      headers: { authorization: `Bearer ${key}` },
    })
    return (await edge.fetch(request, env, { waitUntil: () => {} })).json()
  }
  expect(await problemFor('wrong')).toMatchObject({
    status: 401,
    type: expect.stringMatching(/^\/millrace\/errors\//),
  })
  expect(await problemFor(installation.rootKey)).toMatchObject({ type: '/millrace/errors/NOT_FOUND' })
})
