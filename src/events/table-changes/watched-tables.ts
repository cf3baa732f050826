import { sql, type SQL } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

/** A table that `watch_table` was called for. */
export interface WatchedTable {
  /** With its schema, and quoted for SQL. */
  table: string
  /** Without either. */
  name: string
  /** What the types of its events begin with: its name when it was first watched. */
  eventName: string
  stream: string
  columns: string[]
  tenantColumn: string | null
  /** Postgres's estimate; null: it has none. */
  rows: number | null
  /** It has all its triggers, and each fires as `watch_table` has set it. */
  enabled: boolean
  /** The subscriptions of logical replication that fill it, or one of its partitions. They fire no trigger. */
  subscriptions: string[]
  /** Its writers whose sessions begin with `session_replication_role = replica`, as `ALTER ROLE` names them. */
  replicaRoles: string[]
  /**
   * `unsafe`: every role may use it, or an earlier release has written it in a way that lends its rights. `earlier`: an earlier
   * release has written it, and that does no harm. `slow`: a column has got another type, which it looks up for each row.
   */
  trigger: 'current' | 'slow' | 'earlier' | 'unsafe'
  /** The role that the trigger runs as. */
  role: string
  /** The table's owner, if it lacks the rights of that role. */
  lendsTo: string | null
  /** Roles without rights over the table that can change the trigger's function, or use it on a table of their own. */
  otherRoles: string[]
  /** That role lacks grants that the trigger needs, so writes fail. */
  lacksGrants: boolean
  /** Columns that were renamed or dropped, and virtual ones with another expression. */
  outdatedColumns: string[]
  keyChanged: boolean
  /** Partitions that were added later, whose own TRUNCATE isn't published. */
  newPartitions: number
  /** The table that now has the name under which this one was watched, if it isn't watched itself. */
  replacement: string | null
  /** Tables that inherit from it and aren't watched. */
  children: string[]
  /** Jobs that wait for events with the name that the table has now, which it doesn't publish. */
  waitingJobs: string[]
  /** Columns that are missing in one of the stream's last 1,000 events. */
  missingColumns: string[]
}

/** Lists the watched tables, with whatever keeps their events from being complete. One statement. */
export async function listWatchedTables(on: Executor): Promise<WatchedTable[]> {
  const { events, jobTriggers, queues, streams } = on.tables
  const lends = sql`not pg_has_role(c.relowner, f.proowner, 'MEMBER'::text)`
  // listing partitions waits for their locks, which a role without grants could hold on a look-alike
  const trustedTable = sql`case when ${hasGrants(on, sql`f.proowner`)} then w.o_table end`
  const parts = sql`${qualified(on, 'table_parts')}(w.o_table)`
  const rows = await runQuery<{ watched: string }>(
    on,
    sql`select json_build_object(
        'table', concat(c.relnamespace::regnamespace, '.', quote_ident(c.relname::text)), 'name', c.relname,
        'eventName', w.o_name, 'stream', w.o_stream, 'outdatedColumns', w.o_outdated, 'role', f.proowner::regrole,
        'trigger', case
          when strpos(f.prosrc, '"record_change"') = 0 or has_function_privilege('public', f.oid, 'EXECUTE') then 'unsafe'
          when strpos(f.prosrc, 'OLD.xmin::xid') = 0 then case when ${lends} then 'unsafe' else 'earlier' end
          when not ${qualified(on, 'may_publish_changes')}(f.proowner) then 'current'
          when f.prosrc = ${qualified(on, 'watch_source')}(w.o_table, w.o_stream, w.o_name, w.o_columns, w.o_listed, w.o_keyed)
            then 'current' else 'slow' end,
        'lacksGrants', (${lacksGrants(on)}), 'lendsTo', case when ${lends} then c.relowner::regrole end,
        'otherRoles', ${qualified(on, 'other_watch_roles')}(w.o_table, f.oid),
        'replacement', (${namesakeOf(on)}),
        'children', array(select i.inhrelid::regclass::text from pg_catalog.pg_inherits i
          where i.inhparent = c.oid and c.relkind = 'r' and ${isUnwatched(on, sql`i.inhrelid`)} order by 1),
        'waitingJobs', array(select distinct q.name from ${jobTriggers} j
          join ${queues} q on q.id = j.queue_id join ${streams} s on s.id = j.stream_id
          where j.retired_at is null and s.name in (w.o_stream, c.relname::text)
            and c.relname::text <> all (select o.o_name from ${qualified(on, 'watched_tables')}() o)
            and exists (select from unnest(j.types) t (type), unnest('{inserted,updated,deleted}'::text[]) k (kind)
              where t.type = concat(c.relname, '.', k.kind))),
        'columns', w.o_columns[1 : w.o_listed], 'tenantColumn', w.o_columns[w.o_listed + w.o_keyed + 1],
        'rows', case when c.reltuples > 0::real then c.reltuples::bigint end,
        'enabled', (select bool_and(t.tgenabled::text = 'O'::text)
          and bool_or(t.tgrelid = c.oid and t.tgtype::integer & ${onTruncate}::integer > 0) and (strpos(f.prosrc, '"record_change"') = 0
            or bool_or(t.tgname::text = ${`${on.schema}_watch_order`}::text)) from pg_catalog.pg_trigger t
          where t.tgfoid = w.o_function::oid),
        'subscriptions', array(select distinct quote_ident(s.subname::text)
          from pg_catalog.pg_subscription_rel r join pg_catalog.pg_subscription s on s.oid = r.srsubid
          where r.srrelid = any (${parts}) order by 1),
        'replicaRoles', array(${replicaRoles(parts)}),
        'keyChanged', ${qualified(on, 'primary_key_of')}(w.o_table)::text
          is distinct from (w.o_columns[w.o_listed + 1 : w.o_listed + w.o_keyed])::text,
        'newPartitions', (select count(*) from pg_partition_tree(${trustedTable}) p where not exists (
          select from pg_catalog.pg_trigger t
            where t.tgrelid = p.relid::oid and t.tgfoid = w.o_function::oid and t.tgtype::integer & ${onTruncate}::integer > 0)),
        'missingColumns', array(
          select distinct json_array_elements_text(substring(e.data::text, ${missingPattern}::text)::json) from (
            select e.type, e.data from ${events} e
              where e.stream_id = (select s.id from ${streams} s where s.name = w.o_stream)
                and e."offset" > (select s.starts_after from ${streams} s where s.name = w.o_stream)
              order by e."offset" desc limit 1000) e
            where starts_with(e.type, concat(w.o_name, '.')) and starts_with(e.data::text, '{"missing":[')))::text as watched
      from ${qualified(on, 'watched_tables')}() w join pg_catalog.pg_class c on c.oid = w.o_table::oid
        join pg_catalog.pg_proc f on f.oid = w.o_function::oid
      order by c.relname`,
  )
  return rows.map(({ watched }) => JSON.parse(watched) as WatchedTable)
}

/** Whether the owner of the function `f` can't run it. That of an earlier release doesn't call `record_change`. */
function lacksGrants(on: Executor): SQL {
  return sql`select not has_schema_privilege(f.proowner, n.oid, 'USAGE'::text)
      or strpos(f.prosrc, '"record_change"') > 0 and not (
        has_function_privilege(f.proowner, p.oid, 'EXECUTE'::text) and has_table_privilege(f.proowner, s.oid, 'SELECT'::text))
    from pg_catalog.pg_namespace n
      join pg_catalog.pg_proc p on p.pronamespace = n.oid and p.proname = 'record_change'::name
      join pg_catalog.pg_class s on s.relnamespace = n.oid and s.relname = 'streams'::name
    where n.nspname = ${on.schema}::text limit 1`
}

/** A setting for all roles has the role 0, and one for all databases the database 0. */
function replicaRoles(parts: SQL): SQL {
  return sql`select concat(case when s.setrole = 0::oid then 'all' else s.setrole::regrole::text end,
      ' in database '::text || quote_ident(d.datname::text))
    from pg_catalog.pg_db_role_setting s left join pg_catalog.pg_database d on d.oid = s.setdatabase
    where coalesce(d.datname = current_database(), true)
      and exists (select from unnest(s.setconfig) u (line) where lower(u.line) = 'session_replication_role=replica'::text)
      and (s.setrole = 0::oid or exists (select from unnest(${parts}) p (id)
        where has_any_column_privilege(s.setrole, p.id, 'INSERT, UPDATE'::text)
          or has_table_privilege(s.setrole, p.id, 'DELETE, TRUNCATE'::text)))
    order by 1`
}

/** Millrace's own triggers that publish at the commit, if they don't fire in ordinary sessions. One statement. */
export function listIdleCommitTriggers(on: Executor): Promise<{ table: string; name: string }[]> {
  return runQuery<{ table: string; name: string }>(
    on,
    sql`select concat(c.relnamespace::regnamespace, '.', c.relname) as "table", t.tgname::text as name
      from pg_catalog.pg_trigger t join pg_catalog.pg_class c on c.oid = t.tgrelid
        join pg_catalog.pg_namespace n on n.oid = c.relnamespace
      where n.nspname::text = ${on.schema}::text and t.tgname::text in ('publish_queued', 'publish_truncation')
        and t.tgenabled::text in ('D', 'R')
      order by 1`,
  )
}

/** The bit in `pg_trigger.tgtype`. */
const onTruncate = 32

/** Postgres's JSON operators fail if any value of the event has a NUL. */
const missingPattern = String.raw`^\{"missing":(\[(?:"(?:[^"\\]|\\.)*",?)*\])`

/** A trigger function whose table or trigger was dropped without `unwatch_table`. */
export interface LostWatch {
  /** Quoted for SQL. */
  name: string
  /** The table that has the name of its table, if it isn't watched. */
  replacement: string | null
  /** Every role may use it for a table of its own. */
  open: boolean
}

/** One statement. Any role can write such a function, so it only counts if its owner has grants. */
export async function listLostWatches(on: Executor): Promise<LostWatch[]> {
  return runQuery<{ [Key in keyof LostWatch]: LostWatch[Key] }>(
    on,
    sql`select concat(f.pronamespace::regnamespace, '.', quote_ident(f.proname::text)) as name,
        (${namesakeOf(on)}) as replacement, has_function_privilege('public', f.oid, 'EXECUTE') as open
      from pg_catalog.pg_proc f
      where starts_with(f.proname::text, ${`${on.schema}_watch`}::text) and strpos(f.prosrc, '"defer_truncation"') > 0
        and not pg_is_other_temp_schema(f.pronamespace)
        and not exists (select from pg_catalog.pg_trigger t where t.tgfoid = f.oid and t.tgdeferrable)
        and ${hasGrants(on, sql`f.proowner`)}
      order by 1`,
  )
}

/**
 * The unwatched table that the function `f` is named after: see `watch_function.sql`. Postgres cuts long names, so none counts
 * while the function's own table fits. Nor does the table of a role that has nothing to do with the watch.
 */
function namesakeOf(on: Executor): SQL {
  const prefix = `${on.schema}_watch`
  const number = sql`split_part(substr(f.proname::text, ${prefix.length + 1}::integer), '_', 1)`
  return sql`select min(concat(n.relnamespace::regnamespace, '.', quote_ident(n.relname::text))) from pg_catalog.pg_class n
    where n.relnamespace = f.pronamespace and n.relkind in ('r', 'p', 'v') and not n.relispartition
      and f.proname = concat(${prefix}::text, ${number}, '_', n.relname)::name
      and (has_function_privilege(n.relowner, f.oid, 'EXECUTE'::text) or ${hasGrants(on, sql`n.relowner`)})
    having bool_and(${isUnwatched(on, sql`n.oid`)})`
}

function hasGrants(on: Executor, role: SQL): SQL {
  return sql`has_schema_privilege(${role}, ${on.schema}::text, 'USAGE'::text)`
}

function isUnwatched(on: Executor, table: SQL): SQL {
  return sql`not exists (select from pg_catalog.pg_trigger t where t.tgrelid = ${table} and t.tgname::text = ${`${on.schema}_watch`}::text)`
}
