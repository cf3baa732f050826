import { isObject } from './is-object.ts'

type Schema = Record<string, unknown>

/** Keywords whose values are data, and those whose members have names that a user has chosen. */
const ofData = new Set(['const', 'enum', 'default', 'example', 'examples', 'dependentRequired'])
const ofNames = new Set(['properties', 'patternProperties', 'dependentSchemas', '$defs', 'definitions'])

/** Copies a JSON Schema, and changes each schema in it, the inner ones first. */
export function mapSchema<Given>(given: Given, change: (schema: Schema) => Schema): Given {
  const mapInner = (inner: unknown): unknown => mapSchema(inner, change)
  if (Array.isArray(given)) return given.map(mapInner) as Given
  if (!isObject(given)) return given
  const schema = mapValues(given, (value, name) => {
    if (ofData.has(name)) return value
    return ofNames.has(name) && isObject(value) ? mapValues(value, mapInner) : mapInner(value)
  })
  return change(schema) as Given
}

function mapValues(object: Schema, map: (value: unknown, name: string) => unknown): Schema {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(value, name)]))
}
