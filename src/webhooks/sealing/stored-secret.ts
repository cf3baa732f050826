import { MillraceError } from '../../base/errors/millrace-error.ts'
import { isSealed, type Sealer } from './seal.ts'

/**
 * Encrypts a secret for its owner.
 *
 * @param stored what the owner has now. Without a key, an unencrypted secret can be given again, as programs do when they start.
 * @throws INVALID_SETTING without a key
 */
export async function sealSecret(
  sealer: Sealer | null,
  secret: string,
  owner: string,
  stored?: string | null,
): Promise<string> {
  if (sealer !== null) return sealer.seal(secret, owner)
  if (secret === stored) return stored
  throw noEncryptionKey()
}

/** The error for a secret that would have to be stored unencrypted. */
export function noEncryptionKey(): MillraceError {
  return new MillraceError(
    'INVALID_SETTING',
    'MILLRACE_ENCRYPTION_KEY is not set, and Millrace only stores secrets encrypted. Make a key with `openssl rand -hex 24`, and set it in every process, first in those that deliver. With `millrace dev`, use the key in .millrace/encryption-key',
    { details: { setting: 'MILLRACE_ENCRYPTION_KEY', reason: 'no-key' } },
  )
}

/**
 * Decrypts a stored secret.
 *
 * @throws INVALID_SETTING if it was encrypted with a master key that isn't known here
 */
export function openSecret(
  sealer: Sealer | null,
  stored: string,
  webhookId: string,
): string | Promise<string> {
  if (!isSealed(stored)) return stored
  if (sealer !== null) return sealer.open(stored, webhookId)
  throw new MillraceError(
    'INVALID_SETTING',
    'webhook secrets are encrypted, but MILLRACE_ENCRYPTION_KEY is not set',
  )
}

/** Decrypts the secrets of a webhook, without a promise if it can. @throws like {@link openSecret} */
export function openSecrets(
  sealer: Sealer | null,
  { id, secrets }: { id: string; secrets: readonly { sealed: string }[] },
): string[] | Promise<string[]> {
  const opened = secrets.map(({ sealed }) => openSecret(sealer, sealed, id))
  return opened.every((secret) => typeof secret === 'string') ? opened : Promise.all(opened)
}
