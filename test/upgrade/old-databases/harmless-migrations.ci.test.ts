import { describe, expect, it, onTestFinished } from 'vitest'
import type { MigrationFile } from '../../../src/postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { locksOf } from '../../../src/postgres/db/migrate/table-locks.ts'
import type { DirectConnection } from '../../../src/postgres/db/port.ts'
import { createPlace } from './support/database.ts'
import { restore } from './support/fixture.ts'
import { harmOf, type Harm } from './support/harm.ts'
import type { Format } from './support/releases.ts'

const files = await readMigrationFiles()
/** The first migration after format 4. Those before it are released as they are. */
const firstChecked = '0056'
const none: Harm = { scans: [], unforeseen: [] }

async function openRestored(format: Format): Promise<DirectConnection> {
  const { db } = await createPlace()
  await restore(db, format)
  const session = await db.connectDirect()
  onTestFinished(() => session.close())
  return session
}

/** Applies the files one by one, and returns the harm of those that do any. */
async function applyEach(session: DirectConnection, some: MigrationFile[]): Promise<Record<string, Harm>> {
  const found: Record<string, Harm> = {}
  for (const file of some) {
    await session.execute('begin')
    const harm = await harmOf(session, file)
    await session.execute('commit')
    if (harm.scans.length + harm.unforeseen.length > 0) found[file.name] = harm
  }
  return found
}

describe('the migrations', () => {
  it('D2: after format 4, scan no large table while they block the app, and take no lock that the migrator does not foresee', async () => {
    const later = files.filter(({ name }) => name >= firstChecked)
    // "Migrations and the running app" in docs/contributing/migrations.md says what to do instead
    expect(await applyEach(await openRestored(4), later)).toEqual({})
  })

  it('D2: lock no table while they replace the view, whose readers would keep them from getting both', () => {
    const both = files.slice(1).filter(({ sql }) => sql.includes('REPLACE VIEW') && locksOf(sql).length > 0)
    expect(both.map(({ name }) => name)).toEqual(['0059_tell_how_runs_end'])
  })

  it('D2: up to format 4, only take locks that the migrator foresees, but some block while they scan', async () => {
    const released = files.slice(1).filter(({ name }) => name < firstChecked)
    const found = Object.entries(await applyEach(await openRestored(2), released))
    expect(found.flatMap(([, { unforeseen }]) => unforeseen)).toEqual([])
    expect(Object.fromEntries(found.map(([name, { scans }]) => [name, scans.join()]))).toEqual({
      '0006_queue_fronts': 'messages,webhooks',
      '0017_credentials': 'webhooks',
      '0029_tenants_take_turns': 'messages,runs',
      '0033_schedules_of_jobs': 'schedules',
      '0036_flow_control': 'dedupe_keys,messages',
      '0038_cancel_runs': 'messages,runs',
      '0047_formats_wait_for_their_code': 'backlog,webhooks',
      '0048_keep_failures_of_formats': 'deliveries',
      '0052_guard_secret_urls': 'webhooks',
      '0053_import_endpoints': 'webhooks',
      '0055_index_old_requests': 'sent_requests,skipped_events',
    })
  })
})

describe('the check of migrations', () => {
  const events = '"millrace"."events"'
  const scansEvents = { scans: ['events'] }
  const check = `ALTER TABLE ${events} ADD CONSTRAINT "c" CHECK ("type" <> '')`
  const trigger = `CREATE TRIGGER t BEFORE UPDATE ON "millrace".%I FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()`
  const dynamic = `DO $do$ BEGIN EXECUTE format('${trigger}', 'events'); END $do$;`
  const examples: [string, Partial<Harm>][] = [
    [`CREATE INDEX "i" ON ${events} ("type");`, scansEvents],
    [`${check};`, scansEvents],
    [`ALTER TABLE ${events} ADD COLUMN "x" uuid DEFAULT gen_random_uuid();`, scansEvents],
    [`ALTER TABLE ${events} ALTER COLUMN "type" SET DATA TYPE varchar(200);`, scansEvents],
    [`UPDATE ${events} SET "key" = 'k' WHERE "stream_id" = 1;`, scansEvents],
    [`ALTER TABLE "millrace"."queues" ADD COLUMN "x" integer; SELECT count(*) FROM ${events};`, scansEvents],
    [`${check} NOT VALID; ALTER TABLE ${events} VALIDATE CONSTRAINT "c";`, scansEvents],
    [dynamic, { unforeseen: ['events'] }],
    [
      'ALTER SEQUENCE "millrace"."event_offset" CACHE 1;',
      { unforeseen: ['event_offset'], scans: ['event_offset'] },
    ],
    [`LOCK TABLE ${events} IN SHARE ROW EXCLUSIVE MODE; ${dynamic}`, {}],
    [`ALTER TABLE ${events} ADD COLUMN "x" integer DEFAULT 0 NOT NULL;`, {}],
    [`${check} NOT VALID;`, {}],
    [`ALTER TABLE ${events} VALIDATE CONSTRAINT "earlier";`, {}],
    ['CREATE INDEX "i" ON "millrace"."queues" ("paused");', {}],
    ['CREATE TABLE "millrace"."new" ("a" text); CREATE INDEX "i" ON "millrace"."new" ("a");', {}],
  ]

  it('tells harmful statements from harmless ones', async () => {
    const session = await openRestored(2)
    await session.execute(`${check.replace('"c"', '"earlier"')} NOT VALID`)
    for (const [sql, harm] of examples) {
      await session.execute('begin')
      expect.soft(await harmOf(session, { name: 'example', sql }), sql).toEqual({ ...none, ...harm })
      await session.execute('rollback')
    }
  })
})
