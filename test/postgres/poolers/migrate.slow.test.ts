import pg from 'pg'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { migrationNames } from '../../../src/postgres/db/migrate/migration-names.ts'
import { startWaiting } from '../../../src/postgres/db/migrate/waiting.ts'
import { run, start } from '../../cli/support/run.ts'
import { createTestDatabase } from '../../support/database.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { hasPgBouncer, startPgBouncer, type PgBouncer } from '../../support/pgbouncer.ts'

async function connect(url: string, name = 'traffic'): Promise<pg.Client> {
  const client = new pg.Client({ connectionString: url, application_name: name })
  client.on('error', () => {})
  await client.connect()
  onTestFinished(() => client.end())
  return client
}

describe.skipIf(!hasPgBouncer)('migrating through a PgBouncer in transaction mode', () => {
  let bouncer: PgBouncer
  beforeAll(async () => void (bouncer = await startPgBouncer(inject('adminUrl'))))
  afterAll(() => bouncer?.close())

  it('applies each migration once beside other traffic and other deploys, and leaves no lock', async () => {
    const database = await createTestDatabase()
    onTestFinished(database.drop)
    const url = bouncer.through(database.url)
    let isOver = false
    const traffic = [await connect(url), await connect(url)].map(async (client) => {
      while (!isOver) await client.query('select pg_sleep(0.01)')
    })
    const deploys = await Promise.all([1, 2, 3].map(() => run(['migrate'], { env: { DATABASE_URL: url } })))
    isOver = true
    await Promise.all(traffic)
    expect(deploys.map(({ code }) => code)).toEqual([0, 0, 0])
    const applied = deploys.flatMap(({ out }) => out.match(/(?<=^applied )\w+/gm) ?? [])
    expect(applied.toSorted()).toEqual(migrationNames)
    const { rows } = await (
      await connect(database.url)
    ).query(`select from pg_locks l join pg_database d on d.oid = l.database
      where l.locktype = 'advisory' and d.datname = current_database()`)
    expect(rows).toEqual([])
  })
})

describe('a migration that has to wait', () => {
  const lock = `select pg_advisory_lock(hashtextextended('millrace.migrate:millrace', 0))`

  it.each([
    ['has the lock of migrations', lock],
    ['is using the tables', 'begin; lock millrace.installation'],
  ])(
    'names the session that %s, ends on a signal, and continues once that has ended',
    async (why, statement) => {
      const database = await createMigratedDatabase()
      onTestFinished(database.drop)
      const other = await connect(database.url, 'forgotten')
      const [{ pid }] = (await other.query('select pg_backend_pid() as pid')).rows
      await other.query(statement)
      async function startCommand() {
        const command = start(['migrate'], { env: { DATABASE_URL: database.url } })
        await command.until((_, err) => err.includes(why))
        expect(command.err()).toMatch(
          new RegExp(`^Waiting for process ${pid} \\(forgotten, role \\w+\\).*, which ${why}$`, 'm'),
        )
        return command
      }
      const interrupted = await startCommand()
      interrupted.interrupt()
      expect(await interrupted.done).toBe(130)
      const patient = await startCommand()
      await other.end()
      expect(await patient.done).toBe(0)
    },
  )

  it.each([
    ['gives up on an open transaction after a minute', 'begin; lock millrace.events', 'DATABASE_BUSY'],
    ['waits for the lock of migrations without a limit', lock, undefined],
  ])('%s', async (_, statement, code) => {
    const database = await createMigratedDatabase()
    onTestFinished(database.drop)
    await (await connect(database.url, 'forgotten')).query(statement)
    const db = createNodePostgresDb({ url: database.url })
    onTestFinished(() => db.close())
    const connection = await db.connectDirect()
    onTestFinished(() => connection.close())
    // with an aborted signal, its pauses are counted but take no time
    const migrator = { connection, schema: 'millrace', recorded: 0, signal: AbortSignal.abort() }
    const key = `hashtextextended('millrace.migrate:millrace', 0)`
    const waiting = startWaiting(migrator, { key, locks: [] })
    let error
    for (let tries = 0; tries < 200 && !error; tries++)
      error = await waiting.afterFailure().catch((thrown) => thrown)
    expect(error?.code).toBe(code)
  })
})
