import { describe, expect, it } from 'vitest'
import { useSql } from './support.ts'

const world = useSql()
const { run, read, connect, doctor } = world

const watch = (name: string, more = '') =>
  run(`create table ${name} (id int primary key, status text, org text, secret text) ${more};
    select millrace.watch_table('${name}', columns => array['id', 'status'], tenant_column => 'org')`)
const dataOf = async (stream: string) => (await read(stream)).map(({ data }) => data)
const typesOf = async (stream: string) => (await read(stream)).map(({ type }) => type.split('.')[1])

describe('a watched table', () => {
  it('publishes its listed columns, and nothing for others or for a rollback (T1, T2)', async () => {
    await watch('orders')
    await run(`insert into orders values (1, 'new', 'acme', 'a'); update orders set secret = 'b'`)
    await run(`begin; update orders set status = 'lost'; rollback`)
    await run(
      `begin; savepoint s; delete from orders; rollback to s; update orders set status = null; commit`,
    )
    await run('delete from orders')
    const row = { key: '1', tenant: 'acme' }
    expect(await read('orders')).toEqual([
      { ...row, type: 'orders.inserted', data: { new: { id: 1, status: 'new' } } },
      { ...row, type: 'orders.updated', data: { new: { id: 1, status: null }, old: { status: 'new' } } },
      { ...row, type: 'orders.deleted', data: { old: { id: 1, status: null } } },
    ])
    expect(await doctor('orders')).toBe('ok public.orders: changes are published to orders')
  })

  it('keeps 30 days and what is unread, unless the stream has its own retention', async () => {
    await run(`insert into millrace.streams (name, retain_count) values ('own', 5)`)
    await watch('own')
    await watch('kept')
    expect((await world.store.stream('kept').info()).retention).toEqual({
      ageMs: 30 * 86_400_000,
      count: null,
      keepUnread: true,
    })
    expect((await world.store.stream('own').info()).retention).toEqual({
      ageMs: null,
      count: 5,
      keepUnread: null,
    })
  })

  it("doesn't hold readers back while a transaction is open, and wakes them at its commit (T3)", async () => {
    await watch('slow')
    const long = await connect()
    const wakes: unknown[] = []
    long.on('notification', ({ payload }) => wakes.push(payload))
    await long.query('begin; truncate slow; insert into slow values (1)')
    await run(`select millrace.publish_event('slow', 'slow.other', '1')`)
    expect(await typesOf('slow')).toEqual(['other'])
    await long.query('commit')
    expect(await typesOf('slow')).toEqual(['other', 'truncated', 'inserted'])
    await long.query('listen "millrace.wake"')
    await run('delete from slow')
    await expect.poll(() => wakes).toEqual([expect.stringMatching(/^s\d+$/)])
  })

  it('keeps readers from passing a transaction that is committing, also after a savepoint (S1)', async () => {
    await watch('held')
    const writer = await connect()
    await writer.query('insert into held values (1)')
    await writer.query(`begin; set constraints all immediate; savepoint s; insert into held values (0); rollback to s;
      insert into held values (2), (3), (4)`)
    await run('insert into held values (5)')
    expect(await read('held')).toHaveLength(1)
    const locks = await writer.query(
      `select from pg_locks where locktype = 'advisory' and objsubid = 2 and pid = pg_backend_pid()`,
    )
    expect(locks.rowCount).toBe(1)
    await writer.query('commit')
    expect((await read('held')).map(({ key }) => key)).toEqual(['1', '2', '3', '4', '5'])
  })

  it('finds its stream after that has got another id', async () => {
    await watch('renumbered')
    await run('insert into renumbered values (1)')
    await run(
      `delete from millrace.streams where name = 'renumbered'; insert into renumbered values (2), (3)`,
    )
    expect(await read('renumbered')).toMatchObject([{ key: '2' }, { key: '3' }])
  })

  it('gives a change the same event, whether or not it has to wait for others', async () => {
    const labels = [
      'a',
      'null',
      '',
      '.',
      '..',
      'a"b',
      'a\\b',
      'a\nb',
      '\u007f',
      'ü'.repeat(128),
      'x'.repeat(129),
      'x'.repeat(513),
    ]
    await run(`create table labels (id text primary key, org text, "a,b" text);
      create table docs (id int, place text, org json, primary key (id, place));
      create table wide (id int primary key, ${Array.from({ length: 60 }, (_, index) => `c${index} int`).join()})`)
    const wide = `{${Array.from({ length: 60 }, (_, index) => `c${index}`).join()}}`
    const watchAll = `select millrace.watch_table('labels', '{"a,b",org}', 'same', 'org'),
      millrace.watch_table('docs', '{id}', 'same', 'org'), millrace.watch_table('wide', '${wide}', 'same')`
    await run(watchAll)
    const write = async () => {
      await run('insert into labels select u, v from unnest($1::text[], $2::text[]) t (u, v)', [
        [...labels, ...labels.map((_, index) => `k${index}`)],
        [...labels.map(() => null), ...labels],
      ])
      await run(`insert into docs values (1, 'a', ' "acme" '); insert into wide values (1)`)
      await run(`update labels set "a,b" = '"'; update wide set c1 = 1`)
      await run('delete from labels; delete from docs; delete from wide')
    }
    await write()
    const atOnce = await read('same')
    await run(`begin; ${watchAll}`)
    await write()
    await run('commit')
    const sorted = (events: unknown[]) => events.map((event) => JSON.stringify(event)).toSorted()
    expect(sorted((await read('same')).slice(atOnce.length))).toEqual(sorted(atOnce))
  })

  it('shows a row with a new tenant or key as deleted and inserted (T2)', async () => {
    await watch('moved')
    await run(
      `insert into moved values (1, 'private', 'a'); update moved set status = 'new', org = 'b'; update moved set id = 2`,
    )
    expect((await read('moved')).slice(1).map(Object.values)).toEqual([
      ['moved.deleted', '1', 'a', { old: { id: 1, status: 'private' } }],
      ['moved.inserted', '1', 'b', { new: { id: 1, status: 'new' } }],
      ['moved.deleted', '1', 'b', { old: { id: 1, status: 'new' } }],
      ['moved.inserted', '2', 'b', { new: { id: 2, status: 'new' } }],
    ])
  })

  it('keeps the order when another trigger changes the row (T1)', async () => {
    await watch('nested')
    await run(`create function touch() returns trigger language plpgsql as $$ begin update nested set status = 'b'; return null; end $$;
      create trigger a after insert on nested for each row execute function touch(); insert into nested values (1, 'a')`)
    expect(await typesOf('nested')).toEqual(['inserted', 'updated'])
  })

  it('leaves out huge values and unusable tenants, and says so (T4)', async () => {
    await watch('huge')
    await run(`insert into huge values (1, repeat('x', 5000000)); update huge set secret = 'a'; update huge set status = 'small';
      insert into huge values (2, 'a', '', repeat('x', 5000000)), (3, repeat('x', 900000), null, null)`)
    expect(await dataOf('huge')).toEqual([
      { missing: ['status'], new: { id: 1 } },
      { missing: ['status'], new: { id: 1, status: 'small' }, old: {} },
      { missing: ['org'], new: { id: 2, status: 'a' } },
      { new: { id: 3, status: 'x'.repeat(900_000) } },
    ])
    expect(await doctor('huge')).toMatch(/^warn .*too large.*: (org, status|status, org)$/)
  })

  it('can be written after its columns have changed, and doctor names them (T4)', async () => {
    await watch('altered')
    for (const step of [
      `insert into altered values (1, 'a', 'acme')`,
      'alter table altered rename status to state',
      `update altered set state = 'b'`,
      'alter table altered drop org, alter id type bigint',
      'alter table altered rename id to number',
      'delete from altered',
    ])
      await run(step)
    expect((await read('altered')).slice(1).map(Object.values)).toEqual([
      ['altered.updated', '1', 'acme', { missing: ['status'], new: { id: 1 }, old: {} }],
      ['altered.deleted', null, null, { missing: ['id', 'org', 'status'], old: {} }],
    ])
    expect(await doctor('altered')).toMatch(
      /^fail .*renamed.*status.*tenant_column => E?'org'\)\nfail .*no customer.*\nfail .*primary key/,
    )
    await run(`select millrace.watch_table('altered', array['number']); insert into altered values (2)`)
    expect((await dataOf('altered')).slice(3)).toEqual([{ new: { number: '2' } }])
    expect(await doctor('altered')).not.toContain('fail')
  })

  it('publishes exact values, whatever the names and the settings of the writer are', async () => {
    const odd = `a"b'$$ %s\\`
    const writer = await connect()
    await run(`create type mood as enum ('good'); create domain money2 as numeric; create schema "My App";
      create table "My App"."Odd's" (id bigint, ${writer.escapeIdentifier(odd)} text collate "C", at timestamptz, price money2,
        f float8, b bytea, moods mood[], ids bigint[], doc json, primary key (id, ${writer.escapeIdentifier(odd)}))`)
    const columns = ['id', odd, 'at', 'price', 'f', 'b', 'moods', 'ids', 'doc']
    await run('select millrace.watch_table($1, $2, $3)', [`"My App"."Odd's"`, columns, 'odd'])
    await writer.query(`set timezone = 'Asia/Tokyo'; set extra_float_digits = -5; set bytea_output = escape;
      insert into "My App"."Odd's" values (9007199254740993, 'ü', '2026-01-01Z', 1.10, 0.30000000000000004, 'a', '{good}', '{1}', '["\\u0000"]');
      insert into "My App"."Odd's" values (1, repeat('x', 600))`)
    const [first, second] = await read('odd')
    expect(first).toMatchObject({ type: "Odd's.inserted", key: '["9007199254740993","ü"]' })
    expect(first!.data).toEqual({
      new: {
        id: '9007199254740993',
        [odd]: 'ü',
        at: '2026-01-01T00:00:00+00:00',
        price: '1.10',
        f: 0.1 + 0.2,
        b: '\\x61',
        moods: ['good'],
        ids: ['1'],
        doc: ['\0'],
      },
    })
    expect(second!.key).toMatch(/^sha256:[0-9a-f]{64}$/)
    expect(await doctor(`"Odd's"`)).toMatch(/^ok/)
  })

  it('publishes generated columns, also virtual ones (T1)', async () => {
    const [{ kind }] = await run(
      `select case when current_setting('server_version_num')::int < 180000 then 'stored' else 'virtual' end as kind`,
    )
    await run(`create table sums (id int primary key, net numeric, doc jsonb, day date,
        gross numeric(9, 2) generated always as (net * 1.191) ${kind},
        late boolean generated always as (day > '2026-01-31') ${kind},
        org text generated always as (doc ->> 'org') ${kind});
      set local datestyle = 'German';
      select millrace.watch_table('sums', '{gross,late}', tenant_column => 'org')`)
    await run(`insert into sums values (1, 1, '{"org":"acme"}', '2026-02-01'); update sums set net = 2`)
    await run(`select millrace.backfill_rows('sums', 10)`)
    expect(await doctor('sums')).toMatch(/^ok/)
    await run('alter table sums rename net to price; delete from sums')
    const row = { gross: '2.38', late: true }
    expect((await read('sums')).map(({ tenant, data }) => [tenant, data])).toEqual([
      ['acme', { new: { ...row, gross: '1.19' } }],
      ['acme', { new: row, old: { gross: '1.19' } }],
      ['acme', { new: row }],
      ['acme', { old: row }],
    ])
  })

  it('sees writes to its partitions, also to later ones', async () => {
    await watch('parts', 'partition by list (id); create table part1 partition of parts for values in (1)')
    await run(
      'create table part2 partition of parts default; insert into part2 values (2); update parts set id = 1',
    )
    await run('truncate part1')
    expect(await typesOf('parts')).toEqual(['inserted', 'deleted', 'inserted', 'truncated'])
    expect(await doctor('parts')).toMatch(/^note .*1 new partition /)
    await run('alter table parts detach partition part1; truncate part1; truncate parts')
    expect((await dataOf('parts')).slice(3)).toEqual([{ partition: 'public.part1' }, {}])
    await run(
      `insert into part2 values (3); select millrace.unwatch_table('parts'); insert into part2 values (4)`,
    )
    expect((await dataOf('parts')).slice(5)).toEqual([{ new: { id: 3, status: null } }])
  })

  it('publishes nothing while the switch is off', async () => {
    await watch('bulk')
    await run(`begin; set local millrace.watch = off; truncate bulk; insert into bulk values (1); commit`)
    await run('insert into bulk values (2)')
    expect(await read('bulk')).toMatchObject([{ key: '2' }])
  })

  it('leaves nothing behind when it is unwatched, and doctor finds what was dropped otherwise', async () => {
    await watch('gone')
    await run('alter table gone rename to earlier')
    await run(`create table gone (id int primary key); select millrace.watch_table('gone', '{id}', 'other')`)
    expect(await run(`select millrace.unwatch_table('gone') a, millrace.unwatch_table('gone') b`)).toEqual([
      { a: true, b: false },
    ])
    await run('insert into gone values (1); insert into earlier values (2)')
    expect(await read('gone')).toMatchObject([{ key: '2' }])
    expect(await doctor('gone')).toBe('')
    await run('drop trigger millrace_watch_order on earlier')
    expect(await doctor('earlier')).toMatch(/^fail .*gone/)
    await run(`select millrace.watch_table('earlier', '{id}'); alter table earlier disable trigger user`)
    expect(await doctor('earlier')).toMatch(/^fail .*disabled/)
    await run('drop table earlier')
    expect(await doctor('earlier')).toMatch(/^warn .*drop function public.millrace_watch_earlier cascade/)
  })

  it.each([
    ['table t (id int)', `array['id']`, 'public.t needs a primary key'],
    ['table t (id int primary key deferrable)', `array['id']`, 'not deferrable'],
    ['view t as select 1 id', `array['id']`, 'not a view'],
    ['table t (id int primary key)', `array['Id']`, 'has no column "Id"'],
    ['table t (id int primary key)', `array['id'], tenant_column => 'org'`, 'has no column "org"'],
    ['table t (id int primary key)', `'{}'`, 'columns must list'],
    ['table t (id int primary key)', 'null', 'columns must list'],
    ['table t (id int primary key)', `'{id,id}'`, 'columns must list'],
    ['table t (id int primary key)', `'{id}', 'millrace.webhooks'`, 'reserved'],
  ])('is refused as %s with %s', async (table, rest, message) => {
    await expect(run(`create ${table}; select millrace.watch_table('t', ${rest})`)).rejects.toThrow(message)
  })
})
