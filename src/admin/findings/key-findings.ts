import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { describeSession, holderWarnMs } from './order-findings.ts'

/** Ordinary transactions are shorter. */
const noteMs = 1000

/**
 * Postgres doesn't list the locks of rows, so this goes by the lock on their table. A transaction that waits for one of
 * the others has that lock too, and is left out.
 */
const signs = sql.raw(`values
  ('dedupe_keys', 'RowExclusiveLock', 'dedupe keys'),
  ('publish_keys', 'RowExclusiveLock', 'idempotency keys'),
  ('messages', 'RowShareLock', 'runs or messages'),
  ('blocked_priorities', 'RowExclusiveLock', 'runs or messages'),
  ('schedules', 'RowExclusiveLock', 'schedules'),
  ('offsets', 'RowExclusiveLock', 'offsets of consumers'),
  ('locks', 'RowExclusiveLock', 'locks')`)

interface HolderRow {
  /** Null: a prepared transaction. */
  pid: number | null
  held: string
  /** Null: this role may not see it. */
  age_ms: string | null
  application: string | null
  user: string | null
  state: string | null
  query: string | null
}

/** The open transactions that calls for the same key, run or name have to wait for (D5). Their statements may contain secrets. */
export async function keyHolders(db: Db, showsStatements: boolean): Promise<Finding[]> {
  const holders = await runQuery<HolderRow>(
    db,
    sql`with holders as (
        select l.pid, string_agg(distinct s.held, ', '::text) as held, a.application_name as application,
          a.usename::text as "user", a.state, a.query,
          (date_part('epoch'::text, clock_timestamp() - a.xact_start) * 1000::double precision)::bigint as age_ms
        from pg_catalog.pg_locks l
        join pg_catalog.pg_database d on d.oid = l.database and d.datname = current_database()
        join pg_catalog.pg_class c on c.oid = l.relation
        join pg_catalog.pg_namespace n on n.oid = c.relnamespace and n.nspname = ${db.schema}::text::name
        join (${signs}) s (name, mode, held) on s.name = c.relname::text and s.mode = l.mode
        left join pg_catalog.pg_stat_activity a on a.pid = l.pid
        where l.granted
        group by l.virtualtransaction, l.pid, a.application_name, a.usename, a.state, a.query, a.xact_start
      )
      select h.pid, h.held, h.age_ms::text as age_ms, h.application, h."user", h.state, h.query from holders h
      where (h.age_ms is null or h.age_ms >= ${noteMs}::bigint)
        and not exists (select from holders b where b.pid = any (pg_blocking_pids(h.pid)))
      order by h.age_ms desc nulls last limit 10`,
  )
  return holders.map(({ pid, held, age_ms, query, ...session }) => {
    const ageMs = age_ms === null ? null : toNumber(age_ms)
    const who = pid === null ? 'a transaction in pg_prepared_xacts' : `pid ${pid}`
    const facts = describeSession({ ...session, ageMs, query: showsStatements ? query : null })
    return {
      level: (ageMs ?? 0) < holderWarnMs ? 'note' : 'warn',
      topic: 'transactions',
      text: `${held} are held by ${who}, and calls for the same ones wait until it ends ${facts}`,
    }
  })
}
