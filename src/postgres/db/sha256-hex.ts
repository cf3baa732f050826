import { hex } from '@scure/base'
import { quickCrypto } from '../../base/ports/quick-crypto.ts'

/** The SHA-256 hash of a text in UTF-8, in hex. */
export async function sha256Hex(text: string): Promise<string> {
  const quick = quickCrypto()
  if (quick !== undefined) return quick.createHash('sha256').update(text).digest('hex')
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(text))
  return hex.encode(new Uint8Array(digest))
}
