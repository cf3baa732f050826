import { afterEach, beforeEach, expect, it } from 'vitest'
import { restores } from '../../../src/admin/findings/state-findings.ts'
import { readOwner } from '../../../src/postgres/db/environment.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { publishEvents } from '../../../src/events/streams/publish-events.ts'
import { run } from '../../cli/support/run.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { openFor } from './support/original.ts'

let database: TestDatabase
beforeEach(async () => {
  database = await createTestDatabase()
})
afterEach(() => database.drop())

/** A restore ends all sessions, so each step has a new one. */
function inSession<T>(work: (db: Db) => Promise<T>, environment: string | null = null): Promise<T> {
  const db = openFor(database, environment)
  return work(db).finally(() => db.close())
}

const execute = (script: string): Promise<unknown> => inSession(async (db) => db.drizzle.execute(script))

const publish = (): Promise<number> =>
  inSession(async (db) => (await publishEvents(db, 'orders', [{ type: 'made', dataText: '1' }])).offsets[0]!)

const becomeBranch = (id: string): Promise<unknown> =>
  execute(`alter database ${new URL(database.url).pathname.slice(1)} set neon.branch_id to '${id}'`)

async function adopt(...flags: string[]): Promise<string> {
  const { code, out, err } = await run(['adopt', ...flags], { env: { DATABASE_URL: database.url } })
  expect({ code, err }).toEqual({ code: 0, err: '' })
  return out
}

it('S1: --restored skips the offsets that a server with a hidden timeline has lost', async () => {
  await execute('alter function pg_catalog.pg_current_wal_lsn rename to not_available')
  await migrateDatabase(database.url)
  expect(await inSession(restores)).toMatchObject([
    { level: 'warn', text: expect.stringContaining('--restored') },
  ])
  expect(await publish()).toBe(1)
  await adopt('--restored', '--dry-run')
  expect(await publish()).toBe(2)
  await execute(`delete from millrace.events where "offset" = 2; select setval('millrace.event_offset', 1)`)
  expect(await adopt('--restored')).toMatch(/as before[^]*raised by a million/)
  expect([await publish(), await publish()]).toEqual([1_000_002, 1_000_003])
})

it('W7: a restored Neon snapshot says how to go on, and goes on as the original', async () => {
  await becomeBranch('br-first')
  await migrateDatabase(database.url)
  const owner = await inSession(readOwner)
  expect(await inSession(restores)).toMatchObject([
    { level: 'note', text: expect.stringContaining('snapshot') },
  ])
  await becomeBranch('br-restored')
  expect((await inSession(readOwner)).problem).toContain('--restored')
  await adopt('--restored')
  expect(await inSession(readOwner)).toEqual(owner)
  expect(await publish()).toBe(1_000_001)
})

it('S1: a restored Neon snapshot with a name waits for `adopt` too, and uses no offset twice meanwhile', async () => {
  await becomeBranch('br-first')
  await migrateDatabase(database.url)
  await adopt('--keep-identity', '--environment', 'production')
  expect(await inSession(restores)).toEqual([])
  await becomeBranch('br-restored')
  expect((await inSession(readOwner, 'production')).problem).toContain('--restored')
  expect(await publish()).toBe(1_000_001)
  await adopt('--restored')
  expect((await inSession(readOwner, 'production')).problem).toBeNull()
})
