import { anyJson, boolean, object, text } from '../json-schema.ts'
import { byUser, none, ok, type Routes } from './route.ts'

/** `/mcp` checks its callers itself, because it also accepts the tokens of an identity provider. */
export const agentRoutes = {
  'POST /mcp': {
    summary: 'The endpoint for AI agents (Model Context Protocol)',
    scopes: [],
    callers: 'key or token of an agent',
    // depends on the message: tools call other routes, and a subscription reports itself
    wakes: 'nothing',
    repeat: 'acts again',
    body: anyJson,
    answers: ok(anyJson),
  },
  'POST /mcp/:key': {
    summary: 'The endpoint for AI agents that cannot send an API key in a header. It refuses the root key',
    scopes: [],
    callers: 'key or token of an agent',
    wakes: 'nothing',
    repeat: 'acts again',
    body: anyJson,
    answers: ok(anyJson),
  },
  'GET /.well-known/oauth-protected-resource': {
    summary: 'Show which identity provider /mcp accepts',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: ok({ ...object({ resource: text }), additionalProperties: true }),
  },
  'GET /.well-known/oauth-protected-resource/mcp': {
    summary: 'Show the identity provider, for clients that add the path of /mcp',
    scopes: [],
    callers: 'everyone',
    wakes: 'nothing',
    answers: ok({ ...object({ resource: text }), additionalProperties: true }),
  },
  'PUT /v1/streams/:stream/agents': {
    summary: 'Open a stream to AI agents, which may then read it and subscribe at /mcp',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'nothing',
    repeat: 'no effect',
    keepsResponse: true,
    query: byUser,
    answers: none,
  },
  'DELETE /v1/streams/:stream/agents': {
    summary: 'Close a stream to AI agents, which ends their subscriptions',
    scopes: ['manage'],
    callers: ['keys'],
    wakes: 'all work',
    repeat: 'no effect',
    keepsResponse: true,
    query: { all: boolean, ...byUser },
    answers: none,
  },
} satisfies Routes
