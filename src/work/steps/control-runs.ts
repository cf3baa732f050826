import { sql, type SQL } from 'drizzle-orm'
import type { CancelScope, RetryPoint, RunAddress, RunSelection, SignalOutcome } from '../../base/api/run.ts'
import { retryWhileLocked } from '../../postgres/db/lock-retry.ts'
import { lockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { runOnce } from '../../postgres/db/run-once.ts'
import { qualified } from '../../postgres/db/run.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { invalidInput, tooLarge } from '../../base/errors/millrace-error.ts'
import { assertFields } from '../../base/errors/unknown-options.ts'
import { isObject } from '../../base/json/is-object.ts'
import { storableJson } from '../../base/json/storable-json.ts'
import { assertLabel, assertTenant } from '../../base/names/labels.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { runLimits } from './limits.ts'
import { isUnrouted, notRouted, runIdOf, tenantOfRun } from './run-address.ts'
import { maxNumberedLength } from './step-names.ts'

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
  const signal: Change = (on, id) =>
    sql`${qualified(on, 'signal_run')}(${id}, ${name}::text, ${value}::text::json)`
  return changeRun(db, job, address, options, signal)
}

/**
 * Cancels a run (R5), or the children that it has left behind (R17). Returns false if there was nothing to cancel. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT, ISOLATION_LEVEL
 */
export async function cancelRun(
  db: Db,
  job: string,
  address: RunAddress,
  options: CancelScope & TxOption = {},
): Promise<boolean> {
  const change: Change = (on, id) => sql`${cancel(on, sql`array[${id}]`, options, false)} > 0`
  return changeRun(db, job, address, options, change)
}

/**
 * Cancels the unfinished runs of a job that a selection matches (R14), and returns how many. One statement.
 *
 * @throws INVALID_NAME, INVALID_INPUT, ISOLATION_LEVEL
 */
export async function cancelAllRuns(
  db: Db,
  job: string,
  selection: RunSelection,
  options: CancelScope & TxOption = {},
): Promise<number> {
  assertReadableName('job', job)
  assertSelection(selection)
  const on = executorFor(db, options)
  assertFields(options, { tx: 1, calledRuns: 1 })
  const { key = null, tenant = null } = selection
  // No run has the id 0. Without it, a single failed run would look like one that is cancelled by its id, with its children.
  const ids = sql`array(select ${qualified(on, 'selected_runs')}(q.id, ${key}::text, ${tenant}::text)
    from ${on.tables.queues} q where q.name = ${job}::text union all select 0::bigint)`
  const count = cancel(on, ids, options, true)
  const { row } = await retryWhileLocked(on, options, { job, tenant, key }, (timeoutMs) =>
    runOnce<{ count: number }>(on, sql`select ${count} as count where ${lockTimeout(timeoutMs)}`, { tenant }),
  )
  if (row === undefined) throw new Error('the statement returned no row')
  return Number(row.count)
}

/** A field that is undefined or misspelled is refused, because without it more runs would match. */
function assertSelection(selection: RunSelection): void {
  if (!isObject(selection)) throw invalidInput('selection', 'must be `{ key }`, `{ tenant }` or both')
  const names = Object.fromEntries(Object.keys(selection).map((name) => [name, true]))
  assertFields(names, { key: 1, tenant: 1 })
  if ('key' in selection) assertLabel(selection.key, 'key', 512)
  if ('tenant' in selection) assertTenant(selection.tenant)
  if (selection.key === undefined && selection.tenant === undefined)
    throw invalidInput('key', 'is required, unless there is a tenant')
}

/** An SQL expression: how many of these runs were cancelled. */
function cancel(on: Executor, ids: SQL, scope: CancelScope | null, byDefault: boolean): SQL {
  const { calledRuns = byDefault } = scope ?? {}
  if (typeof calledRuns !== 'boolean') throw invalidInput('calledRuns', 'must be true or false')
  return sql`cardinality(${qualified(on, 'cancel_runs')}(${ids}, null::text, ${calledRuns}::boolean))`
}

/**
 * Lets a failed run continue at the step that failed (R7), with its callers (R25), or starts its next attempt now, and those
 * of the runs that it waits for. Returns false if there is no dead letter and no such attempt. One statement.
 * With `fromStep`, it only retries a failed run, from that step (R27).
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function retryRun(
  db: Db,
  job: string,
  address: RunAddress,
  options: RetryPoint & TxOption = {},
): Promise<boolean> {
  const fromStep = options?.fromStep
  if (fromStep === undefined) {
    const retry: Change = (
      on,
      id,
    ) => sql`case when cardinality(${qualified(on, 'redrive_dead_letters')}(${job}::text, array[${id}], 1)) > 0 then true
      else ${qualified(on, 'hurry_runs')}(${job}::text, array[${id}]) + ${qualified(on, 'hurry_calls')}(${id}) > 0 end`
    return changeRun(db, job, address, options, retry)
  }
  const outcome = await changeRun<string>(db, job, address, options, (on, id) => {
    assertLabel(fromStep, 'fromStep', maxNumberedLength)
    return sql`${qualified(on, 'retry_from_step')}(${job}::text, ${id}, ${fromStep}::text)`
  })
  if (outcome === 'noStep')
    throw invalidInput(
      'fromStep',
      'must be the name of a step that the run has saved: `millrace jobs steps` lists them',
    )
  return outcome === 'retried'
}

/** An SQL expression that changes the run with this id. */
type Change = (on: Executor, id: SQL) => SQL

async function changeRun<Answer>(
  db: Db,
  job: string,
  address: RunAddress,
  options: TxOption,
  change: Change,
): Promise<Answer> {
  const on = executorFor(db, options)
  const id = runIdOf(on, job, address)
  const tenant = tenantOfRun(on, id)
  const answer = sql`case when not ${isUnrouted(on, job, address)} then ${change(on, id)} end`
  const { row } = await retryWhileLocked(on, options, { job, key: address }, (timeoutMs) =>
    runOnce<{ answer: Answer | null }>(on, sql`select ${answer} as answer where ${lockTimeout(timeoutMs)}`, {
      tenant,
    }),
  )
  if (row === undefined) throw new Error('the statement returned no row')
  if (row.answer === null) throw notRouted(job)
  return row.answer
}
