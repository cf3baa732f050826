import { isObject } from './is-object.ts'

type Schema = Record<string, unknown>

/** Keywords whose values are data, and those whose members have names that a user has chosen. */
const ofData = new Set(['const', 'enum', 'default', 'example', 'examples'])
const ofNames = new Set(['properties', 'patternProperties', 'dependentSchemas', '$defs', 'definitions'])
/** Beside `type` and `enum`, only these can refuse null. */
const strict = new Set(['$ref', 'allOf', 'anyOf', 'oneOf', 'not', 'if', 'then', 'else', 'const'])

/** Spells `nullable: true` of OpenAPI 3.0 as JSON Schema does. Receivers' tools would ignore it, and refuse the nulls that we send. */
export function withoutNullable<Given>(given: Given): Given {
  if (Array.isArray(given)) return given.map(withoutNullable) as Given
  if (!isObject(given)) return given
  const schema = mapValues(given, (value, name) => {
    if (ofData.has(name)) return value
    return ofNames.has(name) && isObject(value) ? mapValues(value, withoutNullable) : withoutNullable(value)
  })
  const { nullable, ...rest } = schema
  return (nullable === true ? allowingNull(rest) : schema) as Given
}

/** Leaves `properties` and the like in their places, because a `$ref` may point there. */
function allowingNull(schema: Schema): Schema {
  const entries = Object.entries(schema)
  const moved = entries.filter(([name]) => strict.has(name))
  return {
    ...Object.fromEntries(entries.filter(([name]) => !strict.has(name))),
    ...(schema.type !== undefined && { type: [...new Set([schema.type, 'null'].flat())] }),
    ...(Array.isArray(schema.enum) && { enum: [...new Set([...schema.enum, null])] }),
    ...(moved.length > 0 && { anyOf: [Object.fromEntries(moved), { type: 'null' }] }),
  }
}

function mapValues(object: Schema, map: (value: unknown, name: string) => unknown): Schema {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(value, name)]))
}
