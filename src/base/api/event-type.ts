import {
  anyJson,
  anyObject,
  body,
  boolean,
  integer,
  object,
  oneOf,
  orNull,
  text,
  time,
  type Fields,
  type Schema,
} from './json-schema.ts'

/** A JSON Schema, draft 2020-12. References have to point into the same schema. */
export interface JsonSchema {
  [keyword: string]: unknown
}

/** The description of an event type. */
export interface EventTypeFields {
  /** What the event means, for those who receive it: at most 4096 characters. Default: empty. */
  description: string
  /** The schema for the data, at most 64 KiB; null, the default: any data. */
  schema: JsonSchema | null
  /** Example data that matches the schema: at most 64 KiB. Default: none. */
  example: unknown
  /** Your own version of the schema: at most 64 characters. Default: none. */
  version: string | null
  /** Tells receivers to no longer rely on this type. Default: `false`. */
  deprecated: boolean
  /**
   * What the catalogue does with an event that doesn't match the schema: `refuse` it, or accept it and `report` it in
   * the log. The `publish` of an app's stream always refuses what its own schema rejects. Default: `refuse`.
   */
  onMismatch: 'refuse' | 'report'
}

/** What `eventTypes.set` takes. */
export interface GivenEventType extends Partial<Omit<EventTypeFields, 'schema'>> {
  /** A JSON Schema, or a schema whose library can give one, as Zod 4 and ArkType do. Default: any data. */
  schema?: JsonSchema | { readonly '~standard': object } | null
}

/** An event type of a stream. */
export interface EventType extends EventTypeFields {
  /** Such as `order.created`. */
  type: string
  /** ISO 8601, UTC. */
  updatedAt: string
}

/** How the recent events of a type compare with its schema. */
export interface CheckedType {
  type: string
  /** How many of its events were checked. */
  checked: number
  /** How many of those break the schema. */
  invalid: number
  /** The newest of those, with its first mistake. `path` is a JSON pointer into the data. */
  lastInvalid: { offset: number; publishedAt: string; path: string; problem: string } | null
  /** How many events have this type although the stream doesn't describe it. Those of sources and watched tables don't count. */
  undescribed: number
}

/**
 * The fields of an event type as data, for the input check, the OpenAPI document and the options of the command
 * line.
 */
export const eventTypeFields = {
  description: { ...text, maxLength: 4096, description: 'what the event means' },
  schema: { ...(anyObject as Schema<JsonSchema>), description: 'a JSON Schema that the data has to match' },
  example: { ...anyJson, description: 'example data, which has to match the schema' },
  version: { ...text, maxLength: 64, description: 'the version of the schema' },
  deprecated: { ...boolean, description: 'receivers should no longer rely on it' },
  onMismatch: {
    ...oneOf('refuse', 'report'),
    description: 'whether an event that breaks the schema is refused (default: refuse)',
  },
} satisfies Fields<EventTypeFields>

const { description, deprecated, onMismatch, example } = eventTypeFields
const nullable = { schema: orNull(eventTypeFields.schema), version: orNull(eventTypeFields.version) }

/** The request body that creates or replaces an event type. */
export const eventTypeBody = body({
  'description?': description,
  'schema?': nullable.schema,
  'example?': example,
  'version?': nullable.version,
  'deprecated?': deprecated,
  'onMismatch?': onMismatch,
})

/** A checked type as the server returns it. */
export const shownCheckedType = object({
  type: text,
  checked: integer,
  invalid: integer,
  lastInvalid: orNull(object({ offset: integer, publishedAt: time, path: text, problem: text })),
  undescribed: integer,
} satisfies Fields<CheckedType>)

/** An event type as the server returns it. */
export const shownEventType = object({
  type: text,
  ...eventTypeFields,
  ...nullable,
  updatedAt: time,
} satisfies Fields<EventType>)
