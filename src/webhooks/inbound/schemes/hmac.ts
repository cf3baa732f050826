import { base64, hex } from '@scure/base'
import type { HmacSettings } from '../../../base/api/source.ts'
import { createHmac } from '../../signing/hmac.ts'
import { sameText } from '../../signing/same-text.ts'
import { signedBytes } from '../../signing/signed-content.ts'
import { need, noMatch } from '../../signing/verify.ts'
import { assertRecent, encoder, type Verifier } from './scheme.ts'

/** A signature with a shared secret over the body, and perhaps a timestamp. */
export interface HmacScheme extends HmacSettings {
  /** Another name of `header`. */
  otherHeader?: string
}

/** Between the parts of a signature's header. */
export const separators = /[,; ]/

/** Returns a function that computes a signature, without its prefix. */
export async function hmacSigner(
  { algorithm, encoding, content = '{body}' }: HmacScheme,
  secret: string,
): Promise<(timestamp: string, body: Uint8Array) => Promise<string>> {
  const hmac = await createHmac(encoder.encode(secret), algorithm)
  const head = content.slice(0, -'{body}'.length)
  const encode = encoding === 'base64' ? base64.encode : hex.encode
  return async (timestamp, body) =>
    encode(await hmac(signedBytes(head.replace('{timestamp}', timestamp), body)))
}

/** It hashes the body once for each secret, however many signatures a request has. */
export async function hmacVerifier(scheme: HmacScheme, secrets: readonly string[]): Promise<Verifier> {
  const { header, otherHeader, prefix = '', encoding, timestampHeader, timestampPrefix } = scheme
  const signers = await Promise.all(secrets.map((secret) => hmacSigner(scheme, secret)))
  return {
    async verify({ headers, body, now }) {
      const parts = ((otherHeader && headers.get(otherHeader)) || need(headers, header)).split(separators)
      const timestamp = timestampHeader
        ? need(headers, timestampHeader)
        : timestampPrefix && (valuesAfter(timestampPrefix, parts)[0] ?? '')
      if (timestamp !== undefined) assertRecent('the timestamp', timestamp, now, scheme.toleranceSeconds)
      const given = valuesAfter(prefix, parts).map((one) => (encoding === 'base64' ? one : one.toLowerCase()))
      for (const sign of signers) {
        const expected = await sign(timestamp ?? '', body)
        if (given.some((one) => sameText(expected, one))) return
      }
      throw noMatch()
    },
  }
}

function valuesAfter(prefix: string, parts: readonly string[]): string[] {
  return parts.filter((part) => part.startsWith(prefix)).map((part) => part.slice(prefix.length))
}
