import { base64 } from '@scure/base'
import type { SentRequest } from '../../../base/api/delivery.ts'
import { isLongerThan } from '../../../base/errors/text.ts'
import { hideIn, hideInAnswer } from '../hide-credentials.ts'
import type { SendResult } from '../sender.ts'

/** Returns a text without the secrets. */
export type Hide = (text: string) => string

const maxBodyBytes = 16_384
const hidden = '***'
/** A format may also send a key of the app, which only the name of its header gives away. */
export const secretName = /auth|cookie|secret|token|password|api[-_]?key/

/**
 * Adds the request to its result, as the log may keep it. The answer loses the secrets, too: it may repeat the request.
 *
 * @param own the webhook's own headers and credentials, of which only the names are kept
 */
export function withSentRequest(
  result: SendResult,
  request: { headers: Record<string, string>; body: string },
  own: Record<string, string>,
  hide: Hide,
): SendResult {
  const headers: Record<string, string> = {}
  const keys: string[] = []
  for (const [name, value] of Object.entries(request.headers)) {
    const isKey = secretName.test(name)
    if (isKey) keys.push(value)
    headers[name] = isKey || Object.hasOwn(own, name) ? hidden : hide(value)
  }
  const sent = { headers, ...keptBody(request.body, hide) }
  return hideInAnswer({ ...result, sent }, keys.length === 0 ? hide : (text) => hide(hideIn(text, keys)))
}

/** Secrets are hidden first, so that the cut leaves no part of one. */
function keptBody(whole: string, hide: Hide): Omit<SentRequest, 'headers'> {
  const body = hide(whole.slice(0, 2 * maxBodyBytes))
  if (whole.length <= 2 * maxBodyBytes && !isLongerThan(body, maxBodyBytes)) return { body, cutAtBytes: null }
  const { read } = new TextEncoder().encodeInto(body, new Uint8Array(maxBodyBytes))
  return { body: body.slice(0, read), cutAtBytes: maxBodyBytes }
}

/** Replaces secrets of any length by `***`, also where they are escaped or in Base64. */
export function createHide(secrets: readonly string[]): Hide {
  // a format may sign with what follows the prefix
  const texts = secrets.flatMap((secret) => [secret, secret.replace(/^wh(?:sec|sk)_(?=.{6})/, '')])
  const spellings = [...new Set(texts.flatMap(spellingsOf))]
  const marks = [...new Set(texts.flatMap((text) => [text, base64Of(text)]).map(markOf))]
  return (text) =>
    marks.some((mark) => text.includes(mark)) ? spellings.reduce(hideWord, hideIn(text, spellings)) : text
}

function spellingsOf(secret: string): string[] {
  return [secret, JSON.stringify(secret).slice(1, -1), encodeURIComponent(secret.toWellFormed())]
}

function base64Of(text: string): string {
  return base64.encode(new TextEncoder().encode(text))
}

/**
 * The longest run of letters and digits, which no escaping changes. Most texts lack it, and looking for it takes a
 * hundredth of the time of `hideIn`.
 */
function markOf(secret: string): string {
  return secret.split(/[^a-zA-Z\d]/).reduce((longest, run) => (run.length > longest.length ? run : longest))
}

/** For the short secrets that `hideIn` leaves: inside a word, they are there by chance. */
function hideWord(text: string, secret: string): string {
  const isInWord = /[a-zA-Z\d]/
  return text.replaceAll(secret, (_, at: number) =>
    isInWord.test(text.charAt(at - 1) + text.charAt(at + secret.length)) ? secret : hidden,
  )
}
