import { isLeftOver } from '../../../support/left-overs.ts'
import type { Installation } from './installation.ts'

/** What a table holds. */
export interface Content {
  table: string
  rows: number
  /** The queues, jobs and readers that some rows wait for. The fields below leave those rows out. */
  waiting: string[]
  others: number
  /** The week of the oldest marker; null: there is none. */
  oldestWeek: number | null
}

const queueOf = (table: string, id: string, which = 'true'): string =>
  `(select q.name from millrace.${table} m join millrace.queues q on q.id = m.queue_id where m.id = ${id} and ${which})`
const unfinished = (id: string): string => queueOf('messages', id, `m.state <> 'done'`)
const holder = `(select min(r.name) from millrace.reader_states r join millrace.events e using (stream_id)
  where e."offset" = t."offset" and e."offset" between r.holds_from and r.holds_through)`

/** For a row `t`, in SQL: the queue, job or reader that it waits for. */
const owners: Record<string, string> = {
  events: holder,
  // the daily scan can come before retention, and then finds a released event's dead letter a week later
  deliveries: `coalesce(${holder}, (select h.name from held_last_week h where h."offset" = t."offset"))`,
  delivery_receipts: `(select min(h.name) from (
      select e."offset", r.name from millrace.reader_states r join millrace.events e using (stream_id)
        where e."offset" between r.holds_from and r.holds_through
      union all table held_last_week) h where h."offset" between t.first_offset and t.last_offset)`,
  skipped_events: holder,
  failed_events: holder,
  messages: unfinished('t.id'),
  runs: unfinished('t.id'),
  steps: unfinished('t.run_id'),
  dead_letters: queueOf('dead_letters', 't.id', 'not q.is_job'),
}

async function listTables({ query }: Installation): Promise<string[]> {
  const rows = await query<{ name: string }>(
    `select tablename as name from pg_tables where schemaname = 'millrace'`,
  )
  return rows.map(({ name }) => name).toSorted()
}

/** Reads every table in Postgres's catalogue. */
export async function takeCensus(installation: Installation): Promise<Content[]> {
  const { query } = installation
  await query('create temporary table if not exists held_last_week ("offset" bigint, name text)')
  const rows = (await listTables(installation)).map(
    (table) => `select '${table}', t::text, ${owners[table] ?? 'null'} from millrace.${table} t`,
  )
  const census = await query<Content>(`select p.tablename as table, count(r.line)::integer as rows,
      coalesce(array_agg(distinct r.owner) filter (where r.owner is not null), '{}') as waiting,
      count(r.line) filter (where r.owner is null)::integer as others,
      min(substring(r.line from 'week-(\\d+)-')::integer) filter (where r.owner is null) as "oldestWeek"
    from pg_tables p left join (${rows.join(' union all ')}) r (name, line, owner) on r.name = p.tablename
    where p.schemaname = 'millrace' group by 1 order by 1`)
  await query(`with earlier as (delete from held_last_week)
    insert into held_last_week select t."offset", ${holder} from millrace.events t`)
  return census
}

/** The tables that have a row with the text. */
export async function tablesWith(installation: Installation, text: string): Promise<string[]> {
  const found = (await listTables(installation)).map(
    (table) =>
      `select '${table}' as name where exists (select from millrace.${table} t where strpos(t::text, $1) > 0)`,
  )
  return (await installation.query<{ name: string }>(found.join(' union all '), [text])).map(
    ({ name }) => name,
  )
}

/** The tables that have never had a row, however briefly. A database that starts as a copy has its rows, but no statistics. */
export async function neverFilledTables({ query }: Installation): Promise<string[]> {
  await query('select pg_stat_force_next_flush()')
  const rows = await query<{ name: string }>(
    `select relname as name from pg_stat_user_tables
      where schemaname = 'millrace' and n_tup_ins = 0 and pg_relation_size(relid) = 0`,
  )
  return rows.map(({ name }) => name).filter((name) => !isLeftOver(name))
}
