import { Ajv2020 } from 'ajv/dist/2020.js'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { compileSchema, compileStored } from '../../../src/base/json/validation/compile-schema.ts'
import { budgetFor } from '../../../src/base/json/validation/check.ts'
import { findRepeatedName } from '../../../src/base/json/validation/repeated-name.ts'
import { checkOfText } from '../../../src/events/event-types/catalogue.ts'
import { schema, shared, value, type Schema } from './support/schemas.ts'

const mistakeOf = (schema: Schema, value: unknown) => {
  const mistake = compileSchema(schema)(value)
  return mistake === null ? null : `${mistake.path} ${mistake.problem}`
}

/** Beside another keyword that evaluates properties, Ajv forgets those that a reference has evaluated. */
function isMisjudged(schema: Schema): boolean {
  const text = JSON.stringify(schema)
  return text.includes('"unevaluatedProperties"') && text.includes('"$ref"')
}

/** The code that Ajv generates crashes for a few schemas, and then there is nothing to compare with. */
function verdictOf(validate: (value: unknown) => boolean, value: unknown): boolean | undefined {
  try {
    return validate(value)
  } catch {
    return undefined
  }
}

describe('the check of a value against its schema', () => {
  it('judges as Ajv does, whatever the schema and the value', () => {
    const ajv = new Ajv2020({ strict: false, validateFormats: false })
    fc.assert(
      fc.property(schema, fc.array(value, { minLength: 5, maxLength: 5 }), (schema, values) => {
        fc.pre(!isMisjudged(schema))
        const whole = { ...schema, ...shared }
        const [theirs, ours] = [ajv.compile(whole), compileSchema(whole)]
        for (const one of values) {
          const [isValid, verdict] = [ours(one) === null, verdictOf(theirs, one)]
          fc.pre(verdict !== undefined)
          expect([one, isValid]).toEqual([one, verdict])
        }
      }),
      { numRuns: 500 },
    )
  })

  it.each<[Schema, unknown, string | null]>([
    [{ type: 'integer' }, 1.5, ' must be of type integer'],
    [{ type: ['string', 'null'] }, 1, ' must be of type string or null'],
    [
      { properties: { 'a/b~': { items: { minimum: 1 } } } },
      { 'a/b~': [1, 0] },
      '/a~1b~0/1 must be at least 1',
    ],
    [{ required: ['total'] }, {}, '/total is missing'],
    [{ properties: { a: true }, additionalProperties: false }, { a: 1, b: 1 }, '/b is not allowed'],
    [{ enum: ['open', 'paid'] }, 'paied', ' must be one of "open", "paid"'],
    // Ajv has its own view of unevaluated items
    [{ contains: { const: 1 }, unevaluatedItems: { const: 2 } }, [1, 2], null],
    [{ contains: { const: 1 }, unevaluatedItems: { const: 2 } }, [1, 3], '/1 must be 2'],
    [{ contains: { const: 1 }, minContains: 2, maxContains: 2 }, [1, 2], ' must contain 2 that match'],
    [{ multipleOf: 0.01 }, 19.99, null],
    [{ multipleOf: 0.01 }, 19.995, ' must be a multiple of 0.01'],
    [{ maxLength: 1 }, '🙂', null],
    [
      { anyOf: [{ type: 'null' }, { properties: { a: { type: 'null' } }, type: 'object' }] },
      { a: 1 },
      '/a must be of type null',
    ],
    [{ oneOf: [{ type: 'number' }, { type: 'integer' }] }, 1, ' matches more than one alternative'],
    [{ pattern: '^(?<year>[0-9]{4,})$' }, '2026', null],
    [{ format: 'date-time' }, '2026-02-29T12:00:00Z', ' must be a valid date-time'],
    [
      { format: 'date-time' },
      '2026-02-28T12:00:00',
      ' must be a valid date-time: add a time zone, such as Z or +01:00',
    ],
    [{ format: 'date-time' }, '2028-02-29T12:00:00.5+01:00', null],
    [{ format: 'email' }, 'a@b.example', null],
    [{ format: 'email' }, 'a b@c', ' must be a valid email'],
    [{ format: 'uuid' }, '2eb8aa08-aa98-11ea-b4aa-73b441d16380', null],
    [{ format: 'ipv4' }, '256.1.1.1', ' must be a valid ipv4'],
    [{ format: 'ipv6' }, '::1', null],
    [{ format: 'uri' }, 'https://example.com/a?b', null],
    [{ format: 'uri' }, ' \0Git+s\ts\nh://a', null],
    [{ format: 'uri' }, '/a', ' must be a valid uri'],
    [{ format: 'colour' }, 'whatever', null],
  ])('%j finds of %j: %s', (schema, value, expected) => {
    expect(mistakeOf(schema, value)).toBe(expected)
  })

  it('counts properties as evaluated that a reference has evaluated', () => {
    const schema = {
      anyOf: [true, { properties: { b: true } }],
      $ref: '#/$defs/shared',
      unevaluatedProperties: false,
    }
    expect(mistakeOf({ ...schema, ...shared }, { a: 1 })).toBeNull()
    expect(mistakeOf({ ...schema, ...shared }, { a: 1, c: 1 })).toBe('/c is not allowed')
  })

  it('follows references, in a circle too', () => {
    const tree = {
      $ref: '#tree',
      $defs: { x: { $anchor: 'tree', properties: { next: { $ref: '#' }, n: { type: 'number' } } } },
    }
    expect(mistakeOf(tree, { n: 1, next: { next: { n: '2' } } })).toBe('/next/next/n must be of type number')
  })

  it.each<[Schema, string]>([
    [{ type: 'strnig' }, 'schema/type'],
    [{ properties: { a: { minimum: '1' } } }, 'schema/properties/a/minimum'],
    [{ items: [{}] }, 'schema/items'],
    [{ pattern: '(' }, 'schema/pattern'],
    [{ multipleOf: 0 }, 'schema/multipleOf'],
    [{ $ref: '#/$defs/gone' }, 'schema/$ref'],
    [{ $ref: 'https://example.com/schema' }, 'schema/$ref'],
    [{ allOf: [{ $ref: '#' }] }, 'schema'],
    [{ $defs: { a: { dependencies: {} } } }, 'schema/$defs/a/dependencies'],
  ])('refuses the schema %j and names %s', (schema, field) => {
    expect(() => compileSchema(schema)).toThrow(
      expect.objectContaining({ code: 'INVALID_INPUT', details: { field } }),
    )
  })

  it('takes linear time for a long list, and gives up where a schema branches without end', () => {
    const long = Array.from({ length: 100_000 }, (_, index) => ({ index }))
    const before = process.cpuUsage()
    expect(mistakeOf({ uniqueItems: true }, long)).toBeNull()
    const branch = { properties: { a: { $ref: '#' } }, not: {} }
    const deep = JSON.parse(`${'{"a":'.repeat(400)}1${'}'.repeat(400)}`) as unknown
    expect(mistakeOf({ allOf: [{ not: branch }, { not: branch }] }, deep)).toMatch(/too large or too deep/)
    expect(process.cpuUsage(before).user / 1000).toBeLessThan(5000)
  })

  it('matches patterns as JavaScript does', () => {
    const parts =
      String.raw`a b . [ab] [^a] [\]a] [🙂a] 🙂 \d \w \p{L} \u{61} \b \B ^ $ | a* b+ a? b*? a{2} b{1,}
      (?:a|b)* (a+)+ (?:ab|a){1,3} (b|) (?:)* (?:a*)*`.split(/\s+/)
    const pattern = fc.array(fc.constantFrom(...parts), { maxLength: 6 })
    const text = fc.array(fc.constantFrom('a', 'b', ' ', '1', ']', '🙂', '\n'), { maxLength: 7 })
    fc.assert(
      fc.property(pattern, text, (pattern, text) => {
        const [source, value] = [pattern.join(''), text.join('')]
        // V8 also looks between the two halves of 🙂, where \B matches, unless something leads up to the match
        const expected = new RegExp(`^[^]*?(?:${source})`, 'u').test(value)
        expect([source, value, mistakeOf({ pattern: source }, value) === null]).toEqual([
          source,
          value,
          expected,
        ])
      }),
      { numRuns: 3000 },
    )
  })

  const long = 'a'.repeat(1_000_000)
  const doubled = (levels: number): Schema =>
    Object.fromEntries(
      Array.from({ length: levels }, (_, level) => {
        const next = { $ref: `#/$defs/${level + 1}` }
        return [level, { allOf: [next, next] }]
      }),
    )

  it.each<[string, Schema, unknown[]]>([
    ['a pattern that can match in many ways', { pattern: '^(a+)+$' }, [`${long}!`]],
    [
      'a long text that is looked at again and again',
      { allOf: Array.from({ length: 4000 }, () => ({ minLength: 1 })) },
      [long],
    ],
    [
      'a long list whose items are compared again and again',
      { allOf: Array.from({ length: 1000 }, () => ({ uniqueItems: true })) },
      [Array.from({ length: 50_000 }, (_, index) => ({ index }))],
    ],
    [
      'many small events, each of which takes long',
      {
        anyOf: [{ not: { const: 'x' } }, { $ref: '#/$defs/0' }],
        $defs: { ...doubled(20), 20: { minLength: 1 } },
      },
      Array(1000).fill('x'),
    ],
  ])('is bounded for %s', (_, schema, values) => {
    const before = process.cpuUsage()
    const [mistakeIn, budget] = [compileSchema(schema), budgetFor(values.length)]
    for (const one of values) mistakeIn(one, budget)
    expect(process.cpuUsage(before).user / 1000).toBeLessThan(5000)
  })

  it.each<[string, Schema, unknown, number]>([
    [
      'links that may be relative',
      { items: { anyOf: [{ format: 'uri' }, { pattern: '^/' }] } },
      Array(20).fill('/cart'),
      10_000,
    ],
    ['an image in a URL', { format: 'uri' }, `data:image/png;base64,${'A'.repeat(100_000)}`, 200],
  ])('has enough steps for a batch with %s', (_, schema, value, count) => {
    const [mistakeIn, budget] = [compileSchema(schema), budgetFor(count)]
    expect(Array.from({ length: count }, () => mistakeIn(value, budget)).find(Boolean)).toBeUndefined()
  })

  it('refuses hundreds of Unicode properties in a new schema, but loads them from a stored one', () => {
    const letters = (count: number): Schema => ({ pattern: String.raw`\p{L}`.repeat(count) })
    expect(mistakeOf(letters(200), 'ä'.repeat(200))).toBeNull()
    expect(() => compileSchema(letters(300))).toThrow('schema is too large')
    expect(compileStored(letters(300))('ä'.repeat(300))).toBeNull()
  })

  it('compiles a stored schema for its first event, and only once', () => {
    let reads = 0
    const mistakeIn = checkOfText({
      get minimum() {
        return ++reads
      },
    })
    expect(reads).toBe(0)
    expect(['0', '1'].map((text) => mistakeIn(text, budgetFor(1))?.problem)).toEqual([
      'must be at least 1',
      undefined,
    ])
  })

  it('sums up the problems of very many alternatives', () => {
    const anyOf = Array.from({ length: 1000 }, (_, index) => ({ const: index }))
    expect(mistakeOf({ anyOf: anyOf.slice(0, 2) }, 'x')).toBe(' must be 0, or must be 1')
    expect(mistakeOf({ anyOf }, 'x')).toBe(' matches none of the alternatives')
  })

  it.each(['a{1000000000}', '(?:){1000000000}', '(?:a{999}){999}'])(
    'refuses the pattern %s, whose time or size has no bound',
    (pattern) => {
      expect(() => compileSchema({ pattern })).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }))
    },
  )
})

describe('the search for a name that an object has twice', () => {
  it.each([
    ['{"a":1,"b":{"a":2},"a":3}', '/a'],
    [' { "a" : [ 0 , { "b/c" : "," , "b/c" : 1 } ] } ', '/a/1/b~1c'],
    [String.raw`[{"a":1,"\u0061":2}]`, '/0/a'],
    [String.raw`{"\"a\":":1,"x":{"":[[],{}],"":0}}`, '/x/'],
  ])('finds the one in %s', (text, path) => {
    expect(findRepeatedName(text)).toEqual({ path, problem: 'occurs twice' })
  })

  it('finds none where there is none', () => {
    fc.assert(
      fc.property(fc.jsonValue(), fc.constantFrom(0, 1), (value, indent) => {
        expect(findRepeatedName(JSON.stringify(value, null, indent))).toBeNull()
      }),
    )
  })
})
