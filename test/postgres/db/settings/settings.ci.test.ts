import { sql } from 'drizzle-orm'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { postgresSettings } from '../../../../src/admin/findings/postgres-findings.ts'
import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import { changedRoutines } from '../../../../src/postgres/db/migrate/changed-routines.ts'
import { migrate } from '../../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../../src/postgres/db/migrate/node-files.ts'
import type { Db, Executor } from '../../../../src/postgres/db/port.ts'
import { runQuery } from '../../../../src/postgres/db/run.ts'
import { checkDatabase } from '../../../../src/server/http/handlers/health.ts'
import { createMillrace } from '../../../../src/millrace.ts'
import { describeOnEveryDriver } from '../../contract/drivers.ts'
import { freshName } from '../../../server/http/suite/target.ts'
import { createTestDatabase, type TestDatabase } from '../../../support/database.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { hasPgBouncer, startPgBouncer } from '../../../support/pgbouncer.ts'
import { alterDatabase, unusualSettings, withSettings } from './unusual-settings.ts'
import { expectUsualDelivery, expectUsualValues, expectUsualWork } from './usual-results.ts'

const event = { type: 'a', data: 1 }

/** With a single session, so that what a statement leaves behind is seen. */
function open(url: string): Db {
  const db = createNodePostgresDb({ url, maxConnections: 1 })
  onTestFinished(() => db.close())
  return db
}

async function expectSettingsKept(on: Executor): Promise<void> {
  const columns = [...Object.keys(unusualSettings), 'transaction_isolation'].map(
    (name) => `current_setting('${name}') as "${name}"`,
  )
  expect(await runQuery(on, sql.raw(`select ${columns.join()}`))).toEqual([
    { ...unusualSettings, transaction_isolation: 'serializable' },
  ])
}

/** This works whether or not the server was built with JIT. */
async function expectNoJit(db: Db): Promise<void> {
  const ours = sql`select current_setting(${'jit'}::text) as jit from ${db.tables.installation}`
  for (let round = 0; round < 3; round++) {
    expect(await runQuery(db, ours)).toEqual([{ jit: 'off' }])
    expect(await runQuery(db, sql`select current_setting('jit') as jit`)).toEqual([{ jit: 'on' }])
  }
  // the caller's transaction is left as it is
  if (db.capabilities.interactiveTx)
    expect(await db.transaction((tx) => runQuery(tx, ours))).toEqual([{ jit: 'on' }])
}

describeOnEveryDriver('a database with unusual settings', (given, { capabilities }) => {
  it('gives the usual results, and keeps its settings', async () => {
    const { db } = given()
    if (capabilities.sessions)
      await alterDatabase(given().url, { ...unusualSettings, client_encoding: 'LATIN1' })
    else
      for (const [name, value] of Object.entries(unusualSettings))
        await db.drizzle.execute(`set ${name} = '${value}'`)
    await expectUsualWork(db, await expectUsualValues(db))
    await expectUsualDelivery(db, 'drain')
    await expectSettingsKept(db)
    expect(await checkDatabase(db)).toMatchObject({ ready: true })
  })
})

describeOnEveryDriver('a database with JIT', (given, { capabilities }) => {
  it('D4: compiles none of our statements, and keeps its setting', async () => {
    const { db } = given()
    if (capabilities.sessions) await alterDatabase(given().url, { jit: 'on' })
    else await db.drizzle.execute('set jit = on')
    await expectNoJit(db)
  })
})

describe('a database that had unusual settings from the start', () => {
  let database: TestDatabase
  beforeAll(async () => {
    database = await createTestDatabase()
    await alterDatabase(database.url, { ...unusualSettings, client_encoding: 'LATIN1', jit: 'on' })
    const db = createNodePostgresDb({ url: withSettings(database.url, { check_function_bodies: 'on' }) })
    await migrate(db, { files: await readMigrationFiles() }).finally(() => db.close())
  })
  afterAll(() => database.drop())

  it('has the same functions as any other', async () => {
    expect(await changedRoutines(open(database.url), await readMigrationFiles())).toEqual([])
  })

  it('W1: a forwarder delivers its events', () => expectUsualDelivery(open(database.url), 'forwarder'))

  it("gives the usual results in the caller's transaction, and leaves it as it was", async () => {
    const db = open(database.url)
    const name = await db.drizzle.transaction(async (tx) => {
      const written = await expectUsualValues(db, { tx })
      await expectSettingsKept({ ...db, drizzle: tx })
      return written
    })
    await expectUsualWork(db, name)
  })

  it.runIf(hasPgBouncer)(
    "gives them behind a pooler, and leaves the pooler's session as it was",
    async () => {
      const pooler = await startPgBouncer(database.url)
      onTestFinished(() => pooler.close())
      const db = open(pooler.through(database.url))
      await expectUsualWork(db, await expectUsualValues(db))
      await expectNoJit(db)
      await expectSettingsKept(open(pooler.through(database.url)))
    },
  )
})

describe('a single setting', () => {
  let database: TestDatabase
  beforeAll(async () => {
    database = await createMigratedDatabase()
    const db = createNodePostgresDb({ url: database.url })
    // only lets rows in that are written durably, and at READ COMMITTED
    for (const table of ['events', 'messages', 'locks'])
      await db.drizzle.execute(`alter table millrace.${table} add check (
        current_setting('transaction_isolation') = 'read committed' and current_setting('synchronous_commit') = 'on'
        ${table === 'messages' ? "or state <> 'ready'" : ''})`)
    await db.close()
    await alterDatabase(database.url, { idle_in_transaction_session_timeout: '5min' })
  })
  afterAll(() => database.drop())

  it.each([
    ['default_transaction_isolation', 'repeatable read', 'transaction_isolation', 'read committed'],
    ['DateStyle', 'German, DMY', 'DateStyle', 'ISO, DMY'],
    ['array_nulls', 'off', 'array_nulls', 'on'],
    ['plpgsql.extra_errors', 'all', 'plpgsql.extra_errors', 'none'],
    ['synchronous_commit', 'off', 'synchronous_commit', 'on'],
  ])(
    '%s = %s is overridden from the first statement, and doctor names it',
    async (name, value, shown, usual) => {
      const db = open(withSettings(database.url, { [name]: value }))
      const first = sql`select current_setting(${shown}::text) as usual from ${db.tables.installation}`
      expect(await runQuery(db, first)).toEqual([{ usual }])
      const written = await expectUsualValues(db)
      // has no wake to announce
      await createMillrace({ db }).stream(written).publish(event)
      expect(await postgresSettings(db)).toMatchObject([
        { text: expect.stringContaining(`${name} is ${value}`) },
      ])
    },
  )

  it.runIf(hasPgBouncer)(
    "D4: jit = on is overridden behind a pooler, but not for the pooler's session",
    async () => {
      await alterDatabase(database.url, { jit: 'on' })
      const pooler = await startPgBouncer(database.url)
      onTestFinished(() => pooler.close())
      await expectNoJit(open(pooler.through(database.url)))
    },
  )

  it('that needs no override costs no statement', async () => {
    const db = open(withSettings(database.url, { TimeZone: 'Asia/Kathmandu', extra_float_digits: '0' }))
    const stream = createMillrace({ db }).stream(freshName())
    const query = vi.spyOn(pg.Client.prototype, 'query')
    onTestFinished(() => query.mockRestore())
    await stream.read()
    await stream.read()
    expect(query).toHaveBeenCalledTimes(2)
    await expectUsualWork(db, await expectUsualValues(db))
    expect(await postgresSettings(db)).toEqual([])
  })

  it('that lets a forgotten transaction stay open gets a note from doctor', async () => {
    const db = open(withSettings(database.url, { idle_in_transaction_session_timeout: '0' }))
    expect(await postgresSettings(db)).toMatchObject([
      { level: 'note', text: expect.stringMatching(/^idle_in_transaction_session_timeout is 0.*'5min'/) },
    ])
  })

  it('S1: that changes while a process runs is noticed', async () => {
    const db = open(database.url)
    const stream = createMillrace({ db }).stream(freshName())
    await stream.publish(event)
    await stream.read()
    await db.drizzle.execute(`set default_transaction_isolation = 'serializable'`)
    expect((await stream.read()).events).toHaveLength(1)
  })

  it('that forbids writes is named by the error, by /readyz and by doctor', async () => {
    const setting = 'default_transaction_read_only'
    const db = open(
      withSettings(database.url, { [setting]: 'on', default_transaction_isolation: 'serializable' }),
    )
    await expect(createMillrace({ db }).stream('s').publish(event)).rejects.toThrow(setting)
    expect(await checkDatabase(db)).toMatchObject({ ready: false, setting })
    expect(await postgresSettings(db)).toContainEqual(
      expect.objectContaining({ level: 'fail', text: expect.stringContaining(setting) }),
    )
  })

  it('that limits waiting is obeyed and named, but a migration waits for its turn', async () => {
    const db = open(withSettings(database.url, { lock_timeout: '50' }))
    const [other, watcher] = [open(database.url), open(database.url)]
    const files = await readMigrationFiles()
    const waited = sql`select 1 from pg_stat_activity where datname = current_database() and wait_event = 'advisory'
      and query_start < now() - interval '200 ms'`
    const { migrating } = await other.transaction(async ({ drizzle: tx }) => {
      await tx.execute(
        `lock millrace.locks; select pg_advisory_xact_lock(hashtextextended('millrace.migrate:millrace', 0))`,
      )
      await expect(createMillrace({ db }).locks()).rejects.toThrow('lock_timeout')
      const begun = migrate(db, { files })
      await vi.waitFor(async () => expect(await runQuery(watcher, waited)).toHaveLength(1), 20_000)
      return { migrating: begun }
    })
    expect(await migrating).toMatchObject({ applied: [] })
    expect(await postgresSettings(db)).toMatchObject([
      { level: 'warn', text: expect.stringContaining('lock_timeout is 50ms') },
    ])
  })
})
