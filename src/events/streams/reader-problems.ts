import { sql, type SQL } from 'drizzle-orm'
import type { ConsumerFailure, ReaderProblem } from '../../base/api/reader.ts'
import { counted, megabytes } from '../../base/errors/text.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { expiryOf, holdKind, keepUnreadOf, readerOfRow } from './unread.ts'

/** How many readers are named for each problem. */
export const maxNamed = 10
/** How many rows are checked to find those: some are about readers that have caught up or are gone. */
const maxChecked = 50

/** A row of {@link problemsJson}. */
export interface FoundProblem extends Omit<ReaderProblem, 'summary' | 'advice'> {
  events: number | null
  bytes: number | null
  /** The last loss, when it became incomplete, or the time of the first unread event. */
  at: string | null
  /** See `expiryOf`. */
  expiresAt: string | null
  keepUnread: boolean | null
  /** Retention waits for it. */
  isHolder: boolean
  /** The webhook holds these events for its dead letters, and not because they are unread. */
  isForDeadLetters: boolean
  count: number | null
  /** Of a consumer that Millrace runs. */
  failure: ConsumerFailure | null
  /** Of one that fails. Null: an attempt is running. */
  nextAttemptAt: string | null
}

/**
 * Finds the readers of all streams that need attention. One statement, which writes nothing.
 *
 * @param scan how many idle readers to check: see drizzle/functions/readers/idle_readers.sql
 */
export async function readReaderProblems(on: Executor, scan?: number): Promise<ReaderProblem[]> {
  const [row] = await runQuery<{ found: string }>(
    on,
    sql`select ${problemsJson(on, null, scan)}::text as found`,
  )
  return (JSON.parse(row!.found) as FoundProblem[]).map(explainProblem)
}

/** An SQL expression: a list of {@link FoundProblem}, for one stream or for all. */
export function problemsJson(on: Executor, streamId: SQL | null, scan = 10_000): SQL {
  const { readerStates, streams, jobTriggers } = on.tables
  const newest = (which: SQL, order: SQL): SQL => sql`(select r.* from ${streams} t cross join lateral (
      select * from ${readerStates} r where r.stream_id = t.id and ${which}
      order by ${order} desc limit (select ${maxChecked}::integer)) r
    where ${streamId === null ? sql`true` : sql`t.id = ${streamId}`} order by ${order} desc limit ${maxChecked}::integer)`
  const ofStream = streamId === null ? sql`true` : sql`t.stream_id = ${streamId}`
  const isOperators = sql`(r.kind <> 'consumer' or r.tenant = '')`
  const foundReader = sql`f.stream_id, f.kind, f.tenant, f.name`
  return sql`(with holding as materialized (
      select r.*, u.o_since from ${newest(sql`r.holds_from is not null`, sql`r.held_bytes`)} r
      cross join lateral ${qualified(on, 'unread_events')}(${readerOfRow}, 1::bigint, r.holds_from - 1, r.holds_through) u
      where r.hold_terms = (${qualified(on, 'hold_of')}(${readerOfRow})).o_terms and case when r.kind = 'dead letters'
        then cardinality(${qualified(on, 'held_dead_letters')}(r.name, r.holds_from - 1, r.holds_through, 1)) > 0 else u.o_since is not null end
    ), failing as materialized (
      select t.stream_id, 'consumer'::text as kind, ''::text as tenant, t.consumer as name, t.failure, t.queue_id from ${jobTriggers} t
      where t.failure is not null and ${ofStream}
    ), found (stream_id, kind, tenant, name, problem, events, bytes, at, rank) as (
      select ${readerOfRow}, 'holds'::text, r.held_events, r.held_bytes, r.o_since, -r.held_bytes::numeric from holding r
      union all
      select ${readerOfRow}, 'missed', r.missed, null, r.missed_at, -extract(epoch from r.missed_at)
        from ${newest(sql`r.missed_at > now() - interval '168 hours' and ${isOperators}`, sql`r.missed_at`)} r
        where exists (select from ${qualified(on, 'find_reader')}(${readerOfRow}))
      union all
      select ${readerOfRow}, 'incomplete', null, null, r.incomplete_at, -extract(epoch from r.incomplete_at)
        from ${jobTriggers} t cross join lateral (select * from ${readerStates} r
          where (${readerOfRow}) = (t.stream_id, 'consumer'::text, ''::text, t.consumer) offset 0) r
        where t.consumer is not null and t.retired_at is null and ${ofStream} and r.incomplete_at > now() - interval '168 hours'
      union all
      select ${readerOfRow}, 'stalled', null, null, null, 0 from failing r
      union all
      select ${readerOfRow}, case when r.stalled_at <= now() then 'stalled' else 'waits' end, null, null, r.since, extract(epoch from r.since)
        from ${qualified(on, 'idle_readers')}(${streamId ?? sql`null`}::integer, ${scan}::integer, false)
          as r (stream_id, kind, tenant, name, "offset", since, stalled_at)
        where (${readerOfRow}) not in (select ${readerOfRow} from holding r union all select ${readerOfRow} from failing r) and (r.stalled_at <= now() or r.kind = 'webhook' and (
          select coalesce(t.retain_age_ms, t.retain_count) is not null from ${streams} t where t.id = r.stream_id)
          and ${holdKind(on, readerOfRow)} is null)
    )
    select coalesce(json_agg(json_build_object('stream', s.name, 'name', f.name, 'tenant', nullif(f.tenant, ''),
      'kind', case when f.kind = 'dead letters' then 'webhook' else f.kind end, 'isForDeadLetters', f.kind = 'dead letters',
      'isManaged', case when f.kind = 'consumer' and f.tenant = '' then
        exists (select from ${qualified(on, 'managed_consumer')}(f.stream_id, f.name)) else false end,
      'problem', f.problem, 'events', f.events, 'bytes', f.bytes, 'at', ${isoText(sql`f.at`)},
      'expiresAt', ${isoText(expiryOf(on, foundReader, sql`f.at`))}, 'keepUnread', ${keepUnreadOf},
      'isHolder', ${holdKind(on, foundReader)} is not null, 'count', s.retain_count,
      'failure', r.failure, 'nextAttemptAt', case when r.failure is not null then
        ${isoText(sql`${qualified(on, 'consumer_due_at')}(r.queue_id)`)} end) order by f.problem, f.place), '[]')
    from (select f.*, row_number() over (partition by f.problem order by f.rank, f.name) as place from found f) f
    left join failing r on f.problem = 'stalled' and (${readerOfRow}) = (${foundReader})
    join ${streams} s on s.id = f.stream_id where f.place <= ${maxNamed}::integer)`
}

/** Puts into words what has happened, and what to do. */
export function explainProblem(found: FoundProblem): ReaderProblem {
  const { stream, kind, name, tenant, isManaged, problem } = found
  return {
    stream,
    kind,
    name,
    tenant,
    isManaged,
    problem,
    summary: summaryOf(found),
    advice: adviceFor(found),
  }
}

function summaryOf({
  problem,
  events,
  bytes,
  at,
  expiresAt,
  isHolder,
  isForDeadLetters,
  count,
  failure,
}: FoundProblem): string {
  if (failure !== null)
    return `${failure.offset === null ? 'is held up' : `fails at the event ${failure.offset}`} since ${minuteOf(failure.since)}: ${failure.error}`
  if (problem === 'incomplete')
    return `has been incomplete since ${minuteOf(at!)}: events were deleted before it could read them`
  const amount = counted(events ?? 0, 'event')
  if (problem === 'missed') return `has missed ${amount}, most recently on ${minuteOf(at!)}`
  const ends = [
    ...(expiresAt === null ? [] : [`on ${minuteOf(expiresAt)}`]),
    ...(isHolder || count === null ? [] : [`once the stream has ${counted(count, 'newer event')}`]),
  ]
  const loss = ends.length === 0 ? '' : `, and begins to miss them ${ends.join(', or ')}`
  if (problem === 'holds')
    return `holds about ${amount} (${megabytes(bytes ?? 0)}) past the stream's retention${isForDeadLetters ? ', for its dead letters' : loss}`
  return `has had unread events since ${minuteOf(at!)}${loss}`
}

function adviceFor(found: FoundProblem): string {
  const { problem, kind, stream, name, isManaged, keepUnread, failure } = found
  if (failure !== null) return failureAdvice(found, failure)
  if (problem === 'incomplete')
    return "Its tables lack those events, and a rebuild can't bring them back. If it was meant to replace another table, keep that one. This shows for a week."
  if (found.isForDeadLetters)
    return `Each is deleted 30 days after its last attempt. To send them before that, run \`millrace webhooks recover ${name}\`.`
  const keep = `To keep unread events without an end, run \`millrace retention ${stream} --keep-unread\`.`
  if (problem === 'missed')
    return `They were deleted before it had read them. This shows for a week.${keepUnread || isManaged || kind === 'job' ? '' : ` ${keep}`}`
  if (isManaged)
    return `Start the app that declares it, and check that the queue ${name}.consumer isn't paused. If it is retired, deploy the app without it.`
  const goOn = {
    consumer: `Run it again. If it is retired, remove its code and delete it: \`millrace consumers delete ${stream} ${name}\`.`,
    webhook: `Unless this database is a copy, get it delivering again. If nobody needs it, delete it: \`millrace webhooks delete ${name}\`.`,
    job: 'Start the app that declares it, or deploy the app without it.',
  }[kind]
  return problem === 'waits' ? `Unless this database is a copy, resume it before then. ${keep}` : goOn
}

function failureAdvice({ stream, name, nextAttemptAt }: FoundProblem, { offset }: ConsumerFailure): string {
  const next =
    nextAttemptAt === null
      ? 'An attempt is running. If it hangs, restart its process, and give the consumer a `timeoutMs`.'
      : `It tries again on ${minuteOf(nextAttemptAt)}, or when you run \`millrace consumers retry ${stream} ${name}\`.`
  return offset === null
    ? `No event is at fault. ${next}`
    : `Fix its code or its tables. ${next} To leave this event out, run \`millrace consumers skip ${stream} ${name} ${offset}\`.`
}

function minuteOf(time: string): string {
  return `${time.slice(0, 10)} at ${time.slice(11, 16)} UTC`
}
