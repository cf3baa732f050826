// What servers answer over HTTP/1.1, sound or not, and what a sender has to make of it.
import { gzipSync } from 'node:zlib'
import type { RawResponse } from './raw-receiver.ts'

export interface OddResponse extends RawResponse {
  /** null: the request fails. */
  status: number | null
  /** What our own HTTP/1.1 sender reads of the body. Default: `ok`. */
  body?: string
  /** The connection takes the next request. */
  isReusable?: boolean
  /** A client that sees no end of the body waits until its timeout. */
  hangs?: boolean
}

const ok = 'HTTP/1.1 200 OK\r\n'
const sized = 'Content-Length: 2\r\n\r\nok'
const chunked = `${ok}Transfer-Encoding: chunked\r\n\r\n`
const chunks = '2\r\nok\r\n0\r\n\r\n'
const noContent = 'HTTP/1.1 204 No Content\r\n'
const gzipped = gzipSync('ok').toString('latin1')
const notDecoded = '(an answer with content-encoding gzip, not decoded)'

const delivered = (bytes: string, more: Partial<OddResponse> = {}): OddResponse => ({
  bytes,
  status: 200,
  ...more,
})
const sound = (bytes: string, more: Partial<OddResponse> = {}) =>
  delivered(bytes, { isReusable: true, ...more })
const failed = (bytes: string, more: Partial<OddResponse> = {}) =>
  delivered(bytes, { status: null, ending: 'close', ...more })
const empty = { status: 204, body: '' }

const statusLines: Record<string, OddResponse> = {
  'a plain 200': sound(ok + sized),
  'no reason phrase': sound(`HTTP/1.1 200\r\n${sized}`),
  'a reason phrase in Latin-1': sound(`HTTP/1.1 200 Gr\xfc\xdfe\r\n${sized}`),
  'a control character in the reason phrase': delivered(`HTTP/1.1 200 O\x01K\r\n${sized}`),
  'two spaces before the status': sound(`HTTP/1.1  200 OK\r\n${sized}`),
  'no space after the status': sound(`HTTP/1.1 200OK\r\n${sized}`),
  'the protocol in lower case': sound(`http/1.1 200 OK\r\n${sized}`),
  'HTTP/1.0': delivered(`HTTP/1.0 200 OK\r\n${sized}`),
  'HTTP/1.0 with keep-alive': sound(`HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\n${sized}`),
  'HTTP/2 in the status line': delivered(`HTTP/2 200 OK\r\n${sized}`),
  'an empty line before the status': delivered(`\r\n${ok}${sized}`),
  'the status 299': sound(`HTTP/1.1 299 Fine\r\n${sized}`, { status: 299 }),
  'the status 999': sound(`HTTP/1.1 999 Denied\r\n${sized}`, { status: 999 }),
  'a 100 that nobody asked for': sound(`HTTP/1.1 100 Continue\r\n\r\n${ok}${sized}`),
  'a 100 before a 500': sound(`HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 500 Oops\r\n${sized}`, { status: 500 }),
  'a 102 and a 103': sound(
    `HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n${ok}${sized}`,
  ),
  'only a 103': failed('HTTP/1.1 103 Early Hints\r\n\r\n'),
  'a 101': failed('HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n'),
  'a status of two digits': failed(`HTTP/1.1 20 OK\r\n${sized}`),
  'a status of four digits': failed(`HTTP/1.1 2000 OK\r\n${sized}`),
  'half a status line': failed('HTTP/1.1 20'),
  'a body without a head': failed('<p>200 OK</p>\n'),
  'another protocol': failed('220 mail.example ESMTP\r\n'),
  'no byte at all': failed(''),
}

const headers: Record<string, OddResponse> = {
  'a control character in a cookie': delivered(`${ok}Set-Cookie: id=a\x01b\r\n${sized}`),
  'a DEL in a value': delivered(`${ok}X-A: a\x7fb\r\n${sized}`),
  'a NUL in a value': delivered(`${ok}X-A: a\0b\r\n${sized}`),
  'a carriage return in a value': delivered(`${ok}X-A: a\rb\r\n${sized}`),
  'UTF-8 in a value': sound(`${ok}X-A: \xc3\xa4\r\n${sized}`),
  'an empty value': sound(`${ok}X-A:\r\n${sized}`),
  'a space in a name': delivered(`${ok}Powered By: us\r\n${sized}`),
  'a space before the colon': delivered(`${ok}X-A : 1\r\n${sized}`),
  'brackets in a name': delivered(`${ok}X-A[0]: 1\r\n${sized}`),
  'an empty name': delivered(`${ok}: 1\r\n${sized}`),
  'a line without a colon': delivered(`${ok}Warning from PHP\r\n${sized}`),
  'a second status line': delivered(ok + ok + sized),
  'a folded header': delivered(`${ok}X-A: 1\r\n  2\r\n${sized}`),
  'a space before the first header': delivered(`${ok} X-A: 1\r\n${sized}`),
  'lines that end in a line feed': delivered('HTTP/1.1 200 OK\nContent-Length: 2\n\nok'),
  'one line that ends in a line feed': delivered(`${ok}X-A: 1\n${sized}`),
  'a header of 40 KB': sound(`${ok}Content-Security-Policy: ${'a'.repeat(40_000)}\r\n${sized}`),
  '1,000 headers': sound(ok + 'Set-Cookie: a=1\r\n'.repeat(1_000) + sized),
  '200 KB of headers': delivered(ok + `X-A: ${'a'.repeat(2_000)}\r\n`.repeat(100) + sized, { body: '' }),
  'an offer to upgrade': sound(`${ok}Upgrade: h2,h2c\r\nConnection: Upgrade\r\n${sized}`),
  'a keep-alive header that makes no sense': sound(`${ok}Keep-Alive: timeout=soon\r\n${sized}`),
  'a close that is announced, but not done': delivered(`${ok}Connection: close\r\n${sized}`),
  'a head that breaks off': delivered(`${ok}Server: a\r\n`, { ending: 'close', body: '' }),
  'a 503 with a flaw': delivered(`HTTP/1.1 503 Busy\r\nX-A: \x01\r\n${sized}`, { status: 503 }),
}

const lengths: Record<string, OddResponse> = {
  'a plain 204': sound(`${noContent}\r\n`, empty),
  'a 204 with a length of 0': sound(`${noContent}Content-Length: 0\r\n\r\n`, empty),
  'a 204 with a length and a body': delivered(`${noContent}Content-Length: 2\r\n\r\n{}`, empty),
  'a 204 with a length and no body': delivered(`${noContent}Content-Length: 2\r\n\r\n`, empty),
  'a 204 with a body and no length': delivered(`${noContent}\r\n{}`, empty),
  'a 204 in chunks': delivered(`${noContent}Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n`, empty),
  'a 304 with a length': delivered('HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n', {
    status: 304,
    body: '',
  }),
  'a body until the close': delivered(`${ok}\r\nok`, { ending: 'close' }),
  'a body until a reset': delivered(`${ok}\r\nok`, { ending: 'reset' }),
  'no length and no close': delivered(`${ok}\r\nok`, { hangs: true }),
  'a length that is too small': delivered(`${ok}${sized}ay`),
  'a line break after the body': delivered(`${ok}${sized}\r\n`),
  'a second response after the body': delivered(`${ok}${sized}HTTP/1.1 500 Oops\r\n${sized}`),
  'a length that is too large, and a close': delivered(`${ok}Content-Length: 9\r\n\r\nok`, {
    ending: 'close',
  }),
  'a length that is too large, and a reset': delivered(`${ok}Content-Length: 9\r\n\r\nok`, {
    ending: 'reset',
  }),
  'a length that is too large, and no close': delivered(`${ok}Content-Length: 9\r\n\r\nok`, { hangs: true }),
  'the same length twice': delivered(`${ok}Content-Length: 2\r\n${sized}`),
  'two different lengths': delivered(`${ok}Content-Length: 2\r\nContent-Length: 1\r\n\r\nok`),
  'a list of lengths': delivered(`${ok}Content-Length: 2, 2\r\n\r\nok`),
  'a length with spaces around it': sound(`${ok}Content-Length:  2 \r\n\r\nok`),
  'a negative length': delivered(`${ok}Content-Length: -1\r\n\r\nok`, { ending: 'close', body: '' }),
  'a length that is no number': delivered(`${ok}Content-Length: undefined\r\n\r\nok`, {
    ending: 'close',
    body: '',
  }),
  'a length of 30 digits': delivered(`${ok}Content-Length: ${'9'.repeat(30)}\r\n\r\nok`, {
    ending: 'close',
    body: '',
  }),
}

const encodings: Record<string, OddResponse> = {
  'plain chunks': sound(chunked + chunks),
  'chunks with an extension and a trailer': sound(`${chunked}2;a=b\r\nok\r\n0\r\nX-A: 1\r\n\r\n`),
  'chunks and a length': delivered(`${ok}Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`),
  'chunked, said twice': delivered(
    `${ok}Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`,
  ),
  'chunks in HTTP/1.0': delivered(`HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`),
  'the transfer encoding identity': delivered(`${ok}Transfer-Encoding: identity\r\n${sized}`, {
    hangs: true,
  }),
  'a space after the size of a chunk': delivered(`${chunked}2 \r\nok\r\n0\r\n\r\n`, { body: '' }),
  'chunks that end in a line feed': delivered(`${chunked}2\nok\n0\n\n`, { body: '' }),
  'a control character in a trailer': delivered(`${chunked}2\r\nok\r\n0\r\nX-A: \x01\r\n\r\n`),
  'bytes after the last chunk': delivered(`${chunked}${chunks}more`),
  'no last chunk': delivered(`${chunked}2\r\nok\r\n`, { ending: 'close' }),
  'chunks that never end': delivered(`${chunked}2\r\nok\r\n`, { hangs: true }),
  'chunked, but not in chunks': delivered(`${chunked}ok`, { ending: 'close', body: '' }),
  'gzip that nobody asked for': sound(
    `${ok}Content-Encoding: gzip\r\nContent-Length: ${gzipped.length}\r\n\r\n${gzipped}`,
    { body: notDecoded },
  ),
  'gzip that is none': sound(`${ok}Content-Encoding: gzip\r\n${sized}`, { body: notDecoded }),
}

export const oddResponses = Object.entries({ ...statusLines, ...headers, ...lengths, ...encodings })

/** The responses whose status workerd's `fetch` doesn't show us. */
export const hiddenByWorkerd = new Set([
  'the protocol in lower case',
  'an empty line before the status',
  'a 100 that nobody asked for',
  'a 100 before a 500',
  'a 102 and a 103',
  'a NUL in a value',
  'a carriage return in a value',
  'a space in a name',
  'brackets in a name',
  'an empty name',
  'a line without a colon',
  'a second status line',
  '200 KB of headers',
  'a head that breaks off',
  'the same length twice',
  'two different lengths',
  'a list of lengths',
  'a length with spaces around it',
  'a negative length',
  'a length that is no number',
])
