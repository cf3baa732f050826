import { sql } from 'drizzle-orm'
import { bigintArray } from '../../postgres/db/array-literal.ts'
import { toNumbers } from '../../postgres/db/decode.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type TxOption } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { maxItems } from './settle-messages.ts'

/**
 * Deletes waiting messages. Returns for each whether it was deleted: messages that are being processed or done
 * aren't. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT; ISOLATION_LEVEL like ackMessages
 */
export async function cancelMessages(
  db: Db,
  queue: string,
  ids: readonly number[],
  options: TxOption = {},
): Promise<boolean[]> {
  assertReadableName('queue', queue)
  if (!Array.isArray(ids) || ids.length > maxItems)
    throw invalidInput('ids', `must be a list of at most ${maxItems} messages`)
  for (const id of ids) assertInteger(id, 'ids', 0, Number.MAX_SAFE_INTEGER)
  const on = executorFor(db, options)
  if (ids.length === 0) return []
  const [row] = await retryWhileLocked(on, options, { queue, key: ids }, (timeoutMs) =>
    runQuery<{ cancelled: unknown }>(
      on,
      sql`select ${qualified(on, 'cancel_messages')}(${queue}::text, ${bigintArray(ids)}) as cancelled
        where ${lockTimeout(timeoutMs)}`,
    ),
  )
  const cancelled = new Set(toNumbers(row?.cancelled))
  return ids.map((id) => cancelled.has(id))
}
