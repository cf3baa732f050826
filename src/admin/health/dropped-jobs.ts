// Processes of one app that declare different jobs look like a deploy that removes some. Only their owner knows which it is.
import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'

/** What to do about the result of {@link findDroppedJobs}. */
export const droppedAdvice: string =
  'If a deploy has removed them, nothing is wrong. If your processes declare different jobs, declare all jobs in each, and choose what it runs with `app.start({ jobs })`. If all declare them by now, that counts as a rollback: finish it with `millrace deployments use`. If they are different apps, give each its own name'

/**
 * The jobs that a started app still has, but whose crons and events have stopped, because later declarations lack them.
 * Their hooks aren't listed. One statement.
 *
 * @param own those of the caller, which may not be on the list of workers yet
 */
export async function findDroppedJobs(db: Db, own: readonly string[] = []): Promise<string[]> {
  const { jobs, queues, deployments, workers } = db.tables
  const dropped = await runQuery<{ name: string }>(
    db,
    sql`select q.name from ${jobs} j join ${queues} q on q.id = j.queue_id join ${deployments} d on d.id = j.deployment_id
      where j.retired_at is not null and d.state = 'replaced' and (${JSON.stringify(own)}::text::jsonb ? q.name or q.name in (
        select unnest(w.jobs) from ${qualified(db, 'present_workers')}() p join ${workers} w on w.name = p.o_name where w.kind = 'app'))
        and not jsonb_path_query_array(d.declarations, '$.jobs[*].endHook') ? q.name
      order by q.name`,
  )
  return dropped.map(({ name }) => name)
}
