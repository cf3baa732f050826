import type { SourceDefinition, SourceSecrets } from '../../base/api/source.ts'
import { sha256Hex } from '../../postgres/db/sha256-hex.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { sameText } from '../signing/same-text.ts'
import { badSecret } from '../signing/secrets.ts'
import { refuse } from '../signing/verify.ts'
import { unreadableEncoding } from './inflate.ts'
import { readPayload, type Payload } from './payload.ts'
import { providerOf, textAnswer, type Provider } from './providers.ts'
import { discordVerifier } from './schemes/discord.ts'
import { hmacVerifier } from './schemes/hmac.ts'
import { assertRecent, type Arrival, type Verifier } from './schemes/scheme.ts'
import { standardVerifier } from './schemes/standard.ts'
import { twilioVerifier } from './schemes/twilio.ts'

/** A provider's event, ready to be stored. */
export interface ReceivedEvent {
  /** It is a repeat if one of them is known. */
  ids: string[]
  type: string
  dataText: string
  headersText: string
}

/** What to do with a request. */
export interface Accepted {
  /** Null: it was a handshake. */
  event: ReceivedEvent | null
  /** To be sent once the event is stored. */
  response: Response
}

/** A source with its keys. It needs no database. */
export interface OpenSource {
  /** Checks a POST. @throws WEBHOOK_INVALID, and errors about the body */
  accept(arrival: Arrival): Promise<Accepted>
  /** Answers the GET with which Meta checks an address. @throws WEBHOOK_INVALID, BAD_REQUEST */
  confirm(query: URLSearchParams): Response
}

const verifiers = { standard: standardVerifier, twilio: twilioVerifier, discord: discordVerifier }

/** Fits into an index entry and a header. */
const plainLabel = /^[^\p{Cc}\p{Cs}]{1,128}$/u

/** @throws INVALID_INPUT if the provider can't have these secrets */
export async function openSource(
  source: SourceDefinition,
  { secret, verifyToken }: SourceSecrets,
): Promise<OpenSource> {
  // a pasted secret often ends with a line break
  const secrets = [secret].flat().map((one) => one.trim())
  if (secrets.length === 0 || secrets.includes('')) throw badSecret('is missing or empty')
  if (verifyToken && source.provider !== 'meta')
    throw invalidInput('verifyToken', 'is only for the provider meta')
  const provider = providerOf(source)
  const { scheme } = provider
  const verifier = await (typeof scheme === 'string'
    ? verifiers[scheme](secrets, source)
    : hmacVerifier(scheme, secrets))
  return {
    accept: (arrival) => accept(source.name, provider, verifier, arrival),
    confirm: (query) => confirm(verifyToken, query),
  }
}

async function accept(
  name: string,
  provider: Provider,
  verifier: Verifier,
  arrival: Arrival,
): Promise<Accepted> {
  const greeting = provider.isProbe?.(arrival.body) ? textAnswer() : await verifier.greet?.(arrival)
  if (greeting) return { event: null, response: greeting }
  const { signedId, body } = await verify(verifier, arrival)
  const payload = readPayload(arrival.headers, body)
  const { sentAtMs, toleranceSeconds } = provider
  if (sentAtMs !== undefined)
    assertRecent(
      sentAtMs,
      String(Math.floor(Number(payload.field(sentAtMs)) / 1000)),
      arrival.now,
      toleranceSeconds,
    )
  const handshake = provider.handshake?.(payload)
  if (handshake) return { event: null, response: handshake }
  const event = await eventOf(name, provider, payload, signedId ?? provider.id?.(payload))
  return { event, response: provider.answer?.() ?? textAnswer() }
}

/** A sender that compresses signs either what it sends, or what it had before. */
async function verify(
  verifier: Verifier,
  arrival: Arrival,
): Promise<{ signedId: string | void; body: Uint8Array }> {
  let signedId: string | void
  try {
    signedId = await verifier.verify(arrival)
  } catch (error) {
    if (!isMillraceError(error) || error.details.reason !== 'no_match') throw error
    const body = await arrival.inflated()
    if (body !== undefined) return { signedId: await verifier.verify({ ...arrival, body }), body }
    throw unreadableEncoding(arrival.headers, arrival.body) ?? error
  }
  return { signedId, body: (await arrival.inflated()) ?? arrival.body }
}

/** An odd id or type is no reason to lose an authentic event. */
async function eventOf(
  source: string,
  provider: Provider,
  payload: Payload,
  givenId = '',
): Promise<Accepted['event']> {
  const { dataText } = payload
  const id = plainLabel.test(givenId) ? givenId : await sha256Hex(givenId || dataText)
  const type = labelOf(provider.type(payload))
  // a body with its own time is never sent for two events, so a replay can't pass with another id in a header
  const bodyId = provider.sentAtMs === undefined ? id : await sha256Hex(dataText)
  // read-sources.ts relies on `source` coming first
  const headers: Record<string, string | undefined> = { source, 'source-id': id }
  for (const name of provider.kept ?? []) headers[name] = payload.header(name)?.slice(0, 256)
  return {
    ids: bodyId === id ? [id] : [id, bodyId],
    type,
    dataText,
    headersText: JSON.stringify(headers),
  }
}

function labelOf(type = ''): string {
  return plainLabel.test(type) ? type : 'received'
}

function confirm(verifyToken: SourceSecrets['verifyToken'], query: URLSearchParams): Response {
  if (query.get('hub.mode') !== 'subscribe')
    throw new MillraceError('BAD_REQUEST', 'this address receives webhooks by POST')
  if (!verifyToken || !sameText(verifyToken, query.get('hub.verify_token') ?? ''))
    throw refuse('no_match', 'hub.verify_token is not the verifyToken of the source')
  return textAnswer(query.get('hub.challenge') ?? '')
}
