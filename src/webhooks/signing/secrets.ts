import { base64 } from '@scure/base'
import { invalidInput, type MillraceError } from '../../base/errors/millrace-error.ts'
import { decodeBase64 } from './base64.ts'
import { publicKeyOfSeed } from './ed25519.ts'

/** The signature schemes of Standard Webhooks: HMAC-SHA256, and two with ed25519, which use the same keys. */
export type SignatureVersion = 'v1' | 'v1a' | 'v2a'

type Bytes = Uint8Array<ArrayBuffer>

/** A key for signing: a shared key, or the private half of an ed25519 pair. */
export type SigningKey =
  | { version: 'v1'; key: Bytes }
  /** `publicKey` is null if only the 32-byte seed was given. */
  | { version: 'v1a'; seed: Bytes; publicKey: Bytes | null }

/** A key for verifying: the same shared key, or the public half of the pair. */
export type VerifyingKey = { version: 'v1'; key: Bytes } | { version: 'v1a'; publicKey: Bytes }

/** A new secret, as its owner gets it. */
export interface GeneratedSecret {
  /** `whsec_…` for v1, otherwise `whsk_…`. Millrace stores it encrypted. */
  secret: string
  /** The `whpk_…` key that receivers verify with; null for v1, which uses the secret itself. */
  publicKey: string | null
}

const prefixes = { shared: 'whsec_', signing: 'whsk_', verifying: 'whpk_', text: 'whtxt_' } as const

// Standard Webhooks 1.0.0, "Signature scheme": between 24 bytes (192 bits) and 64 bytes (512 bits)
const sharedBytes = { min: 24, max: 64 }
/**
 * As long as the output of SHA-256. A longer secret isn't safer, and a shorter one would be the weakest part.
 */
const generatedBytes = 32
const ed25519Bytes = 32

/**
 * Parses a secret for signing: `whsec_` and 24 to 64 bytes, or `whsk_` and a 32-byte seed, alone or followed by its
 * 32-byte public key, all in canonical base64.
 *
 * @throws INVALID_INPUT (field `secret`); the message never contains the secret
 */
export function parseSigningSecret(secret: string): SigningKey {
  if (secret.startsWith(prefixes.signing)) {
    const bytes = decodeAfter(prefixes.signing, secret)
    if (bytes.length !== ed25519Bytes && bytes.length !== 2 * ed25519Bytes) {
      throw badSecret('must carry 32 or 64 bytes after whsk_')
    }
    const publicKey = bytes.length === ed25519Bytes ? null : bytes.slice(ed25519Bytes)
    return { version: 'v1a', seed: bytes.slice(0, ed25519Bytes), publicKey }
  }
  if (secret.startsWith(prefixes.verifying)) {
    throw badSecret('is a public key (whpk_): only the whsk_ key can sign')
  }
  return parseShared(secret, 'whsec_ or whsk_')
}

/**
 * Parses a secret for verifying: `whsec_` and 24 to 64 bytes, `whpk_` and 32, or what {@link textSecret} returns.
 *
 * @throws INVALID_INPUT (field `secret`); the message never contains the secret
 */
export function parseVerifyingSecret(secret: string): VerifyingKey {
  if (secret.startsWith(prefixes.text)) return parseText(secret)
  if (secret.startsWith(prefixes.verifying)) {
    const publicKey = decodeAfter(prefixes.verifying, secret)
    if (publicKey.length !== ed25519Bytes) throw badSecret('must carry 32 bytes after whpk_')
    return { version: 'v1a', publicKey }
  }
  if (secret.startsWith(prefixes.signing)) {
    throw badSecret('is a private key (whsk_): verify with its whpk_ key')
  }
  return parseShared(secret, 'whsec_ or whpk_')
}

/** Parses a secret as it is stored: like {@link parseSigningSecret}, or from {@link textSecret}. */
export function parseStoredSecret(secret: string): SigningKey {
  return secret.startsWith(prefixes.text) ? parseText(secret) : parseSigningSecret(secret)
}

/**
 * Turns a secret that is any text into one that `verifyWebhook` accepts. The key is the text's UTF-8 bytes. A valid
 * `whsec_` secret stays as it is.
 *
 * @example
 * const converted = textSecret(process.env.WEBHOOK_SECRET)
 * await verifyWebhook({ secret: converted, headers, body })
 * @throws INVALID_INPUT (field `secret`) if it is missing or empty
 */
export function textSecret(text: string | undefined): string {
  if (typeof text !== 'string' || text === '') throw badSecret('is missing: is its environment variable set?')
  const bytes = text.startsWith(prefixes.shared) ? decodeBase64(text.slice(prefixes.shared.length)) : null
  if (bytes !== null && bytes.length >= sharedBytes.min && bytes.length <= sharedBytes.max) return text
  return prefixes.text + base64.encode(new TextEncoder().encode(text))
}

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** A stored secret as its owner knows it: the reverse of {@link textSecret}. */
export function secretText(stored: string): string {
  return stored.startsWith(prefixes.text) ? decoder.decode(parseText(stored).key) : stored
}

/** Creates a random secret: 32 bytes for v1, otherwise an ed25519 pair. */
export async function generateSecret(version: SignatureVersion): Promise<GeneratedSecret> {
  const random = crypto.getRandomValues(new Uint8Array(generatedBytes))
  if (version === 'v1') return { secret: prefixes.shared + base64.encode(random), publicKey: null }
  const publicKey = await publicKeyOfSeed(random)
  const pair = new Uint8Array(2 * ed25519Bytes)
  pair.set(random)
  pair.set(publicKey, ed25519Bytes)
  return {
    // libraries for v2a only accept the seed
    secret: prefixes.signing + base64.encode(version === 'v2a' ? random : pair),
    publicKey: prefixes.verifying + base64.encode(publicKey),
  }
}

/**
 * The key that a receiver needs in addition to the secret: the `whpk_` key for v1a, null for v1.
 *
 * @throws INVALID_INPUT (field `secret`)
 */
export async function publicKeyOf(secret: string): Promise<string | null> {
  const key = parseStoredSecret(secret)
  if (key.version === 'v1') return null
  return prefixes.verifying + base64.encode(await publicKeyOfSeed(key.seed))
}

/** The error for invalid secrets. */
export function badSecret(problem: string): MillraceError {
  return invalidInput('secret', problem)
}

function parseShared(secret: string, expected: string): { version: 'v1'; key: Bytes } {
  if (!secret.startsWith(prefixes.shared)) throw badSecret(`must start with ${expected}`)
  const key = decodeAfter(prefixes.shared, secret)
  if (key.length < sharedBytes.min || key.length > sharedBytes.max) {
    throw badSecret(`must carry ${sharedBytes.min} to ${sharedBytes.max} bytes after whsec_`)
  }
  return { version: 'v1', key }
}

function parseText(secret: string): { version: 'v1'; key: Bytes } {
  const key = decodeAfter(prefixes.text, secret)
  if (key.length === 0) throw badSecret('is empty')
  return { version: 'v1', key }
}

function decodeAfter(prefix: string, secret: string): Bytes {
  const bytes = decodeBase64(secret.slice(prefix.length))
  if (bytes === null) throw badSecret(`must be base64 with padding after ${prefix}`)
  return bytes
}
