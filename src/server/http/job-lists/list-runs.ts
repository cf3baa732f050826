import { sql, type SQL } from 'drizzle-orm'
import type { ListedRun, RunFilter, RunPage } from '../../../base/api/job.ts'
import { shortPage } from '../../../base/api/page-sizes.ts'
import { runStates } from '../../../base/api/run.ts'
import { bigintArray } from '../../../postgres/db/array-literal.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, queryJson, runQuery } from '../../../postgres/db/run.ts'
import { assertInteger } from '../../../base/errors/assert.ts'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { assertLabel, assertTenant } from '../../../base/names/labels.ts'
import { assertReadableName } from '../../../base/names/names.ts'
import { runState } from '../../../work/steps/get-run.ts'
import { findRuns } from './find-runs.ts'
import { noJob } from './job-stats.ts'
import {
  firstRows,
  jobOfRun,
  joinRun,
  lastEnded,
  listedRun,
  placeOf,
  runInput,
  unfinished,
  type FoundRuns,
  type Place,
} from './run-rows.ts'
import { maxInputBytes, searchInputs } from './search-inputs.ts'

/** How many entries of an index a page reads. */
const scan = 2_000
const previewLength = 200
const queueId = sql`(select j.id from job j)`

/** How a list finds its runs. */
interface Search {
  /** Queries for the ids of runs that may match. */
  sources: SQL[]
  /** The time by which `m` and `r` are ordered. */
  at: SQL
  /** There is one source, ordered by id, and the next page continues where it has stopped. */
  continues: boolean
}

interface Found {
  hasJob: boolean
  lines: FoundRuns['page'] | null
  /** The lowest id of a source that has more; null: all were read to their end. */
  stoppedAt: number | null
}

/**
 * Lists runs. One statement finds them among a few thousand rows at most, one checks `contains`, and one reads them.
 *
 * With `after`, these are the pages of `job.list`, which have another order. A `next` continues its own list in either
 * parameter: its id begins with one zero for `findLatest` and two for `findRuns`.
 *
 * @throws INVALID_INPUT, INVALID_NAME, NOT_FOUND
 */
export async function listRuns(db: Db, filter: RunFilter, after?: string): Promise<RunPage> {
  if (after !== undefined && filter.cursor !== undefined)
    throw invalidInput('cursor', 'must not be given with `after`')
  const { hasJob, page, next, capped = false } = await findPage(db, filter, after)
  if (filter.job !== undefined && !hasJob) throw noJob(filter.job)
  // a run may have moved on between the statements
  const [row] = await runQuery<{ runs: string }>(
    db,
    sql`select coalesce(json_agg(l), '[]')::text as runs from (
        select ${listedRun(db)}, ${preview(db)} as "dataPreview"
        from unnest(${bigintArray(page.map(({ id }) => id))}) with ordinality p (id, place) ${joinRun(db, sql`p.id`)}
        where coalesce(r.id, m.id) is not null and ${runState} = coalesce(${filter.state ?? null}::text, ${runState})
        order by p.place) l`,
  )
  return { runs: JSON.parse(row!.runs) as ListedRun[], next, capped }
}

/** Postgres reads all of a `json` to cut it, so only the first of a page's large inputs get one. */
function preview(db: Db): SQL {
  const data = sql`coalesce(m.data, r.data)`
  const bytes = sql`coalesce(${qualified(db, 'shared_bytes')}(${data}), pg_column_size(${data}))`
  const start = sql`left(${runInput(db)}::text, ${previewLength}::integer)`
  // in SQL_ASCII, `left` counts bytes, and half a character would fail the statement
  const lastCharacter = String.raw`[\xc0-\xff][\x80-\xbf]*$`
  return sql`case when sum(${bytes}) over (order by p.place) <= ${maxInputBytes}::bigint
    then regexp_replace(${start}, ${lastCharacter}::text, '') else '' end`
}

function findPage(db: Db, filter: RunFilter, after: string | undefined): Promise<FoundRuns> {
  const { job, cursor = after, ...query } = filter
  if (cursor?.includes('.00') || (after !== undefined && !after.includes('.0'))) {
    if (job === undefined) throw invalidInput('job', 'must be given with `after`')
    return findRuns(db, job, { ...query, after: after === '0' ? undefined : cursor })
  }
  assertFilter(filter)
  // `byState` would leave unfinished runs out of a search
  const isByState = job !== undefined && (query.stream ?? query.tenant ?? query.key) === undefined
  if (isByState && query.contains !== undefined) return findRuns(db, job, { ...query, after: cursor })
  return searchInputs(db, filter, (limit) => findLatest(db, { ...filter, cursor }, limit))
}

async function findLatest(db: Db, filter: RunFilter, limit: number): Promise<FoundRuns> {
  const { job, tenant, key, stream, cursor } = filter
  const before = placeOf(cursor)
  const { sources, at, continues } =
    stream !== undefined
      ? byEvent(db, filter)
      : (tenant ?? key) === undefined && (job !== undefined || filter.state === 'failed')
        ? byState(db, filter, before, limit)
        : byId(db, filter, before)
  const numbered = sources.map((source, n) => sql`select s.id, ${n}::integer as source from ${source} s`)
  const { hasJob, lines, stoppedAt } = await queryJson<Found>(
    db,
    sql`with job as materialized (select q.id from ${db.tables.queues} q where q.name = ${job ?? null}::text and q.is_job),
      seen as materialized (${sql.join(numbered, sql` union all `)}),
      page as materialized (
        select s.id, ${at} as at from (select distinct s.id from seen s) s ${joinRun(db, sql`s.id`)}
        where (${at}, s.id) < (${before.at}, ${before.id}) and ${matching(db, filter)}
        order by 2 desc, 1 desc limit ${limit + 1}::integer)
      select json_build_object('hasJob', exists (select from job),
        'stoppedAt', (select min(s.id) from seen s group by s.source having count(*) >= ${scan}::integer limit 1),
        'lines', json_agg(json_build_object('id', p.id,
          'cursor', concat((extract(epoch from p.at) * 1000000::numeric)::bigint, '.0', p.id)) order by p.at desc, p.id desc)
      )::text as found from page p`,
  )
  const { page, next } = pageOf(lines ?? [], limit, (line) => line.cursor)
  return {
    hasJob,
    page,
    next: next ?? (continues && stoppedAt !== null ? `0.0${stoppedAt}` : null),
    capped: !continues && stoppedAt !== null,
  }
}

function assertFilter({
  job,
  tenant,
  key,
  stream,
  offset,
  state,
  contains,
  limit = shortPage.default,
}: RunFilter): void {
  assertInteger(limit, 'limit', 1, shortPage.max)
  if ((stream ?? offset) !== undefined) {
    if (stream === undefined) throw invalidInput('stream', 'must be given with an offset')
    assertReadableName('stream', stream)
    assertInteger(offset!, 'offset', 0, Number.MAX_SAFE_INTEGER)
  } else if ((job ?? tenant ?? contains) === undefined)
    throw invalidInput('job', 'or tenant or contains must be given')
  if (job !== undefined) assertReadableName('job', job)
  if (tenant !== undefined) assertTenant(tenant)
  if (key !== undefined) assertLabel(key, 'key', 1024)
  if (state !== undefined && !runStates.includes(state))
    throw invalidInput('state', `must be one of ${runStates.join(', ')}`)
}

function matching(db: Db, { job, tenant, key, state }: RunFilter): SQL {
  const conditions = [
    sql`coalesce(m.sent_at, r.sent_at) is not null`,
    // a tenant can also have messages in queues that are no jobs
    job === undefined ? sql`${jobOfRun(db)} is not null` : sql`coalesce(r.queue_id, m.queue_id) = ${queueId}`,
    tenant && sql`r.tenant = ${tenant}::text`,
    key && sql`${key}::text in (r.key, m.key, r.dedupe_key)`,
    state && sql`${runState} = ${state}::text`,
  ]
  return sql.join(
    conditions.flatMap((condition) => condition || []),
    sql` and `,
  )
}

/**
 * Unfinished runs have no index by time, which would slow down every queue. So these are the ones that come up next, and
 * those among the newest messages.
 */
function byState(db: Db, { job, state }: RunFilter, before: Place, limit: number): Search {
  const { ready, blocked, timed } = unfinished(db, queueId, scan)
  // fewer than `scan`, because the messages of other queues don't make this list incomplete
  const newest = firstRows(sql`select m.id from ${db.tables.messages} m order by m.id desc`, scan / 4)
  function ended(how: string): SQL[] {
    const last = (id: SQL): SQL =>
      lastEnded(db, id, how, limit + 1, sql`(r.ended_at, r.id) < (${before.at}, ${before.id})`)
    if (job !== undefined) return [last(queueId)]
    return [
      sql`(select r.id from ${db.tables.queues} q, lateral ${last(sql`q.id`)} r where q.is_job
        order by r.ended_at desc, r.id desc limit ${limit + 1}::integer)`,
    ]
  }
  const sources = {
    queued: [ready, blocked, timed, newest],
    running: [timed, newest],
    waiting: [timed, newest],
    succeeded: ended('succeeded'),
    failed: ended('failed'),
    cancelled: ended('cancelled'),
  }
  return {
    sources: state === undefined ? [...new Set(Object.values(sources).flat())] : sources[state],
    at: sql`coalesce(r.ended_at, m.sent_at)`,
    continues: false,
  }
}

/** An event starts at most one run of each job. */
function byEvent({ tables: { runEvents, streams } }: Db, { stream, offset }: RunFilter): Search {
  const source = sql`(select e.run_id as id from ${runEvents} e
    where e.stream_id = (select s.id from ${streams} s where s.name = ${stream}::text) and e."offset" = ${offset}::bigint)`
  return { sources: [source], at: sql`timestamptz 'epoch'`, continues: false }
}

function byId({ tables: { runs, messages } }: Db, { job, tenant, key }: RunFilter, before: Place): Search {
  // with `=`, Postgres could walk through the primary key instead of the label's index
  const labelled = (from: SQL, column: SQL, value?: string): SQL =>
    firstRows(
      sql`select x.id from ${from} and ${column} >= ${value}::text
      and (${column}, x.id) < (${value}::text, ${before.id}) order by ${column} desc, x.id desc`,
      scan,
    )
  const ofJob = sql`x where x.queue_id = ${queueId}`
  const newest = (table: typeof runs | typeof messages): SQL =>
    firstRows(sql`select x.id from ${table} x where x.id < ${before.id} order by x.id desc`, scan)
  const parts =
    job !== undefined && key !== undefined
      ? [
          labelled(sql`${runs} ${ofJob}`, sql`x.key`, key),
          labelled(sql`${runs} ${ofJob}`, sql`x.dedupe_key`, key),
          labelled(sql`${messages} ${ofJob} and x.state <> 'done'`, sql`x.key`, key),
        ]
      : tenant === undefined
        ? [newest(runs), newest(messages)]
        : [labelled(sql`${runs} x where true`, sql`x.tenant`, tenant)]
  const source = sql`(select * from (${sql.join(parts, sql` union `)}) u order by 1 desc limit ${scan}::integer)`
  return { sources: [source], at: sql`timestamptz 'epoch'`, continues: true }
}
