// What servers answer over HTTP/2, sound or not, and the status that a sender has to find.
import type { RawStream } from './raw-http2.ts'

export interface OddHttp2Response {
  respond(stream: RawStream): void
  /** null: the request fails. For some flaws, nghttp2 hides the whole head, in Node as in curl. */
  status: number | null
  /** The body never ends, so a client waits until its timeout. */
  hangs?: boolean
  /** Node's client finds a flaw in it, so its connection takes no other request. */
  isFlawed?: boolean
}

type Field = [name: string, value: string]
const status = (code: number): Field => [':status', String(code)]

function withHeaders(...fields: Field[]): OddHttp2Response['respond'] {
  return (stream) => {
    stream.fields([status(200), ...fields])
    stream.data('ok', true)
  }
}

function afterPart(then: (stream: RawStream) => void): OddHttp2Response['respond'] {
  return (stream) => {
    stream.head(9)
    stream.data('ok')
    then(stream)
  }
}

export const oddHttp2Responses = Object.entries<OddHttp2Response>({
  'a plain 200': { respond: withHeaders(), status: 200 },
  'a 100 and a 103': {
    respond(stream) {
      for (const code of [100, 103]) stream.fields([status(code)])
      stream.head(0, true)
    },
    status: 200,
  },
  'a control character in a cookie': { respond: withHeaders(['set-cookie', 'id=a\x01b']), status: 200 },
  'a space in a name': { respond: withHeaders(['powered by', 'us']), status: 200 },
  'a space after a value': { respond: withHeaders(['x-a', '1 ']), status: 200 },
  'a name in upper case': { respond: withHeaders(['X-A', '1']), status: null, isFlawed: true },
  'a connection header': { respond: withHeaders(['connection', 'keep-alive']), status: null, isFlawed: true },
  'two content types': {
    respond: withHeaders(['content-type', 'a/b'], ['content-type', 'c/d']),
    status: 200,
  },
  '1,000 headers': {
    respond: withHeaders(...Array.from({ length: 1_000 }, (): Field => ['x-a', '1'])),
    status: 200,
  },
  'a length that is too small': {
    respond: withHeaders(['content-length', '1']),
    status: 200,
    isFlawed: true,
  },
  'a length that is too large': {
    respond: withHeaders(['content-length', '9']),
    status: 200,
    isFlawed: true,
  },
  'a length that is no number': {
    respond: withHeaders(['content-length', 'undefined']),
    status: null,
    isFlawed: true,
  },
  'a 204 with a length': {
    respond: (stream) => stream.fields([status(204), ['content-length', '2']], true),
    status: null,
    isFlawed: true,
  },
  'a 204 with a body': {
    respond: (stream) => (stream.fields([status(204)]), stream.data('{}', true)),
    status: 204,
    isFlawed: true,
  },
  'a length and no body': { respond: (stream) => stream.head(2, true), status: null, isFlawed: true },
  'a trailer': { respond: (stream) => (stream.head(), stream.fields([['x-a', '1']], true)), status: 200 },
  'a reset without an error in the body': { respond: afterPart((stream) => stream.reset(0)), status: 200 },
  'a reset with an error in the body': { respond: afterPart((stream) => stream.reset(2)), status: 200 },
  'a refusal in the body': { respond: afterPart((stream) => stream.reset(7)), status: 200 },
  'a GOAWAY with an error in the body': {
    respond: afterPart((stream) => (stream.goAway(2, stream.id), stream.end())),
    status: 200,
  },
  'a close in the body': { respond: afterPart((stream) => stream.end()), status: 200 },
  'a body that never ends': { respond: afterPart(() => {}), status: 200, hangs: true },
  'a head without a status': {
    respond: (stream) => stream.fields([['x-a', '1']], true),
    status: null,
    isFlawed: true,
  },
  'a reset before the head': { respond: (stream) => stream.reset(2), status: null },
})
