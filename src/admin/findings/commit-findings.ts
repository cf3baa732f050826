import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

/** A queue only counts if it is there each time, so that one busy moment is no finding. */
const samples = 5
const leastWaiting = 3

/** Commits of this database that wait for the server's lock of notifications. */
export async function queuedCommits(db: Db): Promise<Finding[]> {
  let waiting = 0
  for (let sample = 0; sample < samples; sample++) {
    const [row] = await runQuery<{ waiting: number }>(
      db,
      sql`select count(*)::integer as waiting, case when count(*) > 0::bigint then pg_sleep(0.05::double precision)::text end as paused
        from pg_catalog.pg_locks l join pg_catalog.pg_stat_activity a on a.pid = l.pid and a.datname = current_database()
        where l.locktype = 'object'::text and l.classid = 'pg_catalog.pg_database'::regclass::oid and l.objid = 0::oid and not l.granted`,
    )
    waiting = row!.waiting
    if (waiting < leastWaiting) return []
  }
  const text =
    `${waiting} commits are waiting in line, because Postgres commits transactions that notify one at a time. A larger database won't help. ` +
    'Move any NOTIFY of your own out of your transactions. If you have none, check that a forwarder, a started app or drains of this version ' +
    'run, and that your roles have their grants (`millrace grants --role ROLE`, with --publish-only for a publisher)'
  return [{ level: 'warn', topic: 'transactions', text }]
}
