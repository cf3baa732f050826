import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { migrate } from '../../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { appWith } from '../../app/support/apps.ts'
import { postgresPrograms } from '../../postgres/db/support/postgres-programs.ts'
import { serverMajor } from '../../support/server-major.ts'
import { createTestDatabase } from '../../support/database.ts'
import { isInstalled } from '../../support/installed.ts'
import { useSql } from './support.ts'

const files = await readMigrationFiles()

async function migrateTo(url: string, count = files.length) {
  const db = createNodePostgresDb({ url })
  await migrate(db, { files: files.slice(0, count) }).finally(() => db.close())
}

describe('tables that an earlier release has watched', () => {
  const world = useSql(async () => {
    const database = await createTestDatabase()
    await migrateTo(
      database.url,
      files.findIndex(({ name }) => name.endsWith('_ordered_table_changes')),
    )
    return database
  })
  const { run, doctor } = world

  it('get the new trigger from `migrate`, or `doctor` names the step (T1, T6)', async () => {
    const { role, client } = await world.asNewRole()
    await run(`create schema shop authorization ${role}; create schema staff`)
    await client.query(`create type shop.mood as enum ('good');
      create function shop.who(shop.mood) returns json return to_json(current_user);
      create cast (shop.mood as json) with function shop.who;
      create table shop.users (id int primary key, mood shop.mood); insert into shop.users values (1, 'good'), (2, 'good');
      create table shop.own (id int primary key)`)
    await run(`create table staff.users (id int primary key);
      select millrace.watch_table('shop.users', '{id,mood}'), millrace.watch_table('staff.users', '{id}');
      select millrace.backfill_rows('shop.users', 1);
      grant usage on schema millrace to ${role}; grant select, insert on millrace.streams to ${role};
      grant execute on function millrace.append to ${role}`)
    await client.query(`select millrace.watch_table('shop.own', '{id}')`)

    await migrateTo(world.url)

    await run(`select millrace.backfill_rows('shop.users', 5)`)
    await run(
      `create function shop.touch() returns int language sql as 'update shop.users set mood = null returning 1'`,
    )
    await client.query(
      `delete from shop.users; insert into shop.users values (3, 'good') returning shop.touch()`,
    )
    expect((await world.read('users')).slice(1).map(({ type, data }) => [type, data.new])).toEqual([
      ['users.backfilled', { id: 2, mood: 'good' }],
      ['users.deleted', undefined],
      ['users.deleted', undefined],
      ['users.inserted', { id: 3, mood: 'good' }],
      ['users.updated', { id: 3, mood: null }],
    ])
    expect(await doctor('users')).toMatch(
      /^warn shop.users: its trigger runs as [^\n]*\n(fail [^\n]*users also publishes users\.\* to users[^\n]*\n?){2}$/,
    )

    // its role lacks the grants that the new trigger needs, so the old one stays
    await client.query('insert into shop.own values (1)')
    expect(await doctor('own')).toMatch(new RegExp(`^fail .*earlier release.*rights of ${role}`))
    await run(grantStatements(role).join(';'))
    await migrateTo(world.url)
    await client.query('insert into shop.own values (2)')
    expect(await doctor('own')).toMatch(/^ok/)
    expect(await world.read('own')).toMatchObject([{ key: '1' }, { key: '2' }])
  })
})

describe('two installations in one database', () => {
  const world = useSql()
  const { run, read } = world

  it("keep a transaction's changes apart", async () => {
    const db = createNodePostgresDb({ url: world.url, schema: 'other' })
    await migrate(db, { files }).finally(() => db.close())
    await run(`create table a (id int primary key); create table b (id int primary key);
      select millrace.watch_table('a', '{id}'), other.watch_table('b', '{id}')`)
    await run(
      'insert into a values (1); insert into b values (2); delete from a; delete from b; insert into a values (3)',
    )
    expect((await read('a')).map(({ key }) => key)).toEqual(['1', '1', '3'])
    expect(await run('select type from other.events order by "offset"')).toEqual([
      { type: 'b.inserted' },
      { type: 'b.deleted' },
    ])
  })
})

const program = postgresPrograms(serverMajor)

describe.runIf(isInstalled(`pg_dump and pg_restore ${serverMajor}`, program !== undefined))(
  'a database that was restored without privileges',
  () => {
    const original = useSql()
    const copy = useSql(createTestDatabase)
    const second = useSql(createTestDatabase)

    it("has its tables' functions closed by `migrate`, and goes on publishing", async () => {
      const folder = await mkdtemp(join(tmpdir(), 'millrace-'))
      onTestFinished(() => rm(folder, { recursive: true }))
      await original.run(`create type mood as enum ('good'); create table orders (id int primary key, mood mood);
      create table gone (id int primary key);
      select millrace.watch_table('orders', '{id,mood}'), millrace.watch_table('gone', '{id}'); drop table gone`)
      await program!('pg_dump', '--format=custom', `--file=${join(folder, 'dump')}`, original.url)
      await program!('pg_restore', '--no-acl', `--dbname=${copy.url}`, join(folder, 'dump'))
      expect(await copy.doctor('orders')).toMatch(/^fail .*open to every role/)
      expect(await copy.doctor('gone')).toMatch(/^fail every role/)

      await migrateTo(copy.url)

      expect(await copy.doctor('orders')).toMatch(/^ok/)
      expect(await copy.doctor('gone')).toMatch(/^warn/)
      const { client } = await copy.asNewRole()
      await expect(
        client.query(`create temp table mine (id int);
        create trigger forged after insert on mine for each row execute function millrace_watch_orders()`),
      ).rejects.toThrow('permission denied for function')
      await copy.run(`insert into orders values (1, 'good')`)
      expect(await copy.read('orders')).toMatchObject([{ data: { new: { id: 1, mood: 'good' } } }])
    })

    it('publishes each write or refuses it, until `migrate` and the grants have run (T1)', async () => {
      const folder = await mkdtemp(join(tmpdir(), 'millrace-'))
      onTestFinished(() => rm(folder, { recursive: true }))
      const { role, client: owner } = await original.asNewRole()
      await original.run(`create schema shop authorization ${role}; ${grantStatements(role).join(';')};
        create table shop.carts (id int primary key); select millrace.watch_table('shop.carts', '{id}')`)
      await owner.query(
        `create table shop.items (id int primary key); select millrace.watch_table('shop.items', '{id}')`,
      )
      await program!('pg_dump', '--format=custom', `--file=${join(folder, 'dump')}`, original.url)
      await program!('pg_restore', '--no-acl', `--dbname=${second.url}`, join(folder, 'dump'))
      onTestFinished(async () => void (await second.run(`drop owned by ${role} cascade`)))
      const writer = await second.asNewRole()
      await second.run(
        `grant usage on schema shop to ${writer.role}; grant all on shop.carts, shop.items to ${writer.role}`,
      )
      // after SET ROLE, the grants of the role that has logged in would count too
      await second.run(`alter role ${writer.role} login password 'secret'`)
      const session = new pg.Client(
        Object.assign(new URL(second.url), { username: writer.role, password: 'secret' }).href,
      )
      await session.connect()
      onTestFinished(() => session.end())
      let id = 0
      const write = (table: string) => session.query(`insert into shop.${table} values (${++id})`)
      const lacksGrants = new RegExp(`fail [^\\n]*writes fail, because its trigger runs as ${role}`)

      await write('carts')
      await expect(write('items')).rejects.toThrow('permission denied for schema millrace')
      expect(await second.doctor('items')).toMatch(lacksGrants)
      await second.run(`grant usage on schema millrace to ${writer.role}`)
      await expect(write('carts')).rejects.toThrow('run `millrace migrate`')

      await migrateTo(second.url)
      await write('carts')
      expect(await second.doctor('carts')).toMatch(/^ok/)
      for (const grant of ['select 1', `grant usage on schema millrace to ${role}`]) {
        await second.run(grant)
        await expect(write('items')).rejects.toMatchObject({ code: '42501' })
        expect(await second.doctor('items')).toMatch(lacksGrants)
      }

      await second.run(grantStatements(role).join(';'))
      await write('items')
      expect(await second.doctor('items')).toMatch(/^ok/)
      const app = appWith({ DATABASE_URL: second.url })
      for (const [table, ids] of Object.entries({ carts: [1, 4], items: [7] })) {
        const rows = ids.map((one) => ({ id: one }))
        expect(await second.run(`select id from shop.${table} order by id`)).toEqual(rows)
        expect((await app.stream(table).read()).events).toMatchObject(
          rows.map((row) => ({ data: { new: row } })),
        )
      }
    })
  },
)
