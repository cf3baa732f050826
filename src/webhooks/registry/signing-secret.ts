import type { WebhookInput } from '../../api/webhook.ts'
import {
  badSecret,
  generateSecret,
  parseSigningSecret,
  publicKeyOf,
  type SignatureVersion,
} from '../signing/secrets.ts'
import { createSigner } from '../signing/sign.ts'

/** The secret of a new webhook. */
export interface SigningSecret {
  version: SignatureVersion
  secret: string
  /** For v1a and v2a: the key that receivers verify with. */
  publicKey: string | null
}

/**
 * Returns the given secret after checking that it can sign, or a new one.
 *
 * @throws INVALID_INPUT (field `secret`)
 */
export async function signingSecret(
  input: Pick<WebhookInput, 'signature' | 'secret'>,
): Promise<SigningSecret> {
  const { signature = null, secret = null } = input
  if (secret === null) {
    const version = signature ?? 'v1'
    return { version, ...(await generateSecret(version)) }
  }
  const { version } = parseSigningSecret(secret)
  if (signature !== null && (signature === 'v1') !== (version === 'v1'))
    throw badSecret(`is for ${version}, but signature says ${signature}`)
  await createSigner([secret])
  return { version: signature ?? version, secret, publicKey: await publicKeyOf(secret) }
}
