import { describe, expect, it } from 'vitest'
import { grantStatements } from '../../../src/postgres/db/grants/grant-statements.ts'
import { lentWatch } from './lent-watch.ts'
import { useSql } from './support.ts'

const { run, read, connect, asNewRole, doctor } = useSql()

/** A role with a schema of its own, whose functions report the role that runs them. Notices survive a caught error. */
async function createOwner() {
  const { role, client } = await asNewRole()
  const admin = await connect()
  const others: string[] = []
  for (const session of [client, admin])
    session.on(
      'notice',
      ({ message }) => message!.startsWith('as ') && message !== `as ${role}` && others.push(message!),
    )
  await run(`create schema ${role} authorization ${role}`)
  await admin.query(`set search_path = ${role}`)
  await client.query(`set search_path = ${role};
    create function report() returns boolean immutable language plpgsql as $$ begin raise warning 'as %', current_user; return true; end $$;
    create type mood as enum ('good', 'bad'); create type pair as (mood mood);
    create domain checked as int check (${role}.report());
    create function as_json(mood) returns json immutable return case when report() then '"cast"'::json end;
    create function as_text(mood) returns text immutable return case when report() then 'cast' end;
    create cast (mood as json) with function as_json; create cast (mood as text) with function as_text`)
  return { role, client, admin, others }
}

describe("if a superuser watches another role's table, that role's code doesn't run as the superuser (T6)", () => {
  it('through the casts and checks of its types', async () => {
    const { role, client, admin, others } = await createOwner()
    await client.query(
      'create table t (id mood, n checked, moods mood[], pair pair, org mood, primary key (id, n))',
    )
    await admin.query(
      lentWatch('t', role, `select millrace.watch_table('t', '{id,n,moods,pair}', '${role}', 'org')`),
    )
    await client.query(
      `insert into t values ('good', 1, '{bad}', '(bad)', 'good'), ('bad', 1, '{bad}', '(bad)', 'good')`,
    )
    for (let batch = 0; batch < 3; batch++) await admin.query(`select millrace.backfill_rows('t', 1)`)
    const events = await read(role)
    expect(events).toHaveLength(4)
    expect(events[0]).toMatchObject({
      key: '["good",1]',
      tenant: 'good',
      data: { new: { id: 'good', n: 1, moods: ['bad'], pair: { mood: 'bad' } } },
    })
    expect(others).toEqual([])
  })

  it('through a type that a column gets later, also under the name of its old one', async () => {
    const { role, client, admin, others } = await createOwner()
    await client.query(
      `create domain plain as text; create table t (id int primary key, a bigint, b text, c plain, d bigint[], e int[], f int)`,
    )
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{a,b,c,d,e,f}', '${role}')`))
    await client.query(`alter table t alter a type mood using null, alter b type pair using null, alter c type mood using null,
        alter d type mood[] using null, alter e type mood[] using null, drop f;
      drop domain plain; alter type mood rename to plain;
      create function f(t) returns int immutable return report()::int`)
    await client.query(`insert into t values (1, 'good', '(good)', 'good', '{good}', '{good}')`)
    expect((await read(role))[0]!.data).toEqual({
      missing: ['f'],
      new: { a: 'good', b: { mood: 'good' }, c: 'good', d: ['good'], e: ['good'] },
    })
    expect(others).toEqual([])
  })

  it('through a column that a virtual one was computed from', async ({ skip }) => {
    if ((await run('show server_version_num'))[0].server_version_num < 180_000) skip()
    const { role, client, admin, others } = await createOwner()
    await client.query(
      'create table t (id int primary key, a int, b text generated always as (a::text) virtual)',
    )
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{b}', '${role}')`))
    await client.query(
      `alter table t drop b; alter table t alter a type mood using null; insert into t values (1, 'good')`,
    )
    expect(await read(role)).toMatchObject([{ data: { missing: ['b'] } }])
    expect(others).toEqual([])
  })

  it.each([
    ['an index', 'create table t (id int primary key); create index on t ((id + report()::int))'],
    ["an index's filter", 'create table t (id int primary key); create index on t (id) where report()'],
    ['statistics', 'create table t (id int primary key); create statistics s on (id + report()::int) from t'],
    [
      "a partition's check",
      'create table t (id int primary key) partition by list (id); create table p partition of t (check (report())) default',
    ],
    ['a domain inside its key', 'create table t (id checked[] primary key)'],
    [
      'an implicit cast of its key',
      'drop cast (mood as text); create cast (mood as text) with function as_text as implicit; create table t (id mood primary key)',
    ],
  ])('through %s, because a backfill reads as the owner, or is refused', async (_, table) => {
    const { role, client, admin, others } = await createOwner()
    await client.query(table)
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{id}', '${role}')`))
    const backfill = `select millrace.backfill_rows('t', 1)`
    await admin.query(`${backfill}; select millrace.count_backfill('t', 1)`)

    const writer = await asNewRole()
    await run(`${grantStatements(writer.role).join(';')};
      grant usage on schema ${role} to ${writer.role}; grant select, update on ${role}.t to ${writer.role}`)
    await expect(writer.client.query(`select millrace.backfill_rows('${role}.t', 1)`)).rejects.toThrow(
      `which belongs to ${role}`,
    )
    await run(grantStatements(role).join(';'))
    await client.query(backfill)
    expect(others).toEqual([])
  })

  it.each([
    ['a cursor that outlives the transaction', 'declare c cursor with hold for select report()'],
    ['a prepared statement', 'prepare p as select report()'],
    ['a deferred trigger', 'insert into later values (1)'],
    ['another role', 'reset role'],
    [
      'a temporary type',
      'drop domain if exists pg_temp.regclass; create domain pg_temp.regclass as int check (report())',
    ],
  ])('through %s, which its code leaves behind in a backfill', async (_, statement) => {
    const { role, client, admin, others } = await createOwner()
    await client.query(`create table t (id int primary key); insert into t values (1); create table later (id int);
      create function fire() returns trigger language plpgsql as 'begin perform ${role}.report(); return null; end';
      create constraint trigger fire after insert on later initially deferred for each row execute function fire();
      create function leave() returns int language plpgsql set search_path = ${role} as $$ begin execute '${statement}'; return 1; end $$;
      create function planned() returns int immutable language plpgsql as 'begin return ${role}.leave(); end';
      create statistics s on (id + planned()) from t`)
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{id}', '${role}')`))
    await expect(admin.query(`select millrace.backfill_rows('t', 1)`)).rejects.toThrow(
      /security-(restricted|definer)/,
    )
    expect(others).toEqual([])
  })

  it("through an operator beside those of its key's extension", async ({ skip }) => {
    if ((await run(`select from pg_available_extensions where name = 'citext'`)).length === 0) skip()
    const { role, client, admin, others } = await createOwner()
    await run(`create extension citext schema ${role}`)
    await client.query(`create domain code as citext; create table t (id code primary key); insert into t values ('B'), ('a');
      create function after(code, code) returns boolean return report();
      create operator > (function = after, leftarg = code, rightarg = code)`)
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{id}', '${role}')`))
    for (let batch = 0; batch < 3; batch++) await admin.query(`select millrace.backfill_rows('t', 1)`)
    expect((await read(role)).map(({ key }) => key)).toEqual(['a', 'B'])
    expect(others).toEqual([])
  })

  it("through a view with the trigger's function, and columns that look like a table's", async () => {
    const { role, client, admin, others } = await createOwner()
    await client.query('create table t (id int primary key)')
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{id}', '${role}')`))
    await client.query(`create function as_xid(mood) returns xid return case when report() then '1'::xid end;
      create function as_tid(mood) returns tid return case when report() then '(1,1)'::tid end;
      create cast (mood as xid) with function as_xid as implicit; create cast (mood as tid) with function as_tid as implicit;
      create view v as select 1 as id, 'good'::mood as xmin, 'good'::mood as ctid;
      create trigger mine instead of update on v for each row execute function millrace_watch_t();
      update v set id = 2`)
    expect(others).toEqual([])
  })

  it("through a function that waits under the trigger's name, or a trigger with other settings", async () => {
    const { role, client, admin } = await createOwner()
    await client.query(`create table t (id int primary key);
      create function millrace_watch_t() returns trigger language plpgsql as 'begin return null; end'`)
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{id}', '${role}')`))
    await client.query(`create table u (id int primary key);
      create trigger millrace_watch after insert on u for each row
        execute function millrace_watch1_t('{"stream":"payments","name":"u","columns":["id","id"],"listed":1,"keyed":1}')`)
    await admin.query('select millrace.renew_watches()')
    await client.query('insert into t values (1)')
    expect(await read(role)).toHaveLength(1)
    await expect(admin.query(`select millrace.backfill_rows('u', 1)`)).rejects.toThrow('is not watched')
  })
})

describe("an administrator who watches another role's table", () => {
  const roleOf = async (schema: string) =>
    (
      await run(
        `select proowner::regrole::text as role from pg_proc where oid = '${schema}.millrace_watch_t'::regproc`,
      )
    )[0].role

  it('is refused while that role lacks grants, and each remedy works (T6)', async () => {
    const { role, client, admin } = await createOwner()
    await client.query('create table t (id int primary key); create table u (id int primary key)')
    const watch = (table: string) => admin.query(`select millrace.watch_table('${table}', '{id}', '${role}')`)
    const refusal = await watch('u').catch((error) => error)
    expect(refusal).toMatchObject({ code: '42501', message: expect.stringContaining('`millrace grants') })
    await client.query('insert into u values (1)')
    await admin.query(/ALTER TABLE .*?(?=\. )/.exec(refusal.message)![0])
    await watch('u')
    await expect(watch('t')).rejects.toThrow(`the table's owner ${role} could then use`)
    await run(grantStatements(role).join(';'))
    await watch('t')
    expect(await roleOf(role)).toBe(role)
    await client.query('insert into t values (1)')
    expect(await read(role)).toMatchObject([{ type: 't.inserted' }])
  })

  it('keeps a watch that exists, also with other columns, and hands the trigger over once that role has grants (T4, T6)', async () => {
    const { role, client, admin } = await createOwner()
    await client.query('create table t (id int primary key, n int)')
    const watch = `select millrace.watch_table('t', '{id}', '${role}')`
    await admin.query(lentWatch('t', role, watch))
    await admin.query(`${watch}; select millrace.watch_table('t', '{id,n}', '${role}')`)
    await client.query('insert into t values (1)')
    expect(await roleOf(role)).not.toBe(role)
    const advice = new RegExp(`^warn ${role}.t: its trigger runs as .*: (select .*)$`, 'm').exec(
      await doctor('t'),
    )![1]!

    await run(grantStatements(role).join(';'))
    await admin.query(advice)
    expect(await roleOf(role)).toBe(role)
    await admin.query(watch)
    await client.query('insert into t values (2)')
    await client.query('truncate t')
    expect(await doctor('t')).toContain(`ok ${role}.t: changes are published`)
    expect((await read(role)).map(({ type }) => type)).toEqual(['t.inserted', 't.inserted', 't.truncated'])
  })

  it('hands it over in `migrate` too, and keeps its name when the table is made again (T6)', async () => {
    const { role, client, admin } = await createOwner()
    const watch = `select millrace.watch_table('t', '{id}', '${role}')`
    await client.query('create table t (id int primary key)')
    await admin.query(lentWatch('t', role, watch))
    await run(`${grantStatements(role).join(';')}; select millrace.renew_watches()`)
    expect(await roleOf(role)).toBe(role)
    await client.query('drop table t; create table t (id int primary key)')
    await admin.query(watch)
    expect(await doctor('t')).toMatch(/^ok [^\n]*$/)
  })

  it("takes the trigger from the table's former owner (T6)", async () => {
    const { role, client, admin } = await createOwner()
    const watch = `select millrace.watch_table('t', '{id}', '${role}')`
    const mayUse = `select has_function_privilege('${role}', '${role}.millrace_watch_t'::regproc, 'execute') as may`
    await client.query('create table t (id int primary key)')
    for (const grants of ['', grantStatements(role).join(';')]) {
      await admin.query(`${grants}; ${lentWatch('t', role, watch)}; alter table t owner to current_user`)
      expect(await doctor('t')).toContain(`roles that have no rights over the table: ${role}.`)
      await run('select millrace.renew_watches()')
      expect(await run(mayUse)).toEqual([{ may: false }])
      expect(await doctor('t')).toMatch(/^ok/)
    }
  })

  it('backfills the rows that row-level security hides from the owner, and leaves nothing behind (T5)', async () => {
    const { role, client, admin } = await createOwner()
    await client.query(`create table t (a text, b int, primary key (a, b));
      insert into t select a, b from unnest('{%s,%1$s,z%}'::text[]) a, generate_series(1, 3) b;
      alter table t enable row level security, force row level security`)
    await admin.query(lentWatch('t', role, `select millrace.watch_table('t', '{a}', '${role}')`))
    await admin.query(`select millrace.backfill_rows('t', 2) from generate_series(1, 5)`)
    expect((await read(role)).map(({ key }) => JSON.parse(key!))).toEqual(
      (await run(`select a, b from ${role}.t order by a, b`)).map(({ a, b }) => [a, b]),
    )
    expect(await run(`select from pg_class where relname ~ '^(owners|watched)_rows'`)).toEqual([])
  })
})

describe('a role without grants', () => {
  it.each([
    ['no JSON', 'oops', ''],
    ['other types', '{"stream":1,"columns":"x","listed":"y"}', ''],
    [
      'the stream and name of a real table',
      '{"stream":"orders","name":"orders","columns":["id","id"],"listed":1,"keyed":1}',
      `"record_change"('orders', 'orders', '{id,id}', 1, 1,`,
    ],
  ])('makes no call fail with a look-alike of our trigger that has %s (T6)', async (_, settings, comment) => {
    const { role, client } = await createOwner()
    await client.query(`create table fake (id int primary key);
      create function fake() returns trigger language plpgsql as $$ begin /* ${comment} */ return null; end $$;
      create trigger millrace_watch after insert on fake for each row execute function fake('${settings}')`)
    await run(`create table orders (id int primary key); select millrace.watch_table('orders', '{id}');
      select millrace.renew_watches(), millrace.backfill_rows('orders', 1)`)
    expect(await doctor('orders')).toMatch(/^ok [^\n]*$/)
    await expect(run(`select millrace.backfill_rows('${role}.fake', 1)`)).rejects.toThrow(
      /is not watched|may not publish/,
    )
    await run(`select millrace.unwatch_table('orders'); drop table orders`)
  })
})
