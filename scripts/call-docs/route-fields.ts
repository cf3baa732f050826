// What the fields and query parameters (`?name`) of each route mean, where their schemas don't say it. The schemas are in
// every Worker's bundle, and a `default` in them would be sent by generated clients.
import { queueLimits } from '../../src/base/api/queue.ts'
import type { RouteName } from '../../src/base/api/routes/routes.ts'

type Helps = Record<string, string>

const pageSize = (most: number, preset: number): Helps => ({
  '?limit': `the page size, up to ${most} (default: ${preset})`,
})
const shortPage = pageSize(100, 20)
const longPage = pageSize(500, 100)
const ofTypes = { '?type': 'only these event types, separated by commas, such as order.*' }
const ofTenant = { '?tenant': 'only those of this tenant' }
const ofKey = { '?key': 'only events with this ordering key' }
const wait = { '?wait': 'how many seconds to wait if there is nothing new, up to 30 (default: 0)' }
const reading = { ...pageSize(1000, 100), ...ofTypes, ...ofTenant, ...wait }
const span = { '?span': 'the period: `hour` or `day` (default: hour)' }
const confirmAll = { '?all': 'confirms the request if the path ends in a slash' }
const expiry = { expiresInSeconds: 'how long it is valid' }
const held = { id: "the message's id", lease: 'the `lease` that the claim returned' }
const ttl = { ttlMs: 'how long the lock is held from now on: 100 ms to a day' }
const lockToken = { token: 'the `token` that you got with the lock' }
const calledRuns = 'also cancel the runs that step.call has started, at any depth'
const afterOutput = 'return the output after this position: 0, or the `next` of the previous page'

const webhook = {
  filter: 'deliver only events that match this [pattern](http.md#filters)',
  disableAfterMs:
    'disable the webhook when an event fails its last attempt, and every attempt has failed for this long. Null means never (default: 5 days)',
  auth: "the endpoint's [credentials](../webhooks/authentication.md)",
  'auth.type': 'Basic authentication, or OAuth 2 client credentials',
  'auth.username': 'the user name (default: required for `basic`)',
  'auth.password': 'the password (default: required for `basic`)',
  'auth.tokenUrl': 'where Millrace gets access tokens (default: required for `oauth2`)',
  'auth.clientId': "the client's id (default: required for `oauth2`)",
  'auth.clientSecret': "the client's secret (default: required for `oauth2`)",
  'auth.scope': 'OAuth 2 scopes, separated by spaces',
  'auth.audience': 'the API that the access token is for',
  'auth.clientAuth': "how the client's id and secret are sent (default: basic)",
}

const sending = {
  key: 'the ordering key',
  headers: 'your own metadata',
  delayMs: 'how long to wait before the first attempt (default: 0)',
  at: 'when the first attempt is due, instead of `delayMs` (default: now)',
  dedupeKey: 'sends with the same dedupe key count as [duplicates](../jobs/deduplication.md)',
  dedupeWindowMs: 'how long the dedupe key lasts in the modes `window` and `unlessFailed` (default: a day)',
  dedupeMode: 'what happens to a duplicate (default: window)',
  maxDelayMs: 'with `debounce` or `replace`: the longest wait, counted from the first send',
}

const attempts = (preset?: string): Helps => ({
  priority: `lower numbers start first (default: ${preset ?? 0})`,
  maxAttempts: `attempts before it fails for good (default: ${preset ?? 25})`,
  leaseMs: `how long a claim reserves it (default: ${preset ?? 30_000})`,
  backoff: 'the delays between attempts. Half of each delay is random (default: see below)',
  'backoff.baseMs': `the longest delay after the first attempt (default: ${preset ?? 1000})`,
  'backoff.factor': `the factor by which each further delay grows (default: ${preset ?? 2})`,
  'backoff.maxMs': `the longest delay (default: ${preset ?? '3 hours'})`,
})

const message = {
  data: "the message's payload",
  type: 'a type that claims can select',
  ...sending,
  ...attempts(),
}

const failureGroup = {
  state: "the group's `state`, from the list of failures",
  pattern: "the group's `pattern`",
  cursor: 'the `next` of the previous response',
}

const quota = (name: string, help: string): Helps => ({
  [name]: help,
  [`${name}.starts`]: 'first attempts in a period',
  [`${name}.perMs`]: "the period's length",
})

export const routeFields: Partial<Record<RouteName, Helps>> = {
  'POST /v1/streams/:stream/events': {
    type: 'what happened, such as `order.placed`',
    data: "the event's payload",
    key: "the ordering key, such as an order's id",
    tenant: "your own id of the event's customer",
    headers: 'your own metadata',
  },
  'GET /v1/streams/:stream/events': {
    ...reading,
    '?after': 'read the events after this offset (default: 0)',
    '?from': 'instead of `after`: `now` skips the existing events',
    '?token': "a [token](#post-v1tokens), for a client that can't send headers",
  },
  'GET /v1/streams/:stream/search': {
    '?before': 'only events before this offset. To continue, pass `next`',
    ...pageSize(100, 50),
    ...ofTypes,
    ...ofKey,
    ...ofTenant,
  },
  'GET /v1/streams': { ...pageSize(100, 50), '?prefix': 'only streams whose names begin with this' },
  'PATCH /v1/streams/:stream': {
    retention: 'how long the stream [keeps its events](../operate/retention.md#streams)',
    'retention.ageMs': 'delete events after this long. Null means never (default: unchanged)',
    'retention.count': 'keep this many of the newest events. Null means all (default: unchanged)',
    'retention.keepUnread': "keep events that a consumer or webhook hasn't read (default: unchanged)",
  },
  'DELETE /v1/streams/:stream/events': { '?through': 'the last offset to delete (default: required)' },
  'POST /v1/streams/:stream/erase': { offsets: 'the offsets of up to 1,000 events' },

  'POST /v1/webhooks': webhook,
  'PATCH /v1/webhooks/:id': webhook,
  'GET /v1/webhooks': {
    ...shortPage,
    ...ofTenant,
    '?stream': 'only those of this stream',
    '?agents': "only AI agents' subscriptions, or with `false` only the others (default: all)",
    '?failing': 'only failing webhooks, or with `false` only the others (default: all)',
  },
  'GET /v1/webhooks/:id': { '?countTo': 'where counts such as `unread` and `dead` stop (default: 10000)' },
  'POST /v1/webhooks/:id/resume': { skipWaiting: 'skip the events that have waited' },
  'POST /v1/webhooks/:id/test': { type: 'send the example of this event type' },
  'POST /v1/webhooks/:id/rotate-secret': {
    secret: 'the new signing secret (default: generated)',
    overlapMs: 'how long the old secret keeps signing, up to 7 days (default: a day)',
  },
  'POST /v1/webhooks/:id/seek': {
    offset: 'continue after this offset. Pass either `offset` or `time`',
    time: 'continue with the first event that was published at or after this time',
    skipRetries: 'earlier events that wait for a retry become dead letters',
  },
  'POST /v1/webhooks/:id/redrive': {
    since: 'only events that became dead letters at or after this time',
    until: 'only events that became dead letters before this time (default: now)',
    limit: 'send only this many. The response then has `remaining`, and the `until` to continue with',
  },
  'POST /v1/webhooks/import': {
    stream: 'the stream of all these webhooks',
    endpoints:
      'each has your own `id`, a `tenant` (null for all tenants), and the [fields of a webhook](#post-v1webhooks) except `stream`. `shared: true` accepts that another tenant has the same id and URL',
    dryRun: 'check everything, and create nothing',
  },
  'POST /v1/portal-links': {
    tenant: 'the customer',
    stream: "the stream of the customer's webhooks",
    ...expiry,
    theme: "the portal's appearance",
    'theme.scheme': "the colour scheme (default: the browser's)",
    'theme.accent': 'the colour of buttons and links, such as `#0f726b` (default: built in)',
    'theme.logo': 'the https address of an image',
    language: "the portal's language (default: the browser's, or English)",
    returnUrl: 'where the customer gets a new link after this one has expired',
    readOnly: "the customer can't change anything",
    format: 'the format of the webhooks that the customer creates',
    formats: 'instead of `format`: up to 20 formats that the customer chooses from',
    'formats[].name': "the format's name",
    'formats[].label': 'the name that the customer sees',
  },
  'GET /v1/webhooks/:id/deliveries': {
    ...shortPage,
    ...ofTypes,
    ...ofKey,
    '?state': 'only `delivered`, `retrying`, `waiting`, `dead` or `skipped` ones',
    '?messageId': 'only the delivery with this `webhook-id` header',
    '?since': 'only events published at or after this time',
    '?until': 'only events published before this time',
  },
  'GET /v1/webhooks/:id/attempts': {
    ...shortPage,
    '?outcome': 'only this outcome: `delivered`, `retry`, `dead` or `disabled`',
    '?offset': 'only the attempts of this event',
    '?since': 'only attempts that ended at or after this time',
    '?until': 'only attempts that ended before this time',
  },
  'GET /v1/streams/:stream/events/:offset/deliveries': shortPage,

  'GET /v1/streams/:stream/consumers/:consumer/events': reading,
  'PUT /v1/streams/:stream/consumers/:consumer': {
    offset: 'the `next` of the page that you have processed',
    from: "that page's `after`. If the saved offset has moved since, you get a 409",
  },
  'POST /v1/streams/:stream/consumers/:consumer/seek': {
    offset: 'continue after this offset. 0 replays the stream',
  },
  'POST /v1/streams/:stream/consumers/:consumer/rebuild': {
    force: "rebuild although the stream's first events were deleted",
  },

  'PUT /v1/tenants/:tenant': { description: 'a name or a note (default: unchanged)' },
  'GET /v1/tenants': shortPage,

  'PUT /v1/sources/:name': {
    provider: 'who sends the requests. `hmac` is for any other sender that signs with a shared secret',
    secret: 'the secret as the provider shows it. During a rotation, pass two, the new one first',
    stream: "where the events go (default: the source's name)",
    tenant: 'the tenant of all its events',
    hmac: 'how the sender signs. The provider `hmac` requires it',
    'hmac.header': 'the header with the signature',
    'hmac.prefix': 'the text before the signature, such as `sha256=`',
    'hmac.algorithm': 'the hash function (default: sha256)',
    'hmac.encoding': "the signature's encoding (default: hex)",
    'hmac.content':
      'what is signed. It ends with `{body}`, and can contain `{timestamp}` (default: `{body}`)',
    'hmac.timestampHeader': 'the header with the timestamp, in seconds',
    'hmac.timestampPrefix': "the text before a timestamp in the signature's header, such as `t=`",
    'hmac.toleranceSeconds': 'how old the timestamp may be (default: 300)',
    'hmac.idHeader':
      "the header with the event's id. Without an id, the same type and body count as a repeat",
    'hmac.idField': 'the path of the id in the body, such as `meta.id`',
    'hmac.typeHeader': "the header with the event's type",
    'hmac.typeField': 'the path of the type in the body',
    endpointId: 'for v2a signatures of Standard Webhooks: the id that came with the public key',
    typeVersion: 'how the events of Twilio and Meta get their types (default: unchanged, or 2)',
    verifyToken: 'for Meta: the token that you enter there with the address',
  },
  'GET /v1/sources': longPage,
  'GET /in/:name': {
    '?hub.mode': 'Meta sends `subscribe` (default: required)',
    '?hub.verify_token': "the source's `verifyToken` (default: required)",
    '?hub.challenge': 'the text to return',
  },

  'POST /v1/jobs/:job/runs': {
    data: "the run's input",
    ...sending,
    ...attempts("the job's"),
    tenant: 'the customer that the run belongs to',
    unchecked: "start the run although this server doesn't have the job's schema",
  },
  'GET /v1/jobs': longPage,
  'GET /v1/jobs/:job/activity': span,
  'POST /v1/jobs/:job/cancel': {
    key: 'cancel the runs with this ordering key',
    tenant: 'cancel the runs of this tenant',
    calledRuns: `${calledRuns} (default: true)`,
  },
  'POST /v1/jobs/:job/failures/retry': failureGroup,
  'POST /v1/jobs/:job/failures/cancel': failureGroup,
  'GET /v1/runs': {
    ...shortPage,
    ...ofTenant,
    '?job': 'only runs of this job',
    '?key': 'only runs with this ordering key or dedupe key',
    '?stream': 'with `offset`: the stream of the event that started the runs',
    '?offset': "that event's offset",
    '?state': 'only runs in this state',
  },
  'GET /v1/jobs/:job/runs/:run/steps': { '?name': 'only this step, with its whole result' },
  'GET /v1/jobs/:job/runs/:run/output': { '?after': `${afterOutput} (default: 0)` },
  'GET /v1/jobs/:job/runs/:run/children': { '?step': "the step's name (default: required)", ...shortPage },
  'GET /v1/jobs/:job/runs/:run/logs': {
    '?after': 'the `next` or `cursor` of the previous page',
    ...longPage,
  },
  'POST /v1/jobs/:job/runs/:run/signal': {
    name: "the signal's name, as in step.waitFor",
    value: 'the value that the run receives (default: null)',
  },
  'POST /v1/jobs/:job/runs/:run/cancel': { calledRuns },
  'POST /v1/jobs/:job/runs/:run/retry': { fromStep: 'run this step again, and all that were saved after it' },
  'POST /v1/jobs/:job/runs/:run/token': {
    ...expiry,
    showError: "also show the run's error, which can reveal internals",
  },
  'GET /v1/run': { '?after': afterOutput },

  'POST /v1/queues/:queue/messages': message,
  'POST /v1/queues/:queue/claim': {
    limit: 'how many messages to claim, up to 1000 (default: 1)',
    types: 'only messages of these types',
    leaseMs: "how long the messages are reserved (default: each message's own)",
    waitMs: 'how long to wait for a message, up to 30000 (default: 0)',
  },
  'POST /v1/queues/:queue/ack': held,
  'POST /v1/queues/:queue/return': held,
  'POST /v1/queues/:queue/retry': {
    ...held,
    delayMs: "the delay before the next attempt (default: the message's backoff)",
    error: 'what went wrong, kept with the message',
  },
  'POST /v1/queues/:queue/extend': {
    ...held,
    '?leaseMs': "how long the leases last (default: each message's own)",
  },
  'POST /v1/queues/:queue/fail': { ...held, reason: 'what went wrong, kept with the dead letter' },
  'GET /v1/queues/:queue/messages': { '?state': 'the state to list (default: ready)', ...pageSize(100, 50) },
  'PATCH /v1/queues/:queue/messages/:id': {
    data: 'the new payload',
    type: 'the new type',
    headers: 'the new headers',
    priority: 'lower numbers start first',
    delayMs: 'a new delay, counted from now',
    at: 'when the message is due, instead of `delayMs`',
  },
  'GET /v1/queues': { ...longPage, '?plain': 'leave out the queues of jobs and consumers' },
  'PATCH /v1/queues/:queue': {
    ...Object.fromEntries(queueLimits.map(({ name, help }) => [name, help])),
    ...quota('rateLimit', 'attempts per second, or a quota of first attempts'),
    ...quota('keyRateLimit', 'like `rateLimit`, for each ordering key'),
    ...quota('startLimit', 'a quota that can apply beside a `rateLimit` per second'),
    ...quota('keyStartLimit', 'like `startLimit`, for each ordering key'),
    paused: 'hand out no messages. Those that are being processed continue',
    target: 'send the messages to a URL',
    'target.url': 'receives each message as a POST',
    'target.timeoutMs': 'the time limit of an attempt (default: 30000)',
    'target.secret': 'the signing secret (default: unchanged, or generated)',
  },
  'GET /v1/queues/:queue/dead': longPage,
  'POST /v1/queues/:queue/redrive': {
    ids: 'only these dead letters',
    limit: 'at most this many, up to 10000 (default: 10000)',
    after: 'only higher ids. To continue, pass the last id of the previous response',
  },
  'DELETE /v1/queues/:queue/dead': { '?id': 'only these ids, separated by commas', ...confirmAll },
  'POST /v1/topics/:topic/messages': message,
  'GET /v1/topics': longPage,
  'GET /v1/topics/:topic': longPage,

  'PUT /v1/schedules/:name': {
    target: 'where the schedule sends',
    'target.kind': 'whether it publishes events or sends messages',
    'target.name': 'the name of the stream or queue',
    data: 'the payload of each event or message',
    cron: 'a cron expression: five fields, or six with seconds first',
    timeZone: 'the IANA time zone of `cron` (default: UTC)',
    everyMs: 'an interval instead of `cron`: 100 ms to a year',
    catchUp: 'which missed times still fire (default: last)',
    type: 'the type of each event or message. A stream requires it',
    key: 'the ordering key',
    tenant: 'for a queue or job: the customer of its messages (default: unchanged, or none)',
    paused: "don't fire (default: unchanged, or false)",
  },
  'GET /v1/schedules': longPage,
  'POST /v1/locks/:name': { ...ttl, waitMs: 'how long to wait for the lock, up to 30000 (default: 0)' },
  'PUT /v1/locks/:name': { ...lockToken, ...ttl },
  'DELETE /v1/locks/:name': lockToken,
  'GET /v1/locks': longPage,
  'POST /v1/channels/:channel': { payload: 'the text that listeners receive' },

  'POST /v1/keys': {
    name: 'what the API key is for',
    scopes: '[What it may do](http.md#keys)',
    streamPrefix: 'allow only streams whose names begin with this',
    tenant: "allow only this tenant's data",
  },
  'GET /v1/keys': { ...longPage, ...ofTenant },
  'POST /v1/tokens': {
    stream: 'allow only this stream. Pass `stream`, `tenant` or both',
    tenant: "allow only this tenant's events",
    ...expiry,
  },
  'POST /v1/session': { key: 'an API key. Pass either `key` or `code`', code: 'the code of a login link' },
  'DELETE /v1/streams/:stream/agents': confirmAll,
  'GET /v1/activity': span,
  'GET /v1/search': { '?q': 'the name, id or ordering key to find' },
  'GET /v1/receiver': { '?after': 'the `last` of the previous response (default: 0)', ...wait },
}
