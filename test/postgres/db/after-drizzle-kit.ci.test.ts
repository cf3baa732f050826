// drizzle-kit.release.test.ts has the same with the command itself.
import { drizzle } from 'drizzle-orm/node-postgres'
import { migrate } from 'drizzle-orm/node-postgres/migrator'
import { expect, it, onTestFinished } from 'vitest'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { run } from '../../cli/support/run.ts'
import { folderWith } from '../../support/folder-with.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { databaseOfTest, migrated, placeOrder, query } from './support/drizzle-kit.ts'

const files = await readMigrationFiles()

/** A database to which Drizzle's migrator has applied the first migrations. */
async function migratedByDrizzle(count: number, lineEnd = '\n') {
  const first = files.slice(0, count)
  const migrationsFolder = folderWith({
    'meta/_journal.json': JSON.stringify({ entries: first.map(({ name }, when) => ({ tag: name, when })) }),
    ...Object.fromEntries(first.map(({ name, sql }) => [`${name}.sql`, sql.replaceAll('\n', lineEnd)])),
  })
  const url = await databaseOfTest()
  const db = drizzle(url)
  await migrate(db, { migrationsFolder }).finally(() => db.$client.end())
  return url
}

it("finishes what Drizzle's migrator began, also twice at once, and keeps the events", async () => {
  // a later migration changes the view
  const url = await migratedByDrizzle(62)
  await placeOrder(url)
  await query(url, 'drop view millrace.job_runs')
  const events = 'select "offset", type, data from millrace.events'
  const before = await query(url, events)
  expect(before).toHaveLength(1)

  expect(await migrated(url, '--dry-run')).toMatch(
    /^review Dedupe keys .*\nreview streams with a retention .*\nwould restore the record of 62 .*\nwould restore the view job_runs.*\nwould apply 0062/,
  )
  expect(await query(url, 'select from millrace.migrations')).toEqual([])

  await Promise.all([migrated(url), migrated(url)])
  expect(await migrated(url)).toMatch(/^✓ schema millrace is up to date/)
  expect(await query(url, events)).toEqual(before)
  expect(await query(url, 'select from millrace.installation')).toHaveLength(1)

  // as after a partial restore: by now, Drizzle's record is out of date
  await query(url, 'truncate millrace.migrations')
  const refused = await run(['migrate'], { env: { DATABASE_URL: url } })
  expect(refused.err).toContain('only partly there')
})

it("refuses a used schema-only copy, even if it has Drizzle's record", async () => {
  const url = await migratedByDrizzle(2)
  await query(url, `delete from millrace.streams; insert into millrace.streams (name) values ('orders')`)
  expect((await run(['migrate'], { env: { DATABASE_URL: url } })).err).toContain('schema-only copy')
})

it('recognizes the migrations of a checkout on Windows', async () => {
  expect(await migrated(await migratedByDrizzle(2, '\r\n'), '--dry-run')).toContain('the record of 2 ')
})

it('creates a dropped view again, with the grant of the role that runs Millrace', async () => {
  const { url, ownerUrl, drop } = await createRuntimeRole()
  onTestFinished(drop)
  const definition = `select pg_get_viewdef('millrace.job_runs')`
  const before = await query(ownerUrl, definition)
  await query(ownerUrl, 'drop view millrace.job_runs')
  expect(await migrated(ownerUrl)).toMatch(/^restored the view job_runs/)
  expect(await query(ownerUrl, definition)).toEqual(before)
  expect(await query(url, 'select from millrace.job_runs')).toEqual([])
})
