import type { JsonSchema } from '../../base/api/event-type.ts'
import { canonicalJson } from '../../base/json/canonical-json.ts'
import { isObject } from '../../base/json/is-object.ts'
import { jsonSchemaOf, type StandardSchema } from '../../base/json/standard-schema.ts'

/** Makes a library allow anything in a place that JSON Schema can't express, instead of giving up on the whole. */
const lenient: Record<string, object> = {
  zod: { unrepresentable: 'any' },
  arktype: { fallback: ({ base }: { base: object }) => base },
}

/**
 * JSON Schemas for the events of a declared type, the most exact one first; none if the library offers none. A stream
 * holds the schema's output if the app has published, and its input if somebody else has, so they allow both.
 */
export function describeSchema(schema: StandardSchema): JsonSchema[] {
  const [input, output] = [formOf(schema, 'input'), formOf(schema, 'output')]
  if (input === undefined) return []
  const both = eitherRoot(input, output ?? input)
  return [both, without(both, (name, value) => name === 'pattern' && typeof value === 'string')]
}

function formOf(schema: StandardSchema, form: 'input' | 'output'): JsonSchema | undefined {
  try {
    const converted = jsonSchemaOf(schema, form, lenient[schema['~standard'].vendor])
    return converted && (JSON.parse(JSON.stringify(converted)) as JsonSchema)
  } catch {
    // the library still checks the data
    return undefined
  }
}

function eitherRoot(
  { $schema, $defs, ...input }: JsonSchema,
  { $schema: _same, $defs: outputDefs, ...output }: JsonSchema,
): JsonSchema {
  const defs = { ...(outputDefs as JsonSchema), ...eitherOfEach($defs, outputDefs) }
  return { $schema, ...either(input, output), ...(Object.keys(defs).length > 0 && { $defs: defs }) }
}

function either(input: JsonSchema, output: JsonSchema): JsonSchema {
  if (shapeOf(input) === shapeOf(output)) return input
  const differsOnlyIn = (keyword: string): boolean =>
    shapeOf({ ...input, [keyword]: undefined }) === shapeOf({ ...output, [keyword]: undefined })
  if (isObject(input.items) && isObject(output.items) && differsOnlyIn('items'))
    return { ...input, items: either(input.items, output.items) }
  if (
    isObject(input.properties) &&
    namesOf(input.properties) === namesOf(output.properties) &&
    differsOnlyIn('properties')
  )
    return { ...input, properties: eitherOfEach(input.properties, output.properties) }
  return { anyOf: [input, output] }
}

function eitherOfEach(inputs: unknown = {}, outputs: unknown = {}): JsonSchema {
  return Object.fromEntries(
    Object.entries(inputs as JsonSchema).map(([name, input]) => {
      const output = (outputs as JsonSchema)[name]
      return [name, isObject(input) && isObject(output) ? either(input, output) : input]
    }),
  )
}

function namesOf(properties: unknown): string {
  return Object.keys(properties ?? {})
    .sort()
    .join()
}

/** Leaves out what an output only has because defaults were filled in and unknown fields removed. */
function shapeOf(schema: JsonSchema): string {
  return canonicalJson(
    without(schema, (name, value) =>
      name === 'required'
        ? Array.isArray(value)
        : name === 'additionalProperties'
          ? value === false
          : name === 'default' && !isObject(value),
    ),
  )
}

function without(schema: JsonSchema, isLeftOut: (name: string, value: unknown) => boolean): JsonSchema {
  return JSON.parse(
    JSON.stringify(schema, (name, value: unknown) => (isLeftOut(name, value) ? undefined : value)),
  ) as JsonSchema
}
