import { boolean, integer, list, named, object, orNull, text } from '../json-schema.ts'
import { none, ok, page, type Routes } from './route.ts'

export const webhookRoutes = {
  'POST /v1/webhooks': {
    summary: 'Create a webhook. The secret is shown only once',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own data',
    wakes: 'all work',
    repeat: 'replays',
    body: named('WebhookInput'),
    answers: { 201: named('CreatedWebhook') },
  },
  'POST /v1/webhooks/import': {
    summary: 'Create the webhooks that are missing for up to 1,000 endpoints',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys'],
    shows: 'own data',
    wakes: 'all work',
    repeat: 'no effect',
    body: named('WebhookImport'),
    answers: ok(object({ results: list(named('ImportResult')) })),
  },
  'GET /v1/webhooks': {
    summary: 'List webhooks',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own data',
    wakes: 'nothing',
    query: { ...page, stream: text, tenant: text, agents: boolean, failing: boolean, problem: text },
    answers: ok(
      object({
        webhooks: list(named('Webhook')),
        next: orNull(text),
        'quota?': object({ max: integer, used: integer }),
      }),
    ),
  },
  'GET /v1/webhooks/:id': {
    summary: 'Show a webhook',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'nothing',
    query: { countTo: integer },
    answers: ok(named('Webhook')),
  },
  'PATCH /v1/webhooks/:id': {
    summary: 'Change a webhook',
    scopes: ['manage', 'read'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'all work',
    repeat: 'no effect',
    body: named('WebhookChange'),
    answers: ok(named('Webhook')),
  },
  'DELETE /v1/webhooks/:id': {
    summary: 'Delete a webhook',
    scopes: ['manage'],
    callers: ['keys', 'tenant keys', 'portal tokens'],
    shows: 'own webhook',
    wakes: 'all work',
    repeat: 'no effect',
    answers: none,
  },
} satisfies Routes
