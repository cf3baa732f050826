import { createHmac } from 'node:crypto'
import { hex } from '@scure/base'
import { providerOf } from '../../webhooks/inbound/providers.ts'
import { hmacSigner, type HmacScheme } from '../../webhooks/inbound/schemes/hmac.ts'
import { decodeHex, encoder, type Bytes, type Signing } from '../../webhooks/inbound/schemes/scheme.ts'
import { signedFields } from '../../webhooks/inbound/schemes/twilio.ts'
import { importSeed, publicKeyOfSeed } from '../../webhooks/signing/ed25519.ts'
import { badSecret } from '../../webhooks/signing/secrets.ts'
import { createSigner } from '../../webhooks/signing/sign.ts'
import { signedBytes, signedHead } from '../../webhooks/signing/signed-content.ts'
import { sampleOf, type SampleFacts } from './samples.ts'

/** What to send, and how to sign it. */
export interface SampleOptions extends Signing, SampleFacts {
  url: string
  /** If the source has a public key: its private key. */
  secret: string
  /** Replaces fields of the sample's body. */
  fields?: object | undefined
}

/** For `fetch`. */
export interface SignedSample {
  method: 'POST'
  headers: Record<string, string>
  body: string
}

type SignatureHeaders = Promise<Record<string, string>>

/**
 * Makes a request as the provider would send it.
 *
 * @throws INVALID_INPUT if the secret can't sign
 */
export async function signSample(options: SampleOptions): Promise<SignedSample> {
  const { scheme, sentAtMs } = providerOf(options)
  const sample = sampleOf(options, options)
  const data: object = {
    ...sample.body,
    ...options.fields,
    ...(sentAtMs && { [sentAtMs]: options.now.getTime() }),
  }
  const [type, body] =
    scheme === 'twilio'
      ? ['application/x-www-form-urlencoded', String(new URLSearchParams(data as Record<string, string>))]
      : ['application/json', JSON.stringify(data)]
  const headers = {
    'content-type': type,
    ...sample.headers,
    ...(await signBody(options, encoder.encode(body))),
  }
  return { method: 'POST', headers, body }
}

/** The headers with the signature of any body. */
export function signBody(options: SampleOptions, body: Uint8Array): SignatureHeaders {
  if (options.secret === '') throw badSecret('is empty')
  const { scheme } = providerOf(options)
  const seconds = Math.floor(options.now.getTime() / 1000)
  if (scheme === 'standard') return signStandard(options, seconds, body)
  if (scheme === 'discord') return signDiscord(options, String(seconds), body)
  return scheme === 'twilio' ? signTwilio(options, body) : signHmac(scheme, options, String(seconds), body)
}

async function signHmac(
  scheme: HmacScheme,
  { provider, secret }: SampleOptions,
  timestamp: string,
  body: Uint8Array,
): SignatureHeaders {
  const { header, prefix = '', timestampHeader, timestampPrefix } = scheme
  const sign = await hmacSigner(scheme, secret)
  const first = timestampPrefix ? timestampPrefix + timestamp + (provider === 'paddle' ? ';' : ',') : ''
  return {
    [header]: first + prefix + (await sign(timestamp, body)),
    ...(timestampHeader && { [timestampHeader]: timestamp }),
  }
}

async function signStandard(
  { provider, secret, endpointId, id }: SampleOptions,
  seconds: number,
  body: Uint8Array,
): SignatureHeaders {
  const prefix = ['clerk', 'resend', 'svix'].includes(provider) ? 'svix' : 'webhook'
  const signature =
    provider === 'polar'
      ? `v1,${createHmac('sha256', secret).update(signedHead(id, seconds)).update(body).digest('base64')}`
      : await (await createSigner([secret], endpointId ?? undefined)).sign(id, seconds, body)
  return {
    [`${prefix}-id`]: id,
    [`${prefix}-timestamp`]: String(seconds),
    [`${prefix}-signature`]: signature,
  }
}

async function signTwilio({ url, secret }: SampleOptions, body: Uint8Array): SignatureHeaders {
  const content = url + (await signedFields(new URL(url), body))
  return { 'x-twilio-signature': createHmac('sha1', secret).update(content).digest('base64') }
}

async function signDiscord({ secret }: SampleOptions, timestamp: string, body: Uint8Array): SignatureHeaders {
  const signature = await crypto.subtle.sign(
    'Ed25519',
    await importSeed(seedOf(secret)),
    signedBytes(timestamp, body),
  )
  return { 'x-signature-timestamp': timestamp, 'x-signature-ed25519': hex.encode(new Uint8Array(signature)) }
}

/** What a source for Discord needs as its secret to accept the samples of a private key. */
export async function discordPublicKey(secret: string): Promise<string> {
  return hex.encode(await publicKeyOfSeed(seedOf(secret)))
}

function seedOf(secret: string): Bytes {
  const seed = decodeHex(secret, 32)
  if (seed === null) throw badSecret('must be a private key of your own: `openssl rand -hex 32` makes one')
  return seed
}
