import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { delayedDrops } from '../../../scripts/delayed-drops.mjs'
import * as folders from '../../../scripts/migration-folder.mjs'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import type { MigrationFile } from '../../../src/postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { oldestProcess } from '../../../src/postgres/db/migrate/older-processes.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createPlace, describeSchema, select } from '../../upgrade/old-databases/support/database.ts'
import { grantAsIn, restore, runScript } from '../../upgrade/old-databases/support/fixture.ts'
import { harmOf } from '../../upgrade/old-databases/support/harm.ts'
import { lastFormat } from '../../upgrade/old-databases/support/releases.ts'
import { copySources, type Sources } from './support/sources.ts'

const releasedCount = (await readMigrationFiles()).findIndex(({ name }) => name === oldestProcess.knows) + 1
const compatible = folders.compatibleLine(oldestProcess.knows)

/** The schema with the grants on columns, and without the record of the migrations. */
async function schemaOf(db: Db): Promise<string[]> {
  const columnGrants = `select concat_ws(' ', relname, attname, unnest(attacl)) from pg_attribute
    join pg_class c on c.oid = attrelid where relnamespace = 'millrace'::regnamespace order by 1`
  const lines = [...(await describeSchema(db)), ...(await select(db, columnGrants))]
  return lines.map(String).filter((line) => !line.startsWith('{'))
}

/** Times and a table's OID are left out, because they depend on when a migration ran. */
async function rowsOf(db: Db): Promise<string[]> {
  const tables = await select(
    db,
    `select tablename from pg_tables where schemaname = 'millrace' and tablename <> 'migrations'`,
  )
  const queries = tables.map((table) => `select '${table} ' || to_json(r)::text from millrace.${table} r`)
  const rows = await select(db, queries.join(' union all '))
  return rows
    .map((row) => String(row).replaceAll(/\d{4}-\d\d-\d\dT[\d:.+]+|(?<="table_oid":)\d+/g, '…'))
    .toSorted()
}

describe('npm run db:fold', () => {
  let sources: Sources
  const fold = (...flags: string[]) => sources.fold('--oldest', oldestProcess.knows, '--name=trial', ...flags)

  function addMigration(tag: string, sql: string): void {
    const { folder } = sources
    const journal = folders.readJson(folders.journalOf(folder))
    journal.entries.push({ ...journal.entries.at(-1), idx: journal.entries.length, tag })
    folders.writeJson(folders.journalOf(folder), journal)
    writeFileSync(folders.pathOf(folder, { tag }), sql)
    const hashes = folders.readJson(folders.hashesOf(folder))
    folders.writeJson(folders.hashesOf(folder), { ...hashes, [tag]: folders.hashOf(folder, { tag }) })
  }

  const contents = (): string[][] =>
    readdirSync(sources.folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => statSync(join(sources.folder, file)).isFile())
      .map((file) => [file, readFileSync(join(sources.folder, file), 'base64')])

  beforeEach(() => {
    sources = copySources()
    // so that there is something to fold, also right after a release
    for (const [index, table] of ['locks', 'schedules'].entries())
      addMigration(
        folders.tagOf(8000 + index, table),
        `${compatible}\nALTER TABLE "millrace"."${table}" ADD COLUMN "trial" integer;\n`,
      )
  })
  afterEach(() => sources.remove())

  async function foldFiles(): Promise<[unfolded: MigrationFile[], folded: MigrationFile[]]> {
    const unfolded = await readMigrationFiles(sources.folder)
    expect(await fold()).toMatchObject({ code: 0, out: expect.stringMatching(/^Folded \d+ migrations into/) })
    return [unfolded, await readMigrationFiles(sources.folder)]
  }

  it('leaves the released migrations alone, and a folder that the generator and drizzle-kit accept', async () => {
    const [unfolded, folded] = await foldFiles()
    expect(folded.slice(0, releasedCount)).toEqual(unfolded.slice(0, releasedCount))
    expect(folded.length).toBeLessThan(unfolded.length)
    for (const { sql } of folded.slice(releasedCount)) expect(sql.split('\n', 1)).toEqual([compatible])
    expect(readdirSync(sources.folder).filter((file) => /^\d/.test(file))).toEqual(
      folded.map(({ name }) => `${name}.sql`),
    )
    expect(
      folders.snapshotsOf(sources.folder).map((path) => Number(path.slice(-18, -14)) < folded.length),
    ).toEqual([true])
    expect(await sources.generate('--check')).toMatchObject({ code: 0 })
    expect(await sources.kit('check')).toMatchObject({ code: 0 })
  })

  it('gives a database of the last release the same schema, privileges and rows', async () => {
    const [unfolded, folded] = await foldFiles()
    const { db, addRole } = await createPlace()
    const [runtime, custom] = [await addRole('runtime'), await addRole('custom')]
    async function upgrade(files: MigrationFile[]) {
      await runScript(db, 'drop schema if exists "millrace", shop cascade')
      await restore(db, lastFormat)
      await grantAsIn(db, lastFormat, runtime.name)
      await runScript(
        db,
        `grant select (scopes) on millrace.api_keys to ${custom.name}; grant select on millrace.installation to ${custom.name}`,
      )
      const before = await schemaOf(db)
      await migrate(db, { files })
      const after = await schemaOf(db)
      for (const drop of delayedDrops(files.map(({ sql }) => sql)).keys()) await runScript(db, drop)
      return { before, after, atNextRelease: await schemaOf(db), rows: await rowsOf(db) }
    }
    const [wanted, found] = [await upgrade(unfolded), await upgrade(folded)]
    expect(found.atNextRelease).toEqual(wanted.atNextRelease)
    expect(found.rows).toEqual(wanted.rows)
    // until then, it may only lack what has come and gone
    const objectOf = (line: string): string => line.split(' ', 2).join(' ')
    const released = new Set(wanted.before.map(objectOf))
    expect(found.after).toEqual(
      wanted.after.filter((line) => released.has(objectOf(line)) || found.after.includes(line)),
    )
  })

  it('D2: writes migrations that scan no large table while they block the app, and only take foreseen locks', async () => {
    const [, folded] = await foldFiles()
    const { db } = await createPlace()
    await restore(db, lastFormat)
    const session = await db.connectDirect()
    onTestFinished(() => session.close())
    for (const file of folded.slice(releasedCount)) {
      await session.execute('begin')
      expect(await harmOf(session, file), file.name).toEqual({ scans: [], unforeseen: [] })
      await session.execute('commit')
    }
  })

  it('makes a database with the unfolded migrations fail with the reason', async () => {
    const [unfolded, files] = await foldFiles()
    const { db } = await createPlace()
    await migrate(db, { files: unfolded })
    const refused = {
      code: 'NOT_MIGRATED',
      message: expect.stringMatching(/folded into others.*create it again/),
    }
    await expect(migrate(db, { files })).rejects.toMatchObject(refused)
    await expect(assertMigrated(db, files)).rejects.toMatchObject(refused)
  })

  it('folds again under another name, and still knows the first names', async () => {
    const [unfolded] = await foldFiles()
    for (const index of [8002, 8003])
      addMigration(folders.tagOf(index, 'nothing'), `${compatible}\n-- Nothing.\n`)
    expect(await fold()).toMatchObject({ code: 1, out: expect.stringContaining('choose another --name') })
    expect(await fold('--name=again')).toMatchObject({ code: 0 })
    const text = folders.textsOf(sources.folder).join('')
    for (const { name } of unfolded.slice(releasedCount))
      expect(text).toContain(`\n-- Folded from ${name}.\n`)
  })

  it.each([
    // this line is the one that names it
    [
      'code names',
      '9876_named_here',
      compatible,
      /replace.*\ntest\/postgres\/db\/fold-migrations\.release\.test\.ts:\d+:/,
    ],
    ['no released process can run with', folders.tagOf(8002, 'breaks'), '', /breaks is not compatible/],
  ])('refuses a migration that %s, and changes nothing', async (_, tag, line, message) => {
    addMigration(tag, `${line}\nSELECT 1;\n`)
    const before = contents()
    expect(await fold()).toMatchObject({ code: 1, out: expect.stringMatching(message) })
    expect(contents()).toEqual(before)
  })
})
