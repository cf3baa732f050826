import fc from 'fast-check'
import { expect, it, vi } from 'vitest'
import { parseData } from '../../../src/base/json/parse-data.ts'

const id = '1234567890123456789'

it.each([
  [id, id],
  [`{"a": [-${id}, 7, {"b":9007199254740993}]}`, { a: [`-${id}`, 7, { b: '9007199254740993' }] }],
  [`["\\\\", ${id}, "\\" ${id}", "\\u0022${id}"]`, ['\\', id, `" ${id}`, `"${id}`]],
  [`{"${id}":1,"${id}":${id}}`, { [id]: id }],
  ['9'.repeat(400), '9'.repeat(400)],
  ['[9007199254740991, 1799397600000000, 100000000000000000000]', [2 ** 53 - 1, 1799397600000000, 1e20]],
  [`[0.${id}, ${id}.5, ${id}E+2, 1e-${id}]`, [Number(`0.${id}`), Number(id), Number(`${id}e2`), 0]],
])('S9: reads %s', (text, value) => {
  expect(parseData(text)).toEqual(value)
})

it.each([`{${id}:1}`, `0${id}`, `["${id}`])('refuses %s like JSON.parse', (text) => {
  expect(() => parseData(text)).toThrow(SyntaxError)
})

it('returns whatever JavaScript has written, also beside a long id', () => {
  const property = fc.property(fc.jsonValue(), fc.double(), fc.bigInt(), (value, double, large) => {
    const text = JSON.stringify([value, double, Number(large % 10n ** 22n), String(large)])
    expect(parseData(`[${text},${id}]`)).toEqual([JSON.parse(text), id])
  })
  fc.assert(property)
})

it('does not search a text again for the digits of ids in strings', () => {
  const text = `["evt_${id}_${id}", "${id}"]`
  const replace = vi.spyOn(String.prototype, 'replace')
  parseData(text)
  const searches = replace.mock.calls.length
  replace.mockRestore()
  expect(searches).toBe(0)
})
