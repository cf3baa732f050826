// The requests for each route. Those that take a tenant need a case, and a customer's credentials try all of them.
import type { Schema } from '../../../../src/base/api/json-schema.ts'
import type { Route } from '../../../../src/base/api/routes/route.ts'
import { routes } from '../../../../src/base/api/routes/routes.ts'
import { openApiDocument } from '../../../../src/server/http/openapi/document.ts'
import { everything, newName, source, yearly, type Given, type Kind } from './cases.ts'
import type { Shop } from './shop.ts'

const { schemas } = openApiDocument('1').components

function hasTenant(schema: Schema | undefined): boolean {
  if (schema?.$ref !== undefined) return hasTenant(schemas[schema.$ref.split('/').at(-1)!])
  if (schema === undefined) return false
  const inner = [schema.items, ...(schema.oneOf ?? []), ...Object.values(schema.properties ?? {})]
  return schema.properties?.tenant !== undefined || inner.some(hasTenant)
}

export const allRoutes = Object.entries<Route>(routes)

/** Where a route takes a tenant; undefined: it takes none. */
export function placeOfTenant(name: string): 'path' | 'query' | 'body' | undefined {
  const { query, body } = routes[name] as Route
  if (name.includes(':tenant')) return 'path'
  if (query?.tenant !== undefined) return 'query'
  // its endpoints are checked one by one, so its schema doesn't list their fields
  return hasTenant(body) || name === 'POST /v1/webhooks/import' ? 'body' : undefined
}

/** A request without its tenant. Its `values` go into the path. */
export interface Asked {
  values?: Record<string, unknown>
  query?: string
  body?: (fields: object) => unknown
}

type RouteCase = [kind: Kind, ask?: (shop: Shop, given: Given & { stream: string }) => Asked]

const beside = (body: object): Asked => ({ body: (fields) => ({ ...body, ...fields }) })
const waitingRun = ({ waiting }: Given): Asked => ({ values: { job: 'later', run: `key:${waiting}` } })

/** The other cases still need acme and its links. */
const inPlaceOfAcme =
  (tenant: string) =>
  (_: Shop, { fields }: Given): Asked =>
    fields.tenant === 'acme' ? { values: { tenant } } : {}

export const routeCases: Record<string, RouteCase> = {
  'POST /v1/streams/:stream/events': ['labels', (_, { data }) => beside({ type: 'noted', data })],
  'GET /v1/streams/:stream/events': ['reads', () => ({ query: 'after=0' })],
  'GET /v1/streams/:stream/search': ['reads'],
  'GET /v1/streams/:stream/consumers/:consumer/events': ['reads'],
  'POST /v1/webhooks': ['grants', (shop, { stream }) => beside({ stream, url: shop.urlOf('acme') })],
  'POST /v1/webhooks/import': [
    'grants',
    (shop, { stream }) => ({
      body: (fields) => ({ stream, endpoints: [{ id: newName(), url: shop.urlOf('acme'), ...fields }] }),
    }),
  ],
  'GET /v1/webhooks': ['reads'],
  'PUT /v1/sources/:name': ['labels', () => beside({ ...source, stream: newName() })],
  'GET /v1/tenants/:tenant': ['finds'],
  'GET /v1/tenants/:tenant/erasure-preview': ['finds'],
  'PUT /v1/tenants/:tenant': ['finds', () => ({ body: () => ({ maxWebhooks: 1000 }) })],
  'POST /v1/tenants/:tenant/suspend': ['finds', inPlaceOfAcme('initech')],
  'POST /v1/tenants/:tenant/revoke-links': ['finds', inPlaceOfAcme('initech')],
  'POST /v1/tenants/:tenant/resume': ['finds'],
  'DELETE /v1/tenants/:tenant': ['finds', inPlaceOfAcme('umbrella')],
  'POST /v1/tokens': ['grants', (_, { stream }) => beside({ stream })],
  'POST /v1/portal-links': ['grants', (_, { stream }) => beside({ stream })],
  'POST /v1/keys': [
    'grants',
    (_, { stream }) => beside({ name: 'a key', scopes: everything, streams: [stream] }),
  ],
  'GET /v1/keys': ['reads'],
  'GET /v1/runs': ['reads', () => ({ query: 'job=report' })],
  'GET /v1/jobs/:job/runs/:run': ['finds'],
  'GET /v1/jobs/:job/runs/:run/steps': ['finds'],
  'GET /v1/jobs/:job/runs/:run/output': ['finds'],
  'GET /v1/jobs/:job/runs/:run/children': ['finds', () => ({ query: 'step=parts' })],
  'GET /v1/jobs/:job/runs/:run/logs': ['finds'],
  'GET /v1/jobs/:job/runs/:run/attempts': ['finds'],
  'POST /v1/jobs/:job/runs/:run/token': ['grants'],
  'POST /v1/jobs/:job/runs/:run/signal': [
    'finds',
    (_, given) => ({ ...waitingRun(given), body: () => ({ name: 'go' }) }),
  ],
  'POST /v1/jobs/:job/runs/:run/cancel': ['finds', (_, given) => waitingRun(given)],
  'POST /v1/jobs/:job/runs/:run/retry': ['finds', (_, given) => waitingRun(given)],
  'POST /v1/jobs/:job/cancel': [
    'narrows',
    (_, given) => ({ ...waitingRun(given), ...beside({ key: given.waiting }) }),
  ],
  'POST /v1/jobs/:job/runs': [
    'labels',
    (_, given) => ({ ...waitingRun(given), ...beside({ data: given.data }) }),
  ],
  'PUT /v1/schedules/:name': [
    'labels',
    (_, { data }) => beside({ ...yearly, target: { kind: 'queue', name: 'later' }, data }),
  ],
}

/** The method, path and body of a route's case. In a path or a query, a tenant stands as a template would write it. */
export function requestOf(
  name: string,
  shop: Shop,
  given: Given,
  stream = 'orders',
): [string, string, unknown] {
  const [method, pattern] = name.split(' ') as [string, string]
  const { values, query, body } = routeCases[name]![1]?.(shop, { ...given, stream }) ?? {}
  const { fields } = given
  const all = { stream, job: 'report', run: 'key:january', tenant: fields.tenant, ...values }
  const path = pattern.replace(/:(\w+)/g, (_, part: string) => String(part in all ? all[part] : newName()))
  const search = new URLSearchParams(query)
  if (placeOfTenant(name) === 'query')
    for (const [field, value] of Object.entries(fields)) search.set(field, String(value))
  return [method, `${path}?${search}`, body?.(fields) ?? (method === 'POST' ? {} : undefined)]
}

/** A route's paths, with each value that belongs to somebody else. `own` adds acme's. */
export function pathsOf(pattern: string, shop: Shop, own: boolean): string[] {
  const owners = own ? [shop.ids.globex!, shop.ids.acme!] : [shop.ids.globex!]
  const values: Record<string, unknown[]> = {
    stream: ['internal', 'millrace.audit', ...(own ? ['orders'] : [])],
    id: pattern.includes('/keys/')
      ? owners.map(({ key }) => key)
      : [shop.alerts, ...owners.map(({ webhook }) => webhook)],
    offset: shop.offsets,
    tenant: ['globex'],
    job: ['report'],
    queue: ['later'],
    run: [shop.ids.globex!.run, 'key:january'],
  }
  const [place, name] = /:(\w+)(?=\/|$)(?<!key:january)/.exec(pattern) ?? []
  if (place === undefined) return [pattern]
  return (values[name!] ?? ['any']).flatMap((value) =>
    pathsOf(pattern.replace(place, String(value)), shop, own),
  )
}
