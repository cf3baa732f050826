import { sql, type SQL } from 'drizzle-orm'
import type { RunAddress } from '../../../base/api/run.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, runQuery } from '../../../postgres/db/run.ts'
import { assertLabel } from '../../../base/names/labels.ts'
import { childCounts } from '../../../work/steps/child-counts.ts'
import { runWorkerName } from '../../../work/steps/get-run.ts'
import { isUnrouted, notRouted, runIdOf } from '../../../work/steps/run-address.ts'
import { maxNumberedLength } from '../../../work/steps/step-names.ts'
import { jobOfRun, joinRun, listedRun, runInput } from './run-rows.ts'

/** How much of a result or an error a list shows, so that a thousand steps fit into one response. */
const listedSize = 500

/** Finds a run, but no message of a plain queue. One statement. @throws INVALID_NAME, INVALID_INPUT */
export async function locateRun(
  db: Db,
  job: string,
  address: RunAddress,
): Promise<{ id: number; tenant: string | null } | undefined> {
  const [row] = await runQuery<{ id: string; tenant: string | null; unrouted: boolean }>(
    db,
    sql`select f.id::text, r.tenant, f.unrouted
      from (select ${runIdOf(db, job, address)}, ${isUnrouted(db, job, address)} offset 0) f (id, unrouted) ${joinRun(db, sql`f.id`)}
      where ${jobOfRun(db)} is not null or f.unrouted`,
  )
  if (row?.unrouted) throw notRouted(job)
  return row && { id: Number(row.id), tenant: row.tenant }
}

/** A run's `RunDetails` as JSON text, with its input as it was sent; undefined: it is gone. One statement. */
export async function readRunText(db: Db, id: number): Promise<string | undefined> {
  const parent = sql`${qualified(db, 'caller_of')}(${id}::bigint)`
  const optional = { children: childCounts(db, sql`l.id`), retry: retryOutlook(db) }
  const [row] = await runQuery<{ run: string }>(
    db,
    sql`select ${withOptional(optional)}::text as run from (
        select ${listedRun(db)}, ${runInput(db)} as data, r.result, r.progress, ${reference(db, parent)} as parent,
          ${eventOfRun(db)} as event, ${runWorkerName(db)} as worker, ${awaitedLimit(db)} as "waitsForLimit"
        from (select) one ${joinRun(db, sql`${id}::bigint`)}) l
      where l.id is not null`,
  )
  return row?.run
}

/** Of the run `l`; null if it has no dead letter. */
function retryOutlook(db: Db): SQL {
  const { deadLetters, queues, runs } = db.tables
  const callers = sql`select coalesce(json_agg(json_build_object('id', c.id, 'obstacle', c.obstacle,
      'job', (select q.name from ${queues} q where q.id = (select r.queue_id from ${runs} r where r.id = c.id)))), '[]')
    from ${qualified(db, 'callers_after_retry')}(d.id) c (id, obstacle)`
  return sql`select json_build_object('fromStep', ${qualified(db, 'replayed_cause')}(d.id), 'callers', (${callers}))
    from ${deadLetters} d where d.id = l.id`
}

/** Of `m`. A whole limit comes before that of its key. */
function awaitedLimit(db: Db): SQL {
  const holdOf = (key: SQL): SQL =>
    sql`(select h.o_name from ${qualified(db, 'limit_hold')}(m.queue_id, ${key}, m.started is true, clock_timestamp()) h)`
  return sql`case when m.state in ('ready', 'blocked') or m.state = 'delayed' and (m.due_at = m.paced_until or m.due_at <= now())
    then coalesce(${holdOf(sql`''::text`)}, case when m.key is not null then ${holdOf(sql`m.key`)} end) end`
}

/** Of `m` and `r`. A failure hook has the event of the run that failed. */
function eventOfRun({ tables: { runEvents, streams } }: Db): SQL {
  return sql`(select json_build_object('stream', s.name, 'offset', e."offset", 'type', coalesce(m.type, r.type))
    from (select * from ${runEvents} e where e.run_id = coalesce(r.hook_of, r.id, m.id) offset 0) e
    join ${streams} s on s.id = e.stream_id)`
}

/**
 * A run's `RunStep`s as JSON text, in the order in which they began. One statement.
 *
 * @param name only this one, in full
 * @param fromStep only those that a retry from this one runs again
 * @throws INVALID_INPUT
 */
export async function readStepsText(db: Db, id: number, name?: string, fromStep?: string): Promise<string> {
  if (fromStep !== undefined) assertLabel(fromStep, 'fromStep', maxNumberedLength)
  if (name !== undefined) assertLabel(name, 'name', maxNumberedLength)
  const size = sql`${name === undefined ? listedSize : 2 ** 30}::integer`
  const hasResult = sql`s.state = 'succeeded' and s.kind <> 'callMany'`
  const children = sql`case when s.kind = 'callMany' then ${childCounts(db, sql`s.run_id`, sql`s.name`)} end`
  const repeated =
    fromStep === undefined
      ? sql``
      : sql`and (s.name, s.kind) in (select f.o_name, f.o_kind from ${qualified(db, 'steps_from')}(${id}::bigint, ${fromStep}::text) f)`
  // `started_at` is only exact to a millisecond, so a quick step could seem to begin before the step that it has awaited
  const awaitedEnd = sql`(select a.ended_at from ${db.tables.steps} a where a.run_id = s.run_id and a.position = s.seen)`
  const [row] = await runQuery<{ steps: string }>(
    db,
    sql`select coalesce(json_agg(${withOptional({ children })}
        order by greatest(s.started_at, ${awaitedEnd}), s.position, s.name), '[]')::text as steps
      from ${db.tables.steps} s, lateral (
        select s.name, s.kind, s.state, s.attempts, case when ${hasResult} and s.bytes <= ${size} then s.result end as result,
          ${qualified(db, 'cut_text')}(s.error, ${size}) as error, greatest(case when ${hasResult} then s.bytes else 0 end, length(s.error)) > ${size} as shortened,
          ${reference(db, sql`s.child_id`)} as child, ${isoText(sql`s.started_at`)} as "startedAt",
          ${isoText(sql`s.due_at`)} as "dueAt", ${isoText(sql`s.ended_at`)} as "endedAt") l
      where s.run_id = ${id}::bigint ${name === undefined ? sql`` : sql`and s.name = ${name}::text`} ${repeated}`,
  )
  return row!.steps
}

/** The row `l` as JSON, with those of these members that aren't null. `jsonb` would rewrite users' JSON. */
function withOptional(members: Record<string, SQL>): SQL {
  const texts = Object.entries(members).map(
    ([name, value]) => sql`${`,"${name}":`}::text || (${value})::text`,
  )
  return sql`concat(left(to_json(l)::text, -1), ${sql.join(texts, sql`, `)}, '}')::json`
}

/** An SQL expression for the `RunReference` of an id; null if there is no such run. */
export function reference(db: Db, id: SQL): SQL {
  return sql`(select to_json(n) from (
      select ${jobOfRun(db)} as job, wanted.id from (select ${id} as id) wanted ${joinRun(db, sql`wanted.id`)}) n
    where n.job is not null)`
}
