import { sql } from 'drizzle-orm'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { CheckedType } from '../../base/api/event-type.ts'
import { checkRecent, maxAgeHours } from '../../events/event-types/check-recent.ts'
import { explainInvalid, explainUndescribed, summarizeCheck } from '../../events/event-types/explain-check.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'

const maxStreams = 10
const topic = 'schemas'

export const streamsLeftOut: Finding = {
  level: 'note',
  topic,
  text: 'not all streams were checked. For another one: npx millrace types check STREAM',
}

/** Recent events that break their schemas, which nothing checks if SQL publishes. One statement, and one per stream. */
export async function brokenSchemas(db: Db): Promise<Finding[]> {
  const streams = await activeStreams(db)
  return schemaFindings(streams, (name) => checkRecent(db, name))
}

/** Checks streams in turn, up to the limit. Those without a schema don't count. */
export async function schemaFindings(
  streams: readonly { name: string }[],
  check: (stream: string) => Promise<CheckedType[]>,
): Promise<Finding[]> {
  const findings: Finding[] = []
  const checked: CheckedType[][] = []
  for (const { name } of streams) {
    if (checked.length === maxStreams) return [...findings, streamsLeftOut]
    const types = await check(name)
    if (types.length > 0) checked.push(types)
    findings.push(...warningsOf(name, types))
    const undescribed = explainUndescribed(name, types)
    if (undescribed !== null) findings.push({ level: 'warn', topic, text: undescribed })
  }
  if (findings.length > 0 || checked.length === 0) return findings
  const all = checked.flat()
  return [{ level: all.some((type) => type.checked > 0) ? 'ok' : 'note', topic, text: summarizeCheck(all) }]
}

function warningsOf(stream: string, types: CheckedType[]): Finding[] {
  const broken = types.find(({ invalid }) => invalid > 0)
  if (!broken?.lastInvalid) return []
  const text = `${stream}: ${summarizeCheck(types)}. In "${broken.type}", ${explainInvalid(broken.lastInvalid)}. Correct the publisher or the schema. To see all types: npx millrace types check ${stream}`
  return [{ level: 'warn', topic, text }]
}

/** Streams with a schema and a recent event, the one with the newest event first. */
function activeStreams(db: Db): Promise<readonly { name: string }[]> {
  const { streams, eventTypes, events } = db.tables
  return runQuery<{ name: string }>(
    db,
    sql`select s.name from ${streams} s cross join lateral (
        select e."offset", e.published_at from ${events} e where e.stream_id = s.id and e."offset" > s.starts_after
        order by e."offset" desc limit 1
      ) e
      where s.id = any(array(select distinct t.stream_id from ${eventTypes} t where t.schema is not null))
        and e.published_at > now() - ${maxAgeHours}::double precision * interval '1 hour'
      order by e."offset" desc limit ${maxStreams + 1}::integer`,
  )
}
