import { sql } from 'drizzle-orm'
import type { RunState } from '../../base/api/run.ts'
import { bigintArray, textArray } from '../../postgres/db/array-literal.ts'
import { toNumber } from '../../postgres/db/decode.ts'
import { fittingRows } from '../../postgres/db/page-of.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { runState } from './get-run.ts'
import { unroutedThrough, type RunKey } from './run-address.ts'

/** A run whose result somebody waits for. */
export interface AwaitedRun extends RunKey {
  job: string
  /** Asks for a wake at its end. */
  wantsWake: boolean
  /** Later events don't count, or a busy stream would never let the wait end. Default: all count. */
  through?: number | undefined
}

/** How far such a run is. */
export interface RunResult {
  id: number
  state: RunState
  /** As JSON; null: undefined. */
  result: string | null
  error: string | null
  /** Its end sends the wake `r` and its id. */
  willWake: boolean
}

/**
 * - `unknown`: the job has no such run;
 * - `several`: no tenant was given, and several have a run with this dedupe key;
 * - a number: an event up to this offset may be about to start the run with this dedupe key (R26);
 * - `again`: the results before it have filled the page.
 */
export type FoundResult = RunResult | 'unknown' | 'several' | number | 'again'

interface Row extends Omit<RunResult, 'id' | 'willWake'> {
  place: string
  id: string | null
  willWake: boolean | null
  through: string | null
  several: boolean
}

/** Reads the results of runs, in their order. One statement. */
export async function readResults(on: Executor, awaited: readonly AwaitedRun[]): Promise<FoundResult[]> {
  const { messages, queues, runs } = on.tables
  const names = awaited.map(({ job, id, dedupeKey, tenant, through }) =>
    JSON.stringify([job, id, dedupeKey, tenant, through]),
  )
  // calls for the same run share a row
  const distinct = new Map(names.map((name, at) => [name, awaited[at]!]))
  const asked = [...distinct.values()]
  const toMark = awaited.flatMap(({ id, wantsWake }) => (wantsWake ? [id] : []))
  const rows = await runQuery<Row>(
    on,
    sql`with found as materialized (
        select u.place, s.several, f.id, ${runState} as state, r.result, r.error,
            q.id = coalesce(m.queue_id, case when r.state is not null then r.queue_id end) as known,
            case when u.id is null then ${unroutedThrough(on, sql`u.job`, sql`u.key`, sql`u.tenant`, sql`u.through`)} end as through
          from rows from (unnest(${textArray(asked.map(({ job }) => job))}), unnest(${bigintArray(asked.map(({ id }) => id))}),
            unnest(${textArray(asked.map(({ dedupeKey }) => dedupeKey))}), unnest(${textArray(asked.map(({ tenant }) => tenant))}),
            unnest(${bigintArray(asked.map(({ through }) => through ?? null))})) with ordinality as u (job, id, key, tenant, through, place)
          cross join lateral (select u.id is null and u.tenant is null and ${qualified(on, 'has_several_tenants')}(u.job, u.key) as several offset 0) s
          cross join lateral (select case when not s.several then coalesce(u.id, ${qualified(on, 'locate_run')}(u.job, null::bigint, u.key, u.tenant)) end as id offset 0) f
          left join lateral (select * from ${messages} m where m.id between f.id and f.id order by m.id limit 1) m on true
          left join lateral (select * from ${runs} r where r.id between f.id and f.id order by r.id limit 1) r on true
          left join lateral (select q.id from ${queues} q where q.name between u.job and u.job order by q.name limit 1) q on true
      )
      select f.place::text, case when f.known then f.id::text end as id, f.state, f.result::text, f.error,
          f.id in (select unnest(${qualified(on, 'mark_awaited')}(${bigintArray(toMark)}))) as "willWake", f.through::text, f.several
        from found f where f.place in (select p.id from (${fittingRows(
          sql`select f.place as id, coalesce(f.result, 'null') as data, f.error as headers from found f`,
        )}) p)`,
  )
  const places = [...distinct.keys()]
  const byName = new Map(rows.map((row) => [places[toNumber(row.place) - 1], row]))
  return names.map((name) => {
    const row = byName.get(name)
    if (row === undefined) return 'again'
    if (row.several) return 'several'
    if (row.through !== null) return toNumber(row.through)
    return row.id === null ? 'unknown' : { ...row, id: toNumber(row.id), willWake: row.willWake === true }
  })
}
