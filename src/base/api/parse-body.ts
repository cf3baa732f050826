import { assertInteger } from '../errors/assert.ts'
import { invalidInput } from '../errors/millrace-error.ts'
import { unknownField } from '../errors/unknown-options.ts'
import { assertText, assertTextMap } from '../names/labels.ts'
import type { Schema } from './json-schema.ts'

/**
 * Checks a parsed request body against its schema, and returns it. The error names the path of the first invalid
 * field, such as `headers.x` or `types[2]`. It never contains the value, which may be a secret.
 *
 * @throws INVALID_INPUT; `details.field` names the field
 */
export function parseBody<Value>(schema: Schema<Value>, value: unknown): Value {
  assertMatches(schema, value, '')
  return value as Value
}

/** @param path the path of the value in the body; '' for the body itself */
function assertMatches(schema: Schema, value: unknown, path: string): void {
  const chosen = choiceOf(schema, value, path)
  const field = path || 'body'
  if (!isOfType(chosen, value) || (chosen.enum && !chosen.enum.includes(value as string)))
    throw invalidInput(field, `must be ${wordsOf(schema)}`)
  if (Array.isArray(value)) assertItems(chosen, value, path)
  else if (typeof value === 'object' && value !== null) assertMembers(chosen, value, path)
  else if (typeof value === 'string' && chosen.maxLength !== undefined)
    assertText(value, field, chosen.maxLength)
  else if (chosen.type?.includes('integer') && value !== null)
    assertInteger(value, field, chosen.minimum, chosen.maximum)
  else if (
    typeof value === 'number' &&
    !(value >= (chosen.minimum ?? -Infinity) && value <= (chosen.maximum ?? Infinity))
  )
    throw invalidInput(field, `must be from ${chosen.minimum} to ${chosen.maximum}`)
}

/** The choice of a schema that a value has to match. Objects are told apart by their field `type`. */
function choiceOf(schema: Schema, value: unknown, path: string): Schema {
  const alike = schema.oneOf?.filter((one) => isOfType(one, value)) ?? []
  const types = alike.flatMap(({ properties }) => properties?.type?.enum ?? [])
  if (types.length === 0) return alike[0] ?? schema
  const { type } = value as { type: string }
  assertMatches({ enum: types }, type, `${path}.type`)
  return alike.find(({ properties }) => properties?.type?.enum?.includes(type))!
}

function assertItems(
  { items = {}, minItems = 0, maxItems = Infinity }: Schema,
  list: unknown[],
  path: string,
): void {
  if (list.length < minItems) throw invalidInput(path, 'must not be empty; null takes the default')
  if (list.length > maxItems) throw invalidInput(path, `has more than ${maxItems} entries`)
  for (const [index, item] of list.entries()) assertMatches(items, item, `${path}[${index}]`)
}

function assertMembers(schema: Schema, members: object, path: string): void {
  const { type, properties, required = [] } = schema
  if (type === undefined || schema.additionalProperties === true) return
  if (properties === undefined) return assertMap(schema, members, path)
  const at = path === '' ? '' : `${path}.`
  // in the library, a field may be undefined, which is the same as none
  const given = Object.entries(members).filter(([, value]) => value !== undefined)
  // first, because a misspelled field is also a missing one
  for (const [name] of given)
    if (!Object.hasOwn(properties, name))
      throw unknownField(name, Object.keys(properties), at, schema.instead?.[name])
  for (const name of required)
    if (!given.some(([one]) => one === name)) throw invalidInput(`${at}${name}`, 'is required')
  for (const [name, value] of given) assertMatches(properties[name]!, value, `${at}${name}`)
}

function assertMap({ countedApart, ...limits }: Schema, map: object, path: string): void {
  if (countedApart === undefined) return assertTextMap(map, path, limits)
  assertTextMap(map, path, {})
  for (const isApart of [false, true]) {
    const entries = Object.entries(map).filter(([name]) => countedApart.includes(name) === isApart)
    assertTextMap(Object.fromEntries(entries), path, limits)
  }
}

const typeWords: Record<string, string> = {
  string: 'a string',
  integer: 'a whole number',
  number: 'a number',
  boolean: 'true or false',
  array: 'a list',
  object: 'a JSON object',
  null: 'null',
}

function wordsOf({ type, enum: choices, oneOf }: Schema): string {
  if (oneOf !== undefined) return [...new Set(oneOf.map(wordsOf))].join(' or ')
  if (choices !== undefined) return `one of ${choices.map(String).join(', ')}`
  return [type ?? []]
    .flat()
    .map((name) => typeWords[name])
    .join(' or ')
}

/** A schema without a type or a choice of types allows any JSON. */
function isOfType({ type, oneOf }: Schema, value: unknown): boolean {
  if (type === undefined) return oneOf === undefined
  const own = value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value
  const fits = (name: string): boolean => name === own || (name === 'integer' && own === 'number')
  return typeof type === 'string' ? fits(type) : type.some(fits)
}
