import { sql, type SQL } from 'drizzle-orm'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import type { Db, Executor } from '../../../postgres/db/port.ts'
import { qualified } from '../../../postgres/db/run.ts'
import { runError, runState } from '../../../work/steps/get-run.ts'

/**
 * The first rows of a query that is ordered like an index. Postgres can't see the inner limit, so it prefers the plan
 * that starts fastest. Otherwise, if it expected few rows, it would read and sort all of them.
 */
export function firstRows(query: SQL, most: number): SQL {
  return sql`(select * from (${query} limit (select ${most}::integer)) f limit ${most}::integer)`
}

/** Joins the message `m` and the row `r` of a run, each by its primary key. Either may be missing. */
export function joinRun({ tables: { messages, runs } }: Executor, id: SQL): SQL {
  return sql`left join lateral (select * from ${messages} m where m.id = ${id} offset 0) m on true
    left join lateral (select * from ${runs} r where r.id = ${id} offset 0) r on true`
}

/** The name of the job of `m` and `r`; null if there is no such run. */
export function jobOfRun({ tables: { queues } }: Db): SQL {
  return sql`(select q.name from ${queues} q where q.id = coalesce(r.queue_id, m.queue_id) and q.is_job)`
}

/** The input of `m` and `r`, as it was sent. */
export function runInput(on: Executor): SQL {
  return sql`${qualified(on, 'data_of')}(coalesce(m.id, r.id), coalesce(m.data, r.data))`
}

/** The columns of a `ListedRun`, from `m` and `r`. */
export function listedRun(db: Db): SQL {
  return sql`coalesce(r.id, m.id) as id, ${jobOfRun(db)} as job, ${runState} as state, r.tenant,
    coalesce(r.key, m.key) as key, r.dedupe_key as "dedupeKey", coalesce(m.attempts, r.attempts) as attempts,
    ${runError(db)} as error, r.hook_of as "hookOf",
    ${isoText(sql`coalesce(m.sent_at, r.sent_at)`)} as "sentAt", ${isoText(sql`r.started_at`)} as "startedAt",
    case when m.state = 'delayed' then ${isoText(sql`m.due_at`)} end as "dueAt", ${isoText(sql`r.ended_at`)} as "endedAt"`
}

/** Queries for the ids of a queue's unfinished messages that come up next, one for each index. */
export function unfinished(
  { tables: { messages } }: Executor,
  queueId: SQL,
  most: number,
): Record<'ready' | 'blocked' | 'timed', SQL> {
  const first = (which: SQL): SQL =>
    firstRows(sql`select m.id from ${messages} m where m.queue_id = ${queueId} and ${which}`, most)
  return {
    ready: first(sql`m.state = 'ready' order by m.priority, m.tenant desc, m.id`),
    blocked: first(sql`m.state = 'blocked' order by m.key desc, m.id`),
    timed: first(sql`m.state in ('delayed', 'leased') order by m.due_at`),
  }
}

/** A query for the runs `r` of a queue that have ended last in a state. */
export function lastEnded(db: Db, queueId: SQL, state: string, most: number, which: SQL = sql`true`): SQL {
  return firstRows(
    sql`select r.id, r.state, r.hook_of, coalesce(r.started_at, r.sent_at) as started_at, r.ended_at from ${db.tables.runs} r
      where r.queue_id = ${queueId} and r.state = ${state}::text and r.ended_at is not null and ${which}
      order by r.ended_at desc, r.id desc`,
    most,
  )
}

/** The runs of a page, each with the cursor that continues after it. */
export interface FoundRuns {
  hasJob: boolean
  page: { id: number; cursor: string }[]
  next: string | null
  capped?: boolean
}

/** A place in a list, which is ordered by time and id. */
export interface Place {
  at: SQL
  id: SQL
}

/** A cursor has the time in microseconds, and the id. */
export function placeOf(
  cursor = `${Number.MAX_SAFE_INTEGER}.${Number.MAX_SAFE_INTEGER}`,
  field = 'cursor',
): Place {
  const [, atUs, id] = /^(\d{1,16})\.(\d{1,16})$/.exec(cursor) ?? []
  if (id === undefined) throw invalidInput(field, 'must be the `next` of a page')
  return {
    at: sql`timestamptz 'epoch' + ${atUs}::double precision * interval '1 microsecond'`,
    id: sql`${id}::bigint`,
  }
}
