// Imitates the next releases on a copy of the sources, and applies their migrations to a real database.
import { is } from 'drizzle-orm'
import { getTableConfig, PgTable } from 'drizzle-orm/pg-core'
import { expect, it, onTestFinished } from 'vitest'
import { readFunctions } from '../../../scripts/sql-sources.mjs'
import { missingGrants } from '../../../src/postgres/db/grants/check-grants.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import type { MigrationFile } from '../../../src/postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { copySources, type Sources } from '../../postgres/db/support/sources.ts'
import { createPlace, select } from './support/database.ts'
import { grantAsIn, restore, runScript } from './support/fixture.ts'
import { harmOf } from './support/harm.ts'
import { formatsWithShop } from './support/releases.ts'

const files = await readMigrationFiles()
// drizzle-kit is a process of its own, which takes its time on a busy machine
const slowly = { timeout: 120_000 }

function openSources(): Sources {
  const sources = copySources()
  onTestFinished(sources.remove)
  return sources
}

/** Takes the migrations so far as released, and returns those of the release after that. */
async function nextRelease(sources: Sources): Promise<MigrationFile[]> {
  const released = (await readMigrationFiles(sources.folder)).at(-1)!.name
  expect(await sources.generate(`--oldest=${released}`)).toMatchObject({ code: 0 })
  return readMigrationFiles(sources.folder)
}

it('a removed function and a removed column stay for one release, and then go', slowly, async () => {
  const { db } = await createPlace()
  await migrate(db, { files })
  await runScript(db, 'alter table millrace.locks add column old text')
  const uses = ['select millrace.offset_at(1, now())', 'select old from millrace.locks']
  const sources = openSources()
  sources.drop('offset_at')
  sources.hadColumn({ notNull: false })

  await migrate(db, { files: await nextRelease(sources) })
  for (const use of uses) await select(db, use)

  await migrate(db, { files: await nextRelease(sources) })
  for (const use of uses) await expect(select(db, use)).rejects.toMatchObject({ code: 'NOT_MIGRATED' })
})

it("the next release drops all that has left today's source, and roles keep their kind", slowly, async () => {
  const { db, addRole } = await createPlace()
  const role = await addRole('app')
  const format = formatsWithShop.at(-1)!
  await restore(db, format)
  await grantAsIn(db, format, role.name)
  await migrate(db, { files })
  const sources = openSources()
  const next = await nextRelease(sources)

  const session = await db.connectDirect()
  onTestFinished(() => session.close())
  await session.execute('begin')
  for (const file of next.slice(files.length))
    expect(await harmOf(session, file)).toEqual({ scans: [], unforeseen: [] })
  await session.execute('rollback')

  await migrate(db, { files: next })
  const home = `'millrace'::regnamespace`
  const functions = await select(db, `select proname::text from pg_proc where pronamespace = ${home}`)
  expect(functions.toSorted()).toEqual([...readFunctions(sources.folder).keys()])
  const columns = await select(
    db,
    `select relname || '.' || attname from pg_class c join pg_attribute on attrelid = c.oid
      where relnamespace = ${home} and relkind = 'r' and attnum > 0 and not attisdropped`,
  )
  const declared = Object.values(db.tables)
    .filter((table) => is(table, PgTable))
    .map(getTableConfig)
    .flatMap((table) => table.columns.map(({ name }) => `${table.name}.${name}`))
  expect(columns.toSorted()).toEqual(declared.toSorted())

  // `migrate` recognizes a role by its grants, and some of those went with their functions
  const later = [...next, { name: '9000_later', sql: `${next.at(-1)!.sql.split('\n', 1)[0]}\nSELECT` }]
  expect((await migrate(db, { files: later })).roles).toEqual([{ name: role.name, kind: 'runtime' }])
  expect(await missingGrants(role.db)).toEqual([])
})
