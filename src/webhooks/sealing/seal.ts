import { base64 } from '@scure/base'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { decodeBase64 } from '../signing/base64.ts'

/** Encrypts secrets for storage. */
export interface Sealer {
  /**
   * Encrypts a text with the current key. `context`, such as the webhook's id, is part of the encryption, so the
   * result can't be used for another webhook.
   */
  seal(text: string, context: string): Promise<string>
  /**
   * Decrypts a text that was encrypted with any known key and the same context.
   *
   * @throws INVALID_SETTING if its key isn't known
   * @throws INTERNAL if it was changed, or has another context
   */
  open(sealed: string, context: string): string | Promise<string>
  /** Whether it was encrypted with a previous key, and should be encrypted again. */
  isStale(sealed: string): boolean
  /** The ids of all keys that can decrypt, as they appear in encrypted texts. */
  readonly keyIds: readonly string[]
}

/** Master keys: 32 bytes in base64, or a passphrase of at least 16 characters. */
export interface SealerKeys {
  current: string
  /** Earlier keys, for texts that were encrypted with them. Default: none. */
  previous?: readonly string[]
}

/**
 * Decrypts with one master key.
 *
 * @throws INTERNAL if the text was changed, or has another context
 */
export type Decrypt = (sealed: SealedText, context: string) => string | Promise<string>

/** Prepares a master key for decryption. */
export type CreateDecrypt = (bytes: Bytes, key: CryptoKey) => Decrypt

interface SealedText {
  iv: Bytes
  /** The ciphertext, and the tag that protects it. */
  bytes: Bytes
}

type Bytes = Uint8Array<ArrayBuffer>

const encoder = new TextEncoder()

/** AES-256. */
const keyBytes = 32
/** Shorter passphrases can be guessed, because HKDF is fast. */
const minPassphraseLength = 16
/** The size for which GCM is designed. Source: NIST SP 800-38D, section 8.2. */
const ivBytes = 12
/** Identifies a master key. 48 bits of a hash reveal nothing about the key. */
const keyIdBytes = 6

/** `v1.KEYID.IV.CIPHERTEXT`, the parts in base64. */
const sealedPattern = /^v1\.([^.]+)\.([^.]+)\.([^.]+)$/

/** Whether a stored text is encrypted. Others stay unencrypted until `millrace reseal`. */
export function isSealed(text: string): boolean {
  return sealedPattern.test(text)
}

/**
 * Creates a sealer that uses AES-256-GCM with the current master key.
 *
 * @param createDecrypt default: one for every runtime
 * @throws INVALID_SETTING with the name of the variable if a key is too short
 */
export async function createSealer(
  { current, previous = [] }: SealerKeys,
  createDecrypt: CreateDecrypt = portableDecrypt,
): Promise<Sealer> {
  const sealing = await importMasterKey(current, 'MILLRACE_ENCRYPTION_KEY', createDecrypt)
  const former = previous.map((key) =>
    importMasterKey(key, 'MILLRACE_PREVIOUS_ENCRYPTION_KEYS', createDecrypt),
  )
  const keys = [sealing, ...(await Promise.all(former))]
  return {
    seal: (text, context) => sealWith(sealing, text, context),
    open: (sealed, context) => openWith(keys, sealed, context),
    keyIds: keys.map(({ id }) => id),
    isStale: (sealed) => sealedPattern.exec(sealed)?.[1] !== sealing.id,
  }
}

interface MasterKey {
  id: string
  key: CryptoKey
  decrypt: Decrypt
}

async function importMasterKey(
  text: string,
  setting: string,
  createDecrypt: CreateDecrypt,
): Promise<MasterKey> {
  const raw = decodeBase64(text)
  const bytes = raw?.length === keyBytes ? raw : await deriveKey(text, setting)
  const label = encoder.encode('millrace key id')
  const hash = await crypto.subtle.digest('SHA-256', Uint8Array.from([...label, ...bytes]))
  const key = await crypto.subtle.importKey('raw', bytes, 'AES-GCM', false, ['encrypt', 'decrypt'])
  const id = base64.encode(new Uint8Array(hash, 0, keyIdBytes))
  return { id, key, decrypt: createDecrypt(bytes, key) }
}

async function deriveKey(passphrase: string, setting: string): Promise<Bytes> {
  if (passphrase.length < minPassphraseLength) {
    throw badKey(setting, `must be 32 bytes in base64, or at least ${minPassphraseLength} characters`)
  }
  const material = await crypto.subtle.importKey('raw', encoder.encode(passphrase), 'HKDF', false, [
    'deriveBits',
  ])
  const info = encoder.encode('millrace webhook secrets v1')
  // no salt, because the same passphrase has to give the same key in every process
  const derivation = { name: 'HKDF', hash: 'SHA-256', salt: new Uint8Array(), info }
  return new Uint8Array(await crypto.subtle.deriveBits(derivation, material, keyBytes * 8))
}

async function sealWith({ id, key }: MasterKey, text: string, context: string): Promise<string> {
  const iv = crypto.getRandomValues(new Uint8Array(ivBytes))
  const bytes = await crypto.subtle.encrypt(algorithm(iv, context), key, encoder.encode(text))
  return `v1.${id}.${base64.encode(iv)}.${base64.encode(new Uint8Array(bytes))}`
}

function openWith(keys: MasterKey[], sealed: string, context: string): string | Promise<string> {
  const [, id, ivText, cipherText] = sealedPattern.exec(sealed) ?? []
  const iv = decodeBase64(ivText ?? '')
  const bytes = decodeBase64(cipherText ?? '')
  if (id === undefined || iv?.length !== ivBytes || bytes === null) throw broken()
  const master = keys.find((candidate) => candidate.id === id)
  if (master === undefined)
    throw badKey('MILLRACE_ENCRYPTION_KEY', 'is not the key that this database was encrypted with')
  return master.decrypt({ iv, bytes }, context)
}

function portableDecrypt(_: Bytes, key: CryptoKey): Decrypt {
  // a secret may begin with a byte order mark
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return async ({ iv, bytes }, context) => {
    try {
      return decoder.decode(await crypto.subtle.decrypt(algorithm(iv, context), key, bytes))
    } catch (cause) {
      throw broken(cause)
    }
  }
}

function algorithm(iv: Bytes, context: string): AesGcmParams {
  return { name: 'AES-GCM', iv, additionalData: encoder.encode(context) }
}

function badKey(setting: string, problem: string): MillraceError {
  return new MillraceError('INVALID_SETTING', `${setting} ${problem}`, { details: { setting } })
}

/** The error for texts that can't be decrypted although the key is known. */
export function broken(cause?: unknown): MillraceError {
  return new MillraceError('INTERNAL', 'a webhook secret cannot be decrypted: it was changed or moved', {
    cause,
  })
}
