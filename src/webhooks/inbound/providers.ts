import type { HmacSettings, ProviderName } from '../../base/api/source.ts'
import { metaType, twilioType, withAction } from './event-types.ts'
import { formFields, type Payload } from './payload.ts'
import type { HmacScheme } from './schemes/hmac.ts'
import type { Signing } from './schemes/scheme.ts'

/** How a provider sends its webhooks. */
export interface Provider {
  scheme: HmacScheme | 'standard' | 'twilio' | 'discord'
  /** The field of the body with the time of the first attempt, if the scheme has no timestamp. */
  sentAtMs?: string
  /** How old that time may be. */
  toleranceSeconds?: number
  /** The same on every attempt. Default: the scheme's id, or a hash of the body. */
  id?(payload: Payload): string | undefined
  type(payload: Payload): string | undefined
  /** Headers that the event keeps, because the body doesn't say the same. */
  kept?: readonly string[]
  /** Answers a signed request that only checks the address. */
  handshake?(payload: Payload): Response | undefined
  /** Whether a body only checks the address, and needs no signature. It gets an empty 200. */
  isProbe?(body: Uint8Array): boolean
  /** Default: an empty 200. */
  answer?(): Response
}

// Stripe and Standard Webhooks say that they sign each attempt anew, so five minutes are enough for them. For the others,
// a timestamp counts until the last retry, with room for delays.
const daySeconds = 86_400

const standard: Provider = { scheme: 'standard', type: ({ field }) => field('type') ?? field('event_type') }
const hubSignature: HmacScheme = { header: 'x-hub-signature-256', prefix: 'sha256=' }
const idAndType: Pick<Provider, 'id' | 'type'> = {
  id: ({ field }) => field('id'),
  type: ({ field }) => field('type'),
}

const providers: Record<Exclude<ProviderName, 'hmac'>, Provider> = {
  stripe: {
    scheme: {
      header: 'stripe-signature',
      prefix: 'v1=',
      timestampPrefix: 't=',
      content: '{timestamp}.{body}',
    },
    ...idAndType,
  },
  github: {
    scheme: hubSignature,
    id: ({ header }) => header('x-github-delivery'),
    type: ({ header, field }) => withAction(header('x-github-event'), field('action')),
  },
  shopify: {
    scheme: { header: 'x-shopify-hmac-sha256', otherHeader: 'shopify-hmac-sha256', encoding: 'base64' },
    id: ({ header }) => header('x-shopify-webhook-id') ?? header('shopify-webhook-id'),
    type: ({ header }) =>
      header('x-shopify-topic') ?? withAction(header('shopify-topic'), header('shopify-action')),
    kept: ['shop-domain', 'api-version', 'triggered-at'].flatMap((name) => [
      `x-shopify-${name}`,
      `shopify-${name}`,
    ]),
  },
  slack: {
    scheme: {
      header: 'x-slack-signature',
      prefix: 'v0=',
      timestampHeader: 'x-slack-request-timestamp',
      content: 'v0:{timestamp}:{body}',
      // with Delayed Events, it retries for 24 hours
      toleranceSeconds: 2 * daySeconds,
    },
    id: ({ field }) => field('event_id') ?? field('trigger_id'),
    type: ({ field }) => field('event.type') ?? field('type') ?? (field('command') && 'slash_command'),
    handshake: ({ field }) =>
      field('type') === 'url_verification' ? textAnswer(field('challenge')) : undefined,
    isProbe: isSslCheck,
  },
  twilio: {
    scheme: 'twilio',
    id: ({ header }) => header('i-twilio-idempotency-token'),
    type: twilioType,
    answer: () => textAnswer('<Response/>', 'text/xml'),
  },
  paddle: {
    scheme: {
      header: 'paddle-signature',
      prefix: 'h1=',
      timestampPrefix: 'ts=',
      content: '{timestamp}:{body}',
      // it retries for three days
      toleranceSeconds: 4 * daySeconds,
    },
    id: ({ field }) => field('event_id'),
    type: ({ field }) => field('event_type'),
  },
  linear: {
    scheme: { header: 'linear-signature' },
    sentAtMs: 'webhookTimestamp',
    // it retries after a minute, an hour and six hours
    toleranceSeconds: daySeconds,
    id: ({ header }) => header('linear-delivery'),
    type: ({ field }) => withAction(field('type'), field('action')),
  },
  discord: {
    scheme: 'discord',
    type: ({ field }) => field('event.type'),
    handshake: ({ field }) => (field('type') === '0' ? discordAnswer() : undefined),
    answer: discordAnswer,
  },
  meta: { scheme: hubSignature, type: metaType },
  vercel: { scheme: { header: 'x-vercel-signature', algorithm: 'sha1' }, ...idAndType },
  clerk: standard,
  resend: standard,
  polar: standard,
  openai: standard,
  svix: standard,
  'standard-webhooks': standard,
}

/** The row of a source's provider. */
export function providerOf({ provider, hmac }: Signing): Provider {
  return provider === 'hmac' ? configured(hmac!) : providers[provider]
}

function configured(scheme: HmacSettings): Provider {
  return {
    scheme,
    id({ header, field, dataText }) {
      const type = header(scheme.typeHeader)
      // events of different types can have the same body; an id with a line break is stored as its hash
      return header(scheme.idHeader) ?? field(scheme.idField) ?? (type && `${type}\n${dataText}`)
    },
    type: ({ header, field }) => header(scheme.typeHeader) ?? field(scheme.typeField),
  }
}

/** A 200. It is empty by default, because Slack shows any text to the user of a command. */
export function textAnswer(text = '', type = 'text/plain'): Response {
  return new Response(text, { headers: { 'content-type': type } })
}

/** Slack doesn't sign this check of a command's address. A longer form or an event that quotes it is none. */
function isSslCheck(body: Uint8Array): boolean {
  if (body.length > 256) return false
  const fields = formFields(new TextDecoder().decode(body))
  return (
    fields.get('ssl_check')?.[0] === '1' &&
    [...fields.keys()].every((name) => ['ssl_check', 'token'].includes(name))
  )
}

/** Discord wants a content type even without content. */
function discordAnswer(): Response {
  return new Response(null, { status: 204, headers: { 'content-type': 'application/json' } })
}
