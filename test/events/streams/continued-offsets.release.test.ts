import { sql } from 'drizzle-orm'
import { beforeEach, describe, expect, it } from 'vitest'
import { adoptEnvironment } from '../../../src/postgres/db/adopt-environment.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { getOffset, saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { continueOffsets, listAhead } from '../../../src/events/streams/continue-offsets.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import { streamInfo } from '../../../src/events/streams/stream-info.ts'
import { createWebhook } from '../../../src/webhooks/registry/create-webhook.ts'
import { getWebhook } from '../../../src/webhooks/registry/get-webhook.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { sealer } from '../../support/encryption.ts'

const reader = { stream: 'orders', consumer: 'reader' }

let database: TestDatabase
let db: Db
let saved: number
let webhook: string
const event = { type: 'made', dataText: '1' }
const publish = async (count = 1): Promise<number[]> =>
  (
    await publishEvents(
      db,
      'orders',
      Array.from({ length: count }, () => event),
    )
  ).offsets

/** The state that a failover leaves which has lost the last ten events, while somebody saved how far it had read. */
beforeEach(async () => {
  database = await createTestDatabase()
  db = createNodePostgresDb({ url: database.url })
  await migrate(db, { files: await readMigrationFiles() })
  const url = 'http://127.0.0.1:9/'
  webhook = (await createWebhook(db, { stream: 'orders', url }, { sealer, policy: { allowInsecure: true } }))
    .id
  saved = (await publish(20)).at(-1)!
  await saveOffset(db, reader, saved)
  await db.drizzle.update(db.tables.webhooks).set({ offset: saved })
  await db.drizzle.execute(sql`delete from ${db.tables.events} where "offset" > ${saved - 10}`)
  await db.drizzle.execute(sql`select setval('"millrace"."event_offset"', ${saved - 10}::bigint)`)
})
const end = async (): Promise<void> => {
  await db.close()
  await database.drop()
}

/** Sessions are new after a failover, and so is the history. */
async function failOver(): Promise<void> {
  await db.drizzle.update(db.tables.installation).set({ serverHistory: 'that of the old primary' })
  await db.close()
  db = createNodePostgresDb({ url: database.url })
}

describe('where the sequence stands below a saved offset', () => {
  it('W1 S1: nothing that is published after a failover is skipped, and it is said who is ahead', async () => {
    await failOver()
    const offsets = await publish(3)
    const page = await readEvents(db, 'orders', { after: await getOffset(db, reader) })
    expect(page.events.map(({ offset }) => offset)).toEqual(offsets)
    expect(await getWebhook(db, webhook)).toMatchObject({ ahead: true, lag: 3 })
    const info = await streamInfo(db, 'orders')
    expect(info?.consumers.map(({ ahead }) => ahead)).toEqual([true, true])
    expect(await listAhead(db)).toEqual([
      { kind: 'consumer', name: 'reader', stream: 'orders', offset: saved },
      { kind: 'webhook', name: webhook, stream: 'orders', offset: saved },
    ])
    await saveOffset(db, reader, offsets[0]!)
    expect(await listAhead(db)).toHaveLength(1)
    await end()
  })

  it('S1: a reader who is first after a failover waits for what is published next', async () => {
    await failOver()
    expect(await readEvents(db, 'orders', { after: saved })).toMatchObject({ events: [], next: saved })
    const [offset] = await publish()
    expect((await readEvents(db, 'orders', { after: saved })).events).toMatchObject([{ offset }])
    await expect(readEvents(db, 'orders', { after: offset! + 1 })).rejects.toMatchObject({
      code: 'OFFSET_AHEAD',
    })
    await end()
  })

  it.each([
    ['migrate', async () => void (await migrate(db, { files: await readMigrationFiles() }))],
    ['adopt', async () => void (await adoptEnvironment(db, { again: true, keepIdentity: true }))],
    ['a process that starts', async () => void (await continueOffsets(db))],
  ])('W1: %s lets offsets go on above it, where tables were put back by hand', async (_who, repair) => {
    expect(await getWebhook(db, webhook)).toMatchObject({ ahead: true, lag: 0 })
    await repair()
    expect((await publish())[0]).toBe(saved + 1)
    expect(await continueOffsets(db)).toBeNull()
    await end()
  })

  it('W1: goes on above what a webhook has done beyond its offset', async () => {
    const settled = { to: saved + 50, open: [saved + 1] }
    await db.drizzle.update(db.tables.webhooks).set({ settled })
    expect(await continueOffsets(db)).toMatchObject({ through: saved + 50 })
    await end()
  })

  it('S1: waits for whoever has drawn offsets, and lets go after two seconds', async () => {
    await db.transaction(async (tx) => {
      await publishEvents(db, 'orders', [event], { tx: tx.drizzle })
      await expect(continueOffsets(db)).rejects.toMatchObject({ code: 'DATABASE_BUSY' })
    })
    expect(await continueOffsets(db)).toMatchObject({ through: saved })
    await end()
  })

  it('S1: goes on right above it, however wide the gap is', async () => {
    await saveOffsetByHand(5_000_000_000)
    expect(await continueOffsets(db)).toMatchObject({ through: 5_000_000_000 })
    expect(await publish()).toEqual([5_000_000_001])
    await end()
  })
})

async function saveOffsetByHand(offset: number): Promise<void> {
  await db.drizzle.update(db.tables.offsets).set({ offset })
}
