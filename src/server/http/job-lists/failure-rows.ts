import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified } from '../../../postgres/db/run.ts'
import { errorLength } from './error-pattern.ts'

/** The id of a job's queue, as an SQL expression; null if there is no such job. */
export function queueOfJob({ tables: { queues } }: Db, job: string): SQL {
  return sql`(select q.id from ${queues} q where q.name = ${job}::text and q.is_job)`
}

/** The start of the error of the dead letter `d`. */
export function deadError(db: Db): SQL {
  return sql`${qualified(db, 'cut_text')}(d.reason, ${errorLength}::integer)`
}

/**
 * The start of the error that the run of the message `m` is retried for; null: it isn't retrying. Errors without an
 * attempt are those from before a retry by hand. Only runs with steps have a row in `steps`, and they all have headers.
 */
export function retryingError(db: Db): SQL {
  const { runs, steps } = db.tables
  return sql`${qualified(db, 'cut_text')}(coalesce(
    case when m.headers is not null then (
      select concat('step "', s.name, '": ', s.error) from ${steps} s
        where s.run_id = m.id and s.position is null and s.state = 'pending' and s.attempts > 0 and s.error is not null
        order by s.due_at limit 1) end,
    case when m.last_error is not null and m.attempts > (m.state = 'leased')::integer
      and (select r.parked from ${runs} r where r.id = m.id) is not true then m.last_error end
  ), ${errorLength}::integer)`
}
