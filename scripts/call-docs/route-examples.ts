// An example of each route, in the order of docs/reference/endpoints*.md.
import type { RouteName } from '../../src/base/api/routes/routes.ts'

/** What a request has besides its method and path. */
export interface RouteExample {
  query?: string
  body?: object
  /** Default: the API key, if the route needs one. */
  headers?: string[]
}

export interface Section {
  /** Its page is endpoints-TOPIC.md. */
  topic: 'streams' | 'webhooks' | 'jobs' | 'queues' | 'server'
  title: string
  about?: string
  examples: Partial<Record<RouteName, RouteExample>>
}

/** The value of a path's parameter, by the segment before it. */
export const pathValues: Record<string, string> = {
  streams: 'orders',
  events: '42',
  types: 'order.placed',
  consumers: 'billing',
  webhooks: '$ID',
  deliveries: '42',
  tenants: 'acme',
  sources: 'github',
  in: '$SOURCE',
  jobs: 'review',
  runs: '42',
  queues: 'mails',
  messages: '17',
  topics: 'signups',
  schedules: 'nightly',
  locks: 'report',
  channels: 'prices',
  keys: '$KEY_ID',
  mcp: '$AGENT_KEY',
  errors: 'NOT_FOUND',
}

const url = 'https://acme.example/hooks'
const token = '5f0c2d1e-7b3a-4c8e-9a41-0d6e8f2b7c55'
const held = { id: 17, lease: token }
const failures = { body: { state: 'failed', pattern: 'order # not found' } }
const listTools = { jsonrpc: '2.0', id: 1, method: 'tools/list' }

export const sections: Section[] = [
  {
    topic: 'streams',
    title: 'Streams',
    examples: {
      'POST /v1/streams/:stream/events': {
        body: { type: 'order.placed', tenant: 'acme', data: { id: 'o_1' } },
      },
      'GET /v1/streams/:stream/events': { query: 'after=41&wait=30' },
      'GET /v1/streams/:stream/search': { query: 'tenant=acme' },
      'GET /v1/streams': {},
      'GET /v1/streams/:stream': {},
      'PATCH /v1/streams/:stream': { body: { retention: { ageMs: 2_592_000_000 } } },
      'GET /v1/streams/:stream/retention-preview': { query: 'count=1000' },
      'DELETE /v1/streams/:stream/events': { query: 'through=42' },
      'POST /v1/streams/:stream/erase': { body: { offsets: [17, 18] } },
    },
  },
  {
    topic: 'webhooks',
    title: 'Webhooks',
    about: "`$ID` is the webhook's `id`, which begins with `wh_`.",
    examples: {
      'POST /v1/webhooks': { body: { stream: 'orders', tenant: 'acme', url, types: ['order.*'] } },
      'GET /v1/webhooks': { query: 'tenant=acme' },
      'GET /v1/webhooks/:id': {},
      'PATCH /v1/webhooks/:id': { body: { rateLimit: 10 } },
      'DELETE /v1/webhooks/:id': {},
      'POST /v1/webhooks/:id/pause': {},
      'POST /v1/webhooks/:id/resume': {},
      'POST /v1/webhooks/:id/test': {},
      'POST /v1/webhooks/:id/challenge': {},
      'POST /v1/webhooks/:id/sign': { body: { offset: 1 } },
      'POST /v1/webhooks/:id/rotate-secret': { body: { overlapMs: 3_600_000 } },
      'POST /v1/webhooks/:id/seek': { body: { time: '2026-01-15T12:00:00Z' } },
      'POST /v1/webhooks/:id/stop-resend': {},
      'POST /v1/webhooks/:id/recover': {},
      'POST /v1/webhooks/:id/redrive': { body: { since: '2026-01-15T12:00:00Z' } },
      'POST /v1/webhooks/:id/retry': {},
      'POST /v1/webhooks/import': {
        body: { stream: 'orders', endpoints: [{ id: '7', tenant: 'acme', url }] },
      },
      'POST /v1/portal-links': { body: { stream: 'orders', tenant: 'acme' } },
    },
  },
  {
    topic: 'webhooks',
    title: 'Deliveries',
    about: "A delivery is one event on its way to one webhook. `:offset` is the event's offset.",
    examples: {
      'GET /v1/webhooks/:id/deliveries': { query: 'state=dead' },
      'GET /v1/webhooks/:id/deliveries/:offset': {},
      'POST /v1/webhooks/:id/deliveries/:offset/retry': {},
      'POST /v1/webhooks/:id/deliveries/:offset/give-up': {},
      'GET /v1/webhooks/:id/attempts': { query: 'offset=42' },
      'GET /v1/webhooks/:id/failure': {},
      'GET /v1/webhooks/:id/history': {},
      'GET /v1/streams/:stream/events/:offset/deliveries': {},
    },
  },
  {
    topic: 'streams',
    title: 'Consumers',
    examples: {
      'GET /v1/streams/:stream/consumers/:consumer/events': { query: 'wait=30' },
      'PUT /v1/streams/:stream/consumers/:consumer': { body: { offset: 42 } },
      'GET /v1/streams/:stream/consumers/:consumer': {},
      'DELETE /v1/streams/:stream/consumers/:consumer': {},
      'POST /v1/streams/:stream/consumers/:consumer/seek': { body: { offset: 0 } },
      'POST /v1/streams/:stream/consumers/:consumer/rebuild': {},
      'POST /v1/streams/:stream/consumers/:consumer/retry': {},
    },
  },
  {
    topic: 'streams',
    title: 'Event types',
    examples: {
      'PUT /v1/streams/:stream/types/:type': {
        body: { schema: { required: ['id'] }, example: { id: 'o_1' } },
      },
      'GET /v1/streams/:stream/types': {},
      'GET /v1/streams/:stream/type-check': {},
      'DELETE /v1/streams/:stream/types/:type': {},
    },
  },
  {
    topic: 'webhooks',
    title: 'Tenants',
    examples: {
      'PUT /v1/tenants/:tenant': { body: { description: 'Acme Ltd.' } },
      'GET /v1/tenants': {},
      'GET /v1/tenants/:tenant': {},
      'POST /v1/tenants/:tenant/suspend': {},
      'POST /v1/tenants/:tenant/resume': {},
      'POST /v1/tenants/:tenant/revoke-links': {},
      'GET /v1/tenants/:tenant/erasure-preview': {},
      'DELETE /v1/tenants/:tenant': {},
    },
  },
  {
    topic: 'streams',
    title: 'Sources',
    about:
      "A source stores [a provider's webhooks](../events/providers.md) as events. The provider calls `/in/:name`. To send a signed request yourself, use [`millrace sources sample`](cli.md#millrace-sources-sample).",
    examples: {
      'PUT /v1/sources/:name': { body: { provider: 'github', secret: 'the secret that GitHub has' } },
      'GET /v1/sources': {},
      'GET /v1/sources/:name': {},
      'DELETE /v1/sources/:name': {},
      'POST /in/:name': {
        headers: ['X-GitHub-Event: push', 'X-Hub-Signature-256: sha256=$SIGNATURE'],
        body: { ref: 'refs/heads/main' },
      },
      'GET /in/:name': { query: 'hub.mode=subscribe&hub.verify_token=$TOKEN&hub.challenge=7' },
    },
  },
  {
    topic: 'jobs',
    title: 'Jobs',
    examples: {
      'POST /v1/jobs/:job/runs': { body: { data: { id: 7 }, dedupeKey: 'review-7' } },
      'GET /v1/jobs': {},
      'GET /v1/jobs/:job': {},
      'GET /v1/jobs/:job/activity': { query: 'span=day' },
      'POST /v1/jobs/:job/cancel': { body: { tenant: 'acme' } },
      'GET /v1/jobs/:job/failures': {},
      'POST /v1/jobs/:job/failures/retry': failures,
      'POST /v1/jobs/:job/failures/cancel': failures,
    },
  },
  {
    topic: 'jobs',
    title: 'Runs',
    about:
      "`:run` is a run's id, or `key:` and its dedupe key. Every route with `:run` also takes `?tenant`, and then returns 404 unless the run belongs to that tenant. Without `?tenant`, a dedupe key that several tenants have returns 409.",
    examples: {
      'GET /v1/runs': { query: 'job=review&state=failed' },
      'GET /v1/jobs/:job/runs/:run': {},
      'GET /v1/jobs/:job/runs/:run/steps': {},
      'GET /v1/jobs/:job/runs/:run/output': {},
      'GET /v1/jobs/:job/runs/:run/children': { query: 'step=pages' },
      'GET /v1/jobs/:job/runs/:run/logs': {},
      'GET /v1/jobs/:job/runs/:run/attempts': {},
      'POST /v1/jobs/:job/runs/:run/signal': { body: { name: 'approval', value: true } },
      'POST /v1/jobs/:job/runs/:run/cancel': {},
      'POST /v1/jobs/:job/runs/:run/retry': {},
      'POST /v1/jobs/:job/runs/:run/token': {},
      'GET /v1/run': { query: 'after=0', headers: ['Authorization: Bearer $TOKEN'] },
    },
  },
  {
    topic: 'queues',
    title: 'Queues',
    about:
      'The body of `ack`, `return`, `retry`, `extend` and `fail` is a list, with one object for each claimed message.',
    examples: {
      'POST /v1/queues/:queue/messages': { body: { type: 'welcome', data: { user: 7 } } },
      'POST /v1/queues/:queue/claim': { body: { limit: 10, waitMs: 30_000 } },
      'POST /v1/queues/:queue/ack': { body: [held] },
      'POST /v1/queues/:queue/return': { body: [held] },
      'POST /v1/queues/:queue/retry': { body: [{ ...held, error: 'timed out' }] },
      'POST /v1/queues/:queue/extend': { query: 'leaseMs=60000', body: [held] },
      'POST /v1/queues/:queue/fail': { body: [{ ...held, reason: 'no such user' }] },
      'GET /v1/queues/:queue/messages': { query: 'state=delayed' },
      'GET /v1/queues/:queue/messages/:id': {},
      'PATCH /v1/queues/:queue/messages/:id': { body: { delayMs: 0 } },
      'DELETE /v1/queues/:queue/messages/:id': {},
      'GET /v1/queues': {},
      'GET /v1/queues/:queue': {},
      'PATCH /v1/queues/:queue': { body: { concurrency: 20, rateLimit: 100 } },
      'GET /v1/queues/:queue/failure': {},
      'GET /v1/queues/:queue/dead': {},
      'POST /v1/queues/:queue/redrive': { body: { ids: [17] } },
      'DELETE /v1/queues/:queue/dead': { query: 'id=17' },
    },
  },
  {
    topic: 'queues',
    title: 'Topics',
    examples: {
      'PUT /v1/topics/:topic/queues/:queue': {},
      'POST /v1/topics/:topic/messages': { body: { data: { user: 7 } } },
      'GET /v1/topics': {},
      'GET /v1/topics/:topic': {},
      'DELETE /v1/topics/:topic/queues/:queue': {},
    },
  },
  {
    topic: 'queues',
    title: 'Schedules',
    examples: {
      'PUT /v1/schedules/:name': {
        body: { target: { kind: 'queue', name: 'reports' }, cron: '0 3 * * *', data: {} },
      },
      'GET /v1/schedules': {},
      'GET /v1/schedules/:name': {},
      'POST /v1/schedules/:name/pause': {},
      'POST /v1/schedules/:name/resume': {},
      'POST /v1/schedules/:name/run': {},
      'DELETE /v1/schedules/:name': {},
    },
  },
  {
    topic: 'queues',
    title: 'Locks and channels',
    examples: {
      'POST /v1/locks/:name': { body: { ttlMs: 60_000 } },
      'PUT /v1/locks/:name': { body: { token, ttlMs: 60_000 } },
      'DELETE /v1/locks/:name': { body: { token } },
      'GET /v1/locks': {},
      'GET /v1/locks/:name': {},
      'POST /v1/channels/:channel': { body: { payload: 'changed' } },
      'GET /v1/channels/:channel': {},
    },
  },
  {
    topic: 'server',
    title: 'API keys, tokens and sessions',
    examples: {
      'POST /v1/keys': { body: { name: 'shop', scopes: ['publish', 'read'] } },
      'GET /v1/keys': {},
      'PATCH /v1/keys/:id': { body: { scopes: ['read'] } },
      'DELETE /v1/keys/:id': {},
      'POST /v1/tokens': { body: { stream: 'orders', tenant: 'acme' } },
      'POST /v1/session': { headers: ['Origin: $MILLRACE_URL'], body: { key: 'your API key' } },
      'GET /v1/session': {},
      'DELETE /v1/session': { headers: ['Origin: $MILLRACE_URL'] },
    },
  },
  {
    topic: 'server',
    title: 'AI agents',
    examples: {
      'PUT /v1/streams/:stream/agents': {},
      'DELETE /v1/streams/:stream/agents': {},
      'POST /mcp': { headers: ['$AUTH'], body: listTools },
      'POST /mcp/:key': { body: listTools },
      'GET /.well-known/oauth-protected-resource': {},
      'GET /.well-known/oauth-protected-resource/mcp': {},
    },
  },
  {
    topic: 'server',
    title: 'Server',
    examples: {
      'GET /healthz': {},
      'GET /readyz': {},
      'GET /metrics': {},
      'GET /v1/overview': {},
      'GET /v1/activity': { query: 'span=day' },
      'GET /v1/search': { query: 'q=acme' },
      'GET /v1/workers': {},
      'GET /errors/:code': {},
      'GET /openapi.json': { headers: ['$AUTH'] },
      'GET /docs': {},
      'POST /receiver': { body: { type: 'order.placed' } },
      'GET /v1/receiver': {},
    },
  },
]
