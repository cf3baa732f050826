import { sql } from 'drizzle-orm'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { readOwner } from '../../../src/postgres/db/environment.ts'
import { heldGrants } from '../../../src/postgres/db/grants/held-grants.ts'
import { changedRoutines } from '../../../src/postgres/db/migrate/changed-routines.ts'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { alwaysQueuing } from '../../support/always-queuing.ts'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { rowsWith } from '../../support/rows-with.ts'
import { openFor } from './support/original.ts'

const files = await readMigrationFiles()

let database: TestDatabase
let db: Db
beforeEach(async () => {
  database = await createTestDatabase()
  db = openFor(database, 'preview')
})
afterEach(async () => {
  await db.close()
  await database.drop()
})

/** Leaves what a schema-only copy of a database with this many migrations has. */
async function becomeSchemaOnly(count: number = files.length): Promise<void> {
  await migrate(db, { files: files.slice(0, count), environment: 'production' })
  await db.drizzle.execute(`do $$ begin
    execute (select 'truncate ' || string_agg(format('millrace.%I', tablename), ', ') from pg_tables where schemaname = 'millrace');
  end $$`)
}

it.each([
  ['this version', files.length],
  ['an earlier version', 1],
])('migrate sets up a schema-only copy of %s as a new installation', async (_version, count) => {
  await becomeSchemaOnly(count)
  await migrate(db, { files, dryRun: true })
  await expect(assertMigrated(db, files)).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
  await migrate(db, { files, environment: 'preview' })
  await assertMigrated(db, files)
  expect(await changedRoutines(db, files)).toEqual([])
  expect(await readOwner(db)).toMatchObject({ environment: 'preview', problem: null })
  expect(await rowsWith(db, ['millrace.webhooks'])).toHaveLength(1)
  await sendMessages(db, 'jobs', [{ dataText: '1' }])
  expect((await claimMessages(db, 'jobs')).messages).toHaveLength(1)
})

it("keeps grants, and the app's own objects", async () => {
  await becomeSchemaOnly()
  await db.drizzle.execute(`grant select on millrace.events to pg_monitor with grant option;
    grant usage on sequence millrace.lock_fence to pg_monitor;
    grant execute on function millrace.sweep_erased to pg_monitor;
    create table millrace.notes as select 'mine' as note;
    create view public.place as select millrace.database_identity()`)
  const grants = await heldGrants(db)
  await migrate(db, { files })
  expect(await heldGrants(db)).toEqual(grants)
  expect(await runQuery(db, sql`select note from millrace.notes, public.place`)).toEqual([{ note: 'mine' }])
})

it("keeps the app's views on job_runs, and its grants", async () => {
  await becomeSchemaOnly()
  await db.drizzle.execute(`create view public.status as select job, state from millrace.job_runs;
    grant select on millrace.job_runs to pg_monitor`)
  const grants = await heldGrants(db)
  await migrate(db, { files })
  await sendMessages(db, 'render', [{ dataText: '1' }])
  await db.drizzle.execute('update millrace.queues set is_job = true')
  expect(await runQuery(db, sql`select * from public.status`)).toEqual([{ job: 'render', state: 'queued' }])
  expect(await heldGrants(db)).toEqual(grants)
})

it('changes nothing if a view depends on a table', async () => {
  await becomeSchemaOnly()
  await db.drizzle.execute('create view public.seen as select type from millrace.events')
  await expect(migrate(db, { files })).rejects.toThrow(/schema-only.*depend/)
  expect(await runQuery(db, sql`select millrace.last_offset() from public.seen`)).toEqual([])
})

it('deletes no row, not even one that commits while it waits', async () => {
  await becomeSchemaOnly()
  const waiting = sql`select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  const { outcome } = await db.transaction(async ({ drizzle: tx }) => {
    await sendMessages(db, 'jobs', [{ dataText: '"precious"' }], { tx })
    const started = migrate(alwaysQueuing(db), { files }).catch((error: unknown) => error)
    await expect.poll(() => runQuery(db, waiting), { timeout: 20_000 }).toHaveLength(1)
    return { outcome: started }
  })
  expect(await outcome).toMatchObject({ message: expect.stringContaining('has data') })
  for (const dryRun of [true, false])
    await expect(migrate(db, { files, dryRun })).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
  expect(await rowsWith(db, ['precious'])).toHaveLength(1)
})
