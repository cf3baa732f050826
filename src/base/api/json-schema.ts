/** A JSON Schema (2020-12), with the keywords that the API needs, and the type of the values it describes. */
export interface Schema<Value = unknown> {
  /** Only used by the compiler. No schema has it. */
  readonly '~value'?: Value
  $ref?: string
  type?: string | string[]
  enum?: readonly (string | null)[]
  /** The known values of a text that can also have others. */
  examples?: readonly string[]
  format?: string
  description?: string
  default?: unknown
  /** The value is a secret. */
  writeOnly?: boolean
  minimum?: number
  maximum?: number
  maxLength?: number
  minItems?: number
  maxItems?: number
  maxProperties?: number
  /** The total size of a map's names and values in UTF-8. JSON Schema has no keyword for this. */
  maxBytes?: number
  /** The entries that Millrace adds to a map. Its limits hold for them and for the others separately. */
  countedApart?: readonly string[]
  properties?: Record<string, Schema>
  /** What to do instead, for fields that the object no longer has. */
  instead?: Record<string, string>
  required?: string[]
  additionalProperties?: boolean | Schema
  items?: Schema
  oneOf?: Schema[]
}

/** The type of the values that a schema describes. */
export type Described<Of> = Of extends Schema<infer Value> ? Value : never

/**
 * A schema for each field of a type. `satisfies Fields<Webhook>` fails if one is missing or has another type.
 */
export type Fields<Of> = { [Name in keyof Of]-?: Schema<Of[Name]> }

/** The fields of an object by name. A name that ends with `?` is optional. */
type Members = Record<string, Schema>
type ObjectOf<Of extends Members> = {
  [Name in keyof Of as Name extends `${string}?` ? never : Name]: Described<Of[Name]>
} & { [Name in keyof Of as Name extends `${infer Bare}?` ? Bare : never]?: Described<Of[Name]> }

export const text: Schema<string> = { type: 'string' }
export const number: Schema<number> = { type: 'number' }
export const integer: Schema<number> = { type: 'integer' }
export const boolean: Schema<boolean> = { type: 'boolean' }
export const time: Schema<string> = { type: 'string', format: 'date-time' }
export const anyJson: Schema = {}
/** An object whose values are all strings. */
export const textMap: Schema<Record<string, string>> = { type: 'object', additionalProperties: text }

/** An object whose fields are checked elsewhere. */
export const anyObject: Schema<object> = { type: 'object', additionalProperties: true }

/** Whether null is one of its types. */
export function hasNull({ type }: Schema): boolean {
  return Array.isArray(type) && type.includes('null')
}

/** The same schema, but null is also allowed. */
export function orNull<Value>(schema: Schema<Value>): Schema<Value | null> {
  if (hasNull(schema)) return schema
  if (schema.oneOf !== undefined) return { ...schema, oneOf: [...schema.oneOf, { type: 'null' }] }
  if (typeof schema.type !== 'string') return { oneOf: [schema, { type: 'null' }] }
  return {
    ...schema,
    type: [schema.type, 'null'],
    ...(schema.enum && { enum: [...schema.enum, null] }),
  }
}

export function oneOf<Choice extends string>(...choices: Choice[]): Schema<Choice> {
  return { type: 'string', enum: choices }
}

export function list<Item>(items: Schema<Item>): Schema<Item[]> {
  return { type: 'array', items }
}

export function object<Of extends Members>(members: Of): Schema<ObjectOf<Of>> {
  const entries = Object.entries(members)
  return {
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, schema]) => [name.replace('?', ''), schema])),
    required: entries.flatMap(([name]) => (name.endsWith('?') ? [] : [name])),
  }
}

/** A request body. Unknown fields are rejected. */
export function body<Of extends Members>(members: Of): Schema<ObjectOf<Of>> {
  return { ...object(members), additionalProperties: false }
}

/** A reference to a schema in the document's components. */
export function named(name: string): Schema {
  return { $ref: `#/components/schemas/${name}` }
}
