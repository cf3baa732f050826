import { invalidInput } from '../../base/errors/millrace-error.ts'
import { storableJson } from '../../base/json/storable-json.ts'
import { assertHeaders, assertLabel, assertTenant } from '../../base/names/labels.ts'
import type { NewEvent } from './event.ts'

/** Fits into an index entry, a log line and a header. */
const maxTypeLength = 256
/** Long enough for any id or path; keys are compared and indexed. */
const maxKeyLength = 512

/** Marks an event whose data is known to be valid JSON, so that it isn't parsed again. */
export const isParsed: unique symbol = Symbol('isParsed')

/**
 * Checks an event before anything is stored, and returns it as it will be stored.
 *
 * @param at the prefix for field names in messages: '' for a single event, `[3].` for the fourth of many
 * @throws INVALID_INPUT, INVALID_JSON, JSON_TOO_DEEP; `details.field` names the field
 */
export function validateEvent(event: NewEvent, at = ''): NewEvent {
  assertEvent(event, at)
  assertLabel(event.type, `${at}type`, maxTypeLength)
  if (event.key !== undefined && event.key !== null) assertLabel(event.key, `${at}key`, maxKeyLength)
  if (event.tenant !== undefined && event.tenant !== null) assertTenant(event.tenant, `${at}tenant`)
  const dataText = storableJson(event.dataText, `${at}data`, isParsed in event)
  if (event.headers !== undefined && event.headers !== null) assertHeaders(event.headers, `${at}headers`)
  return { ...event, dataText }
}

/**
 * Checks that the value is an event object at all.
 *
 * @throws INVALID_INPUT; `details.field` is `event`, or its position in the list
 */
export function assertEvent(event: unknown, at: string): void {
  if (typeof event === 'object' && event !== null && !Array.isArray(event)) return
  throw invalidInput(at === '' ? 'event' : at.slice(0, -1), 'must be an object with type and data')
}
