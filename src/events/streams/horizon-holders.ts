import { sql } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

/** An open transaction that has published. Readers see nothing past it. */
export interface HorizonHolder {
  stream: string
  /** The process id of its session; null for a prepared transaction, which has none. */
  pid: number | null
  /** The name of a prepared transaction; null for an ordinary one. */
  prepared: string | null
  /** How long ago the transaction began or was prepared. */
  ageMs: number
  /** `application_name`; empty if the client didn't set it, or if this role isn't allowed to see it. */
  application: string
  user: string
  /** Such as `active`, `idle in transaction` or `prepared`. */
  state: string
  /**
   * Its current or last statement; empty for a prepared transaction, or if this role isn't allowed to see it.
   */
  query: string
}

/** A session that holds the lock of a stream. */
export interface LockHolder extends HorizonHolder {
  /** It holds the lock without having published, so readers ignore it. */
  ignored: boolean
}

/**
 * Lists the transactions that hold back the horizon of streams, the oldest first, except the current one. It
 * includes sessions that only hold the lock, although readers ignore them: see the function `horizon`. One
 * statement.
 *
 * @param stream only list those of this stream; default: all streams
 */
export async function listHorizonHolders(on: Executor, stream?: string): Promise<LockHolder[]> {
  const rows = await runQuery<{ holder: string }>(
    on,
    sql`with locks as materialized (
        select l.locktype, l.classid, l.objsubid, l.pid, l.virtualtransaction, l.transactionid,
          l.relation, l.mode
        from pg_catalog.pg_locks l
        where l.granted and (l.locktype = 'transactionid' or (l.locktype in ('advisory', 'relation')
          -- a copy of the database has tables with the same numbers
          and l.database = (select d.oid from pg_catalog.pg_database d where d.datname = current_database())))
      ), held as (
        select distinct l.classid, l.pid, l.virtualtransaction, l.pid is not null and not exists (
            select 1 from locks m
            where m.relation = ${`"${on.schema}"."events"`}::regclass and m.mode = 'RowExclusiveLock'
              and (m.pid = l.pid or m.pid is null)) as ignored
          from locks l
        where l.locktype = 'advisory' and l.objsubid = 2
          and l.pid is distinct from pg_backend_pid()
      ), prepared as (
        -- without a backend, its lock on its own number is what tells which one it is
        select l.virtualtransaction, p.gid, p.prepared, p.owner
        from pg_catalog.pg_prepared_xacts p
        join locks l on l.locktype = 'transactionid' and l.pid is null and l.transactionid = p.transaction
      )
      select json_build_object('stream', s.name, 'pid', h.pid, 'prepared', p.gid,
        'ageMs', coalesce(round(extract(epoch from clock_timestamp() - coalesce(a.xact_start, p.prepared)) * 1000.0)::bigint, 0),
        'application', coalesce(a.application_name, ''), 'user', coalesce(a.usename, p.owner, ''),
        'state', coalesce(a.state, case when p.gid is null then 'unknown' else 'prepared' end),
        'query', coalesce(a.query, ''), 'ignored', h.ignored)::text as holder
      from held h
      join ${on.tables.streams} s on ${qualified(on, 'stream_lock_key')}(s.id)::oid = h.classid
      left join pg_catalog.pg_stat_activity a on a.pid = h.pid
      left join prepared p on h.pid is null and p.virtualtransaction = h.virtualtransaction
      where ${stream === undefined ? sql`true` : sql`s.name = ${stream}::text`}
      order by coalesce(a.xact_start, p.prepared), s.name`,
  )
  return rows.map(({ holder }) => JSON.parse(holder) as LockHolder)
}
