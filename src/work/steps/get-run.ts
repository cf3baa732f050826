import { sql, type SQL } from 'drizzle-orm'
import type { RunReference } from '../../base/api/job.ts'
import type { OutputPage } from '../../base/api/output.ts'
import type { ChildCounts, Run, RunAddress, RunList } from '../../base/api/run.ts'
import { bigintArray, textArray } from '../../postgres/db/array-literal.ts'
import { toDate, toDateOrNull, toNumber } from '../../postgres/db/decode.ts'
import { fittingRows } from '../../postgres/db/page-of.ts'
import { epochMsText, isoText } from '../../postgres/db/sql-text.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { childCounts } from './child-counts.ts'
import { savedValue } from './limits.ts'
import { isUnrouted, notRouted, runIdOf } from './run-address.ts'

/** The state of a run with the message `m` and the row `r` of `runs`, one of which may be missing. */
export const runState: SQL = sql`coalesce(r.state, case when m.state = 'leased' then 'running'
  when m.state = 'done' then 'succeeded' when m.state = 'delayed' and r.parked then 'waiting' else 'queued' end)`

/** The error of that run: why it has failed, or why a step or the whole job has to be retried. */
export function runError({ tables: { steps } }: Executor): SQL {
  return sql`case when r.state is null then coalesce((
      select concat('step "', s.name, '": ', s.error) from ${steps} s
        where s.run_id = r.id and s.position is null and s.error is not null order by s.due_at limit 1
    ), m.last_error) else r.error end`
}

/** Who runs that run, or has ended it. */
export function runWorkerName({ tables: { runEntries } }: Executor): SQL {
  // an error's keys may have escapes that `->>` refuses, such as that of NUL, and no name has any
  const readable = sql`replace(e.data::text, ${'\\u'}::text, ${'\\t'}::text)::json`
  return sql`case when r.state = 'failed' then (
      select ${readable} ->> 'worker'::text from ${runEntries} e
        where e.run_id = r.id and e.kind = 'error' order by e.position desc limit 1
    ) when r.state is not null then r.worker when m.state in ('leased', 'done') then m.worker end`
}

type Row = Pick<Run, 'state' | 'error' | 'tenant' | 'worker'> &
  Record<'id' | 'result' | 'progress' | 'children' | 'sentAt' | 'endedAt', string | null>

/**
 * Returns a run; undefined if the job has none at this address, or no longer. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function getRun(
  db: Db,
  job: string,
  address: RunAddress,
  options: TxOption = {},
): Promise<Run | undefined> {
  const on = executorFor(db, options)
  const found = sql`(select ${runIdOf(on, job, address)}, ${isUnrouted(on, job, address)} offset 0) f (id, unrouted)`
  const columns = sql`r.result::text, f.unrouted`
  const [row] = await selectRuns<{ unrouted?: boolean }>(on, found, columns, sql`f.unrouted`)
  if (row?.unrouted) throw notRouted(job)
  delete row?.unrouted
  return row && toRun(row)
}

/** The first of these runs whose results and progress fit into a page, in the given order. One statement. */
export async function getFittingRuns(on: Executor, ids: readonly number[]): Promise<RunList['runs']> {
  const list = sql`select u.id, coalesce(r.result, 'null') as data, r.progress as headers from unnest(${bigintArray(ids)}) u (id)
    left join lateral (select * from ${on.tables.runs} r where r.id between u.id and u.id order by r.id limit 1) r on true`
  const rows = await selectRuns<Record<'key' | 'dedupeKey', string | null>>(
    on,
    sql`(${fittingRows(list)}) f`,
    sql`r.result::text, coalesce(r.key, m.key) as key, r.dedupe_key as "dedupeKey"`,
  )
  return rows
    .map((row) => ({ ...toRun(row), key: row.key, dedupeKey: row.dedupeKey }))
    .toSorted((a, b) => ids.indexOf(a.id) - ids.indexOf(b.id))
}

/** A run to read. With `after`, also its output after that position. */
export type WantedRun = RunReference & { after?: number | undefined }

/** A run, and its output at the same instant. */
export type RunWithOutput = Run & {
  output?: Pick<OutputPage, 'parts' | 'next' | 'hasMore' | 'history'>
  /** When its tenant's links and tokens were last revoked, in epoch milliseconds. Absent: never. */
  linksRevokedAt?: number
}

interface StateColumns {
  job: string
  after: string
  output: string | null
  history: string | null
  revoked: string | null
}

/** Of all pages of output in one statement, besides the first part of each. */
const outputBytes = 2 * 1024 * 1024

/** Like {@link getRun} for several runs, in their order, but without their results. One statement. */
export async function getRunStates(
  db: Db,
  wanted: readonly WantedRun[],
): Promise<(RunWithOutput | undefined)[]> {
  const [jobs, ids] = [textArray(wanted.map(({ job }) => job)), bigintArray(wanted.map(({ id }) => id))]
  const positions = bigintArray(wanted.map(({ after = -1 }) => after))
  const found = sql`(select distinct * from rows from (unnest(${jobs}), unnest(${ids}), unnest(${positions}))) as u (job, id, after)
    cross join lateral ${qualified(db, 'locate_run')}(u.job, u.id, null::text, null::text) f (id)`
  const installation = sql`${db.tables.installation} i where i.singleton = 1`
  const columns = sql`null::text as result, u.job, u.after::text, case when u.after >= 0::bigint then
    ${qualified(db, 'read_output')}(f.id, u.after::integer, ${Math.floor(outputBytes / wanted.length)}::integer) end as output,
    case when u.after >= 0::bigint then (
      select to_hex(hashtextextended(${qualified(db, 'server_history')}(), coalesce(i.gap_through, 0::bigint))) from ${installation}
    ) end as history,
    (select ${epochMsText(sql`t.links_revoked_at`)} from ${db.tables.tenants} t where t.name = r.tenant) as revoked`
  const rows = await selectRuns<StateColumns>(db, found, columns)
  const runs = new Map<string, RunWithOutput>()
  for (const { job, after, output, history, revoked, ...row } of rows)
    runs.set(`${row.id} ${after} ${job}`, {
      ...toRun(row),
      ...(revoked !== null && { linksRevokedAt: Number(revoked) }),
      ...(output && { output: { ...JSON.parse(output), history } }),
    })
  return wanted.map(({ job, id, after = -1 }) => runs.get(`${id} ${after} ${job}`))
}

/**
 * @param found has the ids in `f.id`
 * @param orElse when to return a row without a run
 */
function selectRuns<More>(
  on: Executor,
  found: SQL,
  columns: SQL,
  orElse = sql`false`,
): Promise<(Row & More)[]> {
  const { messages, runs } = on.tables
  return runQuery<Row & More>(
    on,
    sql`select f.id::text, ${runState} as state, ${columns}, r.progress::text, r.tenant,
        ${runError(on)} as error, ${runWorkerName(on)} as worker, ${childCounts(on, sql`r.id`)}::text as children,
        ${isoText(sql`coalesce(m.sent_at, r.sent_at)`)} as "sentAt", ${isoText(sql`r.ended_at`)} as "endedAt"
      from ${found}
      left join lateral (select * from ${messages} m where m.id between f.id and f.id order by m.id limit 1) m on true
      left join lateral (select * from ${runs} r where r.id between f.id and f.id order by r.id limit 1) r on true
      where m.id is not null or r.state is not null or ${orElse}`,
  )
}

function toRun({ children, ...row }: Row): Run {
  return {
    ...row,
    ...(children !== null && { children: JSON.parse(children) as ChildCounts }),
    id: toNumber(row.id),
    result: savedValue(row.result),
    progress: savedValue(row.progress) ?? null,
    sentAt: toDate(row.sentAt),
    endedAt: toDateOrNull(row.endedAt),
  }
}
