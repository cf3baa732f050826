import { dedupeModes } from '../../base/api/message.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { dateText } from '../../base/errors/date-text.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { maxJsonDepth } from '../../base/json/scan.ts'
import { assertJsonLimits, storableJson } from '../../base/json/storable-json.ts'
import { assertHeaders, assertLabel } from '../../base/names/labels.ts'
import type { Backoff, DedupeMode, NewMessage } from './message.ts'
import { withoutSteering } from './run-headers.ts'
import { maxDelayMs } from './settle-messages.ts'

export const defaultDedupeMode = 'window'

const day = 86_400_000

/** With the default backoff, they take about a day. */
export const defaultMaxAttempts = 25

/** The limits and defaults of a message's numbers. */
export const numbers = {
  priority: { min: -32_768, max: 32_767, default: 0 },
  delayMs: { min: 0, max: maxDelayMs, default: 0 },
  maxAttempts: { min: 1, max: 1000, default: defaultMaxAttempts },
  leaseMs: { min: 1, max: day, default: 30_000 },
  dedupeWindowMs: { min: 1, max: 30 * day, default: day },
  maxDelayMs: { min: 1, max: maxDelayMs, default: 0 },
} as const

/** The options that only some dedupe modes have. */
const modesOf: Record<'dedupeWindowMs' | 'maxDelayMs', readonly DedupeMode[]> = {
  dedupeWindowMs: ['window', 'unlessFailed'],
  maxDelayMs: ['debounce', 'replace'],
}

/**
 * A message survives an outage of some hours, and a bug that was deployed in the evening can be fixed the next morning.
 * Afterwards, messages wait no longer than 3 hours.
 */
export const defaultBackoff = { baseMs: 1000, factor: 2, maxMs: 3 * 3_600_000 } as const
export const maxBackoffMs = 7 * day

/** With such a key, a sender could hold up a cron: see drizzle/functions/queues/scheduled_options.sql. */
const scheduleKeyPrefix = 'millrace.schedule:'

/** A message in the form that the database functions take. */
export interface ReadyMessage {
  dataText: string
  type: string | null
  key: string | null
  headers: string | null
  priority: number
  delayMs: number | null
  at: string | null
  maxAttempts: number
  leaseMs: number
  backoff: Required<Backoff>
  dedupeKey: string | null
  dedupeWindowMs: number
  dedupeMode: DedupeMode
  maxDelayMs: number | null
}

/**
 * Checks a message before anything is stored, and fills in defaults.
 *
 * @param at the prefix for field names in errors: '' for a single message, `[3].` for the fourth of many
 * @param isStringified the data comes from `JSON.stringify`, so it can only be too large or too deep
 * @throws INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP; `details.field` names the field
 */
export function validateMessage(message: NewMessage, at = '', isStringified = false): ReadyMessage {
  if (typeof message !== 'object' || message === null)
    throw invalidInput(at.slice(0, -1) || 'message', 'must be an object')
  if (typeof message.dataText !== 'string') throw invalidInput(`${at}data`, 'must be JSON text')
  const dataText = isStringified ? message.dataText : storableJson(message.dataText, `${at}data`)
  if (isStringified && dataText.length > maxJsonDepth) assertJsonLimits(dataText, `${at}data`)
  if (message.headers !== undefined && message.headers !== null)
    assertHeaders(message.headers, `${at}headers`)
  const dedupeMode = dedupeModeOf(message, at)
  const number = (name: keyof typeof numbers): number => {
    const { min, max, default: byDefault } = numbers[name]
    const value = message[name]
    return value === undefined || value === null ? byDefault : assertInteger(value, `${at}${name}`, min, max)
  }
  return {
    dataText,
    type: label(message.type, `${at}type`, 256),
    key: label(message.key, `${at}key`, 512),
    headers: message.headers ? JSON.stringify(withoutSteering(message.headers)) : null,
    priority: number('priority'),
    delayMs: message.at === undefined ? number('delayMs') || null : null,
    at: message.at === undefined ? null : timeOf(message, message.at, at),
    maxAttempts: number('maxAttempts'),
    leaseMs: number('leaseMs'),
    backoff: message.backoff ? validateBackoff(message.backoff, `${at}backoff`) : defaultBackoff,
    dedupeKey: dedupeKeyOf(message, `${at}dedupeKey`),
    dedupeWindowMs: number('dedupeWindowMs'),
    dedupeMode,
    maxDelayMs: number('maxDelayMs') || null,
  }
}

function dedupeKeyOf({ dedupeKey }: NewMessage, field: string): string | null {
  const key = label(dedupeKey, field, 256)
  if (key?.startsWith(scheduleKeyPrefix))
    throw invalidInput(field, `must not begin with "${scheduleKeyPrefix}", which is reserved`)
  return key
}

function dedupeModeOf(message: NewMessage, at: string): DedupeMode {
  const mode = message.dedupeMode ?? defaultDedupeMode
  for (const name of ['dedupeWindowMs', 'dedupeMode', 'maxDelayMs'] as const)
    if ((message[name] ?? null) !== null && (message.dedupeKey ?? null) === null)
      throw invalidInput(`${at}${name}`, 'needs a dedupeKey')
  if (!dedupeModes.includes(mode))
    throw invalidInput(`${at}dedupeMode`, `must be one of ${dedupeModes.join(', ')}`)
  for (const name of ['dedupeWindowMs', 'maxDelayMs'] as const)
    if ((message[name] ?? null) !== null && !modesOf[name].includes(mode))
      throw invalidInput(`${at}${name}`, `can only be used with the dedupeMode ${modesOf[name].join(' or ')}`)
  return mode
}

function label(value: string | null | undefined, field: string, maxLength: number): string | null {
  if (value === undefined || value === null) return null
  assertLabel(value, field, maxLength)
  return value
}

function timeOf(message: NewMessage, time: Date, at: string): string {
  if (message.delayMs !== undefined) throw invalidInput(`${at}at`, 'cannot be combined with delayMs')
  return dateText(time, `${at}at`)
}

/** @throws INVALID_INPUT */
export function validateBackoff(backoff: Backoff, field: string): Required<Backoff> {
  const {
    baseMs = defaultBackoff.baseMs,
    factor = defaultBackoff.factor,
    maxMs = defaultBackoff.maxMs,
  } = backoff
  assertInteger(baseMs, `${field}.baseMs`, 0, maxBackoffMs)
  assertInteger(maxMs, `${field}.maxMs`, 0, maxBackoffMs)
  if (!(factor >= 1 && factor <= 100)) throw invalidInput(`${field}.factor`, 'must be a number from 1 to 100')
  return { baseMs, factor, maxMs }
}
