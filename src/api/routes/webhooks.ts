import { boolean, integer, named, text } from '../json-schema.ts'
import { none, ok, page, pageOf, type Routes } from './route.ts'

export const webhookRoutes = {
  'POST /v1/webhooks': {
    summary: 'Create a webhook. The secret is shown only once',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    database: 'shared settings',
    wakes: 'all work',
    repeat: 'replays',
    body: named('WebhookInput'),
    answers: { 201: named('CreatedWebhook') },
  },
  'GET /v1/webhooks': {
    summary: 'List webhooks',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    database: 'tenant',
    wakes: 'nothing',
    query: { ...page, stream: text, tenant: text, agents: boolean, failing: boolean },
    answers: ok(pageOf('webhooks', named('Webhook'))),
  },
  'GET /v1/webhooks/:id': {
    summary: 'Show a webhook',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    database: 'tenant',
    wakes: 'nothing',
    query: { countTo: integer },
    answers: ok(named('Webhook')),
  },
  'PATCH /v1/webhooks/:id': {
    summary: 'Change a webhook',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    database: 'shared settings',
    wakes: 'all work',
    repeat: 'no effect',
    body: named('WebhookChange'),
    answers: ok(named('Webhook')),
  },
  'DELETE /v1/webhooks/:id': {
    summary: 'Delete a webhook',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    database: 'shared settings',
    wakes: 'all work',
    repeat: 'no effect',
    answers: none,
  },
} satisfies Routes
