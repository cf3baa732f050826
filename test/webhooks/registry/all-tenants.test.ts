import { afterAll, beforeAll, expect, it } from 'vitest'
import { unconfirmedWebhooks } from '../../../src/admin/findings/tenant-findings.ts'
import { createClient, type Client } from '../../../src/client/client.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { reviewWebhooksForAll } from '../../../src/postgres/db/migrate/review/webhooks-for-all.ts'
import { envOf, run } from '../../cli/support/run.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'

let server: ApiServer
let store: Millrace
let client: Client
const url = 'http://127.0.0.1:9/hooks'
const paused = true
const refusal = (field: string): object => ({ code: 'INVALID_INPUT', details: { field } })

beforeAll(async () => {
  server = await startApiServer()
  store = createMillrace({ db: server.db, webhooks: { targets: { allowInsecure: true } } })
  client = createClient({ url: server.url, key: server.rootKey })
  await store.stream('orders').publish({ type: 'placed', tenant: 'acme', data: 1 })
  await store.webhooks.create({ stream: 'unused', tenant: 'acme', url, paused })
})
afterAll(() => server.close())

it.each(['library', 'client'])(
  'H8: a stream with tenants needs a tenant or `allTenants`: %s',
  async (kind) => {
    const { webhooks } = kind === 'client' ? client : store
    for (const stream of ['orders', 'unused']) {
      const input = { stream, url, paused }
      const before = await webhooks.list({ stream })
      for (const more of [{}, { allTenants: false }, { allTenants: true, tenant: 'acme' }])
        await expect(webhooks.create({ ...input, ...more })).rejects.toMatchObject(refusal('allTenants'))
      expect(await webhooks.list({ stream })).toEqual(before)
      expect(await webhooks.create({ ...input, allTenants: true })).toMatchObject({
        tenant: null,
        allTenants: true,
      })
    }
  },
)

it("other streams, and Millrace's own, need no word", async () => {
  await store.webhooks.create({ stream: 'millrace.webhooks', tenant: 'acme', url, paused })
  await store.stream('plain').publish({ type: 'placed', data: 1 })
  for (const stream of ['plain', 'new', 'millrace.webhooks'])
    expect(await client.webhooks.create({ stream, url, paused })).toMatchObject({
      tenant: null,
      allTenants: false,
    })
})

it('over HTTP, a null tenant is refused, also on a stream without tenants', async () => {
  const response = await fetch(`${server.url}/v1/webhooks`, {
    method: 'POST',
    headers: { authorization: `Bearer ${server.rootKey}`, 'content-type': 'application/json' },
    body: JSON.stringify({ stream: 'plain', url, tenant: null }),
  })
  expect(await response.json()).toMatchObject({ code: 'INVALID_INPUT' })
})

it('a repeated request gets its first answer, although the stream has got tenants since', async () => {
  const create = () => client.webhooks.create({ stream: 'repeated', url, paused }, { idempotencyKey: 'once' })
  const { id } = await create()
  await store.stream('repeated').publish({ type: 'placed', tenant: 'acme', data: 1 })
  expect(await create()).toMatchObject({ id })
  await client.webhooks.delete(id)
})

it("H8: no update takes a webhook's tenant away, or pretends to limit one for all", async () => {
  const { id } = await store.webhooks.create({ stream: 'orders', tenant: 'acme', url, paused })
  const forAll = await store.webhooks.create({ stream: 'orders', allTenants: true, url, paused })
  for (const { webhooks } of [store, client]) {
    await expect(webhooks.update(id, { allTenants: true })).rejects.toMatchObject(refusal('allTenants'))
    await expect(webhooks.update(id, { tenant: null } as never)).rejects.toMatchObject(refusal('tenant'))
    await expect(webhooks.update(forAll.id, { allTenants: false as never })).rejects.toMatchObject(
      refusal('allTenants'),
    )
  }
  expect(await store.webhooks.get(id)).toMatchObject({ tenant: 'acme', allTenants: false })
})

it('H8: doctor lists a webhook whose stream has got tenants, until somebody confirms it', async () => {
  const { id } = await store.webhooks.create({ stream: 'grown', url, paused })
  expect(await unconfirmedWebhooks(server.db)).toEqual([])
  await store.stream('grown').publish({ type: 'placed', tenant: 'globex', data: 1 })
  expect(await unconfirmedWebhooks(server.db)).toMatchObject([
    { level: 'warn', text: expect.stringContaining(`: ${id} on grown. `) },
  ])
  expect(await run(['webhooks', 'update', id, '--all-tenants'], { env: envOf(server) })).toMatchObject({
    code: 0,
  })
  expect(await unconfirmedWebhooks(server.db)).toEqual([])
})

it('the review of an upgrade names the webhooks without a tenant on streams that have tenants', async () => {
  await store.webhooks.create({ stream: 'plain', url, paused })
  for (const stream of ['orders', 'unused'])
    await store.webhooks.create({ stream, allTenants: true, url, paused })
  const query = async (text: string) => (await server.db.drizzle.execute(text)).rows
  const lines = await reviewWebhooksForAll({ connection: { query } as never, schema: 'millrace' })
  const streams = lines.map((line) => /on the stream (\S+)/.exec(line)![1])
  expect([...new Set(streams)].filter((name) => name !== 'grown')).toEqual(['orders', 'unused'])
})

it('the command line takes --all-tenants', async () => {
  const create = (...more: string[]) =>
    run(['webhooks', 'create', 'orders', url, '--paused', ...more], { env: envOf(server) })
  expect(await create()).toMatchObject({ code: 1, err: expect.stringContaining('--all-tenants') })
  expect(await create('--all-tenants')).toMatchObject({
    code: 0,
    out: expect.stringContaining('for all tenants'),
  })
})
