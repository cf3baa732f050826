import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { assertNoTenants, streamHasTenants } from '../../../src/events/streams/has-tenants.ts'
import { createMillrace, type Millrace } from '../../../src/millrace.ts'
import { startApiServer, type ApiServer } from '../../support/api-server.ts'
import { readsOf } from '../../support/reads-of.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'

let server: ApiServer
let store: Millrace

beforeAll(async () => {
  server = await startApiServer()
  store = createMillrace({ db: server.db })
})
afterAll(() => server.close())

const refusal = { code: 'INVALID_INPUT', details: { field: 'allTenants' } }
const event = { type: 'placed', data: 1 }

it('finds the event of a tenant, however many others have followed, and only in its own stream', async () => {
  await store.stream('before').publish({ ...event, tenant: 'globex' })
  await store.stream('plain').publish(event)
  await store.stream('orders').publish({ ...event, tenant: 'globex' })
  await store
    .stream('after')
    .publishMany(['acme', 'globex', 'initech'].map((tenant) => ({ ...event, tenant })))
  for (const more of [1, 1000]) {
    for (const name of ['plain', 'orders'])
      await store.stream(name).publishMany(Array.from({ length: more }, () => event))
    await expect(assertNoTenants(server.db, 'orders')).rejects.toMatchObject(refusal)
    await assertNoTenants(server.db, 'plain')
  }
  await assertNoTenants(server.db, 'unknown')
})

it('reads only new events once it has searched a stream, and misses none that commits late', async () => {
  const { db } = server
  await store.stream('prices').publish(event)
  await db.drizzle.transaction(async (tx) => {
    await store.stream('prices').publish({ ...event, tenant: 'acme' }, { tx })
    for (const name of ['prices', 'rates']) {
      await store.stream(name).publish(event, { tx: false })
      for (const _ of [1, 2, 3]) await assertNoTenants(db, name)
    }
  })
  await expect(assertNoTenants(db, 'prices')).rejects.toMatchObject(refusal)
  // no call changes an event's tenant, so only another search would notice
  await db.drizzle.execute(
    `update millrace.events set tenant = 'acme' where stream_id = millrace.ensure_stream('rates')`,
  )
  await assertNoTenants(db, 'rates')
})

it('reads only the newest events of a long stream, also without statistics', async () => {
  const { db } = server
  await db.drizzle.execute(`insert into millrace.events (stream_id, "offset", type, data, published_at)
    select id, n, 'placed', '1', now() from generate_series(1, 20000) n, millrace.ensure_stream('long') id`)
  const plan = await runQuery(db, sql`explain (analyze, costs off) select ${streamHasTenants(db, 'long')}`)
  const counts = Array.from(JSON.stringify(plan).matchAll(/rows=(\d+)/g), ([, rows]) => Number(rows))
  expect(Math.max(...counts)).toBe(1000)
})

it('passes each tenant of another stream with one look-up, however many events it has', async () => {
  const { db } = server
  await db.drizzle
    .execute(`insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
    select id, n, 'customer-' || n % 1000, 'placed', '1', now() from generate_series(1, 5000) n, millrace.ensure_stream('shop') id`)
  await store.stream('later').publishMany(Array.from({ length: 1000 }, () => event))
  const { buffers } = await readsOf(db, (inside) => assertNoTenants(inside, 'later'))
  // a look-up takes two pages of the index, and one of the table
  expect(buffers).toBeLessThan(3_500)
})
