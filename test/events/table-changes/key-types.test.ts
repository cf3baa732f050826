import { sql } from 'drizzle-orm'
import { beforeAll, expect, it } from 'vitest'
import { backfill } from '../../../src/events/table-changes/backfill.ts'
import { runQuery } from '../../../src/postgres/db/run.ts'
import { useSql } from './support.ts'

const world = useSql()
const { run, read } = world

beforeAll(async () => {
  await run(`create extension hstore; create extension citext; create type size as enum ('s', 'm', 'l');
    create domain sized as size; create type pair as (a int, b text); create domain paired as pair`)
})

it.each([
  ['sized', ['s', 'm', 'l']],
  ['pair', ['(2,b)', '(10,a)', '(10,)']],
  ['paired', ['(1,a)', '(1,b)', '(2,a)']],
  ['regtype', ['bool', 'int8', 'text']],
  ['hstore', ['a=>1', 'b=>1', 'c=>1']],
  ['citext', ['a', 'B', 'c']],
  ['char(3)', ['aa', 'ab', 'ac']],
  ['varchar(3)', ['%s', 'a', 'b']],
  ['bit(2)', ['00', '01', '10']],
  ['size[]', ['{s}', '{s,l}', '{m}']],
])('a backfill publishes each row once if its key has the type %s (T5)', async (type, values) => {
  for (const key of ['id', 'id, n']) {
    const name = `by_${type}_${key}`.replace(/\W/g, '_')
    await run(`create table ${name} (id ${type}, n int, primary key (${key}));
      insert into ${name} values ${values.map((value, n) => `('${value}', ${n})`).join()};
      select millrace.watch_table('${name}', '{n}')`)
    for await (const _ of backfill(world.store.db, `public.${name}`));
    expect((await read(name)).map(({ data }) => data.new.n)).toEqual([0, 1, 2])
  }
})

it.each(['k1 sized, k2 varchar(9) collate "C", k3 int', 'k1 citext, k2 hstore, k3 int'])(
  'a batch begins in the middle of the index of (%s)',
  async (columns) => {
    const client = await world.connect()
    await client.query(`create temporary table indexed (${columns}, primary key (k1, k2, k3));
      set enable_seqscan = off; set search_path = pg_catalog`)
    const { rows } = await client.query(
      `select unnest(o_ranges) as range, o_columns as listed from millrace.key_ranges('indexed', '{k1,k2,k3}', '{m,x=>1,1}', true)`,
    )
    expect(rows).toHaveLength(3)
    for (const { range, listed } of rows) {
      const plan = JSON.stringify(
        (
          await client.query(
            `explain select from (select *${listed} from indexed t) t where ${range} order by k1, k2, k3 limit 1`,
          )
        ).rows,
      )
      expect(plan).toContain('Index Cond')
      expect(plan).not.toContain('Filter')
    }
  },
)

it.each([
  [`'s'::public.sized > 's'`, 'DATABASE_ERROR'],
  ['pg_catalog.lower(1)', 'DATABASE_ERROR'],
  ['millrace.absent(1)', 'NOT_MIGRATED'],
  [`'"millrace"."absent"'::regproc`, 'NOT_MIGRATED'],
])('%s fails with %s', async (text, code) => {
  await expect(runQuery(world.store.db, sql.raw(`select ${text}`))).rejects.toMatchObject({
    code,
    details: { sqlState: '42883' },
  })
})

it("a backfill doesn't blame a migration for a dropped table", async () => {
  await expect(backfill(world.store.db, 'public.dropped').next()).rejects.toMatchObject({
    code: 'DATABASE_ERROR',
  })
})
