import { expect, it } from 'vitest'
import { filterMatcher } from '../../../src/events/streams/event-filter.ts'
import { typeMatcher } from '../../../src/events/streams/type-filter.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import { useSql } from '../table-changes/support.ts'

const { run } = useSql()
const { pick, chance, whole } = createRandom(testSeed())

const strings = ['', 'a', 'ab', 'A', '1', '%', 'é', '\0', '\u00010000', '\\u0000', '"\n\0', '😀', '\ud83d']
const numbers = [0, 1, -1, 0.1, 5e-324, 2 ** 53 - 1]
const values = [...strings, ...numbers, true, false, null]
/** As JSON, also in spellings that JavaScript never writes. */
const texts = [
  ...values.map((value) => JSON.stringify(value)),
  ...String.raw`"\u0061" "\uD83D\uDE00" "\uD83D" "\ude00" -0 1.0 10E-1 0.10000000000000000001 1e999999 -1e+400 0.01e-400 {} []`.split(
    ' ',
  ),
  '9'.repeat(400),
  `0.${'0'.repeat(400)}1e5`,
]
const alternatives = [
  ...values,
  ...strings.map((prefix) => ({ prefix })),
  ...values.flatMap((value) => [{ 'anything-but': value }, { 'anything-but': [value, 'a', 1] }]),
  ...['=', '<', '<=', '>', '>='].flatMap((name) => [
    { numeric: [name, 0] },
    { numeric: ['>', -1, name, 0.1] },
  ]),
  { exists: true },
  { exists: false },
]
const fields = ['a', 'a', 'a', '0', 'exists', '\0']

const some = <Item>(make: () => Item): Item[] => Array.from({ length: whole(1, 3) }, make)

function anyPattern(depth: number): unknown {
  if (depth === 0) return some(() => (chance(0.2) ? { exists: chance(0.5) } : pick(alternatives)))
  return Object.fromEntries(some(() => [pick(fields), anyPattern(depth - 1)]))
}

/** Its objects can repeat a field. */
function anyData(depth: number): string {
  if (chance(0.25)) return `[ ${some(() => anyData(depth)).join(' , ')} ]`
  if (depth === 0 || chance(0.1)) return pick(texts)
  return `{${some(() => `${JSON.stringify(pick(fields))}: ${anyData(depth - 1)}`).join()}}`
}

interface Case {
  filter: unknown
  dataText: string
  types?: string[] | null
  type?: string
  key?: string | null
}

async function expectAgreement(given: Case[]): Promise<void> {
  const cases = given.map((one) => ({ type: 'a', key: null, ...one, filter: JSON.stringify(one.filter) }))
  const expected = cases.map(
    (one) => typeMatcher(one.types)(one.type) && filterMatcher(JSON.parse(one.filter))(one),
  )
  const rows = await run(
    `select millrace.selects_event(types, filter::json, type, key, "dataText"::json) as selects
      from json_to_recordset($1) as c (types text[], filter text, type text, key text, "dataText" text)`,
    [JSON.stringify(cases)],
  )
  expect(cases.filter((_, at) => rows[at].selects !== expected[at])).toEqual([])
  expect(new Set(expected).size).toBe(2)
}

it('compares each value with each alternative in SQL as delivery does', () =>
  expectAgreement(
    alternatives.flatMap((one) => texts.map((dataText) => ({ filter: { data: [one] }, dataText }))),
  ))

it('selects the same random events in SQL as delivery does', () =>
  expectAgreement(
    Array.from({ length: 1500 }, (_, n) => ({
      types: pick([null, null, [], ['*'], ['a*'], ['a', '_*']]),
      filter: { data: anyPattern(n % 3), ...(chance(0.3) && { [pick(['type', 'key'])]: anyPattern(0) }) },
      type: pick(['a', 'ab', 'A']),
      key: pick([null, 'a', '1', '😀']),
      dataText: anyData(n % 3),
    })),
  ))

it('looks into the deepest lists that an event can have', () =>
  expectAgreement(
    [1, 2].map((n) => ({ filter: { data: [1] }, dataText: '['.repeat(512) + n + ']'.repeat(512) })),
  ))
