import { base64 } from '@scure/base'
import { importSeed, publicKeyOfSeed, sameBytes } from './ed25519.ts'
import { createHmac } from './hmac.ts'
import { badSecret, parseStoredSecret, type SigningKey } from './secrets.ts'
import { endpointDigest, signedBytes, signedHead } from './signed-content.ts'

/** Signs messages. Keys are imported only once. */
export interface Signer {
  /**
   * Returns the value of the `webhook-signature` header: one signature per secret, separated by spaces, in the
   * order of the secrets. Signs the exact bytes of the body (a string as UTF-8).
   *
   * @throws INVALID_INPUT (fields `id`, `timestamp`)
   */
  sign(id: string, timestampSeconds: number, body: string | Uint8Array): string | Promise<string>
}

/** Creates a signer: {@link createSigner} here, or `createNodeSigner` in node-sign.ts. */
export type CreateSigner = (secrets: readonly string[], endpointId?: string) => Signer | Promise<Signer>

/**
 * A Standard Webhooks signer with WebCrypto, for every runtime. All secrets sign: during a rotation, pass the
 * current one first, then the expiring one. Source: Standard Webhooks 1.0.0, "Signature scheme".
 *
 * @param endpointId with it, ed25519 keys sign with v2a instead of v1a
 * @throws INVALID_INPUT (field `secret`) if there is no secret, or an invalid one
 */
export async function createSigner(secrets: readonly string[], endpointId?: string): Promise<Signer> {
  const signs = await Promise.all(parseSigningSecrets(secrets).map((parsed) => toSign(parsed, endpointId)))
  return {
    async sign(id, timestampSeconds, body) {
      const content = signedBytes(signedHead(id, timestampSeconds), body)
      const signatures = await Promise.all(signs.map((signOne) => signOne(content)))
      return signatures.join(' ')
    },
  }
}

/** Parses the secrets of a signer, which needs at least one. */
export function parseSigningSecrets(secrets: readonly string[]): SigningKey[] {
  if (secrets.length === 0) throw badSecret('is missing')
  return secrets.map(parseStoredSecret)
}

/** Rejects a `whsk_` key whose second half isn't the public key of the first. */
export function assertPair(expected: Uint8Array, given: Uint8Array | null): void {
  if (given !== null && !sameBytes(expected, given)) {
    throw badSecret('holds a public key that does not belong to its private key')
  }
}

type Sign = (content: Uint8Array<ArrayBuffer>) => Promise<string>

async function toSign(parsed: SigningKey, endpointId: string | undefined): Promise<Sign> {
  if (parsed.version === 'v1') {
    const hmac = await createHmac(parsed.key)
    return async (content) => `v1,${base64.encode(await hmac(content))}`
  }
  assertPair(await publicKeyOfSeed(parsed.seed), parsed.publicKey)
  const key = await importSeed(parsed.seed)
  return async (content) => {
    const signed = endpointId === undefined ? content : await endpointDigest(endpointId, content)
    const signature = new Uint8Array(await crypto.subtle.sign('Ed25519', key, signed))
    return `${endpointId === undefined ? 'v1a' : 'v2a'},${base64.encode(signature)}`
  }
}
