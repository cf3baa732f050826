import { describePlainError } from '../errors/describe-error.ts'
import { invalidInput } from '../errors/millrace-error.ts'
import { loosenZod } from './loosen-zod.ts'

/** A schema of Zod, Valibot, ArkType or any other library that implements Standard Schema. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => Validated<Output> | Promise<Validated<Output>>
    readonly types?: { readonly input: Input; readonly output: Output } | undefined
  }
}

type Validated<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] }

/** Why a schema has rejected a value. */
export interface SchemaIssue {
  readonly message: string
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** What a schema accepts. */
export type InputOf<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>['input']

/** What a schema returns, after its defaults and transforms. */
export type OutputOf<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>['output']

type Form = 'input' | 'output'
type Converters = Record<Form, (options: object) => Record<string, unknown>>

export function isStandardSchema(value: unknown): value is StandardSchema {
  return typeof (value as Partial<StandardSchema> | null | undefined)?.['~standard']?.validate === 'function'
}

/**
 * Asks a schema's library for a JSON Schema; undefined: it offers none.
 *
 * @throws the library's error, if JSON Schema can't express the schema
 */
export function jsonSchemaOf(
  schema: StandardSchema,
  form: Form,
  libraryOptions?: object,
): Record<string, unknown> | undefined {
  const { jsonSchema } = schema['~standard'] as { jsonSchema?: Converters }
  const looser = schema['~standard'].vendor === 'zod' && { override: loosenZod(form) }
  return jsonSchema?.[form]({ target: 'draft-2020-12', libraryOptions: { ...libraryOptions, ...looser } })
}

/**
 * Replaces a library's schema in the field `schema` with its JSON Schema. Read as JSON, it would check nothing.
 *
 * @throws INVALID_INPUT if there is none
 */
export function withJsonSchema<Fields extends { schema?: unknown }>(
  fields: Fields,
): Omit<Fields, 'schema'> & { schema?: Record<string, unknown> | null } {
  const schema = fields?.schema
  if (isLibrarySchema(schema)) return { ...fields, schema: convert(schema) }
  const parts = new Set<unknown>([schema])
  for (const part of parts) {
    if (isLibrarySchema(part))
      throw invalidInput(
        'schema',
        `has a schema of ${part['~standard'].vendor} inside: pass one for the whole data`,
      )
    if (typeof part === 'object' && part !== null) for (const inner of Object.values(part)) parts.add(inner)
  }
  return fields as Omit<Fields, 'schema'>
}

/** The result of `z.toJSONSchema` can validate too, but it is plain JSON otherwise. */
function isLibrarySchema(value: unknown): value is StandardSchema {
  if (!isStandardSchema(value)) return false
  return Object.getPrototypeOf(value) !== Object.prototype || Object.keys(value).includes('~standard')
}

function convert(schema: StandardSchema): Record<string, unknown> {
  let why = `this schema of ${schema['~standard'].vendor} offers none`
  try {
    const converted = jsonSchemaOf(schema, 'input')
    if (converted !== undefined) return converted
  } catch (error) {
    why = describePlainError(error)
  }
  throw invalidInput(
    'schema',
    `cannot be converted to JSON Schema (${why}): pass a JSON Schema, or declare the type with app.stream`,
  )
}
