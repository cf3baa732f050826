// Spells OpenAPI's `discriminator` in plain JSON Schema, where the keyword means nothing.
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { mapSchema } from '../../base/json/map-schema.ts'
import { chainOf, listedIn, partOf, partsOf, resolved, targetOf, valuesOf, type Part } from './references.ts'

/** A `oneOf` or `anyOf` in which the value of one property chooses the alternative. */
interface Union {
  keyword: string
  property: string
  choices: Choice[]
}

interface Choice {
  schema: unknown
  /** An alternative that only allows null has none. */
  values: unknown[]
  /** Its own alternatives, if the same property tells them apart. */
  inner: Choice[]
}

/**
 * Copies a schema of a document, without following its references.
 *
 * @param isRoot whether it describes an event's data itself, and isn't just referred to
 * @throws INVALID_INPUT
 */
export function withoutDiscriminators(document: Part, given: Part, isRoot: boolean): Part {
  // A parent doesn't list its children, so it only has a plain meaning as a part of one of them
  const parents = new Map<unknown, Part>()
  const inherit = (members: unknown): void => [members].flat().forEach((one) => parents.delete(one))
  const own = mapSchema(given, (one) => {
    const { discriminator: _, ...plain } = one
    if ('properties' in one || [one.allOf].flat().length > 1) inherit(one.allOf)
    const union = unionOf(document, one)
    if (union !== undefined) {
      inherit(one[union.keyword])
      return spelled(plain, union)
    }
    const parent = chainOf(document, one).find((part) => 'discriminator' in part && !keywordOf(part))
    if (parent !== undefined && !choosesItself(document, one, parent, given)) parents.set(plain, parent)
    return plain
  })
  if (Object.values(schemasOf(document)).includes(given)) inherit(own.allOf)
  if (!isRoot && 'discriminator' in given) inherit(own)
  for (const parent of parents.values())
    throw refusal(parent, 'has no alternatives: where the schema is used, list its children in a `oneOf`')
  return own
}

/**
 * A child may repeat its parent's discriminator. It then allows one value, which stands for no other schema.
 *
 * @param self the document's schema, of which `schema` is a copy or a part
 */
function choosesItself(document: Part, schema: Part, owner: Part, self: Part): boolean {
  const { propertyName, mapping } = discriminatorOf(owner)
  const parts = partsOf(document, schema)
  const values = valuesOf(document, parts, String(propertyName))
  if (values?.length !== 1) return false
  const value = String(values[0])
  const to = partOf(mapping)[value] ?? (Object.hasOwn(schemasOf(document), value) ? value : undefined)
  const target = to === undefined ? self : targetOf(document, { $ref: referenceTo(to) })
  return target === self || parts.includes(target)
}

/**
 * The discriminator is beside the alternatives, or in a parent that they share.
 *
 * @param within the unions around it, so that a circle ends
 * @throws INVALID_INPUT
 */
export function unionOf(document: Part, schema: Part, within: Part[] = []): Union | undefined {
  const keyword = keywordOf(schema)
  if (keyword === undefined) return undefined
  const listed = schema[keyword] as unknown[]
  const objects = listed.filter((one) => !isOnlyNull(partOf(one)))
  const owner = 'discriminator' in schema ? schema : sharedParent(document, objects)
  if (owner === undefined) return undefined
  const { propertyName: property, mapping, defaultMapping } = discriminatorOf(owner)
  if (typeof property !== 'string') throw invalidInput('a discriminator', 'needs a `propertyName`')
  if (defaultMapping !== undefined)
    throw refusal(owner, 'has a `defaultMapping`, which is not supported: list each value in `mapping`')
  if (Array.isArray(schema.oneOf) && Array.isArray(schema.anyOf))
    throw refusal(owner, 'is beside both `oneOf` and `anyOf`: keep one of them')
  const inner = listed.map((one) => innerChoices(document, one, property, [...within, schema]))
  const mapped = Object.entries(partOf(mapping)).map(([value, to]) => {
    const $ref = referenceTo(to)
    const choice = nearestTo(document, $ref, objects)
    const holder = choice ?? listed.find((_, at) => leadsTo(document, inner[at]!, value, $ref))
    if (holder === undefined && owner === schema)
      throw refusal(owner, `maps ${value} to ${to}, which is not in its \`${keyword}\`: add it there`)
    return { value, choice, holder }
  })
  const choices = listed.map((one, at): Choice => {
    const own = mapped.filter(({ holder }) => holder === one)
    // keys for some inner alternatives leave the others their values
    const keys = own.some(({ choice }) => choice === one) ? own.map(({ value }) => value) : []
    const values = objects.includes(one) ? valuesFor(document, owner, one, keys, inner[at]!) : []
    return { schema: one, values, inner: inner[at]! }
  })
  if (objects.length === listed.length && objects.some((one) => resolved(document, one).nullable === true))
    choices.push({ schema: { type: 'null' }, values: [], inner: [] })
  const taken = new Set<unknown>()
  for (const value of choices.flatMap(({ values }) => values))
    if (taken.has(value) || !taken.add(value))
      throw refusal(owner, `has several alternatives for ${value}: give each its own values in \`mapping\``)
  return { keyword, property, choices }
}

/** The alternatives of an alternative; empty unless each has its values for the property. */
function innerChoices(document: Part, choice: unknown, property: string, within: Part[]): Choice[] {
  const part = partsOf(document, choice).find((one) => keywordOf(one) && !within.includes(one))
  if (part === undefined) return []
  const union = unionOf(document, part, within)
  if (union?.property === property) return union.choices
  const objects = listedIn([part]).filter((one) => !isOnlyNull(partOf(one)))
  const choices = objects.map((schema) => {
    const inner = innerChoices(document, schema, property, [...within, part])
    const values = valuesOf(document, partsOf(document, schema), property)
    return { schema, inner, values: values ?? inner.flatMap((one) => one.values) }
  })
  return choices.every(({ values }) => values.length > 0) ? choices : []
}

/** Whether a value chooses the target of a reference among these alternatives, at any depth. */
function leadsTo(document: Part, choices: Choice[], value: string, $ref: unknown): boolean {
  return choices.some(
    ({ schema, values, inner }) =>
      values.map(String).includes(value) &&
      (partsOf(document, schema).includes(targetOf(document, { $ref })) ||
        leadsTo(document, inner, value, $ref)),
  )
}

/** A value of `mapping` is a reference or a name. */
function referenceTo(to: unknown): unknown {
  return /[#/]/.test(String(to)) ? to : `#/components/schemas/${to}`
}

function schemasOf(document: Part): Part {
  return partOf(partOf(document.components).schemas)
}

function isOnlyNull({ type, const: value, enum: values }: Part): boolean {
  return type === 'null' || value === null || JSON.stringify(values) === '[null]'
}

/** The alternative that a reference means. Several may lead there, if one extends another with keywords beside its `$ref`. */
function nearestTo(document: Part, $ref: unknown, choices: unknown[]): unknown {
  const target = targetOf(document, { $ref })
  const distance = (one: unknown): number => chainOf(document, one).indexOf(target)
  return choices.filter((one) => distance(one) >= 0).toSorted((a, b) => distance(a) - distance(b))[0]
}

/**
 * The keys of `mapping` choose an alternative. Without any, the values of its inner alternatives do, or else its name, unless
 * it only allows other values.
 */
function valuesFor(document: Part, owner: Part, choice: unknown, keys: string[], inner: Choice[]): unknown[] {
  const [{ $ref }, parts] = [partOf(choice), partsOf(document, choice)]
  const { propertyName } = discriminatorOf(owner)
  const name = typeof $ref === 'string' ? $ref.split('/').at(-1) : undefined
  if (name !== undefined && listedIn(parts).some((one) => partOf(one).$ref === $ref))
    throw refusal(owner, `is part of its own alternative ${name}: move the shared fields to another schema`)
  const allowed = valuesOf(document, parts, String(propertyName))
  const ofInner = [...new Set(inner.flatMap(({ values }) => values))].filter(
    (one) => allowed?.includes(one) ?? true,
  )
  // keys are texts, also for numbers and booleans
  if (keys.length > 0)
    return keys.map((key) => (allowed ?? ofInner).find((one) => String(one) === key) ?? key)
  if (ofInner.length > 0) return ofInner
  if (allowed !== undefined) return allowed.includes(name) ? [name] : allowed
  const isNested = parts.some((one) => keywordOf(one) && discriminatorOf(one).propertyName === propertyName)
  if (name !== undefined && !isNested) return [name]
  throw refusal(
    owner,
    `has no value for ${name ?? 'an alternative without `$ref`'}: give its ${propertyName} a \`const\` or an \`enum\``,
  )
}

function spelled(schema: Part, { keyword, property, choices }: Union): Part {
  const having = (values: unknown[]): Part => ({
    type: 'object',
    required: [property],
    properties: { [property]: { enum: values } },
  })
  const allowsNull = choices.some(({ values }) => values.length === 0)
  const known = {
    ...having(choices.flatMap(({ values }) => values)),
    ...(allowsNull && { type: ['object', 'null'] }),
  }
  return {
    ...schema,
    allOf: [schema.allOf ?? [], known].flat(),
    // With `if`, the other alternatives fail without naming a field, so the error is that of the chosen one
    [keyword]: choices.map(({ schema: one, values }) =>
      values.length === 0 ? one : { allOf: [{ if: having(values), else: false }, having(values), one] },
    ),
  }
}

function sharedParent(document: Part, choices: unknown[]): Part | undefined {
  if (choices.length < 2) return undefined
  const [first = [], ...others] = choices.map((one) => partsOf(document, one))
  const isParent = (part: Part): boolean => 'discriminator' in part && !keywordOf(part)
  const inherited = first.filter((part) => !chainOf(document, choices[0]).includes(part))
  return inherited.find((part) => isParent(part) && others.every((parts) => parts.includes(part)))
}

function keywordOf(schema: Part): string | undefined {
  return ['oneOf', 'anyOf'].find((name) => Array.isArray(schema[name]))
}

/** AsyncAPI only gives the name of the property. */
function discriminatorOf({ discriminator }: Part): Part {
  return typeof discriminator === 'string' ? { propertyName: discriminator } : partOf(discriminator)
}

function refusal(owner: Part, problem: string): Error {
  return invalidInput(`the discriminator ${discriminatorOf(owner).propertyName}`, problem)
}
