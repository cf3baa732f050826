import { sql } from 'drizzle-orm'
import type { Overview } from '../../base/api/overview.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

const remedies = {
  session: 'Let a backup finish. To end a forgotten session, call `pg_terminate_backend` as its role',
  standby: 'End the long query on that standby, or turn off its `hot_standby_feedback`',
  'replication slot': 'End the long query on its standby. If that is gone, use `pg_drop_replication_slot`',
  'prepared transaction': 'End it with `COMMIT PREPARED` or `ROLLBACK PREPARED`',
}

/** Neon's storage needs this slot, so nobody may be told to drop it. It holds the snapshots of Neon's read replicas. */
const neonSlot = 'wal_proposer_slot'

/** `age` is in transactions, because a slot has no time, and Postgres hides that of another role's session. */
type Holder = { kind: keyof typeof remedies; name: string; age: number; minutes: number | null }

/** Who keeps vacuum furthest back. A writer of any database is in everybody's snapshot, so it wins a tie. One statement. */
export async function readOldestSnapshot(db: Db): Promise<Holder | undefined> {
  const [oldest] = await runQuery<Holder>(
    db,
    sql`select h.kind, h.name, age(h.id) as age, floor(extract(epoch from now() - h.since) / 60.0)::integer as minutes from (
        select case when a.datid is null then 'standby' else 'session' end, x.id, x.writes, a.xact_start,
          format('with pid %s (%s)', a.pid, concat_ws(', ', a.usename, nullif(a.application_name, ''), a.datname, a.state))
        from pg_catalog.pg_stat_activity a, lateral (values (a.backend_xid, true), (a.backend_xmin, false)) x (id, writes)
        where (x.writes or a.datid is null or a.datname = current_database()) and a.pid <> pg_backend_pid()
          and a.leader_pid is null and a.pid not in (select v.pid from pg_catalog.pg_stat_progress_vacuum v)
        union all select 'replication slot', s.xmin, false, null, format('"%s"', s.slot_name) from pg_catalog.pg_replication_slots s
        where s.slot_name <> ${neonSlot}::name
        union all select 'standby', s.xmin, false, null, 'on Neon' from pg_catalog.pg_replication_slots s where s.slot_name = ${neonSlot}::name
        union all select 'prepared transaction', p.transaction, true, p.prepared, format('"%s" (%s, %s)', p.gid, p.owner, p.database)
        from pg_catalog.pg_prepared_xacts p) h (kind, id, writes, since, name)
      where age(h.id) > 0 order by 3 desc, h.writes desc, h.since nulls first limit 1`,
    // a host may have closed these views
  ).catch((error: MillraceError) => (error.code === 'PERMISSION_DENIED' ? [] : Promise.reject(error)))
  return oldest
}

/** Null: it is too young to slow anything down. */
export function explainSnapshot(holder: Holder | undefined): Overview['oldSnapshot'] {
  if (holder === undefined || holder.age < 10_000 || holder.minutes === 0) return null
  const { kind, name, age, minutes } = holder
  const summary = `the ${kind} ${name} has held a snapshot for ${minutes ? `${minutes} min and ` : ''}${age.toLocaleString('en')} transactions`
  return { summary, advice: `Until it ends, tables grow and each delivery costs more. ${remedies[kind]}` }
}
