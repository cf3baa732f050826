import { integer, named, text, type Schema } from '../../../base/api/json-schema.ts'
import { methodAndPath, type Route } from '../../../base/api/routes/route.ts'
import { routes, type RouteName } from '../../../base/api/routes/routes.ts'
import { components } from './components.ts'
import { describeBody, describeQuery, type Parameter } from './describe-fields.ts'
import type { Helps } from './fields/help.ts'
import { commonParameters, routeFields } from './fields/route-fields.ts'
import { notesOn } from './notes/route-notes.ts'

/** An OpenAPI 3.1 document, with the parts that are used here. */
export interface OpenApi {
  openapi: string
  info: { title: string; version: string; description: string }
  paths: Record<string, Record<string, OpenApiOperation>>
  /** What webhooks send, by stream and type of event. */
  webhooks?: Record<string, object>
  components: { schemas: Record<string, Schema>; securitySchemes: object }
}

/** An operation of the document. */
export interface OpenApiOperation {
  operationId: string
  summary: string
  description?: string
  tags: string[]
  parameters?: Parameter[]
  requestBody?: { required: boolean; content: Record<string, { schema: Schema }> }
  responses: Record<
    string,
    { description: string; headers?: object; content?: Record<string, { schema: Schema }> }
  >
  security: object[]
}

/** The OpenAPI 3.1 document of the API, generated from the declarations of its routes. */
export function openApiDocument(version: string): OpenApi {
  return describeRoutes(version, routes)
}

/** The document of a server that only has these routes. */
export function describeRoutes(version: string, served: Record<string, Route>): OpenApi {
  const paths: OpenApi['paths'] = {}
  const fields = routeFields()
  const schemas = { ...components }
  for (const [name, route] of Object.entries(served)) {
    const helps = { ...commonParameters(name), ...fields[name as RouteName] }
    const operation = route.body ? { ...route, body: describeBody(route.body, helps, schemas) } : route
    const [method, path] = methodAndPath(name)
    const address = path.replace(/:(\w+)/g, '{$1}')
    paths[address] = { ...paths[address], [method.toLowerCase()]: describe(method, path, operation, helps) }
  }
  return forGenerators({
    openapi: '3.1.0',
    info: {
      title: 'Millrace',
      version,
      description:
        'Durable event streams, queues, schedules and locks in your own Postgres, delivered as signed webhooks.',
    },
    paths,
    components: {
      schemas,
      securitySchemes: {
        key: { type: 'http', scheme: 'bearer', description: 'The root key, or an API key.' },
      },
    },
  })
}

const maxInt32 = 2 ** 31 - 1

/** Many generators give an integer 32 bits unless it has a format. Linters only accept our own keywords as extensions. */
function forGenerators(document: OpenApi): OpenApi {
  const json = JSON.stringify(document, (_name, value: Schema | null) => {
    if (typeof value?.maxBytes === 'number')
      return {
        ...value,
        maxProperties: value.maxProperties && value.maxProperties + (value.countedApart?.length ?? 0),
        countedApart: undefined,
        maxBytes: undefined,
        'x-maxBytes': value.maxBytes,
      }
    if (value?.instead !== undefined) return { ...value, instead: undefined }
    const isLarge = [value?.type].flat().includes('integer') && (value?.maximum ?? Infinity) > maxInt32
    return isLarge ? { ...value, format: 'int64' } : value
  })
  return JSON.parse(json) as OpenApi
}

const replays = 'A repeat with the same Idempotency-Key gets the first response.'
const repeats: Record<NonNullable<Route['repeat']>, string> = {
  replays,
  'replays offsets': replays,
  'no effect': 'A repeat has no further effect.',
  'acts again': 'A repeat acts again.',
}

const keyHeader = {
  name: 'Idempotency-Key',
  in: 'header',
  required: false,
  description: 'Remembered for 24 hours. With another request, it is a 409.',
  schema: { ...text, minLength: 1, maxLength: 256 },
}
const replayHeaders = { 'Idempotent-Replayed': { description: '`true` for a repeat.', schema: text } }

function takesKey({ repeat, keepsResponse }: Route): boolean {
  return repeat === 'replays' || repeat === 'replays offsets' || keepsResponse === true
}

function describe(method: string, path: string, operation: Route, helps: Helps): OpenApiOperation {
  const api = path.startsWith('/v1/')
  const { scopes, callers, repeat, keepsResponse } = operation
  const parameters = [
    ...pathParameters(path),
    ...describeQuery(operation, helps),
    ...(takesKey(operation) ? [keyHeader] : []),
  ]
  const rules = [
    scopes.length > 0 && `Scopes: ${scopes.join(', ')}.`,
    repeat && repeats[repeat],
    keepsResponse && 'With the same Idempotency-Key, it does nothing, and gets the first response.',
  ]
  const paragraphs = [rules.filter(Boolean).join(' '), ...notesOn(`${method} ${path}`)]
  const description = paragraphs.filter(Boolean).join('\n\n')
  return {
    operationId: operationId(method, path),
    summary: operation.summary,
    ...(description && { description }),
    tags: [path.split('/')[api ? 2 : 0] || 'server'],
    ...(parameters.length > 0 && { parameters }),
    ...(operation.body && { requestBody: requestBody(operation, operation.body) }),
    responses: responses(operation),
    security: typeof callers === 'string' ? [] : [{ key: [] }],
  }
}

/** Generated clients name their functions after it, so a change breaks them. */
function operationId(method: string, path: string): string {
  const words = path.split('/').flatMap((part) => part.replace(':', 'by-').split(/[-.]/))
  return [method.toLowerCase(), ...words.filter((word) => word !== '' && word !== 'v1')]
    .map((word, index) => (index === 0 ? word : word[0]?.toUpperCase() + word.slice(1)))
    .join('')
}

function pathParameters(path: string): Parameter[] {
  return Array.from(path.matchAll(/:(\w+)/g), ([, name = '']) => ({
    name,
    in: 'path',
    required: true,
    schema: name === 'offset' ? integer : text,
  }))
}

function requestBody({ optional = false, media }: Route, schema: Schema) {
  return {
    required: !optional,
    content: { 'application/json': { schema }, ...(media?.body && { [media.body]: { schema: text } }) },
  }
}

function responses(route: Route): OpenApiOperation['responses'] {
  const { answers, media } = route
  const problem = {
    description: 'A problem',
    content: { 'application/problem+json': { schema: named('Problem') } },
  }
  const known = Object.entries(answers).map(([status, schema]) => [
    status,
    { ...answer(schema, media?.answer), ...(takesKey(route) && { headers: replayHeaders }) },
  ])
  return { ...Object.fromEntries(known), default: problem }
}

/** If a response has another media type, it can also be JSON, unless its schema is just text. */
function answer(schema: Schema | null, other: string | undefined) {
  if (schema === null) return { description: 'Done' }
  const json = other === undefined || schema !== text
  return {
    description: 'Done',
    content: { ...(json && { 'application/json': { schema } }), ...(other && { [other]: { schema: text } }) },
  }
}
