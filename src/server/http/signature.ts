import { createHmac } from '../../webhooks/signing/hmac.ts'
import { base64urlnopad } from '@scure/base'
import { sameText } from '../../webhooks/signing/same-text.ts'

/** A signature for one purpose isn't valid for another. */
type Purpose = 'session' | 'login' | 'token'

/** Returns the text with a signature that uses the root key. A new root key invalidates all of them. */
export async function sign(text: string, purpose: Purpose, rootKey: string): Promise<string> {
  const hmac = await createHmac(bytesOf(`millrace-${purpose}:${rootKey}`))
  return `${text}.${base64urlnopad.encode(await hmac(bytesOf(text)))}`
}

/** The text of a result of {@link sign}; undefined: its signature is wrong. */
export async function verifiedText(
  signed: string,
  purpose: Purpose,
  rootKey: string,
): Promise<string | undefined> {
  const text = signed.slice(0, Math.max(0, signed.lastIndexOf('.')))
  return sameText(await sign(text, purpose, rootKey), signed) ? text : undefined
}

export function bytesOf(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text)
}
