import { invalidInput, tooLarge } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { parseJson } from '../../base/json/scan.ts'
import { arraySlices, objectSlices } from '../../base/json/slices.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { unknownField } from '../../base/errors/unknown-options.ts'
import type { NewEvent } from '../../events/streams/event.ts'
import type { BodyText } from './body.ts'

const knownFields = new Set(['type', 'data', 'key', 'tenant', 'headers'])

/** The nesting levels that an event object, and the array around it, add to those of the data. */
const envelopeLevels = 2

/** The result of {@link parsePublishBody}. */
export interface PublishBody {
  events: NewEvent[]
  /** The body was a single event object, not a list, so the response has `offset`. */
  single: boolean
}

/**
 * Parses the events of a publish request: one object, an array, or NDJSON with one per line (blank lines are
 * ignored). The data is cut out of the text, so it isn't parsed and serialized again (S9).
 *
 * @param maxDataBytes the maximum size of the data of one event
 * @throws INVALID_JSON, JSON_TOO_DEEP, INVALID_INPUT, BODY_TOO_LARGE; `details.field` names the field
 */
export function parsePublishBody(body: BodyText, maxDataBytes: number): PublishBody {
  if (body.mediaType === 'application/x-ndjson') {
    const lines = body.text.split('\n').filter((line) => line.trim() !== '')
    for (const [index, line] of lines.entries()) assertEvent(parseJson(line, `[${index}]`, 1), `[${index}]`)
    return { events: eventList(lines, maxDataBytes), single: false }
  }
  const value = parseJson(body.text, 'body', envelopeLevels)
  if (!Array.isArray(value)) {
    assertEvent(value, 'body')
    return { events: [eventOf(body.text, '', maxDataBytes)], single: true }
  }
  for (const [index, element] of value.entries()) assertEvent(element, `[${index}]`)
  return { events: eventList(arraySlices(body.text), maxDataBytes), single: false }
}

function assertEvent(value: unknown, field: string): void {
  if (!isObject(value)) throw invalidInput(field, 'must be an event: a JSON object with type and data')
}

function eventList(texts: string[], maxDataBytes: number): NewEvent[] {
  if (texts.length === 0) throw invalidInput('body', 'must contain at least one event')
  return texts.map((text, index) => eventOf(text, `[${index}].`, maxDataBytes))
}

/** @param at the prefix for field names in messages: '' for a single event, `[3].` for the fourth of many */
function eventOf(text: string, at: string, maxDataBytes: number): NewEvent {
  const members = objectSlices(text, at === '' ? 'body' : at.slice(0, -1))
  for (const name of members.keys()) {
    if (!knownFields.has(name)) throw unknownField(name, [...knownFields], at)
  }
  const dataText = members.get('data')
  if (dataText === undefined) throw invalidInput(`${at}data`, 'is missing')
  if (isLongerThan(dataText, maxDataBytes)) throw tooLarge(`${at}data`, maxDataBytes)
  const type = members.get('type')
  if (type === undefined) throw invalidInput(`${at}type`, 'is missing')
  return {
    // validateEvent checks the value, also for callers of the library
    type: JSON.parse(type) as string,
    dataText,
    key: JSON.parse(members.get('key') ?? 'null') as string | null,
    tenant: JSON.parse(members.get('tenant') ?? 'null') as string | null,
    headers: headersOf(members.get('headers') ?? 'null', `${at}headers`),
  }
}

/**
 * The headers as they were sent, without duplicates. Their values are checked when they are stored.
 *
 * @throws INVALID_INPUT
 */
export function headersOf(text: string, field: string): Record<string, string> | null {
  const value: unknown = JSON.parse(text)
  if (value === null) return null
  if (!isObject(value)) throw invalidInput(field, 'must be a JSON object of strings')
  objectSlices(text, field)
  return value as Record<string, string>
}
