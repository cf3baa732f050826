import { mapSchema } from './map-schema.ts'

type Schema = Record<string, unknown>

/** Beside `type` and `enum`, only these can refuse null. */
const strict = new Set(['$ref', 'allOf', 'anyOf', 'oneOf', 'not', 'if', 'then', 'else', 'const'])

/** Spells `nullable: true` of OpenAPI 3.0 as JSON Schema does. Receivers' tools would ignore it, and refuse the nulls that we send. */
export function withoutNullable<Given>(given: Given): Given {
  return mapSchema(given, (schema) => (schema.nullable === true ? allowingNull(schema) : schema))
}

/** Leaves `properties` and the like in their places, because a `$ref` may point there. */
function allowingNull(given: Schema): Schema {
  const { nullable: _, ...schema } = given
  const entries = Object.entries(schema)
  const moved = entries.filter(([name]) => strict.has(name))
  return {
    ...Object.fromEntries(entries.filter(([name]) => !strict.has(name))),
    ...(schema.type !== undefined && { type: [...new Set([schema.type, 'null'].flat())] }),
    ...(Array.isArray(schema.enum) && { enum: [...new Set([...schema.enum, null])] }),
    ...(moved.length > 0 && { anyOf: [Object.fromEntries(moved), { type: 'null' }] }),
  }
}
