import type { UserOption } from '../base/api/history.ts'
import { isDots } from '../base/errors/text.ts'
import { invalidInput, isMillraceError, MillraceError } from '../base/errors/millrace-error.ts'
import { rethrowNextSignal } from '../base/errors/next-signal.ts'
import { uncached, uniqueAccept } from '../base/ports/uncached.ts'
import { errorOfAnswer, type Answer } from './answer-error.ts'
import { ownProblem } from './own-problem.ts'
import type { ClientOptions } from './types.ts'
import { parseUrl, pastedUrl } from '../base/errors/parse-url.ts'
import { parseData } from '../base/json/parse-data.ts'

/** A request to the server. */
export interface ApiRequest extends UserOption {
  method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** Begins with `/`. Its parts are already encoded, see {@link segment}. */
  path: string
  query?: Record<string, string | number | boolean | undefined>
  body?: string
  /** Default `application/json`. */
  contentType?: string | undefined
  idempotencyKey?: string | undefined
  signal?: AbortSignal | undefined
  /** How long the server was asked to wait. This is added to the timeout. */
  waitMs?: number
  /** An additional status that counts as success. */
  alsoOk?: number
}

/** Sends the requests of one client. */
export type Send = (request: ApiRequest) => Promise<Answer>

const defaultTimeoutMs = 30_000

/** The query of a DELETE without an id. If a framework redirects to the address with a slash at the end, the server asks for it. */
export const meantForAll = { all: 'true' }

/**
 * Checks the options of a client, and returns the function that sends its requests.
 *
 * @throws INVALID_INPUT (fields `url`, `key`)
 */
export function createSend(options: ClientOptions): Send {
  const base = baseUrl(options.url)
  const authorization = bearer(options.key ?? null)
  // called directly, the global fetch would lose its `this` on workerd ("Illegal invocation")
  const fetch = options.fetch ?? ((input, init) => globalThis.fetch(input, init))
  return async (request) => {
    const { method = 'GET', body, idempotencyKey, user } = request
    const timeoutMs = (options.timeoutMs ?? defaultTimeoutMs) + (request.waitMs ?? 0)
    const timeout = AbortSignal.timeout(timeoutMs)
    const init: RequestInit = {
      method,
      headers: {
        ...authorization,
        accept: uniqueAccept('*/*'),
        // also without a body, because SvelteKit takes a write without a type for a form of another site
        ...(method === 'GET' ? {} : { 'content-type': request.contentType ?? 'application/json' }),
        ...(idempotencyKey === undefined ? {} : { 'idempotency-key': headerSafe(idempotencyKey) }),
      },
      signal: request.signal === undefined ? timeout : AbortSignal.any([request.signal, timeout]),
      ...(body === undefined ? {} : { body }),
    }
    const query = queryText({ ...request.query, ...(user != null && { user: userText(user) }) })
    const answer = await exchange(fetch, `${base}${request.path}${query}`, init).catch((error: unknown) => {
      rethrowNextSignal(error)
      throw unanswered(error, { base, signal: request.signal, late: timeout.aborted ? timeoutMs : null })
    })
    if ((answer.status >= 200 && answer.status < 300) || answer.status === request.alsoOk) return answer
    throw errorOfAnswer(answer)
  }
}

/**
 * Encodes a name as one segment of a path.
 *
 * @throws INVALID_NAME for names that can't be part of a URL
 */
export function segment(kind: string, name: string): string {
  if (typeof name !== 'string' || name === '' || isDots(name) || !name.isWellFormed()) {
    throw new MillraceError(
      'INVALID_NAME',
      `the ${kind} name ${JSON.stringify(name)} cannot be part of a URL`,
      {
        details: { field: kind },
      },
    )
  }
  return encodeURIComponent(name)
}

/**
 * The JSON of a response.
 *
 * @throws INTERNAL if it isn't JSON, because another program is running at this address
 */
export function jsonOf<T>(answer: Answer): T {
  try {
    return parseData(answer.text) as T
  } catch {
    throw errorOfAnswer(answer)
  }
}

/** One member of a response's JSON. */
export function memberOf<Value>(answer: Answer, name: string): Value {
  return jsonOf<Record<string, Value>>(answer)[name]!
}

async function exchange(fetch: typeof globalThis.fetch, url: string, init: RequestInit): Promise<Answer> {
  const response = await uncached(() => fetch(url, init))
  const { status, headers } = response
  const text = await response.text()
  const origin =
    status === 401 && response.redirected && ownProblem(text) ? parseUrl(response.url)?.origin : undefined
  // fetch doesn't take the key to another origin
  if (origin !== undefined && origin !== new URL(url).origin)
    throw new MillraceError('UNAUTHORIZED', `${new URL(url).origin} redirects to ${origin}: use that address`)
  return { status, headers, text }
}

function unanswered(
  error: unknown,
  { base, signal, late }: { base: string; signal: AbortSignal | undefined; late: number | null },
): MillraceError {
  if (isMillraceError(error)) return error
  if (signal?.aborted) return new MillraceError('ABORTED', 'the call was aborted', { cause: signal.reason })
  const problem =
    late === null ? `can't reach Millrace at ${base}` : `no answer from ${base} within ${late} ms`
  return new MillraceError('SERVER_UNREACHABLE', problem, { details: { url: base }, cause: error })
}

function baseUrl(text: string): string {
  // for example an environment variable that is not set
  if (!text) throw invalidInput('url', 'is missing: pass the address of your Millrace server')
  const url = parseUrl(pastedUrl(text)) ?? null
  if (url === null || !['http:', 'https:'].includes(url.protocol)) {
    throw invalidInput('url', 'must begin with http:// or https://')
  }
  // fetch rejects them, and every error message would contain them
  if (url.username !== '' || url.password !== '')
    throw invalidInput('url', 'must not contain a user or password')
  if (url.search !== '' || url.hash !== '')
    throw invalidInput('url', 'must not contain a query or a fragment')
  let end = url.href.length
  while (url.href[end - 1] === '/') end -= 1
  return url.href.slice(0, end)
}

function bearer(key: string | null): Record<string, string> {
  if (key === null) return {}
  if (!/^[\x21-\x7e]+$/.test(key)) throw invalidInput('key', 'must be printable ASCII without spaces')
  return { authorization: `Bearer ${key}` }
}

function headerSafe(key: string): string {
  if (/^[\x20-\x7e]{1,256}$/.test(key)) return key
  throw invalidInput('idempotencyKey', 'must be 1 to 256 printable ASCII characters')
}

/** In a URL, anything else would become some other text, which the server would accept. */
function userText(user: string): string {
  if (typeof user === 'string' && user.isWellFormed()) return user
  throw invalidInput('user', 'must be a well-formed string')
}

function queryText(query: NonNullable<ApiRequest['query']>): string {
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, String(value)]],
  )
  return given.length === 0 ? '' : `?${new URLSearchParams(given).toString()}`
}
