import { sql, type SQL } from 'drizzle-orm'
import type { Stalls } from '../../base/api/overview.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson } from '../../postgres/db/run.ts'
import { explainStall, isOfJob, needsSender, type Deliverers, type FoundStall } from './explain-stall.ts'
import { withHoldUps } from './held-up.ts'
import { listWorkers, readRefusal } from './workers.ts'

/** Longer than a crashed worker's lease and the wait for a cron that runs every minute, together. */
export const stalledBefore = sql`(now() - interval '2 minutes')`
/** How many of each kind the metrics and the overview check. */
export const usualScan = 1_000
/** How many of each kind are named. */
const maxNamed = 3

interface Found extends Omit<Deliverers, 'workers' | 'refusal'> {
  /** A role that was only set up for metrics may not. */
  maySeeWorkers: boolean
  counts: Omit<Stalls, 'oldest'>
  oldest: (FoundStall & { tenant: string | null })[]
}

/**
 * Finds work that has been due for two minutes and doesn't move. It goes by results, so it needs no list of what can go
 * wrong; only the explanation does. One statement, and up to five more to explain a stall. They write nothing.
 *
 * @param scan how many of each kind to check: see drizzle/functions/webhooks/overdue_webhooks.sql
 * @param mayBeLate false: the caller has just seen that no event has waited long, so only webhooks' retries are checked
 */
export async function readStalls(db: Db, scan: number = usualScan, mayBeLate = true): Promise<Stalls> {
  const { schedules, drainSlots } = db.tables
  const named = (kind: SQL, order = sql`k.since`): SQL =>
    sql`(select * from ${kind} k order by ${order}, k.name limit ${maxNamed}::integer)`
  const { counts, oldest, maySeeWorkers, ...known } = await queryJson<Found>(
    db,
    sql`with overdue as materialized (
        select * from ${qualified(db, mayBeLate ? 'overdue_webhooks' : 'overdue_retries')}(${stalledBefore}, ${scan}::integer)
      ), webhooks (name, since, stream_id, waiting) as materialized (
        select * from ${qualified(db, 'stalled_among')}((select o.o_ids from overdue o), ${stalledBefore})
      ), queues (name, since, has_target, has_event, needs_app) as materialized (
        select * from ${qualified(db, 'stalled_queues_and_events')}(${stalledBefore}, ${scan}::integer, false)
      ), schedules as materialized (
        select * from (
          select s.name, s.next_at as since, s.last_error from ${schedules} s
          where not s.paused and s.next_at is not null order by greatest(s.next_at, s.retry_at) limit (select ${scan}::integer)
        ) s where s.since < ${stalledBefore}
      ), oldest (kind, name, since, cause, error, tenant) as (
        select 'webhook', w.name, ${isoText(sql`w.since`)},
            case when w.waiting > h.o_horizon then 'open-transaction' else ${causeOfFormat(db)} end, null,
            (select t.tenant from ${db.tables.webhooks} t where t.id = w.name)
          from ${named(sql`webhooks`)} w cross join lateral ${qualified(db, 'horizon')}(w.stream_id) h
        union all
        select 'queue', q.name, ${isoText(sql`q.since`)}, coalesce(${causeOfJob(db)}, case when not q.has_target then 'no-worker' end), null, null
          from ${named(sql`queues`, sql`k.has_target desc, k.since`)} q
        union all
        select 'schedule', s.name, ${isoText(sql`s.since`)}, null, s.last_error, null from ${named(sql`schedules`)} s
      )
      select json_build_object(
        'counts', json_build_object('webhooks', (select count(*) from webhooks),
          'queues', (select count(*) from queues), 'schedules', (select count(*) from schedules),
          'capped', (select o.o_capped from overdue o) or (select count(*) from schedules) = ${scan}::integer
            or exists (select from ${db.tables.queues} offset ${scan}::integer)),
        'oldest', (select coalesce(json_agg(o order by o.since, o.name), '[]') from oldest o),
        'ours', ${belongsToEnvironment(db)},
        'processes', array(select distinct a.application_name from pg_catalog.pg_stat_activity a
          where a.datname = current_database() and a.application_name like 'millrace %'),
        'maySeeWorkers', has_table_privilege(format('%I.workers', ${db.schema}::text), 'select'::text)
          and has_function_privilege(format('%I.present_workers()', ${db.schema}::text), 'execute'::text),
        'slots', count(*) filter (where d.slot > 0),
        'drains', count(*) filter (where d.slot > 0 and d.until > now()),
        'cronIsRecent', bool_or(d.until > now()) filter (where d.slot = 0))::text as found
      from ${drainSlots} d`,
  )
  const workers = maySeeWorkers && oldest.some(({ cause }) => cause === null) ? await listWorkers(db) : []
  const mayBeLeft = maySeeWorkers && known.slots > 0 && oldest.some(needsSender)
  const deliverers = { ...known, workers, refusal: mayBeLeft ? await readRefusal(db) : null }
  const explained = oldest.map((stall) => {
    const { kind, name, tenant, since } = stall
    return { kind, name, isJob: isOfJob(stall.cause), tenant, since, ...explainStall(stall, deliverers) }
  })
  if (explained.length === 0) return { ...counts, oldest: [] }
  // a role that was only set up for metrics may lack the grants
  const corrected = await withHoldUps(db, explained, scan).catch((error: MillraceError) =>
    error.code === 'PERMISSION_DENIED' ? explained : Promise.reject(error),
  )
  return { ...counts, oldest: corrected }
}

/** For the stalled webhook `w`; null: its format is built in. */
function causeOfFormat(db: Db): SQL {
  return sql`(select case when f.o_is_live then 'format' else 'missing-format' end from ${qualified(db, 'formats_in_use')}() f
    where f.o_stream_id = w.stream_id and f.o_name = (select t.format from ${db.tables.webhooks} t where t.id = w.name))`
}

/** For the stalled queue `q`; null: it belongs to no job or consumer. */
function causeOfJob(db: Db): SQL {
  const { jobs, queues } = db.tables
  return sql`(select case when j.declaration ? 'consumer'::text then 'consumer' when j.retired_at is not null then 'retired-job'
      when q.needs_app then 'unrouted' else 'job' end from ${jobs} j
    where j.queue_id = (select o.id from ${queues} o where o.name = q.name))`
}
