import { toJsonSchema } from '@valibot/to-json-schema'
import { type } from 'arktype'
import * as v from 'valibot'
import { z } from 'zod'
import type { Schema } from './schemas.ts'

/** A JSON Schema that a library wrote, and whether the library itself accepts a value. */
export interface LibraryCase {
  name: string
  schema: Schema
  accepts(value: unknown): boolean
}

const zod: Record<string, z.ZodType> = {
  email: z.email(),
  url: z.url(),
  uuid: z.uuid(),
  hostname: z.hostname(),
  ipv4: z.ipv4(),
  ipv6: z.ipv6(),
  base64: z.base64(),
  emoji: z.emoji(),
  date: z.iso.date(),
  time: z.iso.time(),
  datetime: z.iso.datetime({ offset: true, local: true }),
  duration: z.iso.duration(),
  length: z.string().min(2).max(5).nullable(),
  affixes: z.string().startsWith('a').endsWith('b'),
  template: z.templateLiteral([z.number(), 'px']),
  number: z.number().gt(0).lte(20).multipleOf(0.5),
  integer: z.int(),
  enum: z.enum(['a', 'ab']),
  list: z.array(z.string()).min(1),
  tuple: z.tuple([z.string()], z.number()),
  object: z.strictObject({ a: z.string(), b: z.number().optional() }),
  record: z.record(z.string().max(1), z.number()),
  union: z.discriminatedUnion('a', [
    z.object({ a: z.literal('x') }),
    z.object({ a: z.literal('y'), b: z.int() }),
  ]),
  intersection: z.looseObject({ a: z.string() }).and(z.looseObject({ b: z.number() })),
  recursive: z.json(),
}

const valibot: Record<string, v.GenericSchema> = {
  email: v.pipe(v.string(), v.email()),
  url: v.pipe(v.string(), v.url()),
  uuid: v.pipe(v.string(), v.uuid()),
  ipv4: v.pipe(v.string(), v.ipv4()),
  ipv6: v.pipe(v.string(), v.ipv6()),
  date: v.pipe(v.string(), v.isoDate()),
  timestamp: v.pipe(v.string(), v.isoTimestamp()),
  pattern: v.pipe(v.string(), v.regex(/^(?!b)[a-z]+$/), v.maxLength(2)),
  number: v.nullable(v.pipe(v.number(), v.integer(), v.minValue(1))),
  enum: v.picklist(['a', 'ab']),
  tuple: v.tupleWithRest([v.string()], v.number()),
  object: v.strictObject({ a: v.string(), b: v.optional(v.number()) }),
  record: v.record(v.string(), v.number()),
  union: v.variant('a', [v.object({ a: v.literal('x') }), v.object({ a: v.literal('y'), b: v.number() })]),
}

const arktype = {
  email: type('string.email'),
  uuid: type('string.uuid'),
  ip: type('string.ip'),
  date: type('string.date.iso'),
  semver: type('string.semver'),
  numeric: type('string.numeric'),
  length: type('2 <= string <= 5'),
  number: type('0 < number % 5 <= 20'),
  enum: type("'a' | 'ab' | null | boolean"),
  list: type('string[] > 0'),
  tuple: type(['string', '...', 'number[]']),
  object: type({ '+': 'reject', a: 'string', 'b?': 'number' }),
  record: type({ '[string]': 'number' }),
  union: type({ a: "'x'" }).or({ a: "'y'", b: 'number' }),
}

export const libraryCases: LibraryCase[] = [
  ...Object.entries(zod).map(([name, one]) => ({
    name: `Zod's ${name}`,
    schema: z.toJSONSchema(one) as Schema,
    accepts: (value: unknown) => one.safeParse(value).success,
  })),
  ...Object.entries(valibot).map(([name, one]) => ({
    name: `Valibot's ${name}`,
    schema: toJsonSchema(one, { target: 'draft-2020-12' }) as Schema,
    accepts: (value: unknown) => v.is(one, value),
  })),
  ...Object.entries(arktype).map(([name, one]) => ({
    name: `ArkType's ${name}`,
    schema: one.toJsonSchema() as Schema,
    accepts: (value: unknown) => one.allows(value),
  })),
]

/** Each of the schemas accepts some of these. */
export const libraryValues: unknown[] = [
  ['', 'a', 'ab', 'ba', 'ÄB', 'a\nb', '😀', '😀😀', '5', '5px', 'YQ==', '1.2.3', 'P1DT2H', 'P1W2D'],
  ['kim@example.com', 'a..b@example.com', 'jörg@müller.de', 'https://example.com/ä b', 'example.com.'],
  ['::1', ':::1', '10.0.0.1', '256.0.0.1', '6ba7b810-9dad-41d1-80b4-00c04fd430c8', '6ba7b810'],
  ['2026-01-15', '2026-13-01', '12:00', '2026-01-15T12:00', '2026-01-15T12:00:00.5+01:00'],
  [0, 5, -5, 19.5, 19.99, 2 ** 53, true, null, [], ['a'], ['a', 1], ['a', 'b'], [[{ a: [null] }]]],
  [{}, { a: 'x' }, { a: 'y' }, { a: 'y', b: 1 }, { a: 1 }, { ab: 1 }, { a: 'x', constructor: 1 }],
  [JSON.parse('{"a":"x","__proto__":{"b":"1"}}')],
].flat()
