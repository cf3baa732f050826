import { sql } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { translateSharedError } from '../../postgres/db/translate-error.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'

/** Writers wait for a batch, and its events have to fit into one array of 1 GB. */
const maxBatch = 500
/** How often a single row is tried, in case a timeout of the database ends each wait for its lock. */
const maxTries = 20

/**
 * Publishes the rows of a watched table, and continues an earlier backfill that didn't finish. After each batch, it
 * yields how many rows were published in all. Leaving the loop stops it. Backfills of one table that run at the same
 * time share its rows. One statement to begin, and one for each batch.
 *
 * @param table quoted for SQL
 * @throws INVALID_INPUT if it isn't watched, or its columns have changed; PERMISSION_DENIED
 */
export async function* backfill(db: Db, table: string): AsyncGenerator<Batch> {
  let limit = 1
  let tries = 0
  let rows = 0
  let trigger: number | null = null
  for (;;) {
    const batch: Progress | void = await nextBatch(db, table, limit, trigger).catch((error: unknown) => {
      if (!isMillraceError(error) || error.code !== 'DATABASE_BUSY' || ++tries === maxTries)
        throw explained(error, db.schema)
    })
    // a single row waits for the writer that was in the way
    if (batch === undefined) {
      limit = 1
      continue
    }
    tries = 0
    trigger = batch.trigger
    // it has only begun
    if (batch.rows === 0 && !batch.done) continue
    limit = Math.min(maxBatch, limit * 4)
    rows = batch.rows ?? rows
    yield { rows, done: batch.done, byAnother: batch.rows === null }
    if (batch.done) return
  }
}

/** How far a backfill is. */
export interface Batch {
  rows: number
  done: boolean
  /** Another backfill has finished the table. `rows` lacks what that one published since the last batch. */
  byAnother: boolean
}

/** What `join_backfill` returns. */
interface Progress {
  rows: number | null
  done: boolean
  trigger: number
}

async function nextBatch(db: Db, table: string, limit: number, trigger: number | null): Promise<Progress> {
  const [row] = await runQuery<{ o_rows: unknown; o_done: boolean; o_trigger: unknown }>(
    db,
    sql`select * from ${qualified(db, 'join_backfill')}(${table}::text::regclass, ${limit}::integer, ${trigger}::bigint)`,
  )
  const { o_rows, o_done, o_trigger } = row!
  return { rows: o_rows === null ? null : toNumber(o_rows), done: o_done, trigger: toNumber(o_trigger) }
}

function explained(error: unknown, schema: string): unknown {
  if (!isMillraceError(error)) return error
  // what is missing may be the app's table
  if (error.code === 'NOT_MIGRATED') return translateSharedError(error.cause ?? error, schema)
  if (error.details.sqlState !== '42501') return error
  const words = (error.cause as Error).message
  return new MillraceError(
    'PERMISSION_DENIED',
    `a backfill needs a role that can select and update every row, such as the table's owner (${words})`,
    { cause: error.cause },
  )
}
