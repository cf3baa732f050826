import { base64, hex } from '@scure/base'
import { parseUrl } from '../../../base/errors/parse-url.ts'
import { createHmac } from '../../signing/hmac.ts'
import { sameText } from '../../signing/same-text.ts'
import { need, noMatch, refuse } from '../../signing/verify.ts'
import { formFields } from '../payload.ts'
import { encoder, type Bytes, type Verifier } from './scheme.ts'
import { spellingsOf } from './twilio-addresses.ts'

/** Anybody can send a large body, so it isn't hashed for every spelling of the address. */
const maxHashedBytes = 16 * 1024 * 1024

/** An HMAC over the address and the fields of the form. For JSON, the address has a hash of the body. */
export async function twilioVerifier(secrets: readonly string[]): Promise<Verifier> {
  const keys = secrets.map((secret) => encoder.encode(secret))
  const sha1 = await Promise.all(keys.map((key) => createHmac(key, 'sha1')))
  const sha256 = await Promise.all(keys.map((key) => createHmac(key)))
  return {
    async verify({ headers, body, urls }) {
      const given = need(headers, 'x-twilio-signature')
      const hmacs = /HMAC_SHA256/i.test(headers.get('x-twilio-webhooks-signature-settings') ?? '')
        ? sha256
        : sha1
      const addresses = urls().flatMap((url) => parseUrl(url) ?? [])
      const fields = await signedFields(addresses[0]!, body)
      let hashed = 0
      for (const address of spellingsOf(addresses)) {
        const content = encoder.encode(address + fields)
        for (const hmac of hmacs) if (sameText(base64.encode(await hmac(content)), given)) return
        if ((hashed += content.length) > maxHashedBytes) break
      }
      throw refuse(
        'no_match',
        'no signature matches the secret, the body and the address: behind a proxy, set MILLRACE_PUBLIC_URL',
      )
    },
  }
}

/** What Twilio signs after the address. */
export async function signedFields({ searchParams }: URL, body: Uint8Array): Promise<string> {
  const hash = searchParams.get('bodySHA256')
  if (hash !== null) {
    if (hash === hex.encode(new Uint8Array(await crypto.subtle.digest('SHA-256', body as Bytes)))) return ''
    throw noMatch()
  }
  const fields = formFields(new TextDecoder().decode(body))
  return [...fields.keys()]
    .sort()
    .flatMap((name) => [...new Set(fields.get(name))].sort().map((value) => name + value))
    .join('')
}
