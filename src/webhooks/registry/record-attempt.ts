import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { StoredEvent } from '../../events/streams/event.ts'
import { createDelivery, type DeliveryOptions } from '../engine/attempt/attempt.ts'
import type { FormatCall } from '../engine/attempt/run-format.ts'
import type { ClaimedWebhook } from '../engine/claim/claim.ts'
import type { SendAnswer, Sender, SendRequest } from '../sending/sender.ts'
import { createSigner } from '../signing/sign.ts'
import { attemptNow } from './attempt-now.ts'

/** Accepts an event, and also grants a request for a token. */
const accepted: SendAnswer = {
  kind: 'answer',
  status: 200,
  retryAfter: null,
  body: '{"access_token":"preview"}',
  durationMs: 0,
}

/**
 * Makes a real attempt with a sender that only records. Returns its request, or null if the format skips the event.
 *
 * @throws CONFLICT if the format fails or is missing, or if a secret can't be decrypted
 */
export async function recordAttempt(
  parts: Pick<DeliveryOptions, 'sealer' | 'formats' | 'ports'>,
  { webhook, installationId }: { webhook: ClaimedWebhook; installationId: string },
  event: StoredEvent,
  call: FormatCall,
): Promise<SendRequest | null> {
  const sent: SendRequest[] = []
  const sender: Sender = { send: async (request) => (sent.push(request), accepted), async close() {} }
  const delivery = createDelivery({ ...parts, sender, createSigner })(installationId)
  const result = await attemptNow(delivery, webhook, event, { ...call, clock: parts.ports.clock, log: null })
  if (result.kind === 'skipped') return null
  if (result.kind !== 'answer') throw noRequest(result.kind === 'failed' ? result.error : result.message)
  // a request for a token comes first
  return sent.at(-1)!
}

export function noRequest(reason: string): MillraceError {
  return new MillraceError('CONFLICT', `the request cannot be made: ${reason}`)
}
