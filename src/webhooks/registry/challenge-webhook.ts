import { base64 } from '@scure/base'
import type { ChallengeOutcome } from '../../base/api/delivery.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { ClaimedWebhook } from '../engine/claim/claim.ts'
import { notPrepared } from '../engine/attempt/format-failure.ts'
import type { Sealer } from '../sealing/seal.ts'
import { openSecret } from '../sealing/stored-secret.ts'
import { describeAnswer, describeError } from '../sending/failure-text.ts'
import { challengeResponse } from '../signing/challenge.ts'
import { sameText } from '../signing/same-text.ts'
import { parseVerifyingSecret, publicKeyOf } from '../signing/secrets.ts'
import type { AttemptResult } from './attempt-now.ts'
import { sendProbe, type ProbeParts } from './test-webhook.ts'

/**
 * Asks a webhook's endpoint to prove that it has one of the current secrets. Nothing is stored. One statement.
 *
 * @throws like `testWebhook`
 */
export async function challengeWebhook(
  db: Db,
  id: string,
  parts: ProbeParts & { sealer: Sealer | null },
): Promise<ChallengeOutcome> {
  const challenge = base64.encode(crypto.getRandomValues(new Uint8Array(32)))
  const probe = { type: 'millrace.challenge', dataText: '{}', headers: { 'webhook-challenge': challenge } }
  const { webhook, result } = await sendProbe(db, id, parts, probe)
  const error = await problemOf(result, webhook, parts.sealer, challenge)
  return { verified: error === null, error }
}

async function problemOf(
  result: AttemptResult,
  { id, secrets }: ClaimedWebhook,
  sealer: Sealer | null,
  challenge: string,
): Promise<string | null> {
  if (result.kind === 'failed' || result.kind === 'skipped') return notPrepared
  if (result.kind === 'error') return describeError(result)
  if (result.status < 200 || result.status >= 300) return describeAnswer(result)
  if (result.challengeResponse === undefined) return 'the answer has no webhook-challenge-response header'
  for (const { sealed } of secrets) {
    const secret = await openSecret(sealer, sealed, id)
    const key = parseVerifyingSecret((await publicKeyOf(secret)) ?? secret)
    if (sameText(await challengeResponse(key, id, challenge), result.challengeResponse)) return null
  }
  return 'webhook-challenge-response does not match: the endpoint has another secret'
}
