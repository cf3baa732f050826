import { invalidInput } from '../../base/errors/millrace-error.ts'
import { credentialHeaders } from '../sealing/credential-headers.ts'

/** Receivers commonly limit all headers together to 8 KiB. */
const limits = { count: 32, bytes: 4096 } as const

/** A header name. Source: RFC 9110, section 5.6.2 (token). */
const token = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]+$/

/** Printable ASCII, which every HTTP stack passes on unchanged. */
const printable = /^[\x20-\x7e]*$/

/** The only `content-type` that a webhook may set. It says no more than `application/json`, because every body is UTF-8. */
const jsonWithCharset = /^application\/json; ?charset=utf-8$/i

/** Headers that control routing, message length or the connection. */
const forbidden = new Set([
  'host',
  'content-length',
  'content-type', // the format decides, and a webhook can only add the charset
  'content-encoding',
  'accept-encoding',
  'connection',
  'keep-alive',
  'transfer-encoding',
  'te',
  'trailer',
  'upgrade',
  'http2-settings',
  'expect',
])

/** `webhook-` is signed content, `ce-` are attributes of CloudEvents: receivers trust both. */
const forbiddenPrefixes = ['webhook-', 'ce-', 'proxy-']

/**
 * Checks the custom headers of a webhook, and returns them with names in lower case. Headers such as
 * `authorization` and `user-agent` are allowed. At most 32, and 4 KiB in total.
 *
 * @throws INVALID_INPUT (field `headers`, or `headers.NAME`)
 */
export function validateCustomHeaders(
  headers: Readonly<Record<string, unknown>>,
  field = 'headers',
): Record<string, string> {
  const entries = Object.entries(headers)
  if (entries.length > limits.count) throw invalidInput(field, `must be at most ${limits.count}`)
  const checked = entries.map(([name, value]) => checkHeader(name, value, field))
  const bytes = checked.reduce((sum, [name, value]) => sum + name.length + value.length + ': \r\n'.length, 0)
  if (bytes > limits.bytes) throw invalidInput(field, `must be at most ${limits.bytes} bytes together`)
  if (new Set(checked.map(([name]) => asRead(name))).size < checked.length) {
    throw invalidInput(field, 'must not name a header twice')
  }
  return Object.fromEntries(checked)
}

/**
 * Checks the prefix for additional signature headers, and returns it in lower case.
 *
 * @param headers the custom headers, which must not have the same names
 * @throws INVALID_INPUT (field `headerPrefix`)
 */
export function validateHeaderPrefix(given: string, headers: Readonly<Record<string, unknown>> = {}): string {
  const prefix = given.toLowerCase()
  if (!/^[a-z0-9]+(?:-[a-z0-9]+)*$/.test(prefix))
    throw invalidInput('headerPrefix', 'must be letters and digits, with single "-" in between')
  const names = ['id', 'timestamp', 'signature'].map((name) => `${prefix}-${name}`)
  if (!names.every(isOpen)) throw invalidInput('headerPrefix', 'is reserved')
  if (Object.keys(headers).some((name) => names.includes(asRead(name.toLowerCase()))))
    throw invalidInput('headerPrefix', 'conflicts with an entry of the same name in headers')
  return prefix
}

/** CGI, and servers that work like it, replace everything except letters and digits by the same character. */
function asRead(name: string): string {
  return name.replace(/[^a-z0-9]/g, '-')
}

/**
 * The headers of an event that are sent with its delivery. Skips invalid headers, those that the sender or the
 * webhook sets, and anything beyond 4 KiB. Credentials can only come from the webhook, not from whoever publishes events.
 */
export function requestHeadersOf(
  headers: Readonly<Record<string, string>>,
  webhook: { headers: Readonly<Record<string, string>>; headerPrefix: string | null },
): Record<string, string> {
  const taken = new Set(Object.keys(webhook.headers).map(asRead))
  // receivers trust these as they trust webhook-…
  const isSigned = (read: string): boolean =>
    webhook.headerPrefix !== null && read.startsWith(`${webhook.headerPrefix}-`)
  const found: [string, string][] = []
  let bytes = 0
  for (const [given, value] of Object.entries(headers)) {
    const name = given.toLowerCase()
    const read = asRead(name)
    if (
      !token.test(name) ||
      !isOpen(read) ||
      credentialHeaders.includes(read) ||
      taken.has(read) ||
      isSigned(read)
    )
      continue
    if (!printable.test(value) || value !== value.trim()) continue
    bytes += name.length + value.length + ': \r\n'.length
    if (bytes > limits.bytes || found.length === limits.count) break
    taken.add(read)
    found.push([name, value])
  }
  return Object.fromEntries(found)
}

/** Whether a format of the app may set a header. */
export function isFormatHeader(spelled: string): boolean {
  const name = spelled.toLowerCase()
  const read = asRead(name)
  const isReserved = forbidden.has(read) || read.startsWith('proxy-') || read === 'webhook-challenge'
  return token.test(spelled) && name !== '__proto__' && (name === 'content-type' || !isReserved)
}

/**
 * The headers of a format without those that the webhook has itself, such as its credentials (W9). The format keeps a
 * `content-type` other than plain JSON, because it describes the body.
 */
export function withoutTaken(
  headers: Record<string, string>,
  ofWebhook: Readonly<Record<string, string>>,
): Record<string, string> {
  const taken = Object.keys(ofWebhook)
    .filter((name) => name !== 'content-type' || headers[name] === 'application/json')
    .map(asRead)
  if (taken.length === 0) return headers
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !taken.includes(asRead(name))))
}

/** The `content-type` of a request. The webhook's own only replaces plain JSON, to which it adds the charset. */
export function contentTypeOf(ofFormat: string, ofWebhook: Readonly<Record<string, string>>): string {
  return ofFormat === 'application/json' ? (ofWebhook['content-type'] ?? ofFormat) : ofFormat
}

function isOpen(read: string): boolean {
  return !forbidden.has(read) && !forbiddenPrefixes.some((prefix) => read.startsWith(prefix))
}

function checkHeader(given: string, value: unknown, parent: string): [string, string] {
  const name = given.toLowerCase()
  // the name itself may be anything, so it stays out of the message until it is known to be a token
  if (!token.test(name)) throw invalidInput(parent, 'has an entry that is not a valid header name')
  const field = `${parent}.${name}`
  if (name === 'content-type') {
    if (typeof value === 'string' && jsonWithCharset.test(value)) return [name, value]
    throw invalidInput(
      field,
      'can only be "application/json; charset=utf-8". Leave it out for plain JSON. For another type, give the webhook a format of your own',
    )
  }
  if (!isOpen(asRead(name))) throw invalidInput(field, 'cannot be set')
  if (typeof value !== 'string') throw invalidInput(field, 'must be a string')
  if (!printable.test(value)) throw invalidInput(field, 'must be printable ASCII')
  if (value !== value.trim()) throw invalidInput(field, 'must not start or end with a space')
  return [name, value]
}
