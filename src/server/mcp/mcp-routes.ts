// This folder doesn't use the official SDK (`@modelcontextprotocol/server`): its Events are experimental, and come with a
// delivery engine of their own. The clients in test/server/mcp are unchanged third-party ones.
import { checkName } from '../../admin/tenants/unknown-names.ts'
import { version } from '../../base/api/version.ts'
import { agentRoutes } from '../../base/api/routes/agents.ts'
import { assertSharedName } from '../../base/names/names.ts'
import type { AppOptions } from '../http/context.ts'
import { asMillraceError, logFailure, problemResponse } from '../http/problem.ts'
import { resource, type Handler, type OpenHandler } from '../http/resource.ts'
import { assertMeantForAll } from '../http/meant-for-all.ts'
import { isFromOwnOrigin } from '../http/session.ts'
import { viewOf } from '../http/tenant-view.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { findMisspelledTenant } from '../../base/errors/misspelled-tenant.ts'
import { assertMcpTenants, type McpSettings } from '../../admin/settings/settings.ts'
import { openToAgents } from '../../events/streams/open-to-agents.ts'
import type { Call, Caller, McpParts } from './call.ts'
import { listEvents } from './events/event-types.ts'
import { pollEvents } from './events/poll.ts'
import { subscribe, unsubscribe } from './events/subscribe.ts'
import { createVerifier } from './events/verify-callback.ts'
import { createFindCaller, type FindCaller } from './find-caller.ts'
import { RpcError, toRpcError } from './rpc-error.ts'
import {
  assertProtocol,
  currentVersion,
  olderVersions,
  readMessage,
  resultText,
  type RpcMessage,
} from './rpc.ts'
import { callTool } from './tools/call-tool.ts'
import { listTools } from './tools/list-tools.ts'
import type { OpenContext } from '../http/route-context.ts'
import { actorWithUser } from '../http/actor.ts'

/** Registers routes in an app, through its option `mcpRoutes`. */
export type McpRoutes = NonNullable<AppOptions['mcpRoutes']>

/**
 * Lets AI agents read the streams that the operator has opened to them, and subscribe to their events: `POST /mcp`,
 * and `POST /mcp/{key}` for clients that can't send a key in a header. It is an option of `createApp`, so that
 * servers without it don't load this code.
 *
 * @throws INVALID_SETTING if an issuer lacks its `tenantClaim`, or a claim its `tenantStreams`
 */
export function mcpRoutes(settings: McpSettings): McpRoutes {
  if (settings.issuer) assertMcpTenants(settings)
  return (app, options, gate) => {
    const parts = { app, options, settings, gate }
    const answer = createEndpoint(parts)
    const { url, issuer } = settings
    const metadata: OpenHandler<string> = (c) => {
      if (issuer === null) throw new MillraceError('NOT_FOUND', 'this server only accepts API keys')
      return c.json({ resource: url, authorization_servers: [issuer], scopes_supported: ['read'] })
    }
    const handlers = {
      'POST /mcp': answer,
      'POST /mcp/:key': answer,
      'GET /.well-known/oauth-protected-resource': metadata,
      'GET /.well-known/oauth-protected-resource/mcp': metadata,
      'PUT /v1/streams/:stream/agents': setOpen(options, true),
      'DELETE /v1/streams/:stream/agents': setOpen(options, false),
    }
    resource(app, agentRoutes, handlers, { ...options, gate })
  }
}

/** Source: RFC 9728, section 3. */
const metadataPath = '/.well-known/oauth-protected-resource'

function setOpen({ db, ports }: AppOptions, open: boolean): Handler<'PUT /v1/streams/:stream/agents'> {
  return async (c, query) => {
    if (!open) assertMeantForAll(c, query)
    const stream = c.req.param('stream')
    assertSharedName('stream', stream)
    // a 204 has no room for the warning
    if (!open && (await checkName(db, 'stream', stream)).warning)
      ports.log.warn(
        { stream },
        'Closing a stream to agents, but there is no such stream yet. Check the name',
      )
    await openToAgents(db, stream, open, { by: actorWithUser(c) })
    return c.body(null, 204)
  }
}

type Method = (call: Call) => Promise<string> | string

const capabilities = { tools: {}, events: {}, extensions: { 'io.modelcontextprotocol/events': {} } }
/** A Worker can't read package.json, so a test keeps the two versions the same. */
const serverInfo = { name: 'millrace', title: 'Millrace', version }

function methodsOf({ options }: McpParts): Record<string, Method> {
  const verifier = createVerifier(options.ports.clock)
  return {
    'server/discover': () =>
      resultText({
        supportedVersions: [currentVersion],
        ttlMs: 0,
        cacheScope: 'private',
        capabilities,
        serverInfo,
      }),
    initialize: ({ params }) => {
      const wanted = olderVersions.find((version) => version === params.protocolVersion)
      return resultText({ protocolVersion: wanted ?? olderVersions[0], capabilities, serverInfo })
    },
    ping: () => resultText(),
    'tools/list': listTools,
    'tools/call': callTool,
    'events/list': listEvents,
    'events/subscribe': (call) => subscribe(call, verifier),
    'events/unsubscribe': unsubscribe,
    'events/poll': pollEvents,
  }
}

function createEndpoint(parts: McpParts): OpenHandler<string> {
  const methods = new Map(Object.entries(methodsOf(parts)))
  const findCaller = createFindCaller(parts)
  return async (c) => {
    if (isForeignPage(c, parts.options))
      return problemResponse(new MillraceError('FORBIDDEN', 'pages on other origins are not allowed'))
    let id: RpcMessage['id'] = null
    let caller: Caller | undefined
    try {
      const message = await readMessage(c.req.raw)
      ;({ id } = message)
      caller = await admit(c, findCaller)
      const call = { ...parts, ...message, context: c.hono, caller, view: viewOf({ caller }) }
      if (id === null) return c.body(null, 202)
      assertProtocol(c.req.raw.headers, message)
      assertOwnTenant(call)
      const method = methods.get(message.method)
      if (method === undefined) throw new RpcError('MethodNotFound', {}, 404)
      return answerOf(c, id, `"result":${await method(call)}`)
    } catch (error) {
      return failed(c, id, toRpcError(caller, error) ?? unexpected(c, error, parts), parts)
    }
  }
}

/** The check that the routes declare. */
async function admit(c: OpenContext, findCaller: FindCaller): Promise<Caller> {
  const caller = await findCaller(c)
  if (caller === null) throw new RpcError('Forbidden', { detail: 'there is no valid key' }, 401)
  if (!caller.grant.scopes.includes('read'))
    throw new RpcError('Forbidden', { detail: 'the key lacks the scope read' })
  return caller
}

/** Only the key limits an agent to a tenant. If a tenant in the URL or the parameters were ignored, it would see all. */
function assertOwnTenant({ context, params, view }: Call): void {
  if (view.tenant !== null) return
  const given = { ...context.req.query(), ...params }
  const field = 'tenant' in given ? 'tenant' : findMisspelledTenant(given)
  if (field !== undefined)
    throw invalidInput(field, 'has no effect here: use a key that is bound to the tenant')
}

function unexpected(c: OpenContext, error: unknown, { options }: McpParts): RpcError {
  logFailure(options.ports.log, c.req.raw, asMillraceError(error))
  return new RpcError('InternalError')
}

function failed(c: OpenContext, id: RpcMessage['id'], error: RpcError, { settings }: McpParts): Response {
  const { code, message, data, status } = error
  if (status === 401) c.header('www-authenticate', challengeOf(settings))
  return answerOf(c, id, `"error":${JSON.stringify({ code, message, data })}`, status)
}

function challengeOf({ issuer, url }: McpSettings): string {
  if (issuer === null || url === null) return 'Bearer realm="millrace"'
  return `Bearer resource_metadata="${new URL(metadataPath, url).href}/mcp"`
}

function answerOf(c: OpenContext, id: RpcMessage['id'], member: string, status = 200): Response {
  const text = `{"jsonrpc":"2.0","id":${JSON.stringify(id)},${member}}`
  return c.body(text, status as 200, { 'content-type': 'application/json' })
}

/** Otherwise a page from another origin could call a server on its visitor's machine or network. */
function isForeignPage(c: OpenContext, options: AppOptions): boolean {
  const origin = c.req.header('origin')
  return (
    origin !== undefined && !options.allowedOrigins?.includes(origin) && !isFromOwnOrigin(c.hono, options)
  )
}
