import { sql } from 'drizzle-orm'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { configureStream } from '../../../src/events/streams/configure-stream.ts'
import { saveOffset } from '../../../src/events/streams/consumer-offsets.ts'
import { continueOffsets } from '../../../src/events/streams/continue-offsets.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { readEvents } from '../../../src/events/streams/read-events.ts'
import { retentionIsDue, runRetention } from '../../../src/events/streams/retention.ts'
import { searchEvents } from '../../../src/events/streams/search-events.ts'
import { streamInfo } from '../../../src/events/streams/stream-info.ts'
import { trimStream } from '../../../src/events/streams/trim-stream.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { extendGrants } from '../../../src/postgres/db/grants/extend-grants.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db, Executor } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { holdTransaction, type Held } from '../../postgres/contract/support/held.ts'
import type { TestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { readsOf } from '../../support/reads-of.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'

let database: TestDatabase
let db: Db

beforeAll(async () => {
  database = await createMigratedDatabase()
  db = createNodePostgresDb({ url: database.url })
})
afterAll(async () => {
  await db.close()
  await database.drop()
})

const event = { type: 't', dataText: '1', tenant: 'acme' }
const publish = async (stream: string, tx?: Executor): Promise<number> =>
  (await publishEvents(db, stream, [event], tx && { tx: tx.drizzle })).offsets[0]!
const left = async (stream: string): Promise<number[]> =>
  (await readEvents(db, stream)).events.map(({ offset }) => offset)

/** Holds a transaction that keeps seeing the database as it is now. */
async function holdSnapshot(): Promise<Held> {
  const held = await holdTransaction(db)
  await held.tx.drizzle.execute(sql`set transaction isolation level repeatable read`)
  await held.tx.drizzle.execute(sql`select from millrace.streams`)
  return held
}

describe('D4: the events that were deleted at the start of a stream', () => {
  let backup: Held
  beforeAll(async () => {
    await publishEvents(
      db,
      'long',
      Array.from({ length: 1000 }, () => event),
    )
    await saveOffset(db, { stream: 'long', consumer: 'stopped' }, 0)
    await configureStream(db, 'long', { count: 5, ageMs: 3_600_000, keepUnread: false })
    // while it is open, Postgres counts each dead index entry that a search passes
    backup = await holdSnapshot()
    await runRetention(db, { clock: systemClock })
  })
  afterAll(() => backup.rollback())

  it.each<[string, (on: Db) => Promise<unknown>]>([
    ['a first page', (on) => readEvents(on, 'long')],
    ["a tenant's first page", (on) => readEvents(on, 'long', { tenant: 'acme' })],
    ["the stream's info, with a consumer at 0", (on) => streamInfo(on, 'long')],
    ['a search', (on) => searchEvents(on, 'long')],
    [
      'a search by time',
      (on) => runQuery(on, sql`select millrace.offset_at(id, '2000-01-01') from millrace.streams`),
    ],
    ["a drain's check", (on) => runQuery(on, sql`select ${retentionIsDue(on)}`)],
    ['a trim', (on) => trimStream(on, 'long', 996)],
    [
      'retention',
      (on) => configureStream(on, 'long', { count: 1 }).then(() => runRetention(on, { clock: systemClock })),
    ],
  ])('are not read by %s', async (_name, search) => {
    const { entries } = await readsOf(db, async (inside) => {
      await inside.drizzle.execute(sql`set local enable_seqscan = off`)
      await search(inside)
    })
    expect(entries).toBeLessThan(300)
    expect((await left('long')).length).toBeLessThanOrEqual(5)
  })
})

describe('S1: an event below deleted ones is read', () => {
  it('if it commits after the trim', async () => {
    await publish('late')
    const open = await holdTransaction(db)
    const late = await publish('late', open.tx)
    expect(await trimStream(db, 'late', await publish('late'))).toBe(2)
    await open.commit()
    expect(await left('late')).toEqual([late])
  })

  it("if the trim's snapshot is too old to show it", async () => {
    await publish('unseen')
    const open = await holdTransaction(db)
    const late = await publish('unseen', open.tx)
    const last = await publish('unseen')
    const trim = await holdSnapshot()
    await open.commit()
    expect(await trimStream(db, 'unseen', last, { tx: trim.tx.drizzle })).toBe(2)
    await trim.commit()
    expect(await left('unseen')).toEqual([late])
  })

  it('if it was restored by hand, after the repair that `migrate` runs, even if the stream is locked just then', async () => {
    const offset = await publish('restored')
    await db.drizzle.execute(sql`create table public.saved as table millrace.events`)
    await trimStream(db, 'restored', offset)
    await db.drizzle.execute(sql`insert into millrace.events table public.saved on conflict do nothing`)
    const retention = await holdTransaction(db)
    await retention.tx.drizzle.execute(sql`select from millrace.streams for no key update`)
    const repair = continueOffsets(db)
    const waiting = sql`select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
    try {
      await expect.poll(() => runQuery(db, waiting)).toHaveLength(1)
    } finally {
      await retention.commit()
    }
    await repair
    expect(await left('restored')).toEqual([offset])
  })
})

it('S1: a sequence that was left behind continues above the start of an emptied stream', async () => {
  await trimStream(db, 'emptied', await publish('emptied'))
  await db.drizzle.execute(sql`select setval('millrace.event_offset', 1)`)
  await continueOffsets(db)
  const offset = await publish('emptied')
  expect(await left('emptied')).toEqual([offset])
})

it('a role with only some columns of streams still reads after the upgrade', async () => {
  const files = await readMigrationFiles()
  const { url, drop } = await createRuntimeRole((role) => [
    `grant usage on schema millrace to ${role}`,
    `grant select on millrace.events, millrace.event_offset, millrace.installation to ${role}`,
    `grant select (id, name) on millrace.streams to ${role}`,
    ...extendGrants({ grants: [], routines: [] }, 'millrace', files, files),
  ])
  const reader = createNodePostgresDb({ url })
  onTestFinished(() => reader.close().then(drop))
  expect((await readEvents(reader, 'millrace.webhooks')).events).toEqual([])
})
