import { type } from 'arktype'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { withJsonSchema } from '../../../src/base/json/standard-schema.ts'
import { compileSchema } from '../../../src/base/json/validation/compile-schema.ts'
import { describeSchema } from '../../../src/events/event-types/describe-schema.ts'

const length = z.string().transform((text) => text.length)
const forms: Record<string, z.ZodType> = {
  'flag i': z.string().regex(/^#[0-9a-f]{6}$/i),
  'flag i, not ASCII': z.string().regex(/^[a-zä]+$/i),
  'flags i and u': z.string().regex(/^[a-z]+$/iu),
  'flag m': z.string().regex(/^b$/m),
  'flags i and s': z.string().regex(/^a.b$/is),
  'flag u': z.string().regex(/^\p{L}+$/u),
  'two patterns': z.string().regex(/^ä/i).endsWith('B'),
  'own format': z.stringFormat('word', /^[a-zä]+$/i),
  'described pattern': z.string().regex(/^äb$/i).describe('A word').optional(),
  'named pattern': z.string().regex(/^äb$/i).meta({ id: 'Word' }).nullable(),
  'pattern of keys': z.record(z.string().regex(/^äb$/i), z.number()),
  min: z.string().min(2),
  max: z.string().max(2),
  'trim, max': z.string().trim().max(2),
  'trim, min': z.string().trim().min(1),
  'min, trim': z.string().min(1).trim(),
  'trim, email': z.string().trim().check(z.email()),
  'lower case, pattern': z
    .string()
    .toLowerCase()
    .regex(/^[a-z]+$/),
  'pattern, upper case': z
    .string()
    .regex(/^[a-z]+$/)
    .toUpperCase(),
  'trim, pipe': z.string().trim().pipe(z.email()),
  overwrite: z.number().overwrite(Math.abs).positive(),
  includes: z.string().includes('b', { position: 1 }),
  email: z.email(),
  'unicode email': z.email({ pattern: z.regexes.unicodeEmail }),
  url: z.url(),
  uuid: z.uuid(),
  emoji: z.emoji(),
  base64: z.base64(),
  hostname: z.hostname(),
  ipv6: z.ipv6(),
  datetime: z.iso.datetime({ offset: true, local: true }),
  date: z.iso.date(),
  time: z.iso.time(),
  duration: z.iso.duration(),
  template: z.templateLiteral([z.number(), 'px']),
  integer: z.int().positive(),
  multiple: z.number().multipleOf(0.01),
  enum: z.enum(['a', 'ab']),
  'coerced number': z.coerce.number().min(1),
  'coerced string': z.coerce.string(),
  'coerced boolean': z.coerce.boolean(),
  'coerced date': z.coerce.date(),
  stringbool: z.stringbool(),
  catch: z.number().catch(0),
  'catch by a function': z.enum(['a']).catch(() => 'a'),
  default: z.number().default(1),
  prefault: length.prefault('a'),
  nullish: z.string().nullish(),
  unknown: z.unknown(),
  'or undefined': z.union([z.string(), z.undefined()]),
  preprocess: z.preprocess((value) => Number(value ?? 0), z.number()),
  transform: length,
  'transform to nothing': z
    .string()
    .transform((text) => text || undefined)
    .optional(),
  success: z.success(z.string()),
  'optional items': z.array(z.string().optional()),
  tuple: z.tuple([length], z.number()),
  catchall: z.object({}).catchall(length),
  strict: z.strictObject({ a: z.coerce.number() }),
  'numeric keys': z.record(z.number(), z.number()),
  'partial record': z.partialRecord(z.enum(['a', 'b']), z.string()),
  intersection: z.object({ a: z.string() }).and(z.object({ b: z.coerce.string() })),
  discriminated: z.discriminatedUnion('a', [
    z.object({ a: z.literal('x') }),
    z.object({ a: z.literal('y') }),
  ]),
  xor: z.xor([z.string().refine((text) => text === 'a'), z.string().refine((text) => text !== 'a')]),
  json: z.json(),
}

const values: unknown[] = [
  ['', ' ', 'a', 'ab', 'AB', 'ÄB', ' ab ', 'a\nb', '😀', '😀😀', '5', 'true', '5px', 'YQ==', '#FFAA00'],
  [
    'Kim@Example.com',
    ' kim@example.com ',
    'jörg@müller.de',
    ' https://example.com/a b ',
    'example.com.',
    '::1',
  ],
  ['2026-01-15', '12:00', '2026-01-15T12:00', '2026-01-15T12:00:00+01:00', 'P1DT2H'],
  ['6BA7B810-9DAD-41D1-80B4-00C04FD430C8', 0, 5, -5, 19.99, 0.1 + 0.2, true, null, undefined],
  [[], ['a', 1], ['a', undefined], {}, { a: 'x' }, { a: '5' }, { a: 'x', b: 1 }, { ÄB: 1 }, { 1: 1 }],
].flat()

const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

it.for(Object.keys(forms))('the stored schema allows all that Zod accepts and returns: %s', (name) => {
  const schema = z.object({ value: forms[name]! })
  const declared = compileSchema(describeSchema(schema)[0]!)
  const accepted = [{}, ...values.map((value) => ({ value }))].filter(
    (data) => schema.safeParse(data).success,
  )
  expect(accepted).not.toEqual([])
  for (const data of accepted.flatMap((one) => [one, schema.parse(one)]))
    expect.soft(declared(asJson(data)), JSON.stringify(data)).toBeNull()
})

it('keeps the rules that hold, and the descriptions', () => {
  const schema = z.object({
    code: z.string().regex(/^[a-z]+$/),
    name: z.string().trim().min(1).describe('In full'),
    word: z.string().regex(/^äb$/i).max(2),
  })
  const [stored] = describeSchema(schema)
  const valid = { code: 'a', name: 'a', word: 'ÄB' }
  for (const wrong of [{ code: 'A' }, { code: undefined }, { name: '' }, { name: 1 }, { word: 'abc' }])
    expect(compileSchema(stored!)(asJson({ ...valid, ...wrong })), JSON.stringify(wrong)).not.toBeNull()
  expect(stored).toMatchObject({ properties: { name: { description: 'In full' } } })
})

it('requires a converted field that Zod requires', () => {
  for (const value of [
    length,
    z.coerce.number(),
    z.coerce.date().nullable(),
    z.iso.datetime().pipe(z.coerce.date()),
    z.preprocess((given) => given, z.string()),
    z.preprocess((given: string) => given.trim(), z.string()),
  ])
    expect.soft(compileSchema(describeSchema(z.object({ value }))[0]!)({})).not.toBeNull()
})

it('leaves no rejection unhandled if an asynchronous `preprocess` needs its value', () => {
  const value = z.preprocess(async (given: string) => given.trim(), z.string())
  expect(compileSchema(describeSchema(z.object({ value }))[0]!)({ value: 'a' })).toBeNull()
})

it('a schema for `eventTypes.set` allows what Zod accepts', () => {
  const { schema } = withJsonSchema({ schema: z.object({ a: forms['flag m']!, b: forms.catch! }) })
  expect(compileSchema(schema!)({ a: 'a\nb' })).toBeNull()
})

it("ArkType's patterns with flags are no stricter when they are stored", () => {
  expect(compileSchema(describeSchema(type({ a: /^ab$/i }))[0]!)({ a: 'AB' })).toBeNull()
})
