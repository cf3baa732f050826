import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { TransactionSource } from '../../postgres/db/adapters/in-transaction-of.ts'
import { loanOf } from '../../postgres/db/adapters/lend.ts'
import {
  aborted,
  endedByBorrower,
  ownTransactionControl,
  swallowedError,
  type Loan,
} from '../../postgres/db/adapters/loan.ts'
import { sendsAgain } from '../../postgres/db/guard-writes.ts'
import { executorFor, type TxOption } from '../../postgres/db/port.ts'
import { sqlStateOf } from '../../postgres/db/sql-state.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import type { JobCode, RunHost } from '../steps/job-code.ts'
import { assertSuccess } from '../steps/assert-success.ts'
import { SlotWaits } from '../steps/slots.ts'
import { StepAttempt } from '../steps/step-attempt.ts'
import { noTransaction, planTransaction } from '../steps/transaction-plan.ts'
import { beginBatch, endBatch, isReplay, type Batch } from './batches.ts'
import { countSends } from './count-sends.ts'

/** What {@link applyBatch} needs. */
export interface BatchParts {
  name: string
  /** Undefined: Millrace's own. */
  client: TransactionSource | undefined
  code: Pick<JobCode, 'name' | 'ports' | 'transaction' | 'pool'>
  timeoutMs: number | undefined
  sendsInReplay: boolean
  host: RunHost
  message: ClaimedMessage
}

/** The user's part of a batch. */
export type BatchWork = (tx: unknown, signal: AbortSignal) => unknown

/** The batch was read from Millrace's database, but its transaction doesn't find the consumer. */
export const otherDatabase =
  "db does not find this consumer. If it is a client of another database, connect it to Millrace's, which under testApp is at the address that test.listen() returns"

function explainBeginning(error: unknown): never {
  if (sqlStateOf(error) === endedByBorrower) throw new Error(noTransaction)
  // the error itself suggests a migration
  throw isMillraceError(error) && error.code === 'NOT_MIGRATED' ? new Error(otherDatabase) : error
}

const noSuchCursor = '34000'

function explainEnd(error: unknown, loan: Loan | undefined): never {
  const state = sqlStateOf(error)
  if (state === aborted) throw swallowedError(loan?.failure)
  throw state === noSuchCursor ? ownTransactionControl() : error
}

/**
 * Commits `work` together with the consumer's new offset, as `step.transaction` does with a step. The offset comes first, because
 * its lock keeps other readers out (C1).
 *
 * @returns false, without a call of `work`, if the batch is out of date
 */
export async function applyBatch(parts: BatchParts, batch: Batch, work: BatchWork): Promise<boolean> {
  const { name, client, code, timeoutMs, host, message } = parts
  const attempt = new StepAttempt(message, name, message.attempt)
  const executorOf = (tx: unknown): ReturnType<typeof executorFor> => executorFor(host.db, { tx } as TxOption)
  const refusesSends = !parts.sendsInReplay && (batch.place.dueRebuild !== null || isReplay(batch))
  let hasSent: (() => Promise<boolean>) | undefined
  const plan = planTransaction({ code, host, marksItself: true, refusesSends }, client, async (tx) => {
    if (!(await beginBatch(executorOf(tx), name, batch, attempt.mark).catch(explainBeginning))) return false
    if (refusesSends) hasSent = await countSends(executorOf(tx))
    if (attempt.isOver) throw attempt.signal.reason
    assertSuccess(await work(tx, attempt.signal), 'the result of the handler')
    return true
  })
  async function end(tx: unknown): Promise<void> {
    if (attempt.isOver) throw attempt.signal.reason
    await endBatch(executorOf(tx)).catch((error: unknown) => explainEnd(error, loanOf(tx)))
    if (await hasSent?.()) throw sendsAgain('a write to a watched table, or a publish or a send in SQL,')
  }
  const waits = new SlotWaits()
  function stop(): void {
    waits.cancel()
    attempt.cutOff(host.signal.reason)
  }
  host.signal.throwIfAborted()
  host.signal.addEventListener('abort', stop)
  const { slots } = plan
  const hasSlot = slots === undefined || slots.take() || (await waits.next(slots, code.name))
  try {
    return (await attempt.run(async () => plan.work(attempt, end), code.ports.clock, timeoutMs)) === true
  } finally {
    host.signal.removeEventListener('abort', stop)
    if (hasSlot) slots?.release()
  }
}
