import { beforeAll, describe, expect, it } from 'vitest'
import { useSql } from './support.ts'

const { run, read, connect, doctor } = useSql()
const big = '9007199254740993'

beforeAll(() =>
  run(`create domain id as bigint; create domain user_id as id; create domain ids as user_id[]; create domain small as int;
    create type mood as enum ('good', 'b "a,d'); create type cost as (amount numeric, "by %s" user_id, moods mood[]);
    create type nothing as ()`),
)

const values: [type: string, value: string, json: unknown][] = [
  ['bigint', big, big],
  ['numeric', `'0.10000000000000000001'`, '0.10000000000000000001'],
  ['user_id', big, big],
  ['small', '1', 1],
  [
    'bigint[]',
    `'{{${big},null},{-1,0}}'`,
    [
      [big, null],
      ['-1', '0'],
    ],
  ],
  ['numeric[]', `'[0:1]={NaN,1.0}'`, ['NaN', '1.0']],
  ['user_id[]', `'{}'`, []],
  ['ids[]', `'{"{${big}}",null}'`, [[big], null]],
  ['small[]', `'{1}'`, [1]],
  ['mood', `'b "a,d'`, 'b "a,d'],
  ['cost', `row(1.10, ${big}, '{good}')`, { amount: '1.10', 'by %s': big, moods: ['good'] }],
  [
    'cost[]',
    `array[row(null, null, null)::cost, null]`,
    [{ amount: null, 'by %s': null, moods: null }, null],
  ],
  ['nothing', `'()'`, {}],
  ['int8range', `'[1,${big})'`, `[1,${big})`],
  ['timestamptz', `'2026-01-01 00:00:00.000001Z'`, '2026-01-01T00:00:00.000001+00:00'],
  ['daterange', `'[2026-01-02,)'`, '[2026-01-02,)'],
  ['interval', `'1 day 2 hours'`, '1 day 02:00:00'],
  ['float8', '0.30000000000000004', 0.1 + 0.2],
  ['bytea', `'a'`, '\\x61'],
  ['text', `'1'`, '1'],
  ['jsonb', `'{"a":[1]}'`, { a: [1] }],
]
const columns = values.map((_, index) => `c${index}`)
const literals = values.map(([, value]) => value).join(', ')
const row = Object.fromEntries(values.map(([, , json], index) => [columns[index], json]))
const nulls = Object.fromEntries(columns.map((name) => [name, null]))

async function unusualSession() {
  const session = await connect()
  await session.query(`set timezone = 'Asia/Tokyo'; set datestyle = 'German'; set intervalstyle = 'iso_8601';
    set extra_float_digits = -5; set bytea_output = escape; set quote_all_identifiers = on`)
  return session
}

describe('a value is exact', () => {
  it('for every type, in a change and in a backfill', async () => {
    await run(`create table typed (id int primary key, ${values.map(([type], index) => `c${index} ${type}`).join(', ')});
      select millrace.watch_table('typed', '{${columns.join()}}')`)
    const session = await unusualSession()
    await session.query(`insert into typed values (1, ${literals}); insert into typed values (2)`)
    await session.query(`select millrace.backfill_rows('typed', 10)`)
    expect((await read('typed')).map(({ data }) => data)).toEqual(
      [row, nulls, row, nulls].map((one) => ({ new: one })),
    )
    expect(await doctor('typed')).toMatch(/^ok/)
  })

  it('for every type that a column gets later, in old and new sessions', async () => {
    await run(`create table retyped (id int primary key, ${columns.map((name) => `${name} int`).join(', ')});
      select millrace.watch_table('retyped', '{${columns.join()}}')`)
    const old = await unusualSession()
    await old.query('insert into retyped values (0)')
    await run(
      `alter table retyped ${values.map(([type], index) => `alter c${index} type ${type} using null`).join(', ')}`,
    )
    for (const [id, session] of [old, await unusualSession()].entries())
      await session.query(`insert into retyped values (${id + 1}, ${literals})`)
    expect(await doctor('retyped')).toMatch(/^note .*another type/)
    await run(`select millrace.renew_watches(); insert into retyped values (3, ${literals})`)
    expect(await doctor('retyped')).toMatch(/^ok/)
    expect((await read('retyped')).slice(1).map(({ data }) => data)).toEqual([
      { new: row },
      { new: row },
      { new: row },
    ])
  })

  it('after an integer key becomes bigint, or a composite type gets a field', async () => {
    await run(`create type pair as (a int); create table grown (id int primary key); create table paired (id int primary key, pair pair);
      select millrace.watch_table('grown', '{id}'), millrace.watch_table('paired', '{pair}');
      alter table grown alter id type bigint; alter type pair add attribute b bigint`)
    await (
      await connect()
    ).query(`insert into grown values (${big}); insert into paired values (1, row(1, ${big}))`)
    expect(await read('grown')).toMatchObject([{ key: big, data: { new: { id: big } } }])
    expect(await read('paired')).toMatchObject([{ data: { new: { pair: { a: 1, b: big } } } }])
  })

  it('for the types of extensions, with the casts that they bring', async ({ skip }) => {
    if ((await run(`select from pg_available_extensions where name in ('hstore', 'citext')`)).length < 2)
      skip()
    await run(`create extension hstore; create extension citext; create table extended (id citext primary key, tags hstore, more hstore[]);
      select millrace.watch_table('extended', '{id,tags,more}'); insert into extended values ('A', 'a=>1', array['b=>2'::hstore])`)
    await run(`select millrace.backfill_rows('extended', 1)`)
    const data = { new: { id: 'A', tags: { a: '1' }, more: [{ b: '2' }] } }
    expect(await read('extended')).toMatchObject([{ data }, { data }])
  })
})

it('T4, D6: leaves out a value that would nest its event deeper than 512 levels', async () => {
  const lists = (levels: number) => '['.repeat(levels) + ']'.repeat(levels)
  const values = [lists(510), lists(511), lists(9_000), `[${'{},'.repeat(600)}"\\"${'['.repeat(600)}"]`]
  await run(`create table nested (id int primary key, doc jsonb, note text default 'kept');
    select millrace.watch_table('nested', stream => 'nested', columns => '{doc,note}')`)
  for (const [id, doc] of values.entries()) await run('insert into nested values ($1, $2)', [id, doc])
  await run(`update nested set doc = '1' where id = 2`)
  const whole = (doc: string) => ({ new: { doc: JSON.parse(doc), note: 'kept' } })
  const without = { missing: ['doc'], new: { note: 'kept' } }
  const events = await read('nested')
  expect(events.map(({ data }) => 'missing' in (data as object))).toEqual([false, true, true, false, true])
  expect(events.map(({ data }) => data)).toEqual([
    whole(values[0]!),
    without,
    without,
    whole(values[3]!),
    { missing: ['doc'], ...whole('1'), old: {} },
  ])
})
