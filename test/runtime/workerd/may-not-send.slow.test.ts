import { sql } from 'drizzle-orm'
import { expect, it, onTestFinished } from 'vitest'
import { createMillrace } from '../../../src/millrace.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startReceiver } from '../../support/receiver.ts'
import { startWorkerd, withObjects, type WorkerSetup } from './support/workerd.ts'

const rootKey = 'a-root-key-for-these-tests'
const local = { MILLRACE_ALLOW_INSECURE_TARGETS: '1' }
const withoutFlag = { compatibilityFlags: ['nodejs_compat'] }
const patiently = { timeout: 60_000, interval: 100 }

/** A Worker, a customer's endpoint that is a webhook and a queue's target, and the doorbell of a forwarder. */
async function start(setup: WorkerSetup) {
  const [database, endpoint, doorbell] = await Promise.all([
    createMigratedDatabase(),
    startReceiver(),
    startReceiver(),
  ])
  doorbell.answer({ status: 202, body: '{"mode":"sleeping"}' })
  const db = createNodePostgresDb({ url: database.url })
  const encryptionKey = 'an-encryption-key-for-these-tests'
  const store = createMillrace({ db, webhooks: { encryptionKey, targets: { allowInsecure: true } } })
  const rows = async (statement: string) => (await db.drizzle.execute(sql.raw(statement))).rows
  await rows('create table public.copied (type text)')
  const webhook = await store.webhooks.create({ stream: 'orders', url: endpoint.url, from: 'start' })
  await store.queue('pushed').configure({ target: { url: endpoint.url } })
  await store.queue('pushed').send({ data: null })
  const bindings = {
    DATABASE_URL: database.url,
    MILLRACE_ROOT_KEY: rootKey,
    MILLRACE_ENCRYPTION_KEY: encryptionKey,
    MILLRACE_DOORBELL_URL: doorbell.url,
    MILLRACE_DOORBELL_SECRET: '5c0e8b1f7a3d9462be07c4f1a8',
    ...setup.bindings,
  }
  const workerd = await startWorkerd({ ...setup, name: 'shop', bindings })
  onTestFinished(async () => {
    await Promise.all([workerd.close(), store.close(), endpoint.close(), doorbell.close()])
    await database.drop()
  })
  const post = (path: string): Promise<Response> =>
    workerd.fetch(
      new Request(`http://worker${path}`, {
        method: 'POST',
        headers: { authorization: `Bearer ${rootKey}`, 'cf-ray': '1' },
      }),
    )
  async function expectNothingSent(basePath: string, refusal: string): Promise<void> {
    const test = await post(`${basePath}/v1/webhooks/${webhook.id}/test`)
    expect(await test.json()).toMatchObject({ code: 'CONFLICT' })
    expect(endpoint.requests).toEqual([])
    expect(
      await rows('select from millrace.deliveries union all select from millrace.webhook_leases'),
    ).toEqual([])
    expect(await store.queue('pushed').stats()).toMatchObject({ ready: 1 })
    expect(await rows('select distinct refusal from millrace.workers')).toEqual([{ refusal }])
    expect(doorbell.requests).not.toEqual([])
  }
  return { workerd, store, endpoint, rows, post, expectNothingSent }
}

it('H1: a Worker keeps the response to a request with an Idempotency-Key', async () => {
  const { workerd, store } = await start({ entry: 'workers/edge.ts', bindings: local })
  const { id } = (await store.webhooks.list()).webhooks[0]!
  const headers = {
    authorization: `Bearer ${rootKey}`,
    'content-type': 'application/json',
    'idempotency-key': 'a',
  }
  for (const replayed of [null, 'true']) {
    const response = await workerd.fetch(
      new Request(`http://worker/v1/webhooks/${id}/seek`, { method: 'POST', headers, body: '{"offset":0}' }),
    )
    expect([await response.json(), response.headers.get('idempotent-replayed')]).toEqual([
      { offset: 0, waiting: 0 },
      replayed,
    ])
  }
})

it.each([
  ["with the proxy's setting", 'proxy', { ...local, MILLRACE_EGRESS_PROXY: 'http://127.0.0.1:9' }, {}],
  ['without the flag for a public fetch', 'flag', {}, withoutFlag],
])(
  'W6: a Worker %s runs its jobs and consumers, and sends no webhook itself',
  async (_, refusal, bindings, options) => {
    const { workerd, rows, post, expectNothingSent } = await start({
      entry: 'test/runtime/workerd/support/leaving-worker.ts',
      bindings,
      options: { ...withObjects, ...options },
    })
    await workerd.cron()
    expect((await post('/')).status).toBe(200)
    await expect
      .poll(() => rows('select type from public.copied order by 1'), patiently)
      .toEqual([{ type: 'placed' }, { type: 'shipped' }])
    await workerd.cron()
    await expectNothingSent('/millrace', refusal)
  },
)

it('W6: where the clock stands still, as on Cloudflare, settings for local endpoints are no substitute for the flag', async () => {
  const entry = 'test/runtime/workerd/support/stopped-edge.ts'
  const { workerd, store, expectNothingSent } = await start({ entry, bindings: local, options: withoutFlag })
  await store.stream('orders').publish({ type: 'placed', data: null })
  await workerd.cron()
  await expectNothingSent('', 'flag')
})

it('a local Worker without the flag delivers to local endpoints, as with `wrangler dev`', async () => {
  const { workerd, store, endpoint } = await start({
    entry: 'workers/edge.ts',
    bindings: local,
    options: withoutFlag,
  })
  await store.stream('orders').publish({ type: 'placed', data: null })
  await workerd.cron()
  expect(endpoint.requests).toHaveLength(2)
})
