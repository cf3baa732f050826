import { hex } from '@scure/base'

/** What a ring is signed over. */
export interface SignedRing {
  /** Unique: 1 to 64 letters, digits, `-` and `_`. */
  id: string
  /** Seconds since 1970. */
  timestamp: number
  /** The body, as sent. May be empty. */
  body: string
}

/** The clock difference and transit time that are tolerated. */
export const toleranceS = 300

/** The headers of a ring. */
export const ringHeaders = {
  id: 'millrace-ring-id',
  timestamp: 'millrace-ring-timestamp',
  signature: 'millrace-ring-signature',
  /** Optional, and not signed, because it is only a hint. */
  only: 'millrace-ring-only',
  /** Of an answer: the platform's id of the deploy that has taken the ring, if it has one. */
  deployment: 'millrace-deployment',
} as const

/** Signs rings and checks them, with the secret that both ends share. */
export interface RingSigner {
  /** `v1=` and the HMAC-SHA256 in hex. */
  sign(ring: SignedRing): Promise<string>
  /** Compares in constant time. */
  verify(ring: SignedRing, signature: string): Promise<boolean>
}

const algorithm = { name: 'HMAC', hash: 'SHA-256' } as const

/** @param secret MILLRACE_DOORBELL_SECRET */
export function createRingSigner(secret: string): RingSigner {
  // the key is kept, not its promise: at the edge a promise belongs to one request, and others may not await it
  let known: CryptoKey | undefined
  async function key(): Promise<CryptoKey> {
    known ??= await crypto.subtle.importKey('raw', bytesOf(secret), algorithm, false, ['sign', 'verify'])
    return known
  }
  return {
    async sign(ring) {
      const mac = await crypto.subtle.sign('HMAC', await key(), signedContent(ring))
      return `v1=${hex.encode(new Uint8Array(mac))}`
    },
    async verify(ring, signature) {
      if (!/^v1=[0-9a-f]{64}$/.test(signature)) return false
      const mac = hex.decode(signature.slice(3)) as Uint8Array<ArrayBuffer>
      return crypto.subtle.verify('HMAC', await key(), mac, signedContent(ring))
    },
  }
}

/** The prefix keeps these signatures from being valid for anything else. */
function signedContent({ id, timestamp, body }: SignedRing): Uint8Array<ArrayBuffer> {
  return bytesOf(`millrace-ring.v1.${id}.${timestamp}.${body}`)
}

function bytesOf(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text)
}
