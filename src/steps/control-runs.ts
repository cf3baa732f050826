import { sql, type SQL } from 'drizzle-orm'
import type { RunAddress, SignalOutcome } from '../api/run.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../db/port.ts'
import { qualified, runQuery } from '../db/run.ts'
import { isLongerThan } from '../errors/is-longer-than.ts'
import { tooLarge } from '../errors/millrace-error.ts'
import { storableJson } from '../json/storable-json.ts'
import { assertLabel } from '../schema/labels.ts'
import { runLimits } from './limits.ts'
import { runIdOf } from './run-address.ts'

/**
 * Sends a signal to a run, which gets it when it waits for that name (R3). One statement.
 *
 * @param valueText JSON; null: undefined
 * @throws INVALID_NAME, INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP, BODY_TOO_LARGE, ISOLATION_LEVEL
 */
export async function signalRun(
  db: Db,
  job: string,
  address: RunAddress,
  name: string,
  valueText: string | null,
  options: TxOption = {},
): Promise<SignalOutcome> {
  assertLabel(name, 'name', runLimits.nameLength)
  if (isLongerThan(valueText ?? '', runLimits.resultBytes)) throw tooLarge('value', runLimits.resultBytes)
  const value = valueText === null ? null : storableJson(valueText, 'value')
  const on = executorFor(db, options)
  return select(
    on,
    sql`${qualified(on, 'signal_run')}(${runIdOf(on, job, address)}, ${name}::text, ${value}::text::json)`,
  )
}

/**
 * Cancels a run (R5). Returns false if it has ended, or is unknown. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT, ISOLATION_LEVEL
 */
export async function cancelRun(
  db: Db,
  job: string,
  address: RunAddress,
  options: TxOption = {},
): Promise<boolean> {
  const on = executorFor(db, options)
  return select(on, sql`${qualified(on, 'cancel_run')}(${runIdOf(on, job, address)})`)
}

/**
 * Lets a failed run continue at the step that failed (R7). Returns false if it has no dead letter. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function retryRun(
  db: Db,
  job: string,
  address: RunAddress,
  options: TxOption = {},
): Promise<boolean> {
  const on = executorFor(db, options)
  const ids = sql`array[${runIdOf(on, job, address)}]`
  return select(on, sql`cardinality(${qualified(on, 'redrive_dead_letters')}(${job}::text, ${ids}, 1)) > 0`)
}

async function select<Answer>(on: Executor, expression: SQL): Promise<Answer> {
  const [row] = await runQuery<{ answer: Answer }>(on, sql`select ${expression} as answer`)
  if (row === undefined) throw new Error('the statement returned no row')
  return row.answer
}
