import pg from 'pg'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { listHorizonHolders } from '../../../src/events/streams/horizon-holders.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'

const role = `stranger_${process.pid}`

let database: TestDatabase
let db: Db
let stranger: pg.Client
beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
  await db.drizzle.execute(`create role ${role} login password 'stranger'`)
  const url = new URL(database.url)
  url.username = role
  url.password = 'stranger'
  stranger = new pg.Client(url.href)
  await stranger.connect()
})
afterAll(async () => {
  await stranger.end()
  await db.drizzle.execute(`drop role ${role}`)
  await db.close()
  await database.drop()
})

const publish = async (stream: string): Promise<number> =>
  (await publishEvents(db, stream, [{ type: 'made', dataText: '1' }])).offsets[0]!

const lockKeyOf = async (stream: string): Promise<number> => {
  const session = new pg.Client(database.url)
  await session.connect()
  const { rows } = await session.query<{ key: number }>(
    'select "millrace"."stream_lock_key"(id) as key from "millrace"."streams" where name = $1',
    [stream],
  )
  await session.end()
  return rows[0]!.key
}

/** In a database made from the same template, whose tables have the same numbers, by a prepared transaction, which has no backend. */
async function whileOthersPublishElsewhere(work: () => Promise<void>): Promise<void> {
  const copy = await createMigratedDatabase()
  const session = new pg.Client(copy.url)
  await session.connect()
  await session.query('begin')
  await session.query(`select "millrace"."append"('read', '{t}', '{null}', '{1}', '{null}', null, null)`)
  await session.query(`prepare transaction 'elsewhere_${process.pid}'`)
  try {
    await work()
  } finally {
    await session.query(`rollback prepared 'elsewhere_${process.pid}'`)
    await session.end()
    await copy.drop()
  }
}

it("S1 S2: a login without rights on the tables cannot hold a stream's readers back, and is named", async () => {
  const first = await publish('read')
  await stranger.query('select pg_catalog.pg_advisory_lock_shared($1, 0)', [await lockKeyOf('read')])
  const second = await publish('read')
  const { events } = await readEvents(db, 'read')
  expect(events.map(({ offset }) => offset)).toEqual([first, second])
  const named = [{ stream: 'read', user: role, ignored: true }]
  expect(await listHorizonHolders(db)).toMatchObject(named)
  await whileOthersPublishElsewhere(async () => expect(await listHorizonHolders(db)).toMatchObject(named))
  await stranger.query('select pg_catalog.pg_advisory_unlock_all()')
})

it('S2: nor can it hold publishers up', async () => {
  const last = await publish('published')
  const key = await lockKeyOf('published')
  await stranger.query('select pg_catalog.pg_advisory_lock($1, n) from generate_series($2::integer, $3) n', [
    key,
    last,
    last + 5,
  ])
  expect(await publish('published')).toBeGreaterThan(last + 5)
  await stranger.query('select pg_catalog.pg_advisory_unlock_all()')
})

it.each([
  ['that it holds the lock already', (key: number) => `,${key},`],
  ['a lock that it lacks', (key: number) => `,${key}=1,`],
  ['a lock above all offsets', (key: number) => `,${key}=999999999999,`],
  ['a lock that would read as one above them', (key: number) => `,${key}=-2147483000,`],
])('S1: a publisher that pretends %s hides nothing from readers', async (_what, pretence) => {
  for (const call of [
    `("millrace"."append"('hidden', '{a}', '{null}', '{2}', '{null}', null, null)).o_offsets[1]`,
    `"millrace"."publish_event"('hidden', 'a', '2')`,
  ]) {
    const first = await publish('hidden')
    const publisher = new pg.Client(database.url)
    await publisher.connect()
    await publisher.query(`select "millrace"."continue_offsets"(false)`)
    await publisher.query('begin')
    await publisher.query("select set_config('millrace.held', $1, true)", [
      pretence(await lockKeyOf('hidden')),
    ])
    const { rows } = await publisher.query<{ offset: string }>(`select ${call} as offset`)
    const later = await publish('hidden')
    const before = await readEvents(db, 'hidden', { after: first })
    expect(before).toMatchObject({ events: [], held: true })
    await publisher.query('commit')
    await publisher.end()
    const { events } = await readEvents(db, 'hidden', { after: before.next })
    expect(events.map(({ offset }) => offset)).toEqual([Number(rows[0]!.offset), later])
  }
})
