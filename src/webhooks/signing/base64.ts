import { base64 } from '@scure/base'

/**
 * Decodes canonical base64, or returns null. `atob` also accepts missing padding, white space and stray bits at the
 * end, so the same key could be written in many ways.
 */
export function decodeBase64(text: string): Uint8Array<ArrayBuffer> | null {
  try {
    return base64.decode(text) as Uint8Array<ArrayBuffer>
  } catch {
    return null
  }
}
