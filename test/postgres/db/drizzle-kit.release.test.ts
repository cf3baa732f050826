import { execFileSync } from 'node:child_process'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createMillrace } from '../../../src/millrace.ts'
import { assertMigrated } from '../../../src/postgres/db/migrate/check-migrations.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { root, runProgram } from '../../project/package/support/programs.ts'
import { behindTls } from '../../support/behind-tls.ts'
import { createEncodedDatabase } from '../../support/database.ts'
import { folderWith, type Files } from '../../support/folder-with.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { createAuthority, hasOpenssl } from '../../webhooks/support/certificates.ts'
import { openFor } from '../environment/support/original.ts'
import { databaseOfTest, migrated, placeOrder, query } from './support/drizzle-kit.ts'

const slowly = { timeout: 300_000 }

function kit(cwd: string, DATABASE_URL: string | undefined, ...args: string[]) {
  return runProgram(cwd, [join(root, 'node_modules/.bin/drizzle-kit'), ...args], { DATABASE_URL })
}

function projectWith(files: Files) {
  const cwd = folderWith(files)
  symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'))
  return cwd
}

/** The order's event can be read, and work can be claimed, which needs an installation. */
async function expectToWork(url: string) {
  const db = openFor({ url }, null)
  const store = createMillrace({ db })
  onTestFinished(() => store.close())
  await assertMigrated(db, await readMigrationFiles())
  await expect.poll(async () => (await store.stream('orders').read()).events).toHaveLength(1)
  await store.queue('mail').send({ data: 1 })
  expect(await store.queue('mail').claim()).toMatchObject({ messages: [{ data: 1 }] })
}

describe('drizzle-kit in a clone', slowly, () => {
  function migrateIn(cwd: string, url?: string) {
    symlinkSync(join(root, 'drizzle'), join(cwd, 'drizzle'))
    return kit(cwd, url, 'migrate', '--config', join(root, 'drizzle.config.ts'))
  }

  it('`migrate` gives a working installation, which `npm run db:migrate` accepts', async () => {
    const url = await databaseOfTest()
    expect(await kit(root, url, 'migrate')).toMatch(
      /migrations applied successfully[^]*that drizzle-kit has applied\n.*up to date/,
    )
    expect(await query(url, `select from pg_class where relname ~ 'drizzle'`)).toEqual([])
    await placeOrder(url)
    await expectToWork(url)
    expect(await runProgram(root, ['npm', 'run', 'db:migrate'], { DATABASE_URL: url })).toContain(
      'up to date',
    )
  })

  it('`migrate` gives a working installation in LATIN1', async () => {
    const url = await databaseOfTest(() => createEncodedDatabase('LATIN1'))
    expect(await kit(root, url, 'migrate')).toContain('the encoding LATIN1')
    await placeOrder(url)
    await expectToWork(url)
  })

  it.runIf(hasOpenssl)("`migrate` takes Neon's TLS parameters without a warning", async () => {
    const authority = createAuthority()
    onTestFinished(() => authority.remove())
    const certificate = authority.issue('127.0.0.1')
    const url = await behindTls(await databaseOfTest(), () => certificate)
    url.search = `sslmode=require&channel_binding=require&sslrootcert=${authority.path}`
    const said = await kit(root, url.href, 'migrate')
    expect(said).toContain('that drizzle-kit has applied')
    expect(said).not.toContain('SECURITY WARNING')
  })

  it('`migrate` takes neither the direct address nor the name of another database from .env', async () => {
    const [url, other] = [await databaseOfTest(), await databaseOfTest()]
    const cwd = projectWith({
      '.env': `DATABASE_URL=${other}\nDATABASE_URL_UNPOOLED=${other}\nMILLRACE_ENVIRONMENT=development`,
    })
    await migrateIn(cwd, url)
    expect(await query(url, 'select environment from millrace.installation')).toEqual([{ environment: null }])
    expect(await query(other, `select from pg_namespace where nspname = 'millrace'`)).toEqual([])
  })

  it('`migrate` stops if the direct address leads to another database', async () => {
    const [url, other] = [await databaseOfTest(), await databaseOfTest()]
    const cwd = projectWith({ '.env': `DATABASE_URL=${url}\nDATABASE_URL_UNPOOLED=${other}` })
    await expect(migrateIn(cwd)).rejects.toThrow('lead to different databases')
    expect(await query(other, `select from pg_namespace where nspname = 'millrace'`)).toEqual([])
  })

  it('`migrate` stops if MILLRACE_DATABASES is set beside DATABASE_URL', async () => {
    const url = await databaseOfTest()
    const cwd = projectWith({ '.env': `DATABASE_URL=${url}\nMILLRACE_DATABASES=home=${url}` })
    await expect(migrateIn(cwd)).rejects.toThrow('MILLRACE_DATABASES is no longer supported')
    expect(await query(url, `select from pg_namespace where nspname = 'millrace'`)).toEqual([])
  })

  it('`migrate` stops if .env and .env.local name two databases', async () => {
    const [url, other] = [await databaseOfTest(), await databaseOfTest()]
    const cwd = projectWith({ '.env': `DATABASE_URL=${other}`, '.env.local': `DATABASE_URL=${url}` })
    await expect(migrateIn(cwd)).rejects.toThrow('Nothing was changed')
  })

  it("`migrate` takes a database with its name from .env, and leaves the record of an app's migrations alone", async () => {
    const url = await databaseOfTest()
    const record = 'drizzle.__drizzle_migrations'
    await query(
      url,
      `create schema drizzle; create table ${record} as select 1 as id, 'a' as hash, 9e12 as created_at`,
    )
    const cwd = projectWith({ '.env': `DATABASE_URL=${url}\nMILLRACE_ENVIRONMENT=staging` })
    expect(await migrateIn(cwd)).toContain('that drizzle-kit has applied')
    expect(await query(url, `select hash, environment from ${record}, millrace.installation`)).toEqual([
      { hash: 'a', environment: 'staging' },
    ])
  })

  it('`migrate` hands an existing schema over, and says why', async () => {
    const url = await databaseOfTest(createMigratedDatabase)
    expect(await kit(root, url, 'migrate')).toMatch(/instead, because.*existing schema.*\n.*up to date/)
  })

  it('`migrate` only creates the schema of MILLRACE_SCHEMA', async () => {
    const url = await databaseOfTest()
    await migrateIn(projectWith({ '.env': `DATABASE_URL=${url}\nMILLRACE_SCHEMA=hooks` }))
    expect(await query(url, `select schemaname from pg_tables where tablename = 'installation'`)).toEqual([
      { schemaname: 'hooks' },
    ])
  })

  it.each([
    ['CREATE VIEW', /drizzle-kit has failed/],
    // only Millrace drops Drizzle's record
    ['DROP TABLE.*__drizzle', /millrace: .*not today/],
  ])('`migrate` fails if Postgres refuses %s, and can be repeated', async (statement, message) => {
    const url = await databaseOfTest()
    await query(
      url,
      `create function public.refuse() returns event_trigger language plpgsql as
        $$ begin if tg_tag || current_query() ~ '^${statement}' then raise 'not today'; end if; end $$;
      create event trigger refuse on ddl_command_start execute function public.refuse()`,
    )
    await expect(kit(root, url, 'migrate')).rejects.toThrow(message)
    await query(url, 'drop event trigger refuse')
    await kit(root, url, 'migrate')
    await placeOrder(url)
    await expectToWork(url)
  })

  it('`migrate` fails with the reason', async () => {
    await expect(kit(root, `${await databaseOfTest()}_gone`, 'migrate')).rejects.toThrow(/does not exist/)
  })

  it.each([
    ['push --force', 'db:migrate'],
    ['--config drizzle.config.ts push', 'db:migrate'],
    ['drop', 'db:generate'],
  ])('`%s` stops first, and names %s', async (command, script) => {
    const url = await databaseOfTest(createMigratedDatabase)
    await expect(kit(root, url, ...command.split(' '))).rejects.toThrow(`npm run ${script}`)
    expect(await query(url, 'select from millrace.job_runs')).toEqual([])
  })
})

describe('`millrace migrate` after drizzle-kit in a clone of 0.5.0', slowly, () => {
  function oldClone() {
    const cwd = projectWith({})
    const paths = ['src', 'drizzle', 'drizzle.config.ts', 'package.json']
    const commit = '721b059db991eac0b0076a01f83c64239984524b'
    const input = execFileSync('git', ['archive', commit, ...paths], { cwd: root, maxBuffer: 1e8 })
    execFileSync('tar', ['-xf', '-'], { cwd, input })
    return cwd
  }

  it('repairs what `migrate` has left', async () => {
    const url = await databaseOfTest()
    await kit(oldClone(), url, 'migrate')
    await placeOrder(url)
    expect(await migrated(url)).toMatch(/^restored the record of 78 .*\napplied 0078/)
    await expectToWork(url)
  })

  it('repairs what `push` has done to an installation', async () => {
    const [cwd, url] = [oldClone(), await databaseOfTest()]
    await runProgram(cwd, ['npm', 'run', 'millrace', 'migrate'], { DATABASE_URL: url })
    await placeOrder(url)
    await kit(cwd, url, 'push')
    await expect(expectToWork(url)).rejects.toThrow(/lacks the view job_runs.*run `millrace migrate`$/)
    expect(await migrated(url)).toMatch(/^restored the view job_runs/)
    await expectToWork(url)
  })

  it('completes what `push` has created in an empty database', async () => {
    const url = await databaseOfTest()
    expect(await kit(oldClone(), url, 'push')).toContain('Changes applied')
    await migrated(url)
    await placeOrder(url)
    await expectToWork(url)
  })
})
