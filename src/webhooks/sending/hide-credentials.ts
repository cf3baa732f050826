import { base64 } from '@scure/base'
import type { SendResult } from './sender.ts'
import { readingsOf } from './unescape.ts'

/** Shorter texts appear in answers by chance. */
const minLength = 6
/** A shorter start of a secret may be its scheme or prefix, and gives little away. */
const minCutLength = 10

/** Replaces credentials in an answer by `***`, because error pages often repeat the request, and answers are logged. */
export function hideCredentials<Result extends SendResult>(
  result: Result,
  credentials: readonly string[],
): Result {
  return hideInAnswer(result, (text) => hideIn(text, credentials))
}

/** Applies `hide` to each text that the endpoint has sent. */
export function hideInAnswer<Result extends SendResult>(
  result: Result,
  hide: (text: string) => string,
): Result {
  if (result.kind === 'error') return result
  const { body, location, headers } = result
  return {
    ...result,
    body: body && hide(body),
    location: location && hide(location),
    headers:
      headers && Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, hide(value)])),
  }
}

/** Also finds them escaped, in Base64, without a scheme such as `Bearer`, and cut off by the end of the text. */
export function hideIn(text: string, credentials: readonly string[]): string {
  if (text.length < minLength) return text
  const secrets = new Set(credentials.flatMap(partsOf).flatMap(spellingsOf))
  const hidden = new Uint8Array(text.length)
  for (const { text: reading, placeOf } of readingsOf(text))
    for (const secret of secrets)
      for (const [from, to] of occurrencesOf(secret, reading)) hidden.fill(1, placeOf(from), placeOf(to))
  let [shown, at] = ['', 0]
  for (let from = hidden.indexOf(1); from >= 0; from = at < 0 ? -1 : hidden.indexOf(1, at)) {
    shown += `${text.slice(at, from)}***`
    at = hidden.indexOf(0, from)
  }
  return at < 0 ? shown : shown + text.slice(at)
}

/** Frameworks take cookies and parameters apart. Short pieces of them are names rather than secrets. */
function partsOf(whole: string): string[] {
  const pieces = whole.split(/[\s;,="]/).filter(({ length }) => length >= 2 * minLength)
  return [whole, whole.slice(whole.indexOf(' ') + 1), ...pieces].filter(({ length }) => length >= minLength)
}

function spellingsOf(secret: string): string[] {
  const bytes = new TextEncoder().encode(secret)
  const padded = base64.encode(bytes)
  const unpadded = padded.replaceAll('=', '')
  // `atob` gives its bytes as Latin-1, which is also how many servers read them
  return [secret, atob(padded), padded, unpadded, unpadded.replaceAll('+', '-').replaceAll('/', '_')]
}

/** The start and end of each occurrence. */
function* occurrencesOf(secret: string, text: string): Generator<[number, number]> {
  for (let at = text.indexOf(secret); at >= 0; at = text.indexOf(secret, at + secret.length))
    yield [at, at + secret.length]
  // Only the start of a long answer is read, so it may end inside a secret, and inside an escape.
  const cut = text.lastIndexOf(secret.slice(0, minCutLength))
  if (cut < 0) return
  const unfinished = /[\\%&][\w#{]{0,9}$/.exec(text.slice(cut + minCutLength).slice(-10))?.[0] ?? ''
  const start = text.slice(cut, text.length - unfinished.length)
  if (start !== secret && secret.startsWith(start)) yield [cut, text.length]
}
