// Source: Standard Webhooks, the extension "Webhook endpoint verification".
import { base64 } from '@scure/base'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { createHmac } from './hmac.ts'
import type { VerifyingKey } from './secrets.ts'
import { readHeader, type HeadersLike } from './webhook-headers.ts'

const encoder = new TextEncoder()

/**
 * The `webhook-challenge-response` with which an endpoint proves that it has a key. It uses a derived key, so it is never
 * the signature of a webhook, whatever the challenge is.
 *
 * @throws INVALID_INPUT (field `endpointId`) if a public key comes without it
 */
export async function challengeResponse(
  key: VerifyingKey,
  endpointId: string | undefined,
  challenge: string,
): Promise<string> {
  if (key.version !== 'v1' && endpointId === undefined)
    throw invalidInput('endpointId', 'is required to answer a challenge with a public key')
  const derive = await createHmac(
    key.version === 'v1' ? key.key : Uint8Array.of(...key.publicKey, ...encoder.encode(`.${endpointId}`)),
  )
  const prove = await createHmac(await derive(encoder.encode('wev-v1')))
  return `${key.version === 'v1' ? 'v1' : 'v2a'},${base64.encode(await prove(encoder.encode(challenge)))}`
}

/** The answer to a request with these headers; null: it is no challenge. */
export async function challengeAnswer(
  key: VerifyingKey,
  endpointId: string | undefined,
  headers: HeadersLike,
): Promise<Response | null> {
  const challenge = readHeader(headers, 'webhook-challenge')
  if (challenge === null) return null
  const response = await challengeResponse(key, endpointId, challenge)
  return new Response(null, { status: 204, headers: { 'webhook-challenge-response': response } })
}
