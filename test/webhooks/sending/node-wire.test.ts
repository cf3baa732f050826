import { PassThrough } from 'node:stream'
import { expect, it } from 'vitest'
import { Wire } from '../../../src/webhooks/sending/connections/node-wire.ts'

function receive(pieces: string[]) {
  const [wire, socket] = [new Wire(), new PassThrough()]
  wire.around((_, connected) => connected(null, socket))({}, () => {})
  const head = wire.expectResponse()
  for (const piece of pieces) socket.push(Buffer.from(piece))
  return { ...head, framing: wire.framing, passed: String(socket.read()) }
}

const ok = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok'
const unrelated = ['HTTP/1.1 204 \r\n\r\n']
const responses = [
  [ok],
  [ok.replace('200', '500')],
  [`${ok}, and too much`],
  [ok.slice(0, -1), 'k'],
  ['HTTP/1.1 100 Continue\r\n\r\n', ok],
  ['HTTP/1.1 503 Busy\r\nX-Quoted: ', ok],
  ['HTTP/1.1 429 Slow\nRetry-After: 5\nContent-Length: x\n\n'],
]

it.for(responses.map((pieces) => ({ pieces })))(
  'reads $pieces the same after any other response',
  ({ pieces }) => {
    receive(unrelated)
    const alone = receive(pieces)
    expect(alone.passed).toContain(`HTTP/1.1 ${alone.status}`)
    for (const other of responses) {
      receive(unrelated)
      receive(other)
      expect(receive(pieces)).toEqual(alone)
    }
  },
)
