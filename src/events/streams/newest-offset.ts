import { sql } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { storedEvents } from './stored-events.ts'

/**
 * Checks that the start is valid, and that there is only one.
 *
 * @throws INVALID_INPUT
 */
export function assertStart({ after, from }: { after?: unknown; from?: unknown }): void {
  if (from === undefined) return
  if (from !== 'now') throw invalidInput('from', 'must be "now"')
  if (after !== undefined) throw invalidInput('from', 'cannot be combined with after')
}

/**
 * The offset of the newest event that readers can see, optionally of one tenant; 0: there is none. To get only new
 * events, read after it. One statement.
 *
 * This isn't the horizon: after a crash, an offset that was never committed can be used again.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function newestOffset(db: Db, stream: string, tenant?: string): Promise<number> {
  assertReadableName('stream', stream)
  if (tenant !== undefined) assertTenant(tenant)
  const { streams } = db.tables
  const [row] = await runQuery<{ offset: unknown }>(
    db,
    sql`select e."offset" from ${streams} s
      cross join lateral ${qualified(db, 'horizon')}(s.id) h
      cross join lateral (
        select e."offset" from ${storedEvents(db)} and e."offset" <= h.o_horizon
            ${tenant === undefined ? sql`` : sql`and e.tenant = ${tenant}::text`}
          order by e."offset" desc limit 1) e
      where s.name = ${stream}::text`,
  )
  return row === undefined ? 0 : toNumber(row.offset)
}
