import { sql, type SQL } from 'drizzle-orm'
import type { RunAddress, SignalOutcome } from '../api/run.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../db/port.ts'
import { runOnce } from '../db/run-once.ts'
import { qualified } from '../db/run.ts'
import { isLongerThan } from '../errors/is-longer-than.ts'
import { tooLarge } from '../errors/millrace-error.ts'
import { storableJson } from '../json/storable-json.ts'
import { assertLabel } from '../schema/labels.ts'
import { runLimits } from './limits.ts'
import { runIdOf, tenantOfRun } from './run-address.ts'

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
  const id = runIdOf(on, job, address)
  return select(on, id, sql`${qualified(on, 'signal_run')}(${id}, ${name}::text, ${value}::text::json)`)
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
  const id = runIdOf(on, job, address)
  return select(on, id, sql`${qualified(on, 'cancel_run')}(${id})`)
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
  const id = runIdOf(on, job, address)
  return select(
    on,
    id,
    sql`cardinality(${qualified(on, 'redrive_dead_letters')}(${job}::text, array[${id}], 1)) > 0`,
  )
}

async function select<Answer>(on: Executor, id: SQL, expression: SQL): Promise<Answer> {
  const tenant = tenantOfRun(on, id)
  const { row } = await runOnce<{ answer: Answer }>(on, sql`select ${expression} as answer`, { tenant })
  if (row === undefined) throw new Error('the statement returned no row')
  return row.answer
}
