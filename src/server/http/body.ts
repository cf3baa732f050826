import { invalidInput, isMillraceError, MillraceError, tooLarge } from '../../base/errors/millrace-error.ts'
import { assertFields } from '../../base/errors/unknown-options.ts'
import { isObject } from '../../base/json/is-object.ts'
import { readUpTo } from '../../base/json/read-up-to.ts'
import { parseJson } from '../../base/json/scan.ts'
import { objectSlices } from '../../base/json/slices.ts'
import { charsetOf } from '../../webhooks/sending/charset.ts'

/** The limit for everything except events, because settings and offsets are short. */
export const smallBodyBytes = 64 * 1024

/** For the data of one event or message. 1 MiB is far more than an event needs, and far less than a receiver can handle. */
export const maxDataBytes = 1_048_576
/** For a whole request with events or messages. It has room for the types, keys and headers around the data. */
export const dataBodyBytes = maxDataBytes + 64 * 1024

const strictUtf8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true })

/** The result of {@link readBody}. */
export interface BodyText {
  mediaType: 'application/json' | 'application/x-ndjson'
  text: string
}

/**
 * Reads a request's body as text. It counts the bytes while they arrive, so a body over the limit is rejected
 * before it is in memory.
 *
 * @param options.maxBytes the maximum size of the body
 * @param options.ndjson whether `application/x-ndjson` is allowed, too
 * @throws BODY_TOO_LARGE, UNSUPPORTED_MEDIA_TYPE, BAD_REQUEST if it isn't valid UTF-8
 */
export async function readBody(
  request: Request,
  options: { maxBytes: number; ndjson?: boolean },
): Promise<BodyText> {
  const mediaType = mediaTypeOf(request, options.ndjson ?? false)
  const bytes = await readBytes(request, options.maxBytes, discard)
  try {
    return { mediaType, text: strictUtf8.decode(bytes) }
  } catch {
    throw new MillraceError('BAD_REQUEST', 'the body is not valid UTF-8', { details: { field: 'body' } })
  }
}

/**
 * Reads the body of a request that anybody can send. One that is over the limit is rejected at once.
 *
 * @param onExcess gets the rest of such a body first
 * @throws BODY_TOO_LARGE, BAD_REQUEST
 */
export async function readBytes(
  request: Request,
  maxBytes: number,
  onExcess?: typeof discard,
): Promise<Uint8Array> {
  assertUnread(request)
  const announced = Number(request.headers.get('content-length'))
  // Hono's Node server has a method of its own. Any other request may be a host's, with an unpacked body of any length.
  const isFromSocket = request.arrayBuffer !== Request.prototype.arrayBuffer
  let reader: ReadableStreamDefaultReader<Uint8Array> | undefined
  if (announced > maxBytes) reader = onExcess && bodyOf(request)?.getReader()
  else if (isFromSocket && announced > 0 && !request.headers.has('transfer-encoding')) {
    // HTTP ends the body at that length, and this is much faster than a stream
    const bytes = new Uint8Array(await fromClient(request.arrayBuffer()))
    if (bytes.length <= maxBytes) return bytes
  } else {
    reader = bodyOf(request)?.getReader()
    const bytes = reader ? await fromClient(readUpTo(reader, maxBytes)) : new Uint8Array()
    if (bytes !== undefined) return bytes
  }
  if (reader !== undefined) await onExcess?.(reader)
  throw tooLarge('body', maxBytes)
}

/**
 * Like {@link readBytes}, for a caller that collects the parts and counts them. The function returns undefined at the end.
 *
 * @throws BODY_TOO_LARGE, BAD_REQUEST
 */
export function partsOf(request: Request, maxBytes: number): () => Promise<Uint8Array | undefined> {
  assertUnread(request)
  if (Number(request.headers.get('content-length')) > maxBytes) throw tooLarge('body', maxBytes)
  const reader = bodyOf(request)?.getReader()
  return async () => reader && (await fromClient(reader.read())).value
}

/**
 * Reads a body that has to be a single JSON object without duplicate fields.
 *
 * @throws like {@link readBody}; INVALID_JSON, JSON_TOO_DEEP, INVALID_INPUT
 */
export async function readJsonObject(request: Request, maxBytes: number = smallBodyBytes): Promise<object> {
  return toObject((await readBody(request, { maxBytes })).text)
}

/** @throws INVALID_JSON, JSON_TOO_DEEP, INVALID_INPUT */
export function toObject(text: string): object {
  const value = parseJson(text, 'body')
  if (!isObject(value)) throw invalidInput('body', 'must be a JSON object')
  objectSlices(text, 'body')
  return value
}

/**
 * Like {@link readJsonObject}, but the body is optional. Without one, returns `{}`.
 *
 * @throws like readJsonObject
 */
export async function readOptionalObject(request: Request): Promise<object> {
  if (bodyOf(request) === null || request.headers.get('content-length') === '0') return {}
  // on Node, every POST has a stream, and a request without a body doesn't have to send its length
  const { text } = await readBody(request, { maxBytes: smallBodyBytes })
  return text === '' ? {} : toObject(text)
}

/**
 * For a route that takes no body. It would otherwise delete everything despite `{"ids":[1]}` or `{"dryRun":true}`.
 *
 * @throws like readJsonObject
 */
export async function assertNoFields(request: Request): Promise<void> {
  if (request.method === 'GET' || request.method === 'HEAD' || request.bodyUsed) return
  const text = new TextDecoder().decode(await readBytes(request, smallBodyBytes)).trim()
  // some clients send null for no body
  if (text !== '' && text !== 'null') assertFields(toObject(text), {})
}

/**
 * Without a Content-Type, the body counts as JSON. Other encodings than UTF-8, and compressed bodies, are rejected.
 */
function mediaTypeOf(request: Request, ndjson: boolean): BodyText['mediaType'] {
  const encoding = request.headers.get('content-encoding')
  if (encoding !== null && encoding.toLowerCase() !== 'identity') {
    throw unsupported('content-encoding', 'compressed bodies are not supported')
  }
  const contentType = request.headers.get('content-type') ?? 'application/json'
  const type = contentType.split(';', 1)[0]!.trim().toLowerCase()
  if (!/^utf-?8$/i.test(charsetOf(contentType) ?? 'utf-8')) {
    throw unsupported('content-type', 'the charset must be utf-8')
  }
  if (type === 'application/json' || (ndjson && type === 'application/x-ndjson')) return type
  const taken = ndjson ? 'application/json or application/x-ndjson' : 'application/json'
  throw unsupported('content-type', `the Content-Type must be ${taken}`)
}

/** It is the app's fault, so the status lets a provider send its webhook again. */
function assertUnread(request: Request): void {
  if (request.bodyUsed)
    throw new MillraceError(
      'INVALID_SETTING',
      "a middleware has read this request's body, but Millrace needs its exact bytes: mount Millrace before it, or let it read request.clone()",
    )
}

function unsupported(field: string, problem: string): MillraceError {
  return new MillraceError('UNSUPPORTED_MEDIA_TYPE', problem, { details: { field } })
}

/** How much of a rejected body is still read. */
const discardBytes = 4 * 1024 * 1024

/**
 * Reads the rest of a rejected body, up to a limit. If the connection ends with the response, a client that is still
 * sending would otherwise get a reset instead.
 */
async function discard(reader: ReadableStreamDefaultReader<Uint8Array>): Promise<void> {
  try {
    for (let size = 0; size < discardBytes;) {
      const { done, value } = await reader.read()
      if (done) return
      size += value.byteLength
    }
  } catch {
    // an aborted body doesn't matter here
  }
}

/** If a body is cut short, the client is the cause, not the server. */
async function fromClient<Read>(reading: Promise<Read>): Promise<Read> {
  try {
    return await reading
  } catch (error) {
    if (isMillraceError(error)) throw error
    throw incomplete(error)
  }
}

/** On Node, even asking for the body throws once the client has left in the middle of it. */
export function bodyOf(request: Request): Request['body'] {
  try {
    return request.body
  } catch (error) {
    throw incomplete(error)
  }
}

function incomplete(cause: unknown): MillraceError {
  return new MillraceError('BAD_REQUEST', 'the body is incomplete', { details: { field: 'body' }, cause })
}
