import { sql } from 'drizzle-orm'
import type { Executor } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import type { MillraceError } from '../../base/errors/millrace-error.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'
import { cutText } from '../../base/errors/text.ts'

/**
 * Postpones a schedule that failed to fire by 1 s, doubling to 60 s, so that it doesn't delay others. Its due times
 * stay due. Does nothing if the schedule was changed in the meantime.
 */
export async function noteFailure(
  on: Executor,
  schedule: { name: string; revision: string },
  failure: MillraceError,
): Promise<void> {
  await withEscapes((escape) =>
    runQuery(
      on,
      sql`update ${on.tables.schedules} s
      set failures = s.failures + 1,
          last_error = ${cutText(escape.text(describeError(failure)), 1000)}::text,
          retry_at = clock_timestamp() + least(60, power(2, least(s.failures, 6))) * interval '1 second'
      where s.name = ${schedule.name} and s.revision = ${schedule.revision}::uuid`,
    ),
  )
}
