import type { Context, Hono } from 'hono'
import { assertMayCall } from '../http/access.ts'
import { admit, problemFor } from '../http/admit.ts'
import type { Gate } from '../http/auth.ts'
import { bearerToken } from '../http/bearer-token.ts'
import { problemsBelow } from '../http/base-path.ts'
import { pathBelow } from '../http/path-below.ts'
import { bodyOf, copiesOf, dataLimits, readBody, type BodyText } from '../http/body.ts'
import { plainHeaders } from '../http/app.ts'
import { executionOf } from '../http/execution-of.ts'
import { findRoute, needsKey, type FoundRoute } from '../http/find-route.ts'
import { createRouter } from '../http/create-router.ts'
import { crossOrigin } from '../http/cross-origin.ts'
import { asMillraceError, logFailure, problemResponse } from '../http/problem.ts'
import { fromUrlText } from '../http/signature.ts'
import { assertReadablePath, contextOf, patternOf } from '../http/route-context.ts'
import type { ApiKey } from '../../base/api/key.ts'
import { methodAndPath } from '../../base/api/routes/route.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { Erasure, EventErasure, Tenant, TenantPage } from '../../base/api/tenant.ts'
import { maxSourceBytes } from '../../webhooks/inbound/body-memory.ts'
import { findStoredSources } from '../../webhooks/inbound/read-sources.ts'
import { countKeysOf } from '../../admin/keys/count-keys.ts'
import {
  databaseNamed,
  homeOf,
  placeTenant,
  readPlacements,
  type Databases,
  type Directory,
} from './placements.ts'
import { endSubscriptionsOf } from '../../webhooks/registry/subscriptions.ts'
import { tenantTag } from '../../webhooks/registry/webhook-id.ts'
import { isSharedWebhook } from './shared-settings.ts'
import { splitImport } from './split-import.ts'
import { tenantsOf, type ReadRequest } from './tenants-of.ts'

/** Handles requests to one database. */
export type DatabaseApp = Pick<Hono, 'fetch'>

/** Options of {@link createFront}. */
export interface FrontOptions {
  databases: Databases
  directory: Directory
  ports: Ports
  /** The home database's gate, which all databases share. */
  gate: Gate
  /** The same as in the apps. */
  allowedOrigins: readonly string[]
  /** The same as in the apps. Default: none. */
  basePath?: string
  /** The claim in agents' tokens that names their tenant; null: none. */
  tenantClaim: string | null
  /** Returns the app of a database. */
  appOf(name: string): DatabaseApp | Promise<DatabaseApp>
  /** Takes the requests that change what all databases share. Default: the app of the home database. */
  sharedApp?: DatabaseApp
}

const { maxBytes } = dataLimits({})
/** How long to wait for a tenant that is being moved. */
const movingMs = 5_000
const lookMs = 50

/**
 * One API for several databases. Each request goes to the database that its tenant lives in, or to the home
 * database if it is not about a tenant. With a key that is not bound to a tenant, `?database=` selects another one.
 */
export function createFront(options: FrontOptions): DatabaseApp {
  const { databases, ports, allowedOrigins, appOf, basePath = '' } = options
  const [homeName] = homeOf(databases)
  const logged = (error: unknown, request: Request): MillraceError => {
    const known = asMillraceError(error)
    if (known.status >= 500) logFailure(ports.log, request, known)
    return known
  }
  const getPath = pathBelow(basePath)
  const api = createRouter(basePath)
  api.onError((error, c) => problemFor(c, logged(error, c.req.raw)))
  if (basePath !== '') api.use(problemsBelow(basePath))
  api.use(plainHeaders, crossOrigin(allowedOrigins))
  api.all('*', (c) => route(options, c))
  return {
    async fetch(request, ...rest) {
      const path = getPath(request)
      if (needsKey(request.method, path)) return api.fetch(request, ...rest)
      const found = findRoute(request.method, path)
      try {
        if (found?.name === 'POST /in/:name') {
          const copy = copiesOf(request, maxSourceBytes)
          return await followSource(options, found, async (name) =>
            (await appOf(name)).fetch(copy(), ...rest),
          )
        }
        const name =
          found?.route.database === 'tenant'
            ? await homeOfAgent(options, request, found.params.key)
            : homeName
        return await (await appOf(name)).fetch(request, ...rest)
      } catch (error) {
        return problemResponse(logged(error, request))
      }
    },
  }
}

/**
 * The database of the tenant that an agent's key is bound to, or that its token from the identity provider names.
 *
 * @param inAddress the key, if the URL contains it
 */
async function homeOfAgent(options: FrontOptions, { headers }: Request, inAddress?: string): Promise<string> {
  const key = inAddress ?? bearerToken(headers.get('authorization') ?? undefined) ?? ''
  const known = await options.gate.identify(key)
  const tenant = known === null ? tenantIn(key, options.tenantClaim) : known.grant.tenant?.name
  return placeOf(options, [tenant === undefined ? null : await tenantTag(tenant)])
}

/** The tenant that a token names. It is not verified here: the app that gets the request does that. */
function tenantIn(token: string, claim: string | null): string | undefined {
  try {
    const claims = JSON.parse(fromUrlText(token.split('.')[1] ?? '')) as Record<string, unknown> | null
    const name = claim === null ? undefined : claims?.[claim]
    return typeof name === 'string' ? name : undefined
  } catch {
    return undefined
  }
}

async function route(options: FrontOptions, c: Context): Promise<Response> {
  const { databases } = options
  const caller = await admit(c, options.gate)
  if (!('grant' in caller)) return caller
  const { grant } = caller
  const { method } = c.req.raw
  assertReadablePath(c.req.url)
  const url = new URL(c.req.url)
  const found = findRoute(method, c.req.path)
  // the database's app checks that too, but a tenant is placed before it gets the request
  if (found !== undefined) {
    const pattern = patternOf(methodAndPath(found.name)[1])
    assertMayCall({ ...contextOf(c, pattern), caller }, found.route, url.searchParams)
  }
  const body = bodyOf(c.req.raw) && (await readBody(c.req.raw, { maxBytes, ndjson: true }))
  const named = grant.tenant === null ? url.searchParams.get('database') : null
  if (named !== null) {
    databaseNamed(databases, named)
    url.searchParams.delete('database')
  }
  const request = { method, url, body, found }
  if (request.found?.name === 'POST /v1/webhooks/import' && grant.tenant === null && body !== null)
    return routeImport(options, c, { ...request, body }, named)
  const tags = await tenantsOf(request, grant)
  const isChosen = named !== null && canChoose(request, tags)
  if (isChosen && request.found?.name === 'PUT /v1/tenants/:tenant') {
    const tenant = decodeURIComponent(request.found.params.tenant!)
    await placeTenant(databases, options.ports.clock, { tenant, database: named })
    options.directory.forget(known(tags))
  }
  const { sharedApp } = options
  if (sharedApp !== undefined && grant.tenant === null && (await changesShared(databases, request, tags)))
    return send({ ...options, appOf: () => sharedApp }, c, homeOf(databases)[0], request)
  const sendTo: SendTo = (name) => send(options, c, name, request)
  const answer = await (isChosen ? sendTo(named) : followTenant(options, sendTo, request, tags))
  return answer.ok && method !== 'HEAD' ? finish(options, c, request, answer) : answer
}

/** Unlike other requests, an import can be about the tenants of several databases. */
function routeImport(
  options: FrontOptions,
  c: Context,
  request: ReadRequest & { body: BodyText },
  named: string | null,
): Promise<Response> {
  const { databases, directory, ports, sharedApp } = options
  const shared = sharedApp === undefined ? options : { ...options, appOf: () => sharedApp }
  const endAt = ports.clock.now() + movingMs
  return splitImport(request.body.text, {
    directory,
    named,
    send(name, text) {
      const part = { ...request, body: { ...request.body, text } }
      return name === null ? send(shared, c, homeOf(databases)[0], part) : send(options, c, name, part)
    },
    async waitForMove() {
      await sleep(ports.clock, lookMs)
      return ports.clock.now() < endAt
    },
  })
}

async function changesShared(
  databases: Databases,
  { found }: ReadRequest,
  tags: readonly (string | null)[],
): Promise<boolean> {
  if (found?.route.database !== 'shared settings') return false
  const { id } = found.params
  // every id seems to begin with a tag, whether its webhook has a tenant or not
  return tags.includes(null) || (id !== undefined && isSharedWebhook(databases, id))
}

/** Whether `?database=` decides where a request goes. */
function canChoose({ found }: ReadRequest, tags: readonly (string | null)[]): boolean {
  if (found === undefined) return true
  const { name, route, params } = found
  // a tenant is erased where it lives
  if (route.database === 'home only' || name === 'DELETE /v1/tenants/:tenant') return false
  // The id of a webhook says which database it is in. A tenant's new webhook goes to the database that was named.
  return route.database !== 'shared settings' || (params.id === undefined && !tags.includes(null))
}

/** Keys are in the home database, and their tenants may not be. So a few requests have a part in other databases. */
async function finish(
  options: FrontOptions,
  c: Context,
  request: ReadRequest,
  answer: Response,
): Promise<Response> {
  switch (request.found?.name) {
    case 'DELETE /v1/keys/:id':
      await endElsewhere(options, request.found.params.id!)
      return answer
    case 'PATCH /v1/keys/:id': {
      const { id, scopes, streams } = (await answer.clone().json()) as ApiKey
      const kept = scopes.includes('read') ? streams : []
      if (kept !== null) await endElsewhere(options, id, kept)
      return answer
    }
    case 'DELETE /v1/tenants/:tenant': {
      const atHome = await send(options, c, homeOf(options.databases)[0], request)
      if (!atHome.ok) return atHome
      const erasure = (await answer.json()) as Erasure
      // its runs are at home, and may be all that it has
      if (((await atHome.json()) as Erasure).warning === undefined) delete erasure.warning
      return Response.json(erasure, { status: answer.status, headers: answer.headers })
    }
    case 'POST /v1/streams/:stream/erase':
      return eraseElsewhere(options.databases, (name) => send(options, c, name, request), answer)
    case 'GET /v1/tenants':
    case 'GET /v1/tenants/:tenant':
    case 'PUT /v1/tenants/:tenant':
    case 'POST /v1/tenants/:tenant/suspend':
    case 'POST /v1/tenants/:tenant/resume':
      return countKeys(options.databases, answer)
    default:
      return answer
  }
}

/** An offset doesn't say where its event is, and one that has moved has left its runs behind. */
async function eraseElsewhere([, ...others]: Databases, sendTo: SendTo, atHome: Response): Promise<Response> {
  const total = (await atHome.json()) as EventErasure
  for (const [name] of others) {
    const answer = await sendTo(name)
    if (!answer.ok) return answer
    const { done, events, warning } = (await answer.json()) as EventErasure
    total.done &&= done
    total.events += events
    if (warning === undefined) delete total.warning
  }
  return Response.json(total, { status: total.done ? 200 : 202, headers: atHome.headers })
}

/** All keys are in the home database: the one that a tenant lives in would say that it has none. */
async function countKeys(databases: Databases, answer: Response): Promise<Response> {
  const [homeName, home] = homeOf(databases)
  const body = (await answer.json()) as Tenant | TenantPage
  const elsewhere = ('tenants' in body ? body.tenants : [body]).filter(
    ({ database }) => database !== homeName,
  )
  if (elsewhere.length > 0) {
    const names = elsewhere.map(({ name }) => name)
    const keys = await countKeysOf(home, names)
    for (const tenant of elsewhere) tenant.keys = keys.get(tenant.name) ?? 0
  }
  return Response.json(body, answer)
}

/** The subscriptions made with a key end by themselves in the home database, but not in the others. */
async function endElsewhere(
  { databases, ports }: FrontOptions,
  key: string,
  kept?: readonly string[],
): Promise<void> {
  const [, ...others] = databases
  await Promise.all(
    others.map(([database, db]) =>
      endSubscriptionsOf(db, key, kept).catch((error: unknown) =>
        ports.log.error(
          { database, key, err: error },
          'Could not end the subscriptions of a revoked or changed key',
        ),
      ),
    ),
  )
}

const known = (tags: readonly (string | null)[]): string[] => tags.filter((tag) => tag !== null)

/** Sends a request to the app of a database. */
type SendTo = (database: string) => Promise<Response>

/** Sources are in the home database, which refuses the event if the source's tenant lives in another one. */
async function followSource(options: FrontOptions, found: FoundRoute, sendTo: SendTo): Promise<Response> {
  const [homeName, home] = homeOf(options.databases)
  const answer = await sendTo(homeName)
  if (answer.ok || !(await codeOf(answer)).startsWith('TENANT_')) return answer
  const [source] = await findStoredSources(home, [decodeURIComponent(found.params.name!)])
  return followTenant(options, sendTo, { found }, [source?.tenant ? await tenantTag(source.tenant) : null])
}

/** Sends a request to the tenant's database, and again to the new one if the tenant has just moved. */
async function followTenant(
  options: FrontOptions,
  sendTo: SendTo,
  request: Pick<ReadRequest, 'found'>,
  tags: readonly (string | null)[],
): Promise<Response> {
  const { clock } = options.ports
  const endAt = clock.now() + movingMs
  if (request.found?.route.database !== 'tenant events') options.directory.forget(known(tags))
  for (let name = await placeOf(options, tags); ;) {
    const answer = await sendTo(name)
    const mayHaveMoved = known(tags).length > 0 && [404, 409, 503].includes(answer.status)
    const code = mayHaveMoved ? await codeOf(answer) : ''
    const refused = code.startsWith('TENANT_')
    // a database that the tenant has left doesn't find its webhooks, and only erases the old copy
    const isDoubtful =
      code === 'NOT_FOUND' || (answer.ok && request.found?.name === 'DELETE /v1/tenants/:tenant')
    if (!refused && !isDoubtful) return answer
    // before the directory, which learns of a move last
    const isMoving = refused || (await hasLeft(options.databases, name, known(tags)))
    options.directory.forget(known(tags))
    const next = await placeOf(options, tags)
    if (next === name) {
      const isLate = clock.now() >= endAt
      if (!isMoving || (isLate && code === 'TENANT_MOVING')) return answer
      if (isLate && refused && !(await isBeingMoved(options.databases, known(tags)))) return answer
      if (isLate) throw new MillraceError('TENANT_MOVING', 'the tenant is being moved to another database')
      await sleep(clock, lookMs)
    }
    name = next
  }
}

/** Near the end of a move, both databases say that the tenant lives elsewhere. Only the home database knows why. */
async function isBeingMoved(databases: Databases, tags: readonly string[]): Promise<boolean> {
  const placed = await readPlacements(homeOf(databases)[1], tags)
  return [...placed.values()].some(({ copyIn }) => copyIn !== null)
}

/** Whether a database knows that one of the tenants lives in another one. */
async function hasLeft(databases: Databases, name: string, tags: readonly string[]): Promise<boolean> {
  const placed = await readPlacements(databaseNamed(databases, name), tags)
  return [...placed.values()].some(({ database }) => database !== name)
}

/**
 * @throws INVALID_INPUT if the events belong to tenants in several databases, since those can't be published
 *   together
 */
async function placeOf(
  { databases, directory }: FrontOptions,
  tags: readonly (string | null)[],
): Promise<string> {
  const [homeName] = homeOf(databases)
  const places = new Set(await directory.find(known(tags)))
  if (tags.includes(null)) places.add(homeName)
  const [place = homeName, ...others] = places
  if (others.length === 0) return place
  throw invalidInput(
    'tenant',
    `contains tenants of several databases (${[place, ...others].join(', ')}): publish their events one database at a time`,
  )
}

async function codeOf(answer: Response): Promise<string> {
  const problem = (await answer
    .clone()
    .json()
    .catch(() => null)) as { code?: unknown } | null
  return String(problem?.code)
}

async function send(
  { appOf }: FrontOptions,
  c: Context,
  name: string,
  { method, url, body }: ReadRequest,
): Promise<Response> {
  const { headers, signal } = c.req.raw
  // a string would get a Content-Type
  const bytes = body && new TextEncoder().encode(body.text)
  const request = new Request(url, { method, headers, signal, body: bytes })
  return (await appOf(name)).fetch(request, c.env as object, executionOf(c))
}
