import { createHash, createHmac, createPrivateKey, createPublicKey, sign } from 'node:crypto'
import { pkcs8OfSeed } from './ed25519.ts'
import type { SigningKey } from './secrets.ts'
import { assertPair, parseSigningSecrets, type Signer } from './sign.ts'
import { signedBytes, signedHead } from './signed-content.ts'

type Sign = (head: string, body: string | Uint8Array) => string

/**
 * The signer for Node. Its signatures are the same as WebCrypto's. It signs in the calling thread, because using
 * the thread pool takes longer than hashing a small body.
 *
 * @throws INVALID_INPUT (field `secret`) if there is no secret, or an invalid one
 */
export function createNodeSigner(secrets: readonly string[], endpointId?: string): Signer {
  const signs = parseSigningSecrets(secrets).map((parsed) => toSign(parsed, endpointId))
  return {
    sign(id, timestampSeconds, body) {
      const head = signedHead(id, timestampSeconds)
      return signs.map((signOne) => signOne(head, body)).join(' ')
    },
  }
}

function toSign(parsed: SigningKey, endpointId: string | undefined): Sign {
  return parsed.version === 'v1' ? hmacSign(parsed.key) : ed25519Sign(parsed, endpointId)
}

function hmacSign(parsed: Uint8Array): Sign {
  // Node's pool needs no ArrayBuffer for each of ten thousand keys
  const key = Buffer.from(parsed)
  return (head, body) => `v1,${createHmac('sha256', key).update(head).update(body).digest('base64')}`
}

function ed25519Sign(parsed: SigningKey & { version: 'v1a' }, endpointId: string | undefined): Sign {
  const der = Buffer.from(pkcs8OfSeed(parsed.seed))
  const key = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
  const { x } = createPublicKey(key).export({ format: 'jwk' })
  assertPair(Buffer.from(String(x), 'base64url'), parsed.publicKey)
  if (endpointId === undefined)
    return (head, body) => `v1a,${sign(null, signedBytes(head, body), key).toString('base64')}`
  return (head, body) => {
    const digest = createHash('sha256').update(`${endpointId}.${head}`).update(body).digest()
    return `v2a,${sign(null, digest, key).toString('base64')}`
  }
}
