import { sql } from 'drizzle-orm'
import { textArray } from '../../postgres/db/array-literal.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** An open transaction that has written to Millrace's tables, or has locked them or their rows. */
export interface OpenWriter {
  /** Null: a prepared transaction. */
  pid: number | null
  /** Null: it has only locked whole tables. */
  xid: string | null
  /** The role, the application and the state, as far as this role may see them. */
  facts: string
  /** Null: this role may not see it. */
  seconds: number | null
  tables: string[]
  /** Those of the given webhooks whose own row it has locked, or may have locked under a savepoint. */
  webhooks: string[]
}

/**
 * Lists those that have been open for five seconds, the oldest first, and leaves out whoever waits for another session. One
 * statement, which locks no row.
 *
 * Postgres doesn't list the locks of rows, but a locked row has its holder's id in `xmax`. After a savepoint is released,
 * no session shows that id any more, so each older writer of the table may be the holder.
 */
export async function listOpenWriters(db: Db, webhookIds: readonly string[] = []): Promise<OpenWriter[]> {
  const rows = await runQuery<{ writer: string }>(
    db,
    sql`with locks as materialized (select * from pg_catalog.pg_locks l where l.granted), writers as (
        select l.pid, l.virtualtransaction, array_agg(distinct c.relname::text) as tables from locks l
        join pg_catalog.pg_database d on d.oid = l.database and d.datname = current_database()
        join pg_catalog.pg_class c on c.oid = l.relation and c.relkind::text = 'r'::text
        join pg_catalog.pg_namespace n on n.oid = c.relnamespace and n.nspname = ${db.schema}::text::name
        where l.mode not in ('AccessShareLock'::text, 'ShareUpdateExclusiveLock'::text, 'SIReadLock'::text)
        group by l.pid, l.virtualtransaction
      ), locked as (
        select w.id, w.xmax as xid, (select l.virtualtransaction from locks l where l.transactionid = w.xmax limit 1) as holder
        from ${db.tables.webhooks} w, pg_snapshot_xmax(pg_current_snapshot()) s (xid)
        where w.id = any (${textArray(webhookIds)}) and case when age(w.xmax) between 1 and 1000000000 then pg_xact_status(
          greatest(s.xid::text::bigint + age(s.xid::xid)::bigint - age(w.xmax)::bigint, 0::bigint)::text::xid8) = 'in progress'::text end
      )
      select json_build_object('pid', w.pid, 'xid', a.backend_xid::text, 'tables', w.tables,
          'facts', concat_ws(', ', a.usename, nullif(a.application_name, ''), a.state),
          'seconds', floor(date_part('epoch'::text, clock_timestamp() - a.xact_start)),
          'webhooks', array(select k.id from locked k where coalesce(k.holder = w.virtualtransaction,
            'webhooks'::text = any (w.tables) and age(a.backend_xid) > age(k.xid))))::text as writer
      from writers w left join pg_catalog.pg_stat_activity a on a.pid = w.pid
      where (a.xact_start > clock_timestamp() - interval '5 seconds') is not true
        and not exists (select from writers b where b.pid = any (pg_blocking_pids(w.pid)))
      order by a.xact_start nulls last, w.pid`,
  )
  return rows.map(({ writer }) => JSON.parse(writer) as OpenWriter)
}
