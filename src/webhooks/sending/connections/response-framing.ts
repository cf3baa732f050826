import type { ResponseHead } from './response-head.ts'

/** Where the body of an HTTP/1 response ends, and whether its connection can take another request. */
export interface Framing {
  /** A number is its length in bytes. */
  body: number | 'chunked' | 'until-close'
  /** The head doesn't say where the body ends, so it is cut short. */
  isGuess: boolean
  isReusable: boolean
}

/**
 * Only a response without any flaw leaves its connection reusable. After any other, we and the server may disagree
 * about where it ends, and its rest would be read as the response to the next request.
 *
 * @param bodyBytes how many bytes have come after the head so far
 */
export function framingOf(head: ResponseHead, bodyBytes: number): Framing {
  if (head.state === 'cut') return { body: 0, isGuess: true, isReusable: false }
  const { body, isSound } = bodyOf(head)
  const fits = body === 'chunked' || (body !== 'until-close' && bodyBytes <= body)
  const isGuess = !isSound && typeof body === 'number' && !hasNoBody(head)
  const options = head.all('connection')?.toLowerCase() ?? ''
  const staysOpen = !options.includes('close') && (head.version === '1.1' || options.includes('keep-alive'))
  return { body, isGuess, isReusable: isSound && fits && !head.isFlawed && staysOpen }
}

/** Source: RFC 9112, section 6.3. */
function bodyOf(head: ResponseHead): { body: Framing['body']; isSound: boolean } {
  const coding = head.all('transfer-encoding')?.toLowerCase()
  const length = head.all('content-length')
  if (hasNoBody(head)) return { body: 0, isSound: coding === undefined && (length ?? '0') === '0' }
  if (coding?.includes('chunked'))
    return { body: 'chunked', isSound: coding === 'chunked' && length === undefined }
  if (length === undefined) return { body: 'until-close', isSound: true }
  // without a length that makes sense, waiting for the body could take until the timeout
  const [digits = '0'] = /^\d{1,15}(?!\d)/.exec(length) ?? []
  return { body: Number(digits), isSound: digits === length && coding === undefined }
}

function hasNoBody({ status }: ResponseHead): boolean {
  return status === 204 || status === 304
}
