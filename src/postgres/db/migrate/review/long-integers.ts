import { parseData } from '../../../../base/json/parse-data.ts'
import { quotedName } from '../../sql-text.ts'
import type { Review } from './review.ts'

/**
 * Names the jobs whose unfinished runs have an integer that now arrives as a string (S9). A step that has it in its name gets
 * another name, and so runs again. It samples large jobs.
 */
export const reviewLongIntegers: Review = async ({ connection, schema }) => {
  const inSchema = quotedName(schema)
  const rows = await connection.query(`select q.name, m.data from ${inSchema}.queues q cross join lateral (
      select m.data from (select m.data::text from ${inSchema}.messages m where m.queue_id = q.id limit 10000) m
      where m.data ~ '(^|[,:[])[[:space:]]*-?(9|[0-9]{2})[0-9]{15}' limit 10) m
    where q.is_job order by q.name`)
  const jobs = new Set(rows.filter(({ data }) => wasRounded(String(data))).map(({ name }) => String(name)))
  return Array.from(
    jobs,
    (job) =>
      `Unfinished runs of "${job}" have an integer that was rounded, and will arrive as a string. Let the job's schema accept that. A step with that integer in its name would run again, so let such runs end first`,
  )
}

function wasRounded(text: string): boolean {
  return JSON.stringify(parseData(text)) !== JSON.stringify(JSON.parse(text))
}
