import { sql } from 'drizzle-orm'
import type { CheckedType, JsonSchema } from '../../base/api/event-type.ts'
import { budgetFor } from '../../base/json/validation/check.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { queryJson } from '../../postgres/db/run.ts'
import { isoText } from '../../postgres/db/sql-text.ts'
import { checkOfText } from './catalogue.ts'

const maxEvents = 1000
const maxBytes = 4 * 1024 * 1024
/** Without this limit, a quiet stream would report a corrected mistake for ever. */
export const maxAgeHours = 7 * 24

interface Recent {
  types: [type: string, schema: JsonSchema][]
  events: [offset: number, type: string, publishedAt: string, dataText: string][]
  undescribed: [type: string, events: number][]
}

/**
 * Checks a stream's newest events against today's schemas. Returns each type that has a schema, and then those that
 * have events but no description. One statement.
 */
export async function checkRecent(on: Executor, stream: string): Promise<CheckedType[]> {
  const { types, events, undescribed } = await readRecent(on, stream)
  const checks = new Map(
    types.map(([type, schema]) => {
      return [type, { result: unchecked(type, 0), mistakeIn: checkOfText(schema) }]
    }),
  )
  let stepsLeft = budgetFor(maxEvents).steps
  for (const [offset, type, publishedAt, dataText] of events) {
    const { result, mistakeIn } = checks.get(type)!
    // each event has its own budget: when a shared one ran out, valid events would count as invalid
    const budget = budgetFor(1)
    const mistake = mistakeIn(dataText, budget)
    result.checked++
    if (mistake !== null) {
      result.invalid++
      result.lastInvalid ??= { offset, publishedAt, ...mistake }
    }
    stepsLeft -= budgetFor(1).steps - budget.steps
    if (stepsLeft <= 0) break
  }
  return [
    ...Array.from(checks.values(), ({ result }) => result),
    ...undescribed.map(([type, count]) => unchecked(type, count)),
  ]
}

function unchecked(type: string, undescribed: number): CheckedType {
  return { type, checked: 0, invalid: 0, lastInvalid: null, undescribed }
}

/** Walks back one event at a time, so that Postgres unpacks no data beyond the limit. */
async function readRecent(on: Executor, stream: string): Promise<Recent> {
  const { streams, eventTypes, events } = on.tables
  const since = sql`now() - ${maxAgeHours}::double precision * interval '1 hour'`
  return queryJson<Recent>(
    on,
    sql`with recursive s as (select s.id, s.starts_after from ${streams} s where s.name = ${stream}::text),
      t as (
        select t.type, t.schema from ${eventTypes} t where t.stream_id = (select id from s) and t.schema is not null
      ), walk as (
        select ${Number.MAX_SAFE_INTEGER}::bigint as "offset", null::text as type, null::timestamptz as published_at,
          null::text as origin, null::text as data, 0 as seen, 0 as bytes
        where exists (select from t)
        union all
        select e.*, w.seen + 1, w.bytes + coalesce(octet_length(e.data), 0)
        from walk w cross join lateral (
          select e."offset", e.type, e.published_at, e.origin,
            case when e.type in (select t.type from t) and e.published_at > ${since} then e.data::text end as data
          from ${events} e
          where e.stream_id = (select id from s) and e."offset" > (select starts_after from s) and e."offset" < w."offset"
          order by e."offset" desc limit 1
        ) e
        where w.seen < ${maxEvents}::integer and w.bytes < ${maxBytes}::integer
      )
      select json_build_object(
        'types', array(select json_build_array(t.type, t.schema) from t order by t.type collate "C"),
        'events', array(
          select json_build_array(w."offset", w.type, ${isoText(sql`w.published_at`)}, w.data)
          from walk w where w.data is not null order by w.seen),
        'undescribed', array(
          select json_build_array(w.type, count(*)) from walk w
          where w.published_at > ${since} and coalesce(w.origin, 'unknown') = 'unknown'::text and w.type not in (
            select t.type from ${eventTypes} t where t.stream_id = (select id from s))
          group by w.type order by w.type collate "C"))::text as recent`,
  )
}
