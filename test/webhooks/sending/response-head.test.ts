import fc from 'fast-check'
import { expect, it } from 'vitest'
import { ResponseHead } from '../../../src/webhooks/sending/connections/response-head.ts'
import { oddResponses } from '../support/odd-responses.ts'

function readInPieces(text: string, size: number) {
  const [head, bytes] = [new ResponseHead(), Buffer.from(text, 'latin1')]
  let taken = 0
  for (let at = 0; at < bytes.length; at += size) taken += head.read(bytes.subarray(at, at + size))
  return head.state === 'foreign'
    ? { state: head.state }
    : { ...head, taken: head.state === 'cut' ? null : taken }
}

it('a head is the same, however the network cuts it', () => {
  for (const [name, { bytes }] of oddResponses)
    for (const size of [1, 7]) expect(readInPieces(bytes, size), name).toEqual(readInPieces(bytes, Infinity))
})

it('a usual head is the same in one piece and in many, with any byte changed, added or missing', () => {
  const usual = 'HTTP/1.1 200 OK\r\nA-b: c: d\r\nA-B: 1\r\n\r\n'
  for (let at = 0; at <= usual.length; at++)
    for (const odd of ['', ...'\r\n\t :01a\0\x7f\xa0', usual])
      for (const replaced of [0, 1]) {
        const text = usual.slice(0, at) + odd + usual.slice(at + replaced)
        for (const size of [usual.length, Infinity])
          expect(readInPieces(text, size), text).toEqual(readInPieces(text, 1))
      }
})

it('W1: no bytes after the status line change the status, or bring a line break into a header', () => {
  const piece = fc.constantFrom(
    '\r',
    '\n',
    '\r\n',
    ':',
    ' ',
    '\0',
    '\xff',
    'a',
    'HTTP/1.1 500 Oops',
    'HTTP/1.1 100 Go',
  )
  fc.assert(
    fc.property(fc.array(piece, { maxLength: 40 }), (pieces) => {
      const { status, headers } = readInPieces(`HTTP/1.1 200 OK\r\n${pieces.join('')}`, 5)
      expect(status).toBe(200)
      expect(headers.flat().join('')).not.toMatch(/[\r\n]/)
    }),
  )
})

it.each([
  ['interim responses', 'HTTP/1.1 102 Processing\r\n\r\n'.repeat(10_000), 'foreign'],
  ['a first line', 'a'.repeat(200_000), 'foreign'],
  ['another protocol', '{"ok":true}', 'foreign'],
  ['a header', `HTTP/1.1 200 OK\r\nX-A: ${'a'.repeat(200_000)}`, 'cut'],
])('stops reading %s without an end', (_what, text, state) => {
  expect(readInPieces(text, 1_000)).toMatchObject({ state })
})

it('keeps the bytes of a value, and joins its continued lines', () => {
  const { headers } = readInPieces('HTTP/1.1 200 OK\r\nA: /voil\xc3\xa0 \r\nB:\r\n x\r\n \r\n\ty\r\n\r\n', 9)
  expect(headers).toEqual([
    ['a', '/voil\xc3\xa0'],
    ['b', 'x y'],
  ])
})
