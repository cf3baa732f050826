import { sql, type SQL } from 'drizzle-orm'
import { wakeOrReturnId } from '../../postgres/db/burst-statements.ts'
import { fixedStatement, type FixedStatement } from '../../postgres/db/fixed-statement.ts'
import { withLockTimeout, withLockTimeoutText, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import type { Executor, TxOption } from '../../postgres/db/port.ts'
import { requestOf } from '../../postgres/db/run-once.ts'
import { qualified } from '../../postgres/db/run.ts'
import { wakesAfterCommit } from '../../postgres/db/wake-after-commit.ts'
import { sendArguments, sendParameters } from './send-arguments.ts'
import type { ReadyMessage } from './validate-message.ts'

type Named = (name: string) => string

/** The text of a statement, by how it wakes workers. */
const texts = {
  alone: (named: Named, arrays: string) => `call ${named('send')}($1::text, ${arrays}, null, null, null)`,
  withTimeout: (named: Named, arrays: string, timeout: string) =>
    `call ${named('send')}(${withLockTimeoutText('$1::text', timeout)}, ${arrays}, null, null, null)`,
  inTransaction: (named: Named, arrays: string) =>
    sendIn(named, arrays, `${named('wake_queue')}(s.o_queue_id)`),
  inBurst: (named: Named, arrays: string, server: string) =>
    sendIn(named, arrays, wakeOrReturnId(`${named('wake_queue')}(s.o_queue_id)`, server)),
  afterCommit: (named: Named, arrays: string) =>
    sendIn(named, arrays, `${named('announce_wake')}('queue', $1::text)`),
  never: (named: Named, arrays: string) => sendIn(named, arrays, 'null'),
}

function sendIn(named: Named, arrays: string, wake: string): string {
  return `select s.o_queue_id, s.o_ids, s.o_sent, ${wake} from ${named('send_messages')}($1::text, ${arrays}) s`
}

/** One for each way to wake and each combination of options that the process has used. */
const statements = new Map<string, FixedStatement>()

/**
 * The statement that sends messages and wakes workers. Its row has `o_queue_id`, `o_ids` and `o_sent`.
 *
 * @param server given in a burst of transactions
 * @param timeoutMs given outside a transaction, if a dedupe key may be held
 */
export function sendStatement(
  on: Executor,
  queue: string,
  messages: readonly ReadyMessage[],
  { tx }: TxOption,
  server?: string,
  timeoutMs: LockTimeout = null,
): SQL {
  // neither a procedure nor a fixed statement can be part of the statement that stores a receipt
  if (tx === undefined && requestOf(on))
    return sql`select s.o_queue_id, s.o_ids, s.o_sent,
        case when s.o_ids <> '{}' then ${qualified(on, 'wake_queue')}(s.o_queue_id)::text end
      from ${qualified(on, 'send_messages')}(${withLockTimeout(queue, timeoutMs)}, ${sendArguments(messages)}) s`
  const kind = server !== undefined ? 'inBurst' : timeoutMs !== null ? 'withTimeout' : kindOf(tx, messages)
  const { text, values } = sendParameters(messages)
  const key = kind + text
  let statement = statements.get(key)
  if (statement === undefined)
    statements.set(
      key,
      (statement = fixedStatement((named) => texts[kind](named, text, `$${values.length + 2}`))),
    )
  const last = server ?? timeoutMs?.toString()
  return statement(on, last === undefined ? [queue, ...values] : [queue, ...values, last])
}

/** How a send wakes workers, outside a burst. */
export function kindOf(tx: TxOption['tx'], messages: readonly ReadyMessage[]): keyof typeof texts {
  if (tx === undefined) return 'alone'
  if (messages.length === 0) return 'never'
  return wakesAfterCommit(tx) === undefined ? 'inTransaction' : 'afterCommit'
}
