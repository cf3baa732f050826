// P42: what watching a table costs its writers.
//
// The other trigger inserts into a table with one index, and notifies. Commits that notify take turns, so both are
// slower than a table without a trigger. Millrace's trigger also takes the lock that keeps readers from skipping
// events, and checks the row's values.
import type { Case, Contestant, Part } from '../harness/case.ts'
import type { Base } from '../harness/lab.ts'
import { rateOf } from '../harness/load.ts'

const clients = 16

const create = (table: string): string =>
  `create table ${table} (id bigserial primary key, status text default 'new', total integer, org_id text default 'acme')`
const watch = (table: string): string =>
  `select millrace.watch_table('${table}', array['id', 'status', 'total'], tenant_column => 'org_id')`

const handWritten = (table: string): string => `create table outbox (
    id bigserial primary key, type text, key text, tenant text, data json, at timestamptz default now());
  create function to_outbox() returns trigger language plpgsql as $$ begin
    insert into outbox (type, key, tenant, data) values ('orders.inserted', new.id, new.org_id,
      json_build_object('id', new.id, 'status', new.status, 'total', new.total));
    perform pg_notify('outbox', '');
    return null;
  end $$;
  create trigger to_outbox after insert or update on ${table} for each row execute function to_outbox()`

async function singleRows({ pool }: Base, seconds: number): Promise<Case> {
  await pool.query(
    [...['watched', 'by_hand', 'plain'].map(create), watch('watched'), handWritten('by_hand')].join(';'),
  )
  const writing = (name: string, table: string): Contestant => ({
    name,
    measure: async () => ({
      rate: await rateOf(clients, seconds, () =>
        pool.query(`insert into ${table} (total) values ($1)`, [42]),
      ),
    }),
  })
  return {
    id: 'watched-rows',
    title: `insert one row per transaction: ${clients} clients`,
    units: { rate: 'transactions/s' },
    contestants: [
      writing('Millrace', 'watched'),
      writing('outbox trigger', 'by_hand'),
      writing('no trigger', 'plain'),
    ],
  }
}

export const tables: Part = {
  async open(lab, { quick }) {
    const base = await lab.openBase('tables')
    return { cases: [await singleRows(base, quick ? 0.3 : 1.5)], close: () => base.close() }
  },
}
