import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { describeWithCauses } from '../../../src/base/errors/describe-error.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import { awkward } from '../../support/awkward-throws.ts'

const circle = new Error('one')
circle.cause = new Error('two', { cause: circle })
const knot: Record<string, unknown> = { size: 1n }
knot.self = knot

it.each<[string, unknown]>([
  ['card_declined: no funds', { message: 'no funds', code: 'card_declined' }],
  ['{"status":402,"error":"no funds"}', { status: 402, error: new Error('no funds') }],
  ['{"size":"1","self":"…"}', knot],
  ['a response with status 503', new Response(null, { status: 503 })],
  ['read ECONNRESET', Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' })],
  ['AggregateError; caused by: v4; caused by: v6', new AggregateError([new Error('v4'), 'v6'])],
  ['one; caused by: two', circle],
  ['not saved: disk full', new Error('not saved: disk full', { cause: new Error('disk full') })],
  ['another realm; caused by: 7', runInNewContext('new Error("another realm", { cause: 7 })')],
  ['INTERNAL: failed', new MillraceError('INTERNAL', 'failed', { cause: new Error('params: secret') })],
  ['null', null],
])('describes a failure as %s', (text, thrown) => {
  expect(describeWithCauses(thrown)).toBe(text)
})

it('shortens long messages, and keeps the cause', () => {
  const cause = new Error('y'.repeat(10_000), { cause: 'the root' })
  const text = describeWithCauses(new Error('x'.repeat(10_000), { cause }))
  expect(text).toHaveLength(2000)
  expect(text).toMatch(/^x+…; caused by: y+…; caused by: the root$/)
})

it.each(awkward)('keeps the message if the cause is %s', (_, cause) => {
  expect(describeWithCauses(new Error('outer', { cause }))).toMatch(/^outer; caused by: ./)
})
