type Schema = Record<string, unknown>

function times<Item>(length: number, item: (index: number) => Item): Item[] {
  return Array.from({ length }, (_, index) => item(index))
}

function members(count: number, value: unknown, name = (index: number) => index.toString(36) + '_'): Schema {
  return Object.fromEntries(times(count, (index) => [name(index), value]))
}

/** Applies a schema to each item a billion times, whether or not the item matches. */
function repeated(schema: Schema): Schema {
  const levels = times(30, (level) => {
    const next = { $ref: `#/$defs/${level + 1}` }
    return [level, { allOf: [next, next] }]
  })
  return { items: { $ref: '#/$defs/0' }, $defs: { ...Object.fromEntries(levels), 30: { if: schema } } }
}

/** The same for large items, whose size would use up the budget on the way through so many levels. */
function again(schema: Schema): Schema {
  return { items: { allOf: times(1000, () => ({ if: { $ref: '#/$defs/one' } })) }, $defs: { one: schema } }
}

/** Each level has two alternatives, and each of those repeats the problems of the level below. */
function alternatives(last: Schema): Schema {
  const levels = times(30, (level) => {
    const next = { $ref: `#/$defs/${level + 1}` }
    return [level, { anyOf: [next, { anyOf: [next, { const: level }] }] }]
  })
  return { items: { $ref: '#/$defs/0' }, $defs: { ...Object.fromEntries(levels), 30: last } }
}

const han = (index: number): string => String.fromCodePoint(0x4e00 + (index % 20_000))
const long = (unit = 'a'): string => unit.repeat(1_000_000)
const wide = (): Schema => members(300_000, 0)
const nested = (inner: string): unknown => JSON.parse(`${'{"a":'.repeat(500)}${inner}${'}'.repeat(500)}`)
/** The same letters in every run, in no order that a matcher could remember. */
const shuffled = (): string => times(20_000, (index) => (index ** 2 * 7919).toString(2)).join('')

/**
 * Schemas of at most 64 KiB, each with an item of at most 4 MiB that makes it work as hard as it can. They describe
 * lists, because a schema that takes too long even for an empty value is refused.
 */
export const costly: Record<string, () => [Schema, unknown]> = {
  'references that double': () => [repeated({}), 'x'],
  'alternatives that double': () => [alternatives({ type: 'null' }), 'x'],
  'alternatives with a long problem': () => [alternatives({ pattern: `^[${'a'.repeat(50_000)}]` }), 'x'],
  'many alternatives': () => [repeated({ oneOf: times(3000, (index) => ({ const: index })) }), 'x'],
  'many times true': () => [repeated({ allOf: times(10_000, () => true) }), 'x'],
  'many times false': () => [repeated({ anyOf: times(10_000, () => false) }), 'x'],
  'a repeated type': () => [repeated({ type: times(8000, () => 'null') }), 'x'],
  'a repeated required name': () => [repeated({ required: times(12_000, () => 'a') }), { a: 1 }],
  'many dependent names': () => [repeated({ dependentRequired: members(5000, []) }), {}],
  'many dependent schemas': () => [repeated({ dependentSchemas: members(5000, {}) }), {}],
  'many patterns for no name': () => [repeated({ patternProperties: members(5000, {}) }), {}],
  'many patterns for many names': () => [{ items: { patternProperties: members(5000, {}) } }, wide()],
  'many patterns that match at once': () => [
    { items: { patternProperties: members(4000, true, (index) => `${index}|`) } },
    wide(),
  ],
  'a large enum': () => [
    { items: { items: { enum: times(10_000, (index) => index) } } },
    times(800_000, () => 9999),
  ],
  'an enum of objects': () => [repeated({ enum: times(4000, (index) => ({ index })) }), {}],
  'a constant and a wide object': () => [again({ const: {} }), wide()],
  'unique objects': () => [again({ uniqueItems: true }), times(200_000, (index) => ({ index }))],
  'unique numbers': () => [again({ uniqueItems: true }), times(400_000, (index) => index + 0.5)],
  'unique lists of empty objects': () => [again({ uniqueItems: true }), [times(1_000_000, () => ({}))]],
  'a wide object': () => [again({ minProperties: 1, maxProperties: 1e6, properties: {} }), wide()],
  'additional names': () => [again({ additionalProperties: true }), wide()],
  'unevaluated names': () => [again({ anyOf: [{ unevaluatedProperties: true }] }), wide()],
  'unevaluated items': () => [
    again({ anyOf: [{ items: true }], contains: true, unevaluatedItems: true }),
    times(300_000, () => 0),
  ],
  'a long name': () => [repeated({ additionalProperties: false }), { [long('/')]: 1 }],
  'a long missing name': () => [repeated({ required: ['/'.repeat(50_000)] }), {}],
  'a long text': () => [again({ minLength: 1, maxLength: 1e7 }), long('🙂')],
  'deep data': () => [
    { items: { properties: { a: { $ref: '#/items' } }, not: { const: {} } } },
    nested(`"${long()}"`),
  ],
  'a pattern with many ways': () => [again({ pattern: '^(a+)+$' }), `${long()}!`],
  'a pattern that is hard to remember': () => [again({ pattern: '1[01]{14}x' }), shuffled()],
  'a pattern with many empty ways': () => [repeated({ pattern: '(?:|){20000}' }), 'ä'],
  'a pattern beyond ASCII': () => [again({ pattern: String.raw`\p{L}{500}x\b` }), long('ä')],
  'a short pattern beyond ASCII': () => [again({ pattern: String.raw`\b[^x]x` }), long('ä')],
  'a pattern of many characters': () => [{ items: { pattern: times(20_000, han).join('') } }, long('ä')],
  'a choice of many classes': () => [
    again({ pattern: `(?:${times(5500, (index) => `[${han(index)}]`).join('|')})` }),
    long('ä'),
  ],
  'many patterns to remember': () => [
    repeated({ allOf: times(100, () => ({ pattern: '^[01]{1,200}$' })) }),
    shuffled().slice(0, 200),
  ],
  'a short pattern that is hard to remember': () => [
    again({ items: { not: { pattern: '1[01]{14}x' } } }),
    shuffled()
      .match(/.{9}/g)!
      .flatMap((text) => times(4, () => text)),
  ],
  'many Unicode properties': () => [
    again({ pattern: `(?:${times(240, (index) => `[\\p{L}${han(index)}]`).join('|')})x` }),
    long('ä'),
  ],
  'a lookahead': () => [repeated({ pattern: '^(?=(a+)+$)' }), `${'a'.repeat(60)}!`],
  'a lookahead in a long text': () => [again({ pattern: '(?=x)' }), long()],
  'a backreference': () => [repeated({ pattern: String.raw`^(a*)*\1$` }), `${'a'.repeat(60)}!`],
  'a long host': () => [{ items: { format: 'uri' } }, `http://${times(1_000_000, han).join('')}`],
  'a shorter host': () => [repeated({ format: 'uri' }), `http://${times(2000, han).join('')}`],
  'a long URL': () => [again({ format: 'uri' }), `http://a/${long('ä')}`],
  'a short URL': () => [repeated({ format: 'uri' }), 'x'],
  'an IPv6 address': () => [repeated({ format: 'ipv6' }), ':::'],
  'a long address': () => [again({ format: 'email' }), `${long()}@${long()}@`],
  'a host name': () => [repeated({ format: 'hostname' }), `${`${'a'.repeat(60)}.`.repeat(4)}!`],
  'a long time': () => [again({ format: 'date-time' }), `2026-01-01T00:00:00.${long('0')}`],
}
