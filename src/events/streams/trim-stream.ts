import { assertInteger } from '../../base/errors/assert.ts'
import { sql } from 'drizzle-orm'
import { toNumber } from '../../postgres/db/decode.ts'
import { assertNoBatch } from '../../postgres/db/batch.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertReadableName } from '../../base/names/names.ts'

/**
 * How many rows a statement deletes: few enough that locks and WAL stay small and publishers aren't affected.
 */
const stepRows = 5_000

/**
 * Deletes the events of a stream up to an offset, in steps. Doesn't wake readers (S4). The other events keep their
 * offsets, and saved offsets don't change. Readers that haven't read some get them as `missed` (U3). Returns how many events it deleted.
 *
 * @param through delete events with this offset or a lower one; negative: nothing
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function trimStream(
  db: Db,
  stream: string,
  through: number,
  options: TxOption = {},
): Promise<number> {
  assertReadableName('stream', stream)
  assertInteger(through, 'through')
  if (through <= 0) return 0
  const on = executorFor(db, options)
  assertNoBatch(on, 'a trim')
  let deleted = 0
  for (;;) {
    const [row] = await retryWhileLocked(db, options, { stream }, (timeoutMs) =>
      runQuery<{ deleted: string }>(
        on,
        sql`select ${qualified(on, 'trim_stream')}(s.name, ${through}::bigint, ${stepRows}::integer)::text as deleted
        from ${on.tables.streams} s where s.name = ${stream}::text and ${lockTimeout(timeoutMs)}`,
      ),
    )
    const step = toNumber(row?.deleted ?? 0)
    deleted += step
    if (step < stepRows) return deleted
  }
}
