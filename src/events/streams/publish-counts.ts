import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson, runQuery } from '../../postgres/db/run.ts'
import { countsOf, stepOf, type Steps } from '../../postgres/db/time-steps.ts'
import { storedEvents } from './stored-events.ts'

/** Up to this many events are counted one by one. */
const exactly = 10_000
/** The number of events to sample. */
const samples = 300
/** How many streams to use for the times: those with the latest events. */
const clocks = 8
/** How many streams to check for their last event. */
const maxStreams = 1_000
/** How many index ranges an estimate reads to see which share of the offsets are events, and their length. */
const [maxWindows, windowLength] = [3_000, 30]

/** A sampled event: `[offset, epoch milliseconds]`. */
type Sample = [number, number]

/**
 * Counts the kept events that were published in each step, in all streams but Millrace's own. One statement, and a
 * second one if there are so many that they have to be estimated.
 */
export async function countPublishes(db: Db, steps: Steps): Promise<number[]> {
  const rows = await runQuery<{ step: number; count: number }>(
    db,
    sql`with ${activeStreams(db, steps)}
      select ${stepOf(steps, sql`e.published_at`)} as step, count(*)::integer as count from (
        select e.published_at from active a cross join lateral (
          select e.published_at from ${db.tables.events} e where e.stream_id = a.id and e."offset" > a.after
          order by e."offset" limit (select ${exactly + 1}::integer)) e
        limit (select ${exactly + 1}::integer)) e
      group by 1`,
  )
  const isAll = rows.reduce((sum, { count }) => sum + count, 0) <= exactly
  return isAll ? countsOf(steps, rows) : estimate(db, steps)
}

/** The common table `active`: the streams with events in the steps, and the offset after which those begin. */
function activeStreams(db: Db, { fromMs }: Steps): SQL {
  const from = sql`${new Date(fromMs).toISOString()}::timestamptz`
  return sql`active as materialized (
    select s.id, l."offset" as last, greatest(s.starts_after, ${qualified(db, 'offset_at')}(s.id, ${from})) as after
    from (select id, starts_after from ${db.tables.streams} where not starts_with(name, 'millrace.') limit ${maxStreams}::integer) s
    cross join lateral (
      select e."offset", e.published_at from ${storedEvents(db)} order by e."offset" desc limit 1) l
    where l.published_at >= ${from})`
}

/**
 * All events share one sequence, so a few hundred evenly spaced samples show when which offset was reached. Rollbacks and
 * deletions leave gaps in it, whose share other samples show. It takes the same time for any number of events.
 */
async function estimate(db: Db, steps: Steps): Promise<number[]> {
  const { events } = db.tables
  const firstAfter = (streams: SQL, after: SQL): SQL => sql`(
    select e."offset", floor(extract(epoch from e.published_at) * 1000.0)::bigint as at
    from ${streams} c cross join lateral (
      select * from ${events} x where x.stream_id = c.id and x."offset" > ${after} order by x."offset" limit 1
    ) e order by e."offset" limit 1)`
  const found = await queryJson<{ samples: Sample[] | null; windows: number[] }>(
    db,
    sql`with ${activeStreams(db, steps)},
      clocks as materialized (select a.id from active a order by a.last desc limit ${clocks}::integer),
      first as materialized ${firstAfter(sql`active`, sql`c.after`)},
      ends as materialized (
        select (select f."offset" - 1 from first f) as low, max(a.last) as high,
          least(${samples}::bigint, ${maxWindows}::bigint / greatest(count(*), 1)) as windows
        from active a
      ), points as (
        -- the last of them is the newest event
        select least(n.low + (n.high - n.low) * i / ${samples}::bigint, n.high - 1) as after
        from ends n cross join generate_series(1, ${samples}::bigint) i
      )
      select json_build_object(
        'samples', (select json_agg(json_build_array(f."offset", f.at) order by f."offset") from (
          table first union select f.* from points p cross join lateral ${firstAfter(sql`clocks`, sql`p.after`)} f) f),
        'windows', (select json_agg((
            select count(*) from active a cross join lateral (
              select from ${events} e where e.stream_id = a.id and e."offset" > w.after
                and e."offset" <= w.after + ${windowLength}::bigint offset 0) e) order by w.after)
          from (select n.low + (n.high - n.low) * i / n.windows as after
            from ends n cross join generate_series(0, n.windows - 1) i) w)
      )::text as found`,
  )
  const shares = found.windows.map((count) => count / windowLength)
  return spread(0, withoutGaps(found.samples ?? [], shares), steps)
}

/**
 * Gives each sample the number of events up to it, in place of its offset.
 *
 * @param shares for equal parts of the offsets from the first sample to the last: how many of them are events, 0 to 1
 */
function withoutGaps(found: readonly Sample[], shares: readonly number[]): Sample[] {
  const low = (found[0]?.[0] ?? 0) - 1
  const length = ((found.at(-1)?.[0] ?? 0) - low) / shares.length
  const eventsUpTo = (offset: number): number =>
    shares.reduce(
      (sum, share, part) => sum + share * Math.max(0, Math.min(length, offset - low - part * length)),
      0,
    )
  return found.map(([offset, at]) => [Math.round(eventsUpTo(offset)), at])
}

/** Assumes that events are evenly spread between two samples. */
export function spread(low: number, found: readonly Sample[], { fromMs, stepMs, steps }: Steps): number[] {
  const counts = Array.from({ length: steps }, () => 0)
  let [offset, at] = [low, found[0]?.[1] ?? 0]
  for (const [nextOffset, nextAt] of found) {
    const [count, ms] = [nextOffset - offset, nextAt - at]
    // an event of a long transaction can be older than the one before it
    const until = (time: number): number =>
      time >= nextAt ? count : time < at ? 0 : Math.floor((count * (time - at)) / ms)
    const first = Math.max(0, Math.floor((Math.min(at, nextAt) - fromMs) / stepMs))
    const last = Math.min(steps - 1, Math.floor((nextAt - fromMs) / stepMs))
    for (let step = first; step <= last; step++) {
      const begin = fromMs + step * stepMs
      counts[step]! += until(begin + stepMs - 1) - until(begin - 1)
    }
    ;[offset, at] = [nextOffset, Math.max(at, nextAt)]
  }
  return counts
}
