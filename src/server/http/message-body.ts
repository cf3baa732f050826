import { messageBody, messageChangeBody } from '../../base/api/bodies.ts'
import { newRunBody } from '../../base/api/job.ts'
import { list, type Described } from '../../base/api/json-schema.ts'
import { parseBody } from '../../base/api/parse-body.ts'
import { invalidInput, tooLarge } from '../../base/errors/millrace-error.ts'
import { parseJson } from '../../base/json/scan.ts'
import { arraySlices, objectSlices } from '../../base/json/slices.ts'
import type { NewMessage } from '../../work/queues/message.ts'
import type { RunMessage } from '../../work/queues/send-arguments.ts'
import { isLongerThan } from '../../base/errors/text.ts'
import { parseData } from '../../base/json/parse-data.ts'
import type { MessageChange } from '../../work/queues/update-message.ts'
import { maxDataBytes, toObject } from './body.ts'
import { headersOf } from './publish-body.ts'
import { timeOf } from './time-of.ts'

/** The nesting levels that a message object, and the array around it, add to those of the data. */
const envelopeLevels = 2

/** The result of {@link parseMessages}. */
export interface MessageBody {
  messages: NewMessage[]
  /** The body was a single message object, not a list. */
  single: boolean
}

/**
 * Parses the messages of a request: one object, or an array. The data is cut out of the text, so it isn't parsed
 * and serialized again.
 *
 * @throws INVALID_JSON, JSON_TOO_DEEP, INVALID_INPUT, BODY_TOO_LARGE; `details.field` names the field
 */
export function parseMessages(body: string): MessageBody {
  const value = parseJson(body, 'body', envelopeLevels)
  if (!Array.isArray(value)) {
    return { messages: [messageOf(parseBody(messageBody, value), body, '')], single: true }
  }
  if (value.length === 0) throw invalidInput('body', 'must contain at least one message')
  const parsed = parseBody(list(messageBody), value)
  const messages = arraySlices(body).map((slice, index) => messageOf(parsed[index]!, slice, `[${index}].`))
  return { messages, single: false }
}

/**
 * Parses the changes to a message. The data is treated as in {@link parseMessages}.
 *
 * @throws like parseMessages
 */
export function parseMessageChange(body: string): MessageChange {
  const { data, ...fields } = parseBody(messageChangeBody, parseJson(body, 'body', 1))
  const { dataText, headers, ...change } = messageOf({ ...fields, data }, body, '')
  return {
    ...change,
    ...(data !== undefined && { dataText }),
    ...(fields.headers !== undefined && { headers }),
  }
}

/** The result of {@link parseRun}. */
export interface RunBody {
  options: RunMessage
  data: unknown
  dataText: string
  unchecked: boolean
}

/**
 * Parses a run to start. Its options are treated as those of a message.
 *
 * @throws like parseMessages
 */
export function parseRun(body: string): RunBody {
  const { data, tenant, unchecked = false, ...fields } = parseBody(newRunBody, toObject(body))
  const { dataText, ...options } = messageOf({ ...fields, data }, body, '')
  const exact = dataText ? parseData(dataText) : undefined
  return { options: { ...options, tenant }, data: exact, dataText: dataText || 'null', unchecked }
}

/** @param at the prefix for field names in errors: '' for a single message, `[3].` for the fourth of many */
function messageOf(fields: Described<typeof messageBody>, slice: string, at: string): NewMessage {
  const members = objectSlices(slice, at === '' ? 'body' : at.slice(0, -1))
  const dataText = members.get('data') ?? ''
  if (isLongerThan(dataText, maxDataBytes)) throw tooLarge(`${at}data`, maxDataBytes)
  const backoff = members.get('backoff')
  if (backoff !== undefined) objectSlices(backoff, `${at}backoff`)
  const { data: _, headers: __, at: due, ...rest } = fields
  return {
    ...rest,
    dataText,
    headers: headersOf(members.get('headers') ?? 'null', `${at}headers`),
    ...(due === undefined ? {} : { at: timeOf(`${at}at`, due) }),
  }
}
