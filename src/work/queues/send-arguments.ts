import { isObject } from '../../base/json/is-object.ts'
import { assertTenant } from '../../base/names/labels.ts'
import { sql, type SQL } from 'drizzle-orm'
import type { Argument } from '../../postgres/db/call-function.ts'
import type { TxOption } from '../../postgres/db/port.ts'
import { jsonList, splitJsonList } from '../../postgres/db/json-list.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { NewMessage } from './message.ts'
import { tenantHeader, withoutSteering } from './run-headers.ts'
import { validateMessage, type ReadyMessage } from './validate-message.ts'

/** One call uses one statement. Split anything larger. */
export const maxMessagesPerSend = 10_000

/** Options of sending. */
export interface SendOptions extends TxOption {
  /** The W3C trace context, which is added to `headers` if they have none. Default: the active OpenTelemetry span. */
  traceparent?: string | undefined
}

/**
 * Checks the messages of one call, and gives them its trace.
 *
 * @throws INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP; `details.field` names the field
 */
export function readyMessages(
  messages: readonly NewMessage[],
  traceparent?: string,
  isStringified = false,
): ReadyMessage[] {
  if (messages.length > maxMessagesPerSend)
    throw invalidInput('messages', `are more than ${maxMessagesPerSend} in one call`)
  return messages.map((message, index) => {
    const ready = validateMessage(message, messages.length > 1 ? `[${index}].` : '', isStringified)
    if (traceparent === undefined || message.headers?.traceparent !== undefined) return ready
    return { ...ready, headers: JSON.stringify(withoutSteering({ ...message.headers, traceparent })) }
  })
}

/** One array of `send_messages`: its value for some messages, and the SQL that reads a parameter with that value. */
interface Column {
  valueOf(messages: readonly ReadyMessage[]): string | null
  read(parameter: string): string
  /** The value for messages without options, and its constant. Postgres parses that much faster than a parameter with casts. */
  usual?: { value: string | null; constant: string }
}

/** Null if no message has a value. */
function optional(pick: (message: ReadyMessage) => string | number | null, cast = ''): Column {
  return {
    valueOf: (messages) =>
      messages.every((message) => pick(message) === null)
        ? null
        : jsonList(messages.map((message) => pick(message)?.toString() ?? null)),
    read: (parameter) => splitJsonList(parameter) + cast,
    usual: { value: null, constant: 'null' },
  }
}

const plainMessage = validateMessage({ dataText: 'null' })

/** A single element if all messages have the same. */
function setting(pick: (message: ReadyMessage) => number, type = 'bigint'): Column {
  const value = `{${pick(plainMessage)}}`
  return {
    valueOf(messages) {
      const all = messages.map(pick)
      return `{${all.every((value) => value === all[0]) ? (all[0] ?? 0) : all.join(',')}}`
    },
    read: (parameter) => `${parameter}::text::${type}[]`,
    usual: { value, constant: `'${value}'` },
  }
}

/** In the order of the arguments. */
const columns: Column[] = [
  { valueOf: (messages) => jsonList(messages.map(({ dataText }) => dataText)), read: splitJsonList },
  optional((message) => message.type),
  optional((message) => message.key),
  optional((message) => message.headers),
  setting((message) => message.priority),
  optional((message) => message.delayMs, '::bigint[]'),
  optional((message) => message.at),
  setting((message) => message.maxAttempts),
  setting((message) => message.leaseMs),
  setting((message) => message.backoff.baseMs),
  setting((message) => message.backoff.maxMs),
  setting((message) => message.backoff.factor, 'double precision'),
  optional((message) => message.dedupeKey),
  optional((message) => (message.dedupeKey === null ? null : dedupeWindowOf(message)), '::bigint[]'),
  optional((message) => (message.dedupeMode === 'window' ? null : message.dedupeMode)),
]

/**
 * The arrays that `send_messages` and similar functions take, for a statement in which `$1` is the queue. The text only
 * depends on which options the messages use.
 */
export function sendParameters(messages: readonly ReadyMessage[]): {
  text: string
  values: (string | null)[]
} {
  const values: (string | null)[] = []
  const parts = columns.map(({ valueOf, read, usual }) => {
    const value = valueOf(messages)
    return value === usual?.value ? usual.constant : read(`$${values.push(value) + 1}`)
  })
  return { text: parts.join(', '), values }
}

/** The same arrays, for a `sql` template. */
export function sendArguments(messages: readonly ReadyMessage[]): SQL {
  const parts = columns.map((column) => {
    const [before, after] = column.read('?').split('?')
    return sql`${sql.raw(before!)}${column.valueOf(messages)}${sql.raw(after!)}`
  })
  return sql.join(parts, sql`, `)
}

/** The arguments of `send_one`, without the last one. */
export function sendOneArguments(queue: string, message: ReadyMessage): Argument[] {
  const { dataText, type, key, headers, priority, delayMs, at, maxAttempts, leaseMs, backoff, dedupeKey } =
    message
  return [
    ...[queue, dataText, type, key, headers, priority, delayMs, at, maxAttempts, leaseMs],
    ...[backoff.baseMs, backoff.maxMs, Number(backoff.factor)],
    ...(dedupeKey === null ? [null, null, null] : [dedupeKey, dedupeWindowOf(message), message.dedupeMode]),
  ]
}

/** The same with the default for each number. */
export const usualArguments: readonly Argument[] = sendOneArguments('', { ...plainMessage, dedupeKey: '' })

/** What `send_messages` takes as the dedupe window of a message. */
export function dedupeWindowOf({ dedupeWindowMs, maxDelayMs }: ReadyMessage): number {
  return maxDelayMs === null ? dedupeWindowMs : -maxDelayMs
}

/** A send of these messages may have to wait for a transaction that holds one of these keys. Each is a tenant's own. */
export function dedupeKeysOf(messages: readonly ReadyMessage[]): string[] {
  return messages.flatMap(({ dedupeKey, headers }) =>
    dedupeKey === null ? [] : `${dedupeKey}\n${(headers && JSON.parse(headers)[tenantHeader]) ?? ''}`,
  )
}

/** The tenant of all these messages; undefined: they have none, or several. */
export function commonTenant(messages: readonly NewMessage[]): string | undefined {
  const [tenant, ...others] = new Set(messages.map(({ headers }) => headers?.[tenantHeader]))
  return others.length === 0 ? tenant : undefined
}

/** The message of a run without its data, as its sender gives it. */
export type RunMessage = Omit<NewMessage, 'dataText'> & { tenant?: string | null }

/** A job has these both in the app's code and as it is stored. */
type RunDefaults = Pick<NewMessage, 'priority' | 'maxAttempts' | 'leaseMs' | 'backoff'>

/**
 * Fills in what a run leaves to its job, and moves its tenant into the headers.
 *
 * @throws INVALID_INPUT
 */
export function withJobDefaults<Run extends RunMessage>(
  job: RunDefaults,
  { tenant, ...run }: Run,
): Omit<Run, 'tenant'> {
  const { priority = job.priority, maxAttempts = job.maxAttempts, leaseMs = job.leaseMs } = run
  const backoff =
    run.backoff !== undefined && isObject(run.backoff)
      ? { ...job.backoff, ...run.backoff }
      : (run.backoff ?? job.backoff)
  // `run` is a copy already, and Node 20 is slow to add fields after a spread
  const message = Object.assign(run, { priority, maxAttempts, leaseMs, backoff })
  if (tenant === undefined || tenant === null) return message
  assertTenant(tenant)
  return { ...message, headers: { ...run.headers, [tenantHeader]: tenant } }
}
