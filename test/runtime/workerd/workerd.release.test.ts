import { setTimeout as delay } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { checksumTables, wrongChecksums } from '../../system/chaos/consumers/checksums.ts'
import { httpSuite } from '../../server/http/suite/http-suite.ts'
import { startGateway } from '../../support/gateway.ts'
import { extent } from '../../support/extent.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { startWorkerd } from './support/workerd.ts'
import { withKey } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'

httpSuite('the HTTP API in workerd over neon-http', async () => {
  const database = await createMigratedDatabase()
  const gateway = await startGateway(database.url)
  const db = createNodePostgresDb({ url: database.url })
  const worker = await startWorkerd({
    entry: 'workers/edge.ts',
    bindings: {
      DATABASE_URL: database.url,
      MILLRACE_NEON_GATEWAY: `${gateway.host}:${gateway.port}`,
      MILLRACE_ROOT_KEY: rootKey,
      ...withKey,
    },
    // what is published wakes a queue that nobody consumes: a drain would deliver between the steps of a test
    options: { queueProducers: { MILLRACE_QUEUE: 'wakes' } },
  })
  return {
    fetch: worker.fetch,
    db,
    rootKey,
    async close() {
      await worker.close()
      await gateway.close()
      await db.close()
      await database.drop()
    },
  }
})

async function startOnNeon() {
  const database = await createMigratedDatabase()
  const gateway = await startGateway(database.url)
  const db = createNodePostgresDb({ url: database.url })
  const worker = await startWorkerd({
    entry: 'test/runtime/workerd/support/neon-worker.ts',
    bindings: { DATABASE_URL: database.url, MILLRACE_NEON_GATEWAY: `${gateway.host}:${gateway.port}` },
  })
  onTestFinished(async () => {
    await worker.close()
    await gateway.close()
    await db.close()
    await database.drop()
  })
  const ask = async (statement: string): Promise<unknown[]> =>
    ((await db.drizzle.execute(statement)) as { rows: object[] }).rows.flatMap(Object.values)
  return { worker, db, ask }
}

it('Q3 N5 R2: on Neon, requests publish in db.batch, and their jobs commit transaction steps once', async () => {
  const { worker, ask } = await startOnNeon()
  await ask('create schema shop')
  await ask('create table shop.ledger (order_id integer, line text)')

  // the second invocation would hang on a socket of the first
  for (const order of [1, 2]) {
    const request = new Request('http://shop.test/', {
      method: 'POST',
      body: `${order}`,
      headers: { 'cf-ray': '1' },
    })
    expect((await worker.fetch(request)).status).toBe(200)
    await expect
      .poll(() => ask(`select line from shop.ledger where order_id = ${order} order by 1`))
      .toEqual(['ours', 'own', 'placed'])
  }
  await expect.poll(() => ask('select state from millrace.runs')).toEqual(['succeeded', 'succeeded'])

  // `waitUntil` starts a call, and one that is dropped never runs
  await worker.fetch(new Request('http://shop.test/careless', { headers: { 'cf-ray': '1' } }))
  await expect.poll(() => ask('select order_id from shop.ledger where order_id > 2')).toEqual([4, 4])
})

it('C1 C4 C5: on Neon, a checksum that depends on order is exact through rollbacks, ended sessions, lost leases and rebuilds', async () => {
  const { worker, db, ask } = await startOnNeon()
  await db.drizzle.execute(`${checksumTables}; create sequence public.batches`)
  async function post(path: string, value = 0): Promise<number> {
    const init = { method: 'POST', body: `${value}`, headers: { 'cf-ray': '1' } }
    const response = await worker.fetch(new Request(`http://shop.test${path}`, init))
    expect(response.status).toBe(200)
    return (await response.json()) as number
  }
  const loseLease = async (): Promise<void> => {
    await ask(`update millrace.messages set due_at = now() where state = 'leased'`)
    await worker.cron()
  }
  await post('/count')
  const rounds = extent(4, 30)
  for (let round = 0; round < rounds; round++) {
    const writes = ['/count', '/roll-back', '/count', '/count', '/roll-back', '/count'].map((path, place) =>
      post(path, 10 * round + place),
    )
    const rebuilt = round % 2 === 1 ? post('/rebuild') : 0
    const [offsets] = await Promise.all([Promise.all(writes), rebuilt, Promise.race(writes).then(loseLease)])
    const reached = post('/reached', Math.max(...offsets))
    // without a queue, only the cron takes up what an invocation had no time or requests for
    while ((await Promise.race([reached, delay(200)])) === undefined) await worker.cron()
    const last = await reached
    expect(await ask(wrongChecksums)).toEqual([])
    expect(await ask('select through::integer from public.checksums order by id desc limit 1')).toEqual([
      last,
    ])
  }
  expect(
    await ask(`select (select count(*)::integer from public.checksums) as rows, last_value > 5 as has_ended,
      (select count(*)::integer from millrace.events where type = 'counted') as events from public.batches`),
  ).toEqual([1 + rounds / 2, true, 1 + 4 * rounds])
}, 600_000)
