/** What a JSON Schema says about a value, for a manual. Patterns, limits and conditions are left to the schema itself. */
export interface Shape {
  /** Any of these, such as `string (uuid)` or `object[]`. Empty: any type. */
  types: string[]
  description: string
  isDeprecated: boolean
  /** The values that the schema lists, as JSON. Empty: there may be others. */
  values: string[]
  /** Those of an object, or of the items of an array. */
  fields: Field[]
  /** Alternatives that have fields or descriptions of their own. */
  variants: Shape[]
  /** It contains itself, is too large, or has conditions, so some of it isn't listed. */
  isPartial: boolean
  /** A placeholder of its type; undefined: none is known. */
  sample: unknown
}

export interface Field extends Shape {
  /** Null: any other name. */
  name: string | null
  isRequired: boolean
}

type Schema = Record<string, unknown>

interface Walk {
  root: Schema
  /** References can make a small schema stand for millions of fields. */
  stepsLeft: number
}

const maxSteps = 3_000
const maxDepth = 10
const unlisted = ['if', 'dependentSchemas', 'patternProperties', '$dynamicRef']

export const sampleTime = '2026-01-15T12:00:00.000Z'

/** By format or type. */
const samples = new Map<unknown, unknown>([
  ['date-time', sampleTime],
  ['date', '2026-01-15'],
  ['email', 'name@example.com'],
  ['uri', 'https://example.com/'],
  ['uuid', '00000000-0000-4000-8000-000000000000'],
  ['string', 'string'],
  ['integer', 1],
  ['number', 1],
  ['boolean', true],
])

const isSchema = (value: unknown): value is Schema =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '')
const distinct = (texts: string[]): string[] => [...new Set(texts)]
const typeOf = (value: unknown): string =>
  value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value

export function hasFields({ fields, variants }: Shape): boolean {
  return fields.length + variants.length > 0
}

export function shapeOf(root: Schema): Shape {
  return read({ root, stepsLeft: maxSteps }, [root], [])
}

/**
 * @param given schemas that all apply to the value
 * @param around for each value that contains it, the schema that lists its content
 */
function read(walk: Walk, given: unknown[], around: Schema[]): Shape {
  const { parts, isWhole } = partsOf(walk.root, given)
  // the nearest one wins, such as a description beside a reference
  const schema: Schema = Object.fromEntries(parts.toReversed().flatMap(Object.entries))
  const shape = outline(schema)
  shape.isPartial ||= !isWhole
  walk.stepsLeft -= parts.length + 1
  const choices = listOf(schema.oneOf ?? schema.anyOf)
  const [isObject, isArray] = [shape.types.includes('object'), shape.types.includes('array')]
  if (schema.nullable === true && shape.types.length > 0) shape.types = distinct([...shape.types, 'null'])
  if (!isObject && !isArray && choices.length === 0) return shape
  const content = parts.find((part) => part.properties ?? part.items ?? part.oneOf ?? part.anyOf) ?? schema
  if (around.includes(content) || around.length >= maxDepth || walk.stepsLeft <= 0)
    return { ...shape, isPartial: true }
  const inner: Read = (...schemas) => read(walk, schemas, [...around, content])
  const sample = shape.sample
  if (isObject) addProperties(shape, parts, inner)
  if (isArray) addItems(shape, schema, inner)
  if (choices.length > 0)
    addChoices(
      shape,
      [...choices, ...(schema.nullable === true ? [{ type: 'null' }] : [])].map((choice) => inner(choice)),
    )
  return { ...shape, sample: sample ?? shape.sample }
}

type Read = (...schemas: unknown[]) => Shape

/** Follows `$ref` and `allOf`. */
function partsOf(root: Schema, given: unknown[]): { parts: Schema[]; isWhole: boolean } {
  const parts = new Set(given.filter(isSchema))
  let isWhole = true
  for (const { $ref, allOf } of parts) {
    const target = typeof $ref === 'string' ? targetOf(root, $ref) : true
    if (target === undefined) isWhole = false
    for (const part of [target, ...listOf(allOf)].filter(isSchema)) parts.add(part)
  }
  return { parts: [...parts], isWhole }
}

/** Undefined: it is no JSON Pointer into this schema. */
function targetOf(root: Schema, reference: string): unknown {
  try {
    const [start, ...names] = decodeURIComponent(reference).split('/')
    const member = (part: unknown, name: string): unknown =>
      (part as Schema | undefined)?.[name.replaceAll('~1', '/').replaceAll('~0', '~')]
    return start === '#' ? names.reduce(member, root) : undefined
  } catch {
    return undefined
  }
}

/** A shape without what it contains. */
function outline(schema: Schema): Shape {
  const values = 'const' in schema ? [schema.const] : listOf(schema.enum)
  const implied = schema.properties
    ? 'object'
    : (schema.items ?? schema.prefixItems)
      ? 'array'
      : values.map(typeOf)
  const types = distinct([schema.type ?? implied].flat().map(textOf))
  const format = textOf(schema.format)
  const usual = samples.get(format) ?? samples.get(types.find((type) => type !== 'null'))
  return {
    types: types.map((type) => (format && type === 'string' ? `string (${format})` : type)),
    description: textOf(schema.description ?? schema.title),
    isDeprecated: schema.deprecated === true,
    values: values.map((value) => JSON.stringify(value)),
    fields: [],
    variants: [],
    isPartial: unlisted.some((keyword) => keyword in schema),
    sample: listOf(schema.examples)[0] ?? schema.default ?? values[0] ?? usual,
  }
}

function addProperties(shape: Shape, parts: Schema[], inner: Read): void {
  const required = new Set(parts.flatMap((part) => listOf(part.required)))
  const byName = new Map<string, unknown[]>()
  for (const [name, schema] of parts.flatMap(({ properties }) => Object.entries(properties ?? {})))
    byName.set(name, [...(byName.get(name) ?? []), schema])
  for (const [name, schemas] of byName)
    if (!schemas.includes(false))
      shape.fields.push({ ...inner(...schemas), name, isRequired: required.has(name) })
  const known = shape.fields.filter(({ isRequired, sample }) => isRequired || sample !== undefined)
  shape.sample = Object.fromEntries(known.map(({ name, sample }) => [name, sample ?? null]))
  const others = inner(...parts.map((part) => part.additionalProperties))
  if (others.types.length > 0) shape.fields.push({ ...others, name: null, isRequired: false })
}

function addItems(shape: Shape, { items, prefixItems }: Schema, inner: Read): void {
  const tuple = listOf(prefixItems ?? items).map((item) => inner(item))
  if (tuple.length > 0) {
    shape.fields.push(...tuple.map((item, index) => ({ ...item, name: `[${index}]`, isRequired: true })))
    shape.sample = tuple.map(({ sample }) => sample ?? null)
    return
  }
  const item = inner(items)
  const name = item.types.join(' | ')
  if (name) shape.types[shape.types.indexOf('array')] = name.includes(' ') ? `(${name})[]` : `${name}[]`
  shape.values = item.values
  shape.sample = item.sample === undefined ? [] : [item.sample]
  absorb(shape, item)
}

/** Most choices only make a value nullable, or list its values. Those need no variants. */
function addChoices(shape: Shape, choices: Shape[]): void {
  const real = choices.filter(({ types }) => types.join() !== 'null')
  const first = real[0]?.sample
  if (shape.types.length === 0)
    shape.types = distinct(choices.flatMap(({ types }) => (types.length > 0 ? types : 'any')))
  shape.sample =
    isSchema(shape.sample) && isSchema(first) ? { ...shape.sample, ...first } : (shape.sample ?? first)
  const descriptions = distinct(real.map(({ description }) => description).filter(Boolean))
  if (real.length > 1 && (real.some(hasFields) || descriptions.length > 1)) {
    shape.variants.push(...real)
    return
  }
  if (real.every(({ values }) => values.length > 0))
    shape.values = distinct(real.flatMap(({ values }) => values))
  for (const choice of real) absorb(shape, choice)
}

function absorb(shape: Shape, inner: Shape): void {
  shape.fields.push(...inner.fields)
  shape.variants.push(...inner.variants)
  shape.description ||= inner.description
  shape.isDeprecated ||= inner.isDeprecated
  shape.isPartial ||= inner.isPartial
}
