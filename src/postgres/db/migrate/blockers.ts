import type { DirectConnection } from '../port.ts'
import { selectTables, type TableLock } from './table-locks.ts'

/** A session that keeps a migration waiting. */
export interface Blocker {
  /** For people, such as `process 712 (psql, role app), in a transaction for 95 s`. */
  text: string
  /**
   * - `migration`: it has the lock of migrations;
   * - `maintenance`: it vacuums one of the tables, or builds an index beside the app;
   * - `transaction`: it uses the tables.
   */
  kind: 'migration' | 'maintenance' | 'transaction'
  /** Null: a prepared transaction. */
  pid: number | null
  /** Stays the same for as long as its transaction lasts. */
  transaction: string
  /** The age of that. Null: it has none, or this role may not see it. */
  ms: number | null
}

/** What {@link findBlockers} looks for. */
export interface Wanted {
  schema: string
  /** An SQL expression: the number of the lock of migrations. */
  key: string
  /** Without any, every transaction on the schema's tables counts. */
  locks: readonly TableLock[]
  /** A transaction that is younger didn't cause the wait. */
  waitedMs: number
}

/** Finds the session that has the lock of migrations, and then those whose locks are in the way, the oldest first. */
export async function findBlockers(
  connection: DirectConnection,
  { schema, key, locks, waitedMs }: Wanted,
): Promise<Blocker[]> {
  const rows = await connection.query(
    `select pg_catalog.json_build_object('pid', l.pid, 'name', a.application_name, 'role', a.usename, 'mode', l.mode,
        'hasLock', l.locktype = 'advisory'::text, 'transaction', l.virtualtransaction,
        'ms', pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - a.xact_start) * 1000::double precision)::text as found
      from pg_catalog.pg_locks l join pg_catalog.pg_database d on d.oid = l.database
      left join pg_catalog.pg_stat_activity a on a.pid = l.pid
      left join pg_catalog.pg_class c on c.oid = l.relation left join pg_catalog.pg_namespace n on n.oid = c.relnamespace
      left join (${selectTables(locks)}) t on t.id = l.relation
      where l.granted and d.datname = pg_catalog.current_database() and coalesce(l.pid, 0) <> pg_catalog.pg_backend_pid()
        and l.mode <> 'SIReadLock'::text
        and (n.nspname = $1::name or l.mode <> all (t.compatible) or (l.locktype = 'advisory'::text and l.objsubid = 1::smallint
          and ((l.classid::bigint << 32) | l.objid::bigint) = ${key}))
      order by l.locktype = 'advisory'::text desc, a.xact_start`,
    [locks.length === 0 ? schema : null],
  )
  return rows.map(({ found }) => blockerOf(JSON.parse(String(found)) as Found, waitedMs))
}

function blockerOf({ pid, name, role, mode, hasLock, transaction, ms }: Found, waitedMs: number): Blocker {
  const isLong = ms !== null && ms >= waitedMs
  const isMaintenance = mode === 'ShareUpdateExclusiveLock'
  const details = [name, role && `role ${role}`].filter(Boolean).join(', ') || 'of Postgres itself'
  const who = pid === null ? 'a prepared transaction in pg_prepared_xacts' : `process ${pid} (${details})`
  return {
    ...{ pid, transaction, ms },
    kind: hasLock ? 'migration' : isMaintenance ? 'maintenance' : 'transaction',
    text: isLong ? `${who}, in a transaction for ${Math.round(ms / 1000)} s` : who,
  }
}

interface Found extends Pick<Blocker, 'pid' | 'transaction' | 'ms'> {
  name: string | null
  role: string | null
  mode: string
  hasLock: boolean
}
