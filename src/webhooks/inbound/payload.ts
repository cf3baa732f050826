import { isLongerThan } from '../../base/errors/text.ts'
import { tooLarge } from '../../base/errors/millrace-error.ts'
import { parseJson } from '../../base/json/scan.ts'
import { arraySlices, objectSlices } from '../../base/json/slices.ts'
import { charsetOf } from '../sending/charset.ts'
import { maxSourceBytes } from './body-memory.ts'
import { decodeText, withUtf8Escapes } from './decode-text.ts'
import { unreadableEncoding } from './inflate.ts'

/** A verified request. Its functions return undefined for what is missing or empty. */
export interface Payload {
  /** The body as JSON. */
  dataText: string
  data: unknown
  header(name: string | undefined): string | undefined
  /** The string or number at a path such as `entry.0.id`. */
  field(path: string | undefined): string | undefined
}

/**
 * JSON stays as it is. A form becomes an object, with a list for a repeated name. If its only field is `payload`, as
 * GitHub and Slack send it, the JSON in there counts.
 *
 * @throws BAD_REQUEST, INVALID_JSON, JSON_TOO_DEEP, BODY_TOO_LARGE, UNSUPPORTED_MEDIA_TYPE
 */
export function readPayload(headers: Headers, body: Uint8Array): Payload {
  const unreadable = unreadableEncoding(headers, body)
  if (unreadable !== undefined) throw unreadable
  const contentType = headers.get('content-type') ?? ''
  const charset = charsetOf(contentType)
  const text = decodeText(body, charset)
  // nobody signs the Content-Type, so it must not turn the strings in signed JSON into the fields of a form
  const isForm = !isJsonLike(text) && /^application\/x-www-form-urlencoded/i.test(contentType)
  const dataText = (isForm ? formAsJson(withUtf8Escapes(text, charset)) : text).trim()
  // it can grow as JSON, and in UTF-8
  if (isLongerThan(dataText, maxSourceBytes)) throw tooLarge('the body as JSON', maxSourceBytes)
  const data = parseJson(dataText, 'body')
  return {
    dataText,
    data,
    header: (name) => (name && headers.get(name)) || undefined,
    field: (path) => (path && fieldAt(data, dataText, path.split('.'))) || undefined,
  }
}

/** The values of a form by name. */
export function formFields(text: string): Map<string, string[]> {
  const fields = new Map<string, string[]>()
  for (const [name, value] of new URLSearchParams(text)) {
    const values = fields.get(name)
    if (values === undefined) fields.set(name, [value])
    else values.push(value)
  }
  return fields
}

function isJsonLike(text: string): boolean {
  return /^\s*[[{"]/.test(text)
}

function formAsJson(text: string): string {
  const fields = formFields(text)
  const [payload = ''] = fields.get('payload') ?? []
  if (fields.size === 1 && isJsonLike(payload)) return payload
  const entries = Array.from(fields, ([name, values]) => [name, values.length === 1 ? values[0] : values])
  return JSON.stringify(Object.fromEntries(entries))
}

function fieldAt(data: unknown, dataText: string, names: readonly string[]): string | undefined {
  const value = names.reduce(
    (at, name) => (typeof at === 'object' ? (at as Record<string, unknown> | null)?.[name] : undefined),
    data,
  )
  if (typeof value === 'string') return value
  if (typeof value !== 'number') return undefined
  // parsing rounds large numbers, which would give different events the same id
  return Number.isSafeInteger(value) ? String(value) : names.reduce(sliceOf, dataText)
}

function sliceOf(text: string, name: string): string {
  return text.startsWith('[') ? arraySlices(text)[Number(name)]! : objectSlices(text, 'body').get(name)!
}
