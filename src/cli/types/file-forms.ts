// Tells the forms of a file with event types apart.
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { capitalsHint } from '../check-json.ts'
import { apiTypes, type BodyKind, type ForeignType } from './api-types.ts'
import type { Placed } from './read-values.ts'
import { ownSchema, partOf, type Part } from './references.ts'

const schemaKeywords = ['$schema', '$ref', 'properties', 'required', 'items', 'allOf', 'anyOf', 'oneOf']
const jsonTypes = /^(?:object|array|string|number|integer|boolean|null)(?:,|$)/

/** Whether a value is in the form that `types list --json` prints. */
export function isOwnForm(value: unknown): value is Part & { type: string } {
  return typeof partOf(value).type === 'string' && ('schema' in partOf(value) || !hasKeywords(value))
}

/** The types in a value of any other form. @throws INVALID_INPUT */
export function foreignTypes({ value, place }: Placed, stream: string, body?: BodyKind): ForeignType[] {
  const part = partOf(value)
  if ('openapi' in part || 'asyncapi' in part) return apiTypes(part, stream, body)
  if ('swagger' in part) throw invalidInput('the document', 'is Swagger 2: convert it to OpenAPI 3')
  if (body !== undefined) throw invalidInput('--body', 'is only for OpenAPI and AsyncAPI')
  if (hasKeywords(part))
    throw invalidInput(
      place,
      `is a bare JSON Schema, without the name of its type: run \`node -p "JSON.stringify({ type: 'order.created', schema: require('./schema.json') })" > event-types.json\`, and apply that file`,
    )
  const listed = Array.isArray(part.data) ? part.data : [part]
  if (listed.every(isOfSvix)) return listed.map(ofSvix)
  const entries = Object.entries(part)
  if (entries.length > 0 && entries.every(([, schema]) => isSchema(schema)))
    return entries.map(([type, schema]) => ({ type, schema: ownSchema(schema, schema) }))
  throw invalidInput(
    place,
    `must be an event type such as {"type":…,"schema":…}, a map from names to JSON Schemas, a type of Svix, or an OpenAPI or AsyncAPI document${capitalsHint(value, ['type', 'schema'])}`,
  )
}

function hasKeywords(value: unknown): boolean {
  return schemaKeywords.some((name) => name in partOf(value))
}

/** Any object is a valid schema, so a map of sample events would pass, and check nothing. */
function isSchema(value: unknown): boolean {
  return hasKeywords(value) || jsonTypes.test(String(partOf(value).type))
}

function isOfSvix(value: unknown): boolean {
  if (!isObject(value) || typeof value.name !== 'string') return false
  return (
    'schemas' in value || 'createdAt' in value || Object.keys(value).toSorted().join() === 'description,name'
  )
}

/** Svix's schemas describe the `payload`, which is an event's data here. A list without content has none. */
function ofSvix({ name, description, schemas, deprecated, archived, ...rest }: Part): ForeignType {
  if ([rest.featureFlag, rest.featureFlags].flat().some(Boolean))
    throw invalidInput(
      `the type ${name}`,
      'has a feature flag, but customers would see it here: remove the flag or the type',
    )
  const [newest] = Object.entries(partOf(schemas)).toSorted(([a], [b]) =>
    b.localeCompare(a, 'en', { numeric: true }),
  )
  const [version, schema] = newest ?? []
  const [example = null] = [partOf(schema).examples].flat()
  return {
    type: String(name),
    description: String(description ?? ''),
    deprecated: deprecated === true || archived === true,
    ...(version !== undefined && { version, schema: ownSchema(schema, schema), example }),
  }
}
