import { withoutValues } from '../../base/errors/query-values.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { arrayLiteral, numbersLiteral } from '../../postgres/db/array-literal.ts'
import { toNumbers } from '../../postgres/db/decode.ts'
import type { Value } from '../../postgres/db/fixed-statement.ts'
import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import { timedStatement, type LockTimeout } from '../../postgres/db/lock-timeout.ts'
import { executorFor, type Db, type Executor, type TxOption } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { describeWithCauses } from '../../base/errors/describe-error.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { storable } from '../../base/errors/text.ts'
import { assertSharedName } from '../../base/names/names.ts'
import { withEscapes, type Escape } from '../../postgres/db/with-escapes.ts'
import type { Held } from './message.ts'
import {
  causeValues,
  passCauses,
  resultParameters,
  resultValues,
  type OfRuns,
  type RunResult,
} from './run-result.ts'

/** Split larger batches. */
export const maxItems = 10_000
/** The longest delay: 366 days. */
export const maxDelayMs = 366 * 86_400_000
/** Reasons are for people, so a stack trace of a megabyte is cut off. */
const maxReasonLength = 2048

/** The reason of a dead letter if the worker didn't give one. */
const noReason = 'given up without a reason'

/** A message to retry. */
export interface Retry extends Held {
  /** Delay in milliseconds: 0 to 31622400000; default: the message's own backoff. */
  delayMs?: number
  /** Only without `delayMs`: use the message's own backoff, but wait at least this many milliseconds. */
  atLeastMs?: number
  /** What went wrong, kept with the message; the first 2048 characters. */
  error?: string
}

/** A message to give up on. */
export interface Failure extends Held {
  /** Kept with the dead letter: the first 2048 characters. */
  reason: string
}

/**
 * The message will be retried (`waiting`), has become a dead letter because it had no attempts left (`dead`), or
 * its lease was lost (`lost`).
 */
export type RetryOutcome = 'waiting' | 'dead' | 'lost'

/** Options of the functions that end a lease. */
export interface SettleOptions extends TxOption {
  /** Called if the queue has a target or a job, which may have a message to get now. Takes no extra statement. */
  onTarget?: () => unknown
  /** Default: none. */
  lockTimeoutMs?: LockTimeout
}

/**
 * Acknowledges messages: they are done. Returns for each whether its lease was still valid. If it wasn't, nothing
 * was changed (Q1). One statement. With `{ tx }`, it takes effect when the caller's transaction commits (Q3).
 *
 * A lease stays valid until its time is over *and* somebody has claimed or swept the message, so work that ends a
 * moment late still counts.
 *
 * @throws INVALID_NAME, INVALID_INPUT; ISOLATION_LEVEL if `{ tx }` uses a higher level than READ COMMITTED and a
 *   message has a key (the same applies to the other functions here, except {@link extendMessages})
 */
export async function ackMessages(
  db: Db,
  queue: string,
  items: readonly Held[],
  options: SettleOptions = {},
  results?: OfRuns<RunResult>,
): Promise<boolean[]> {
  const values = resultValues(results)
  return settle(db, options, values ? statements.ackRuns : statements.ack, queue, items, values)
}

/**
 * Gives back claimed messages that weren't started. They are available again at once, and the attempt doesn't
 * count. Otherwise like {@link ackMessages}.
 *
 * @throws INVALID_NAME, INVALID_INPUT, ISOLATION_LEVEL
 */
export async function returnMessages(
  db: Db,
  queue: string,
  items: readonly Held[],
  options: SettleOptions = {},
): Promise<boolean[]> {
  return settle(db, options, statements.giveBack, queue, items)
}

/** Options of {@link extendMessages}. */
export interface ExtendOptions extends TxOption {
  /** How long from now on: 1 to 86400000. Default: the time of each message. */
  leaseMs?: number
}

/**
 * Extends leases, but never shortens them. If another transaction is just settling a message, its lease is reported
 * as valid without waiting. Otherwise like {@link ackMessages}.
 *
 * @throws INVALID_NAME, INVALID_INPUT
 */
export async function extendMessages(
  db: Db,
  queue: string,
  items: readonly Held[],
  options: ExtendOptions = {},
): Promise<boolean[]> {
  const { leaseMs } = options
  if (leaseMs !== undefined) assertInteger(leaseMs, 'leaseMs', 1, 86_400_000)
  return settle(db, options, statements.extend, queue, items, [leaseMs ?? null])
}

/**
 * Moves messages to the dead letters at once, even if they have attempts left. Otherwise like {@link ackMessages}.
 *
 * @throws INVALID_NAME, INVALID_INPUT, ISOLATION_LEVEL
 */
export async function failMessages(
  db: Db,
  queue: string,
  items: readonly (Failure & { causeSteps?: string[] | undefined })[],
  options: SettleOptions = {},
  causes?: OfRuns<string>,
): Promise<boolean[]> {
  assertHeld(items)
  const steps = jsonList(
    items.map(({ causeSteps }) => (causeSteps?.length ? JSON.stringify(causeSteps) : null)),
  )
  return withEscapes((escape) => {
    const reasons = arrayLiteral(items.map((item) => cleanText(item.reason ?? noReason, escape)))
    const values = causeValues(causes, escape)
    if (values === undefined) return settle(db, options, statements.fail, queue, items, [reasons])
    return settle(db, options, statements.failRuns, queue, items, [reasons, ...values, steps])
  })
}

/**
 * Retries messages after a delay, or after their own backoff. After the last attempt, they become dead letters
 * instead. Otherwise like {@link ackMessages}.
 *
 * @throws INVALID_NAME, INVALID_INPUT, ISOLATION_LEVEL
 */
export async function retryMessages(
  db: Db,
  queue: string,
  items: readonly Retry[],
  options: SettleOptions = {},
  causes?: OfRuns<string>,
): Promise<RetryOutcome[]> {
  const on = executorFor(db, options)
  const held = heldArguments(queue, items)
  for (const { delayMs } of items) if (delayMs !== undefined) assertDelay(delayMs)
  if (items.length === 0) return []
  const delays = JSON.stringify(items.map(({ delayMs, atLeastMs = 0 }) => delayMs ?? (-atLeastMs || null)))
  const row = await withEscapes((escape) => {
    const errors = JSON.stringify(
      items.map(({ error = null }) => (error === null ? null : cleanText(error, escape))),
    )
    const values = causeValues(causes, escape)
    return runSettling<{ o_waiting: unknown; o_dead: unknown }>(
      on,
      values ? statements.retryRuns : statements.retry,
      [...held, delays, errors, ...(values ?? [])],
      options,
    )
  })
  const waiting = new Set(toNumbers(row?.o_waiting))
  const dead = new Set(toNumbers(row?.o_dead))
  return items.map((_, index) => (waiting.has(index + 1) ? 'waiting' : dead.has(index + 1) ? 'dead' : 'lost'))
}

/** Postpones messages without using their attempts (R29). Returns, for each, whether its lease was valid. One statement. */
export function snoozeMessages(
  db: Db,
  queue: string,
  items: readonly (Held & { delayMs: number })[],
  options: SettleOptions = {},
): Promise<boolean[]> {
  const delays = numbersLiteral(items.map(({ delayMs }) => delayMs))
  return settle(db, options, statements.snooze, queue, items, [delays])
}

/**
 * Checks the delay of a retry.
 *
 * @throws INVALID_INPUT
 */
export function assertDelay(delayMs: number): void {
  assertInteger(delayMs, 'delayMs', 0, maxDelayMs)
}

const heldParameters = '$1::text, $2::text::bigint[], $3::text::text[]::uuid[]'
const retryParameters = `${heldParameters},
      array(select json_array_elements_text($4::text::json)::bigint),
      array(select json_array_elements_text($5::text::json))`

/** A statement, and the same with the column `has_target`, which workers don't need to pay for. */
type Settling = Record<'plain' | 'withTarget', ReturnType<typeof timedStatement>>

/** @param rest what follows `select` */
function settling(rest: Parameters<typeof timedStatement>[0]): Settling {
  return {
    plain: timedStatement((named) => `select ${rest(named)}`),
    withTarget: timedStatement(
      (
        named,
      ) => `select (select q.target_url is not null or exists (select 1 from ${named('jobs')} j where j.queue_id = q.id)
          from ${named('queues')} q where q.name = $1::text) as has_target,
        ${rest(named)}`,
    ),
  }
}

async function runSettling<Row extends object>(
  on: Executor,
  { plain, withTarget }: Settling,
  values: Value[],
  { onTarget, lockTimeoutMs }: SettleOptions,
): Promise<Row | undefined> {
  const statement = onTarget === undefined ? plain : withTarget
  const [row] = await runQuery<Row & { has_target?: boolean | null }>(
    on,
    statement(on, values, lockTimeoutMs),
  )
  if (row?.has_target === true) await onTarget?.()
  return row
}

const statementOf = (name: string, more = '') =>
  settling((named) => `${named(name)}(${heldParameters}${more}) as held`)

const statements = {
  ack: statementOf('ack_messages'),
  ackRuns: statementOf('ack_runs', `, ${resultParameters(4)}, false`),
  giveBack: statementOf('return_messages'),
  snooze: statementOf('snooze_messages', ', $4::text::bigint[]'),
  extend: statementOf('extend_messages', ', $4::integer'),
  fail: statementOf('fail_messages', ', $4::text::text[]'),
  failRuns: statementOf(
    'fail_with_causes',
    `, $4::text::text[], ${splitJsonList('$5')}, ${splitJsonList('$6')}`,
  ),
  retry: settling((named) => `o_waiting, o_dead from ${named('retry_messages')}(${retryParameters})`),
  retryRuns: settling(
    (named) =>
      `o_waiting, o_dead, ${passCauses(named, 6)} from ${named('retry_messages')}(${retryParameters})`,
  ),
}

async function settle(
  db: Db,
  options: SettleOptions,
  statement: Settling,
  queue: string,
  items: readonly Held[],
  more: Value[] = [],
): Promise<boolean[]> {
  const on = executorFor(db, options)
  const held = heldArguments(queue, items)
  if (items.length === 0) return []
  const row = await runSettling<{ held: unknown }>(on, statement, [...held, ...more], options)
  return toHeld(items, row?.held)
}

/** Reads the result of an SQL function that settles messages: for each, whether its lease was valid. */
export function toHeld(items: readonly Held[], result: unknown): boolean[] {
  const positions = toNumbers(result)
  // the result of an ack if all leases were valid
  if (positions[0] === 0) return items.map(() => true)
  const answers = items.map(() => false)
  for (const position of positions) answers[position - 1] = true
  return answers
}

const uuid = /^[0-9a-f]{8}-(?:[0-9a-f]{4}-){3}[0-9a-f]{12}$/i

/**
 * Checks the list of messages to settle.
 *
 * @throws INVALID_INPUT
 */
export function assertHeld(items: readonly Held[]): void {
  if (!Array.isArray(items)) throw invalidInput('items', 'must be a list of claimed messages')
  if (items.length > maxItems) throw invalidInput('items', `are more than ${maxItems} in one call`)
  for (const item of items) assertInteger((item as Held | null)?.id, 'id', 0, Number.MAX_SAFE_INTEGER)
}

/** If it can't be a lease token, nobody holds that lease. */
function heldArguments(queue: string, items: readonly Held[]): Value[] {
  assertSharedName('queue', queue)
  assertHeld(items)
  const leases = items.map(({ lease }) => (uuid.test(lease) ? lease : null))
  return [queue, numbersLiteral(items.map((item) => item.id)), arrayLiteral(leases)]
}

/** Error texts can contain anything: characters that Postgres can't store are replaced, not rejected. */
export function cleanText(text: unknown, escape?: Escape): string {
  const whole = typeof text === 'string' ? withoutValues(text) : describeWithCauses(text)
  const start = storable(whole.slice(0, maxReasonLength))
  return escape?.text(start).slice(0, maxReasonLength).toWellFormed() ?? start
}
