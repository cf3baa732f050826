import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { ofParseWebhook, ofAnswerChallenge, ofVerifyWebhook } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import { parseData } from '../../base/json/parse-data.ts'
import { decodeBase64 } from './base64.ts'
import { challengeAnswer } from './challenge.ts'
import { badSecret, parseVerifyingSecret, type VerifyingKey } from './secrets.ts'
import { assertEndpointId, endpointDigest, isMessageId, signedBytes } from './signed-content.ts'
import { readHeader, type HeadersLike } from './webhook-headers.ts'

/** Why a webhook was rejected: `details.reason` of WEBHOOK_INVALID. */
export type WebhookRefusal =
  | 'missing_header'
  | 'bad_id'
  | 'bad_timestamp'
  | 'too_old'
  | 'too_new'
  | 'too_many_signatures'
  | 'no_match'

/** A received webhook, and how to verify it. */
export interface VerifyWebhookInput {
  /** The signing secret `whsec_…` (v1), or the public key `whpk_…` (v1a and v2a). Either this or `secrets` is required. */
  secret?: string | undefined
  /** Several secrets, for a rotation. One of them has to match. */
  secrets?: readonly string[]
  /**
   * For v2a: the id that the sender gave you with the public key; Millrace uses the webhook's id. Never take it from the
   * request. With it, v1a signatures don't count, because they may be for another endpoint.
   */
  endpointId?: string | undefined
  /** The request's headers: a `Headers` object, or a plain object with names in upper or lower case. */
  headers: HeadersLike
  /** The raw body, as bytes or text. Don't parse and serialize it first. */
  body: string | Uint8Array
  /** How much the timestamp may differ from `now`, in both directions. Default: 300. */
  toleranceSeconds?: number
  /** The time to compare the timestamp with. Default: the current time. */
  now?: Date
}

/** A webhook whose signature and age are valid. */
export interface VerifiedWebhook {
  /** The same on every attempt. Save it to drop duplicates. */
  id: string
  /** When this attempt was signed. */
  timestamp: Date
}

const defaultToleranceSeconds = 300

/**
 * A rotation needs two signatures, and Millrace never sends more than 8. Each one costs time to check, so this
 * limits how many a sender can use.
 */
const maxSignatures = 16

/**
 * Verifies the signature and age of a received webhook, and returns `{ id, timestamp }`. The `id` is the same on every
 * attempt, so save it to drop duplicates. The headers can begin with `webhook-` or `svix-`.
 *
 * It checks v1, v1a and v2a of Standard Webhooks in constant time, and ignores signatures of unknown versions.
 *
 * @example
 * const message = await verifyWebhook({
 *   secret: process.env.WEBHOOK_SECRET,
 *   headers: request.headers,
 *   body: await request.text(),
 * })
 * @throws WEBHOOK_INVALID with a `details.reason` if the signature is wrong or too old; INVALID_INPUT if the call
 *   itself is wrong
 */
export async function verifyWebhook(input: VerifyWebhookInput): Promise<VerifiedWebhook> {
  assertArguments(ofVerifyWebhook, [input])
  const keys = parseSecrets(input)
  assertBody(input.body)
  assertHeaders(input.headers)
  return verifyWithKeys(await importVerifyingKeys(keys), input)
}

/** Like {@link verifyWebhook}, with keys that were imported before. */
export async function verifyWithKeys(
  keys: ImportedKey[],
  input: Omit<VerifyWebhookInput, 'secret' | 'secrets'>,
): Promise<VerifiedWebhook> {
  const { headers, endpointId } = input
  const isSvix = !readHeader(headers, 'webhook-signature') && Boolean(readHeader(headers, 'svix-signature'))
  const prefix = isSvix ? 'svix' : 'webhook'
  const id = need(headers, `${prefix}-id`)
  const timestamp = need(headers, `${prefix}-timestamp`)
  const signatures = need(headers, `${prefix}-signature`).split(' ').filter(Boolean)
  if (!isMessageId(id)) throw refuse('bad_id', `${prefix}-id is not a message id`)
  const seconds = freshSeconds(`${prefix}-timestamp`, timestamp, input)
  if (signatures.length > maxSignatures) {
    throw refuse('too_many_signatures', `${prefix}-signature contains more than ${maxSignatures} signatures`)
  }
  const content = signedBytes(`${id}.${timestamp}.`, input.body)
  if (await anyMatches(keys, signatures, content, endpointId))
    return { id, timestamp: new Date(seconds * 1000) }
  const lacksId = endpointId === undefined && signatures.every((one) => one.startsWith('v2a,'))
  throw lacksId ? refuse('no_match', 'v2a signatures can only be verified with endpointId') : noMatch()
}

/**
 * Returns the `Response` to a `webhook-challenge`, with which a sender checks an endpoint, or null for any other
 * request. Call it before you verify, because a challenge isn't an event. It uses the first of `secrets`, so put the
 * newest one first.
 *
 * @example
 * const response = await answerChallenge({ secret, headers })
 * @throws INVALID_INPUT (fields `secret`, `secrets`, `endpointId`, `headers`)
 */
export async function answerChallenge(
  input: Pick<VerifyWebhookInput, 'secret' | 'secrets' | 'endpointId' | 'headers'>,
): Promise<Response | null> {
  assertArguments(ofAnswerChallenge, [input])
  const [newest] = parseSecrets(input)
  assertHeaders(input.headers)
  return challengeAnswer(newest!, input.endpointId, input.headers)
}

/**
 * Verifies a received webhook, then parses its body as JSON. Returns `{ id, timestamp, payload }`.
 *
 * @example
 * const { payload } = await parseWebhook({ secret, headers, body })
 * @throws INVALID_JSON if the signature is valid, but the body isn't JSON; otherwise like {@link verifyWebhook}
 */
export async function parseWebhook<Payload = unknown>(
  input: VerifyWebhookInput,
): Promise<VerifiedWebhook & { payload: Payload }> {
  assertArguments(ofParseWebhook, [input])
  const verified = await verifyWebhook(input)
  return { ...verified, payload: parseBody(input.body) as Payload }
}

function parseSecrets({ secret, secrets = [], endpointId }: Partial<VerifyWebhookInput>): VerifyingKey[] {
  assertEndpointId(endpointId)
  // despite the types, this is often an environment variable that isn't set
  if (!Array.isArray(secrets)) throw invalidInput('secrets', 'must be a list of strings')
  const all: unknown[] = [...(secret === undefined ? [] : [secret]), ...(secrets as unknown[])]
  if (all.length === 0) throw badSecret('is missing: is its environment variable set?')
  if (!all.every((one) => typeof one === 'string')) throw badSecret('must be a string')
  return all.map(parseVerifyingSecret)
}

function assertBody(body: unknown): void {
  if (typeof body === 'string' || body instanceof Uint8Array) return
  throw invalidInput('body', 'must be the text or bytes as received, not a parsed value')
}

function assertHeaders(headers: unknown): void {
  if (typeof headers === 'object' && headers !== null && !Array.isArray(headers)) return
  throw invalidInput('headers', 'must be a Headers, or an object of names and values')
}

type Freshness = Pick<VerifyWebhookInput, 'now' | 'toleranceSeconds'>

/** The earliest and latest valid timestamp, in seconds. */
function clockOf({ now = new Date(), toleranceSeconds = defaultToleranceSeconds }: Freshness): {
  nowSeconds: number
  tolerance: number
} {
  const nowMs = typeof now?.getTime === 'function' ? now.getTime() : Number.NaN
  if (Number.isNaN(nowMs)) throw invalidInput('now', 'must be a valid Date')
  if (typeof toleranceSeconds !== 'number' || !(toleranceSeconds >= 0)) {
    throw invalidInput('toleranceSeconds', 'must be a number of seconds, 0 or more')
  }
  return { nowSeconds: nowMs / 1000, tolerance: toleranceSeconds }
}

/** The value of a header. @throws WEBHOOK_INVALID if it is missing */
export function need(headers: HeadersLike, name: string): string {
  const value = readHeader(headers, name)
  if (value === null || value === '') throw refuse('missing_header', `${name} is missing`)
  return value
}

/** The timestamp in seconds, if it is within the tolerance. */
export function freshSeconds(name: string, timestamp: string, input: Freshness): number {
  // digits only, because parseInt would accept "123xyz"
  if (!/^\d+$/.test(timestamp)) throw refuse('bad_timestamp', `${name} is not a number of seconds`)
  const seconds = Number(timestamp)
  const { nowSeconds, tolerance } = clockOf(input)
  if (!(nowSeconds - seconds <= tolerance)) throw refuse('too_old', `${name} is too far in the past`)
  if (!(seconds - nowSeconds <= tolerance)) {
    throw refuse('too_new', `${name} is too far in the future`)
  }
  return seconds
}

/** Checks every pair of signature and secret, and doesn't stop at the first match. */
async function anyMatches(
  keys: ImportedKey[],
  signatures: string[],
  content: Uint8Array<ArrayBuffer>,
  endpointId: string | undefined,
): Promise<boolean> {
  const digest = endpointId === undefined ? null : await endpointDigest(endpointId, content)
  const candidates = keys.map((key) =>
    key.version === 'v1a' && digest !== null
      ? { ...key, version: 'v2a', signed: digest }
      : { ...key, signed: content },
  )
  const checks = signatures.flatMap((entry) => {
    const comma = entry.indexOf(',')
    const version = entry.slice(0, Math.max(comma, 0))
    const signature = decodeBase64(entry.slice(comma + 1))
    if (signature === null) return []
    return candidates
      .filter((candidate) => candidate.version === version)
      .map(({ algorithm, key, signed }) => crypto.subtle.verify(algorithm, key, signature, signed))
  })
  return (await Promise.all(checks)).includes(true)
}

interface ImportedKey {
  version: 'v1' | 'v1a'
  algorithm: string
  key: CryptoKey
}

/** Prepares keys for {@link verifyWithKeys}. */
export function importVerifyingKeys(keys: readonly VerifyingKey[]): Promise<ImportedKey[]> {
  return Promise.all(keys.map(importKey))
}

async function importKey(parsed: VerifyingKey): Promise<ImportedKey> {
  if (parsed.version === 'v1') {
    const algorithm = { name: 'HMAC', hash: 'SHA-256' }
    const key = await crypto.subtle.importKey('raw', parsed.key, algorithm, false, ['verify'])
    return { version: 'v1', algorithm: 'HMAC', key }
  }
  const key = await crypto.subtle.importKey('raw', parsed.publicKey, 'Ed25519', false, ['verify'])
  return { version: 'v1a', algorithm: 'Ed25519', key }
}

function parseBody(body: string | Uint8Array): unknown {
  try {
    return parseData(typeof body === 'string' ? body : new TextDecoder('utf-8', { fatal: true }).decode(body))
  } catch (cause) {
    throw new MillraceError('INVALID_JSON', 'the body of the webhook is not valid JSON', { cause })
  }
}

/** The error for a wrong signature. */
export function noMatch(): MillraceError {
  return refuse('no_match', 'no signature matches the secret and the body')
}

/** The error for a request that isn't authentic. */
export function refuse(reason: WebhookRefusal, message: string): MillraceError {
  return new MillraceError('WEBHOOK_INVALID', message, { details: { reason } })
}
