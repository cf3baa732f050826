import { answerFields } from '../../../webhooks/sending/answer-text.ts'
import { lru } from 'tiny-lru'
import type { JsonSafe } from '../../../base/errors/millrace-error.ts'
import { sameText } from '../../../webhooks/signing/same-text.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import type { Addressee, Delivery } from '../../../webhooks/engine/attempt/attempt.ts'
import { cancelOn } from '../../../webhooks/sending/cancel.ts'
import { failedLocally } from '../../../webhooks/sending/local-failure.ts'
import type { SendResult } from '../../../webhooks/sending/sender.ts'
import { RpcError } from '../rpc-error.ts'

/** Why an endpoint can't get events, as a code of the protocol, which reveals nothing about its response. */
type Reason = 'challenge_failed' | 'timeout' | 'connection_refused' | 'tls_error' | 'http_4xx' | 'http_5xx'

/**
 * How many challenges an owner may have open at one host, or have failed there in the last minute. So nobody can
 * flood a host by naming it as an endpoint, or block it for other owners.
 */
const maxChallenges = 50
const windowMs = 60_000
/** How many pairs of owner and host are remembered. */
const maxCounts = 1000

/** Asks endpoints whether they accept events. */
export interface Verifier {
  /**
   * @throws RpcError if the endpoint doesn't return the challenge, or its host has failed too often for the owner
   */
  verify(
    delivery: Delivery,
    endpoint: Addressee,
    by: { owner: string; signal: AbortSignal; at: Date },
  ): Promise<void>
}

export function createVerifier(clock: Clock): Verifier {
  const counts = lru<{ challenges: number; until: number }>(maxCounts)

  function countOf(key: string): { challenges: number } {
    const now = clock.now()
    const known = counts.get(key)
    if (known !== undefined && known.until > now) return known
    const count = { challenges: 0, until: now + windowMs }
    counts.set(key, count)
    return count
  }

  return {
    async verify(delivery, endpoint, { owner, signal, at }) {
      const count = countOf(`${owner} ${new URL(endpoint.url).host}`)
      if (count.challenges >= maxChallenges)
        throw new RpcError('ResourceExhausted', {
          limit: 'failed verifications of a host',
          max: maxChallenges,
        })
      count.challenges++
      const challenge = crypto.randomUUID()
      const result = await delivery.tell(endpoint, { type: 'verification', challenge }, cancelOn(signal), at)
      const reason = problemOf(result, challenge)
      // it says nothing about the host (W8)
      if (failedLocally(result)) count.challenges--
      if (reason !== null)
        throw new RpcError('CallbackEndpointError', { reason } satisfies { [key: string]: JsonSafe })
      count.challenges--
    },
  }
}

function problemOf(result: SendResult, challenge: string): Reason | null {
  if (result.kind === 'error') return reasonOf(null, result.reason)
  if (result.status >= 400) return reasonOf(result.status, null)
  return result.status < 300 && echoes(result.body, challenge) ? null : 'challenge_failed'
}

function echoes(body: string, challenge: string): boolean {
  const given = answerFields(body).challenge
  return typeof given === 'string' && sameText(given, challenge)
}

/**
 * Translates the failure of a request to a code of the protocol.
 *
 * @param error begins with the reason of a {@link SendResult}
 */
export function reasonOf(status: number | null, error: string | null): Reason {
  if (status !== null) return status >= 500 ? 'http_5xx' : 'http_4xx'
  if (error?.startsWith('timeout') === true) return 'timeout'
  return /^(?:tls|alpn)/.test(error ?? '') ? 'tls_error' : 'connection_refused'
}
