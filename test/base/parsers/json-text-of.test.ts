import { expect, it } from 'vitest'
import { jsonTextOf } from '../../../src/base/json/json-text-of.ts'

class Money {
  cents = 5
  note = null
}

class Token {
  readonly #text = 'secret'
  reveal = (): string => this.#text
}

it.each([
  [Promise.resolve(1), '(Promise): await it'],
  // oxlint-disable-next-line unicorn/no-thenable -- like the queries of some ORMs
  [{ then() {} }, '(Promise): await it'],
  [new Set([1]), '(Set): write [...set]'],
  [new Map([[1, 2]]), '(Map): write Object.fromEntries(map)'],
  [new Error('no'), '(Error): pass its message'],
  [new Response('body'), '(Response)'],
  [new Headers({ a: 'b' }), '(Headers)'],
  [/a/, '(RegExp)'],
  [new ArrayBuffer(1), '(ArrayBuffer)'],
  [Number.NaN, '(NaN)'],
  [-Infinity, '(-Infinity)'],
  [new Date('never'), '(Invalid Date)'],
  [{ toJSON: () => new Set([1]) }, '(Set)'],
  [{ toJSON: () => Number.NaN }, '(NaN)'],
])('refuses %o, and names its path', (value, words) => {
  expect(() => jsonTextOf(value, 'data')).toThrow(`data is not JSON-serializable ${words}`)
  expect(() => jsonTextOf({ items: [1, { price: value }] }, 'data')).toThrow(
    `data at /items/1/price is not JSON-serializable ${words}`,
  )
})

it('keeps dates, undefined fields, class instances and whatever has toJSON', () => {
  const tags = Object.assign(new Set(['a']), { toJSON: () => ['a'] })
  const hidden = Object.create({ inherited: Number.NaN })
  const data = [new Date(0), { gone: undefined }, new Money(), new Token(), tags, hidden, Object.create(null)]
  const more = [[], {}, null, undefined, 'null {}', new URL('https://a.example'), Buffer.alloc(0), Object(1)]
  expect(jsonTextOf([data, more], 'data')).toBe(JSON.stringify([data, more]))
})
