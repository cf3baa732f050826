import { is } from 'drizzle-orm'
import { getTableConfig, PgTable } from 'drizzle-orm/pg-core'
import { defineTables } from '../../../../src/postgres/schema/tables.ts'

const ofTenant = (table: string): string => `select id from millrace.${table} where tenant = 'troubled'`
const queues = `select id from millrace.queues where name ~ 'troubled'`
const runs = `select id from millrace.messages where queue_id in (${queues})
  union all select id from millrace.runs where queue_id in (${queues})`

/** The columns that say whose a row is, each with the troubled customer's values. */
const owners: Record<string, string> = {
  tenant: `'troubled'`,
  webhook_id: ofTenant('webhooks'),
  queue_id: queues,
  run_id: runs,
  fan_out_id: `select id from millrace.fan_outs where run_id in (${runs})`,
}

/** For the tables that have none of those columns. */
const otherOwners: Record<string, Record<string, string>> = {
  tenants: { name: `'troubled'` },
  queues: { id: queues },
  offsets: { tenant: `'troubled'`, consumer: `'troubled-consumer'` },
}

/** For each table that can have rows of the troubled customer, a condition that finds them under the alias `r`. */
export const ownedRows: ReadonlyMap<string, string> = new Map(
  Object.values(defineTables())
    .filter((table) => is(table, PgTable))
    .map((table) => getTableConfig(table))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap(({ name, columns }): [string, string][] => {
      const values = otherOwners[name] ?? owners
      const tests = columns
        .filter((column) => column.name in values)
        .map((column) => `r.${column.name} in (${values[column.name]})`)
      return tests.length === 0 ? [] : [[name, tests.join(' or ')]]
    }),
)

/** The scene writes no row of the troubled customer to these. Any other table gets its troubles, also a new one. */
export const unusedTables: readonly string[] = [
  'api_keys',
  'sources',
  'skipped_events',
  'failed_events',
  'receipts',
  'schedules',
  'run_totals',
  'uncounted_endings',
  'cancellations',
  'job_limits',
  'limit_waits',
  'missed_releases',
  'queue_fronts',
  'blocked_priorities',
  'stopping_runs',
  'resumptions',
  'topic_bindings',
  'reader_states',
]

/** Runs a PL/pgSQL statement whenever one of the troubled customer's rows in a table is written. */
export function onWrite(table: string, statement: string): string {
  return `create function trouble.${table}() returns trigger language plpgsql as $$
    declare r record;
    begin
      if tg_op = 'DELETE' then r := old; else r := new; end if;
      if ${ownedRows.get(table)} then ${statement}; end if;
      return r;
    end $$;
    create trigger trouble before insert or update or delete on millrace.${table}
      for each row execute function trouble.${table}();`
}
