import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { backfill } from '../../../src/events/table-changes/backfill.ts'
import { run as runCommand, type CommandOptions } from '../../cli/support/run.ts'
import { useSql } from './support.ts'

const world = useSql()
const { run, read, connect } = world

const create = (name: string, rows: number) =>
  run(`create table ${name} (id int primary key, value int, org text, secret int);
    insert into ${name} select n, 0, 'a', 0 from generate_series(1, ${rows}) n;
    select millrace.watch_table('${name}', array['id', 'value'], tenant_column => 'org')`)

async function finish(name: string, db = world.store.db) {
  let rows = 0
  for await ({ rows } of backfill(db, `public.${name}`));
  return rows
}

async function waitingBackfill(count = 1) {
  const find = () =>
    run(
      `select pid from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock' and query like '%backfill%'`,
    )
  let found = []
  await expect.poll(async () => (found = await find())).toHaveLength(count)
  return found[0].pid
}

const expectReplayToRebuild = (name: string) => world.expectCopyToEqual(name, { hasOlderRows: true })

describe('a backfill', () => {
  it('continues where it was stopped, in the order of a key with several columns', async () => {
    await run(`create table pairs (a text, b date, primary key (b, a));
      insert into pairs select 'it''s \\ ' || n, date '2026-01-01' + n % 7 from generate_series(1, 100) n;
      select millrace.watch_table('pairs', array['a'])`)
    for await (const { rows } of backfill(world.store.db, 'public.pairs')) if (rows > 10) break
    expect(await finish('pairs')).toBe(100)
    expect((await read('pairs')).map(({ type, data }) => ({ type, ...data.new }))).toEqual(
      await run(`select 'pairs.backfilled' as type, a from pairs order by b, a`),
    )
    expect(await finish('pairs')).toBe(100)
    expect(await read('pairs')).toHaveLength(200)
  })

  it('waits for a writer without holding other rows or readers (T5)', async () => {
    await create('busy', 30)
    const writer = await connect()
    await writer.query('begin; update busy set id = 1000, value = 1 where id = 10')
    const finishing = finish('busy')
    await waitingBackfill()
    expect(await read('busy')).toHaveLength(9)
    await writer.query('select from busy for update nowait; update busy set value = 2; commit')
    expect(await finishing).toBe(30)
    await expectReplayToRebuild('busy')
  })

  it('ends when another one has finished the table (T5)', async () => {
    await create('shared', 30)
    const slow = backfill(world.store.db, 'public.shared')
    await slow.next()
    expect(await finish('shared')).toBe(30)
    expect((await slow.next()).value).toEqual({ rows: 1, done: true, byAnother: true })
    expect(await read('shared')).toHaveLength(30)
  })

  it("doesn't start over if it begins during the last batch of another one (T5)", async () => {
    await create('late', 3)
    const other = await connect()
    await other.query(`select millrace.backfill_rows('late', 1)`)
    await other.query(`begin; select millrace.backfill_rows('late', 10)`)
    const command = runCommand(['backfill', 'late'], { env: { DATABASE_URL: world.url } })
    await waitingBackfill()
    await other.query('commit')
    expect(await command).toMatchObject({ code: 0, out: expect.stringContaining('another backfill has') })
    expect(await read('late')).toHaveLength(3)
  })

  it("doesn't start over if it begins while the first batch of another one waits (T5)", async () => {
    await create('early', 1)
    const writer = await connect()
    await writer.query('begin; select from early for update')
    const all = [finish('early')]
    await waitingBackfill()
    // whichever gets its turn first, the later ones must be able to see that it had begun
    expect(await run(`select from millrace.backfills where name = 'early'`)).toHaveLength(1)
    all.push(finish('early'), finish('early'))
    await waitingBackfill(3)
    await writer.query('commit')
    await Promise.all(all)
    expect(await read('early')).toHaveLength(1)
  })

  it('starts over if the table is watched again meanwhile', async () => {
    await create('again', 30)
    const migration = await connect()
    const batches = backfill(world.store.db, 'public.again')
    await batches.next()
    await migration.query('begin; alter table again add extra int')
    const waiting = batches.next()
    await waitingBackfill()
    await migration.query(`select millrace.watch_table('again', array['id', 'extra']); commit`)
    let { value: last } = await waiting
    for await (last of batches);
    expect(last).toEqual({ rows: 30, done: true, byAnother: false })
    expect(await read('again')).toHaveLength(31)
  })

  it('is started by a command, which names the watched tables if it is given another', async () => {
    await create('items', 3)
    const env = { DATABASE_URL: world.url }
    expect(await runCommand(['backfill', 'items'], { env })).toMatchObject({
      code: 0,
      out: expect.stringContaining('published 3 rows of public.items to items'),
    })
    expect((await runCommand(['backfill', 'item'], { env })).err).toMatch(
      /item is not watched.*public\.items/,
    )
    await expectReplayToRebuild('items')
  })

  it('says what it will publish and to whom, and only asks on a terminal', async () => {
    await create('asked', 30)
    const { webhooks } = world.store
    const url = 'https://endpoint.example/'
    const { id } = await webhooks.create({ stream: 'asked', url, types: ['asked.*'], allTenants: true })
    await webhooks.create({ stream: 'asked', url, types: ['asked.updated'], allTenants: true })
    for (const tenant of 'abcde') await webhooks.create({ stream: 'asked', url, tenant })
    await world.store.stream('asked').consumer('export').save(0)
    await run(`select millrace.backfill_rows('asked', 10)`)
    const command = (options: CommandOptions, ...flags: string[]) =>
      runCommand(['backfill', 'asked', ...flags], { env: { DATABASE_URL: world.url }, tty: true, ...options })

    const refused = await command({ typed: '\n' })
    expect(refused.code).toBe(2)
    expect(refused.err).toContain(`20 rows of public.asked to asked. They go to:\n  webhook ${id} ${url}\n`)
    expect(refused.err).toContain('  and 1 more webhook\n  consumer export\nPublish them?')
    expect(await read('asked')).toHaveLength(10)
    expect((await command({ typed: 'y\n' })).code).toBe(0)
    for (const { err } of [await command({}, '--yes'), await command({ stdin: '' })])
      expect([err.includes('30 rows of'), err.includes('Publish them?')]).toEqual([true, false])
    expect(await read('asked')).toHaveLength(90)
  })

  it("asks, and goes on, if its role can't count the readers", async () => {
    await create('uncounted', 3)
    const { role } = await world.asNewRole()
    await run(`grant usage on schema millrace to ${role}; grant all on uncounted to ${role};
      grant all on all tables in schema millrace to ${role}; grant all on all routines in schema millrace to ${role};
      revoke all on millrace.offsets from ${role}`)
    const url = new URL(world.url)
    url.searchParams.set('options', `-c role=${role}`)
    const options = { env: { DATABASE_URL: url.href }, tty: true, typed: 'y\n' }
    const { code, err } = await runCommand(['backfill', 'uncounted'], options)
    expect([code, err]).toEqual([0, expect.stringContaining('or their readers.\nPublish them?')])
    expect(await read('uncounted')).toHaveLength(3)
  })

  it('refuses a table whose columns have changed', async () => {
    await create('altered', 1)
    await run('alter table altered drop value')
    await expect(finish('altered')).rejects.toThrow('call watch_table again')
  })

  it('rebuilds the table beside random writes and rollbacks, although it is killed (T1, T5)', async () => {
    const id = fc.integer({ min: 1, max: 60 })
    const write = fc
      .tuple(fc.nat(7), id, id)
      .map(
        ([kind, a, b]) =>
          [
            `insert into @ values (${a}, ${b}, 'a') on conflict (id) do update set value = ${b}`,
            `update @ set value = value + 1 where id between ${a} and ${a + 3}`,
            `update @ set secret = ${b} where id = ${a}`,
            `update @ set org = 'org${b}', value = ${b} where id = ${a}`,
            `update @ set id = ${b} where id = ${a}`,
            `delete from @ where id = ${a}`,
            `insert into @ select n, ${b}, 'a' from generate_series(${a + 40}, ${a + 42}) n on conflict do nothing`,
            `savepoint s; delete from @ where id = ${a}; rollback to s`,
          ][kind]!,
      )
    const transaction = fc.tuple(
      fc.array(write, { minLength: 1, maxLength: 3 }),
      fc.constantFrom('commit', 'commit', 'rollback'),
    )
    const script = fc.array(transaction, { minLength: 10, maxLength: 20 })
    const [blocker, ...writers] = await Promise.all([connect(), connect(), connect(), connect()])
    let round = 0

    async function killAndResume(name: string) {
      const db = createNodePostgresDb({ url: world.url })
      const killed = finish(name, db).catch((error) => error.code)
      await run('select pg_terminate_backend($1, 60000)', [await waitingBackfill()])
      expect(await killed).toBe('DATABASE_UNAVAILABLE')
      await Promise.all([blocker.query('rollback'), db.close()])
      await finish(name)
    }

    const property = fc.asyncProperty(
      fc.tuple(script, script, script),
      fc.integer({ min: 2, max: 50 }),
      async (scripts, killAt) => {
        const name = `random${++round}`
        await create(name, 50)
        await run(`create function ${name}() returns trigger language plpgsql as $$ begin
            update ${name} set value = value + 100 where id = new.id - 1;
            return new;
          end $$;
          create trigger earlier before insert on ${name} for each row execute function ${name}()`)
        await blocker.query(`begin; select from ${name} where id = ${killAt} for update`)
        const writing = writers.map(async (writer, index) => {
          for (const [writes, end] of scripts[index]!)
            try {
              // writers that are in each other's way give up
              for (const text of ['begin; set local lock_timeout = 20', ...writes, end])
                await writer.query(text.replace('@', name))
            } catch (error) {
              expect(['55P03', '57014', '40P01', '23505']).toContain(error.code)
              await writer.query('rollback')
            }
        })
        await Promise.all([killAndResume(name), ...writing])
        await expectReplayToRebuild(name)
        const keys = (await read(name))
          .filter(({ type }) => type.endsWith('.backfilled'))
          .map(({ key }) => key)
        expect(keys).toEqual([...new Set(keys)])
      },
    )
    await fc.assert(property, { numRuns: 6, endOnFailure: true })
  })
})
