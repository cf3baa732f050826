import { base64urlnopad } from '@scure/base'

type Bytes = Uint8Array<ArrayBuffer>

/**
 * The PKCS #8 document of an ed25519 seed consists of this fixed header and the seed. WebCrypto can't import a
 * private key alone, and Node's version needs a JWK with the public key. Source: RFC 8410, section 7.
 */
const pkcs8Head = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20]

/** The PKCS #8 (DER) form of a 32-byte seed. */
export function pkcs8OfSeed(seed: Uint8Array): Bytes {
  return Uint8Array.from([...pkcs8Head, ...seed])
}

/** Imports a seed for signing. */
export async function importSeed(seed: Bytes, extractable = false): Promise<CryptoKey> {
  return crypto.subtle.importKey('pkcs8', pkcs8OfSeed(seed), 'Ed25519', extractable, ['sign'])
}

/** The 32-byte public key for a seed. */
export async function publicKeyOfSeed(seed: Bytes): Promise<Bytes> {
  const { x } = await crypto.subtle.exportKey('jwk', await importSeed(seed, true))
  if (x === undefined) throw new Error('this runtime exports ed25519 keys without their public half')
  return base64urlnopad.decode(x) as Bytes
}

/** Whether two public keys are the same. They aren't secret, so this doesn't have to take constant time. */
export function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, index) => byte === right[index])
}
