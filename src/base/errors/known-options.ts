// Generated from the types of the public calls by `npm run docs:code`. Don't edit it: see scripts/known-options.
import type { Fields, KnownArguments, KnownCalls } from './unknown-options.ts'

const createMillraceTakes0WebhooksTargets: Fields = { allowInsecure: 1, allowedCidrs: 1, egressProxy: 1 }
export const ofCreateMillrace: KnownArguments = [{ db: 1, deliver: 1, listen: 1, pollMaxMs: 1, pollMinMs: 1, ports: 1, stopping: 1, webhooks: { encryptionKey: 1, formats: 1, previousEncryptionKeys: 1, sender: 1, targets: createMillraceTakes0WebhooksTargets } }]

const giveUpTakes1: Fields = { cause: 1 }
export const ofGiveUp: KnownArguments = [1, giveUpTakes1]

export const ofRetryAfter: KnownArguments = [1, 1, giveUpTakes1]

export const ofDefineApp: KnownArguments = [{ alertFormats: 1, around: 1, authorize: 1, basePath: 1, databaseUrl: 1, db: 1, env: 1, log: 1, name: 1 }]

export const ofTestApp: KnownArguments = [1, { env: 1, extensions: 1, log: 1, now: 1, respond: 1 }]

export const ofCreateNodePostgresDb: KnownArguments = [{ allowExitOnIdle: 1, applicationName: 1, ca: 1, directUrl: 1, drizzle: 1, environment: 1, idleMs: 1, maxConnections: 1, pool: 1, schema: 1, url: 1, '=': "environment gateway" }]

export const ofCreatePostgresJsDb: KnownArguments = [{ ca: 1, directUrl: 1, drizzle: 1, environment: 1, schema: 1, sql: 1, '=': "environment gateway url" }]

const createNodeNeonWsDbTakes0Itself: string = "environment ca"
export const ofCreateNodeNeonWsDb: KnownArguments = [{ applicationName: 1, directUrl: 1, drizzle: 1, environment: 1, gateway: 1, maxConnections: 1, pool: 1, schema: 1, url: 1, '=': createNodeNeonWsDbTakes0Itself }]

export const ofCreateNeonHttpDb: KnownArguments = [{ drizzle: 1, environment: 1, gateway: 1, schema: 1, url: 1, '=': createNodeNeonWsDbTakes0Itself }]

export const ofCreateNeonFetchDb: KnownArguments = [{ environment: 1, gateway: 1, schema: 1, url: 1, '=': createNodeNeonWsDbTakes0Itself }]

export const ofCreatePgliteDb: KnownArguments = [{ dataDir: 1, drizzle: 1, environment: 1, pglite: 1, schema: 1, '=': "environment ca gateway url" }]

export const ofMigrate: KnownArguments = [1, { confirmed: 1, dryRun: 1, environment: 1, files: 1, grantTo: 1, onReview: 1, onWait: 1, signal: 1 }]

export const ofCreateApp: KnownArguments = [{ allowedOrigins: 1, attach: 1, authorize: 1, basePath: 1, channels: 1, db: 1, delivery: 1, docRoutes: 1, formats: 1, jobs: 1, mcpRoutes: 1, metrics: 1, onNewWork: 1, onWebhookChange: 1, ports: 1, publicUrl: 1, ready: 1, receiverRoutes: 1, rootKey: 1, sealer: 1, shutdown: 1, sources: 1, targetPolicy: createMillraceTakes0WebhooksTargets, waitLimits: { inAll: 1, perKey: 1 }, workRoutes: 1, afterPublish: "use `onNewWork`", gate: "use `authorize` of `defineApp`, or a middleware before the API", maxBodyBytes: "use a middleware before the API to lower the limit" }]

export const ofCreateEdge: KnownArguments = [1, { basePath: 1, docRoutes: 1, limits: { connections: 1, isTimeStopped: 1, timeLeftMs: 1, waitUntilMs: 1 }, mcpRoutes: 1, openDb: 1, openSender: 1, api: "use `createApp` from millrace/http", deployment: "use `defineApp`" }]

export const ofWithMillrace: KnownArguments = [1, 1, { cron: 1 }]

export const ofServerless: KnownArguments = [1, { queue: 1, waitUntil: 1, waitUntilMs: 1 }]

export const ofMillraceTransport: KnownArguments = [{ db: 1, leaseMs: 1, listen: 1, maxAttempts: 1, maxHandlingMs: 1, messageOptions: 1, millrace: 1, pollMaxMs: 1, pollMinMs: 1, ports: 1, provision: 1, queueName: 1 }]

export const ofCreateJsonLog: KnownArguments = [{ level: 1, to: 1 }]

export const ofMigrateDatabase: KnownArguments = [1, 1, { onReview: 1, onWait: 1, signal: 1 }]

export const ofOpenDatabase: KnownArguments = [1, { applicationName: 1, log: 1, progress: 1 }]

export const ofStartDelivery: KnownArguments = [{ db: 1, deployment: 1, engine: { flushMs: 1, leaseMs: 1, lingerMs: 1, longestLeaseMs: 1, maxBytes: 1, maxConcurrency: 1, maxLanes: 1, maxSends: 1, maxSendsPerHost: 1, maxTroubledUnits: 1, maxWindow: 1, maxWindowBytes: 1, spillAfterMs: 1 }, formatKeys: 1, formats: 1, onAttempt: 1, onClaim: 1, onPush: 1, onRouted: 1, ports: 1, sealer: 1, sender: 1, settings: 1 }]

export const ofStartHttp: KnownArguments = [1, { hostname: 1, localOnly: 1, port: 1, setting: 1 }]

export const ofStartSchedules: KnownArguments = [{ db: 1, notifier: 1, poll: { maxMs: 1, minMs: 1 }, ports: 1 }]

export const ofCreateNodeSender: KnownArguments = [{ monotonicMs: 1, policy: createMillraceTakes0WebhooksTargets, resolve: 1, waitingHosts: 1 }]

export const ofCreateNeonGateway: KnownArguments = [{ connectionString: 1, host: 1, log: 1, port: 1 }]

export const ofCreateClient: KnownArguments = [{ fetch: 1, key: 1, timeoutMs: 1, url: 1, tenant: "use a key that is bound to the tenant, or pass it to each call", database: "open that database as its own installation, and pass its url" }]

export const ofFollowRun: KnownArguments = [{ isResumed: 1, onChange: 1, onChunk: 1, onError: 1, onOutput: 1, onRestart: 1, token: 1, url: 1 }]

const followStreamTakes0Tenant: string = "create the token for the tenant"
export const ofFollowStream: KnownArguments = [{ after: 1, onConnected: 1, onEvent: 1, onPosition: 1, stream: 1, token: 1, types: 1, url: 1, whileHidden: 1, tenant: followStreamTakes0Tenant }]

export const ofUseRun: KnownArguments = [{ token: 1, url: 1 }]

export const ofUseStream: KnownArguments = [{ after: 1, stream: 1, token: 1, types: 1, url: 1, whileHidden: 1, tenant: followStreamTakes0Tenant }]

export const ofAnswerChallenge: KnownArguments = [{ endpointId: 1, headers: 1, secret: 1, secrets: 1, '=': "body body now payload status toleranceSeconds url" }]

const parseWebhookTakes0: Fields = { body: 1, endpointId: 1, headers: 1, now: 1, secret: 1, secrets: 1, toleranceSeconds: 1, '=': "body payload status url" }
export const ofParseWebhook: KnownArguments = [parseWebhookTakes0]

export const ofVerifyWebhook: KnownArguments = [parseWebhookTakes0]

const storeTakesStreamConsumerItself: KnownArguments = [1]
const storeTakesStreamConsumerSave: KnownArguments = [1, { from: 1, guard: 1, onManaged: 1, tx: 1 }]
const storeTakesStreamConsumerOffset0: Fields = { tx: 1 }
const storeTakesStreamConsumerOffset: KnownArguments = [storeTakesStreamConsumerOffset0]
const storeTakesStreamConsumerSeek: KnownArguments = [1, storeTakesStreamConsumerOffset0]
const storeTakesStreamConsumerRead: KnownArguments = [{ limit: 1, tenant: 1, types: 1 }, storeTakesStreamConsumerOffset0]
const storeTakesStreamConsumerSubscribe: KnownCalls = {
  '()': [{ after: 1, buffer: 1, from: 1, signal: 1, tenant: 1, types: 1 }],
}
const storeTakesStreamPublish0: Fields = { data: 1, headers: 1, key: 1, tenant: 1, type: 1, '=': "publishedAt,dataText dataText offset publishedAt publishedUs webhookId" }
const storeTakesStreamPublish: KnownArguments = [storeTakesStreamPublish0, { idempotencyKey: 1, traceparent: 1, tx: 1 }]
const storeTakesStreamRead: KnownArguments = [{ after: 1, limit: 1, tenant: 1, types: 1 }, storeTakesStreamConsumerOffset0]
const storeTakesStreamSearch: KnownArguments = [{ before: 1, key: 1, limit: 1, search: 1, tenant: 1, types: 1 }]
const storeTakesStreamTrim1Tenant: string = "trim deletes the events of all tenants"
const storeTakesStreamTrim: KnownArguments = [1, { tx: 1, tenant: storeTakesStreamTrim1Tenant }]
const storeTakesStreamErase1Tenant: string = "erase deletes these events, whoever they belong to"
const storeTakesStreamErase: KnownArguments = [1, { budgetMs: 1, signal: 1, tenant: storeTakesStreamErase1Tenant }]
const storeTakesStreamOpenToAgents1: Fields = { tx: 1, user: 1 }
const storeTakesStreamOpenToAgents: KnownArguments = [1, storeTakesStreamOpenToAgents1]
const storeTakesEventTypesRemove: KnownArguments = [1, 1, storeTakesStreamConsumerOffset0]
const storeTakesWebhooksCreate0Auth: Fields = { audience: 1, clientAuth: 1, clientId: 1, clientSecret: 1, password: 1, scope: 1, tokenUrl: 1, type: 1, username: 1 }
const storeTakesWebhooksCreate1IdempotencyKey: string = "pass `{ tx }` to commit it with a unique row of your own, or use `millrace/client`"
const storeTakesWebhooksImport2Tenant: string = "give it to each endpoint"
const storeTakesWebhooksTest: KnownArguments = [1, { signal: 1, type: 1 }]
const storeTakesWebhooksChallenge1: Fields = { signal: 1 }
const storeTakesWebhooksChallenge: KnownArguments = [1, storeTakesWebhooksChallenge1]
const storeTakesWebhooksSeek1: Fields = { direction: 1, dryRun: 1, offset: 1, skipRetries: 1, time: 1 }
const storeTakesWebhooksHistory1: Fields = { cursor: 1, limit: 1 }
const storeTakesWebhooksDelivery: KnownArguments = [1, 1]
const storeTakesKeysCreate1: Fields = { tx: 1, idempotencyKey: storeTakesWebhooksCreate1IdempotencyKey }
const storeTakesSourcesPut: KnownArguments = [1, { endpointId: 1, hmac: { algorithm: 1, content: 1, encoding: 1, header: 1, idField: 1, idHeader: 1, prefix: 1, timestampHeader: 1, timestampPrefix: 1, toleranceSeconds: 1, typeField: 1, typeHeader: 1 }, provider: 1, secret: 1, stream: 1, tenant: 1, verifyToken: 1, typeVersion: "remove it. If it was 1, first let your jobs, consumers and webhooks select today's types of Twilio and Meta, such as message.delivered for DELIVERED, and messages for page" }]
const storeTakesSourcesList: KnownArguments = [{ after: 1, limit: 1 }]
const storeTakesQueueSend0Backoff: Fields = { baseMs: 1, factor: 1, maxMs: 1 }
const storeTakesQueueSend0: Fields = { at: 1, backoff: storeTakesQueueSend0Backoff, data: 1, dedupeKey: 1, dedupeMode: 1, dedupeWindowMs: 1, delayMs: 1, headers: 1, key: 1, leaseMs: 1, maxAttempts: 1, maxDelayMs: 1, priority: 1, type: 1, '=': "sentAt,dataText attempt attempts dataText diedAt dueAt id lastError lease reason sentAt state" }
const storeTakesQueueSend1: Fields = { traceparent: 1, tx: 1 }
const storeTakesQueueSend: KnownArguments = [storeTakesQueueSend0, storeTakesQueueSend1]
const storeTakesQueueClaim: KnownArguments = [{ leaseMs: 1, limit: 1, signal: 1, types: 1, waitMs: 1 }]
const storeTakesQueueAck0Itself: string = "attempt,dataText attempt data dataText headers key lastError leaseMs maxAttempts priority sentAt type"
const storeTakesQueueAck0: Fields = { id: 1, lease: 1, '=': storeTakesQueueAck0Itself }
const storeTakesQueueAck: KnownArguments = [storeTakesQueueAck0, storeTakesStreamConsumerOffset0]
const storeTakesQueueFail0: Fields = { id: 1, lease: 1, reason: 1, '=': storeTakesQueueAck0Itself }
const storeTakesQueueConfigure0KeyRateLimit: Fields = { perMs: 1, starts: 1, '|': 1 }
const storeTakesQueueConfigure0KeyStartLimit: Fields = { perMs: 1, starts: 1 }
const storeTakesQueueFailure: KnownArguments = []
const storeTakesLockTryAcquire0: Fields = { ttlMs: 1, tx: 1 }
const storeTakesLockAcquire0: Fields = { signal: 1, ttlMs: 1, waitMs: 1 }
const storeTakesLockRenew0: Fields = { token: 1, '=': "token fence name until" }
export const ofStore: KnownCalls = {
  stream: {
    '()': [1, { codec: 1, tenant: "pass it to each publish or read" }],
    consumer: {
      '()': storeTakesStreamConsumerItself,
      save: storeTakesStreamConsumerSave,
      offset: storeTakesStreamConsumerOffset,
      seek: storeTakesStreamConsumerSeek,
      read: storeTakesStreamConsumerRead,
      delete: storeTakesStreamConsumerOffset,
      subscribe: storeTakesStreamConsumerSubscribe,
    },
    publish: storeTakesStreamPublish,
    publishMany: storeTakesStreamPublish,
    read: storeTakesStreamRead,
    subscribe: storeTakesStreamConsumerSubscribe,
    search: storeTakesStreamSearch,
    trim: storeTakesStreamTrim,
    erase: storeTakesStreamErase,
    info: storeTakesStreamConsumerOffset,
    configure: storeTakesStreamConsumerSeek,
    openToAgents: storeTakesStreamOpenToAgents,
  },
  streams: [{ cursor: 1, limit: 1, prefix: 1 }],
  eventTypes: {
    list: storeTakesStreamConsumerSeek,
    check: storeTakesStreamConsumerSeek,
    set: [1, 1, { deprecated: 1, description: 1, example: 1, onMismatch: 1, schema: 1, version: 1 }, storeTakesStreamConsumerOffset0],
    remove: storeTakesEventTypesRemove,
  },
  webhooks: {
    create: [{ allTenants: 1, auth: storeTakesWebhooksCreate0Auth, description: 1, disableAfterMs: 1, eventHeaders: 1, filter: 1, format: 1, from: 1, giveUpOn: 1, headerPrefix: 1, headers: 1, jitterPercent: 1, logAnswers: 1, maxAttempts: 1, metadata: 1, ordering: 1, paused: 1, rateLimit: 1, scheduleMs: 1, secret: 1, secretHeaders: 1, signature: 1, stream: 1, tenant: 1, timeoutMs: 1, types: 1, url: 1 }, { tx: 1, user: 1, idempotencyKey: storeTakesWebhooksCreate1IdempotencyKey }],
    import: [1, 1, { dryRun: 1, tx: 1, user: 1, tenant: storeTakesWebhooksImport2Tenant }],
    list: [{ agents: 1, cursor: 1, failing: 1, limit: 1, problem: 1, stream: 1, tenant: 1 }],
    get: [1, { countTo: 1, tx: 1 }],
    update: [1, { allTenants: 1, auth: storeTakesWebhooksCreate0Auth, description: 1, disableAfterMs: 1, eventHeaders: 1, filter: 1, giveUpOn: 1, headerPrefix: 1, headers: 1, jitterPercent: 1, logAnswers: 1, maxAttempts: 1, metadata: 1, rateLimit: 1, scheduleMs: 1, secretHeaders: 1, timeoutMs: 1, types: 1, url: 1 }, storeTakesStreamOpenToAgents1],
    delete: storeTakesStreamOpenToAgents,
    pause: storeTakesStreamOpenToAgents,
    resume: [1, { skipWaiting: 1, tx: 1, user: 1 }],
    test: storeTakesWebhooksTest,
    challenge: storeTakesWebhooksChallenge,
    rotateSecret: [1, { overlapMs: 1, secret: 1, tx: 1, user: 1, idempotencyKey: storeTakesWebhooksCreate1IdempotencyKey }],
    seek: [1, storeTakesWebhooksSeek1, storeTakesStreamOpenToAgents1],
    stopResend: storeTakesStreamOpenToAgents,
    recover: storeTakesStreamOpenToAgents,
    redrive: [1, { since: 1, tx: 1, until: 1 }],
    retry: [1, 1, { early: 1, tx: 1 }],
    giveUp: storeTakesEventTypesRemove,
    retryAll: storeTakesStreamConsumerSeek,
    failure: storeTakesStreamConsumerItself,
    history: [1, storeTakesWebhooksHistory1],
    deliveries: [1, { cursor: 1, key: 1, limit: 1, messageId: 1, search: 1, since: 1, state: 1, types: 1, until: 1 }],
    delivery: storeTakesWebhooksDelivery,
    eventDeliveries: [1, 1, { cursor: 1, limit: 1, tenant: 1 }],
    attempts: [1, { cursor: 1, limit: 1, offset: 1, outcome: 1, since: 1, until: 1 }],
  },
  tenants: {
    list: [storeTakesWebhooksHistory1],
    get: storeTakesStreamConsumerSeek,
    put: [1, { description: 1, maxWebhooks: 1 }, storeTakesStreamConsumerOffset0],
    suspend: storeTakesStreamOpenToAgents,
    resume: storeTakesStreamOpenToAgents,
    revokeLinks: storeTakesStreamConsumerSeek,
    erase: [1, { budgetMs: 1, signal: 1, left: "use `erase(tenant)` only if its API keys, sources and runs should go too" }],
  },
  keys: {
    create: [{ name: 1, scopes: 1, streamPrefix: 1, streams: 1, tenant: 1 }, storeTakesKeysCreate1],
    list: [{ after: 1, limit: 1, tenant: 1 }],
    update: [1, { scopes: 1, streams: 1 }, storeTakesStreamOpenToAgents1],
    revoke: storeTakesStreamOpenToAgents,
  },
  sources: {
    put: storeTakesSourcesPut,
    get: storeTakesStreamConsumerItself,
    list: storeTakesSourcesList,
    delete: storeTakesStreamConsumerItself,
  },
  queue: {
    '()': storeTakesStreamConsumerItself,
    send: storeTakesQueueSend,
    sendMany: storeTakesQueueSend,
    claim: storeTakesQueueClaim,
    ack: storeTakesQueueAck,
    giveBack: storeTakesQueueAck,
    retry: [{ atLeastMs: 1, delayMs: 1, error: 1, id: 1, lease: 1, '=': storeTakesQueueAck0Itself }, storeTakesStreamConsumerOffset0],
    extend: [storeTakesQueueAck0, { leaseMs: 1, tx: 1 }],
    fail: [storeTakesQueueFail0, storeTakesStreamConsumerOffset0],
    work: {
      '()': [1, { ackBatchMs: 1, ackBatchSize: 1, concurrency: 1, leaseMs: 1, pollMs: 1, prefetch: 1, signal: 1, stopGraceMs: 1, timeoutMs: 1, types: 1 }],
    },
    peek: [1, { limit: 1, tx: 1 }],
    deadLetters: [{ after: 1, limit: 1, tx: 1 }],
    redrive: [{ after: 1, ids: 1, limit: 1, tx: 1 }],
    purgeDeadLetters: [{ ids: 1, tx: 1 }],
    get: storeTakesStreamConsumerSeek,
    update: [1, { at: 1, data: 1, delayMs: 1, headers: 1, priority: 1, type: 1 }, storeTakesStreamConsumerOffset0],
    cancel: storeTakesStreamConsumerSeek,
    configure: [{ concurrency: 1, keyConcurrency: 1, keyOrder: 1, keyRateLimit: storeTakesQueueConfigure0KeyRateLimit, keyStartLimit: storeTakesQueueConfigure0KeyStartLimit, paused: 1, rateLimit: storeTakesQueueConfigure0KeyRateLimit, retainFinishedMs: 1, startLimit: storeTakesQueueConfigure0KeyStartLimit, target: { secret: 1, timeoutMs: 1, url: 1 } }, storeTakesStreamConsumerOffset0],
    stats: storeTakesStreamConsumerOffset,
    failure: storeTakesQueueFailure,
  },
  queues: [{ after: 1, limit: 1, plain: 1, tx: 1 }],
  topic: {
    '()': storeTakesStreamConsumerItself,
    publish: [storeTakesQueueSend0, { traceparent: 1, tx: 1, idempotencyKey: storeTakesWebhooksCreate1IdempotencyKey }],
    bind: storeTakesStreamConsumerSeek,
    unbind: storeTakesStreamConsumerSeek,
    queues: storeTakesStreamConsumerOffset,
  },
  topics: storeTakesSourcesList,
  lock: {
    '()': storeTakesStreamConsumerItself,
    tryAcquire: [storeTakesLockTryAcquire0],
    acquire: [storeTakesLockAcquire0],
    renew: [storeTakesLockRenew0, storeTakesLockTryAcquire0],
    release: [storeTakesLockRenew0, storeTakesStreamConsumerOffset0],
    with: [storeTakesLockAcquire0, 1],
    state: storeTakesStreamConsumerOffset,
  },
  locks: storeTakesSourcesList,
  schedules: {
    put: [1, { catchUp: 1, cron: 1, data: 1, everyMs: 1, key: 1, paused: 1, target: { kind: 1, name: 1 }, tenant: 1, timeZone: 1, type: 1, '=': "nextAt,lastAt createdAt dataText failures lastAt lastError name nextAt updatedAt" }, storeTakesStreamConsumerOffset0],
    get: storeTakesStreamConsumerSeek,
    list: storeTakesSourcesList,
    delete: storeTakesStreamConsumerSeek,
    pause: storeTakesStreamConsumerSeek,
    resume: storeTakesStreamConsumerSeek,
    runNow: [1, storeTakesKeysCreate1],
  },
  notify: storeTakesEventTypesRemove,
  listen: {
    '()': [1, { buffer: 1, signal: 1 }],
  },
  transaction: storeTakesStreamConsumerItself,
  batch: storeTakesStreamConsumerItself,
}

export const ofApp: KnownCalls = {
  stream: {
    '()': [1, { events: 1, formats: 1, retention: { ageMs: 1, count: 1, keepUnread: 1 } }, 1],
  },
  job: {
    '()': [1, { atMostOnce: 1, backoff: storeTakesQueueSend0Backoff, cancelKey: 1, cancelOn: 1, catchUp: 1, concurrency: 1, cron: 1, finishWithinMs: 1, input: 1, keyConcurrency: 1, keyOrder: 1, keyRateLimit: storeTakesQueueConfigure0KeyRateLimit, leaseMs: 1, limit: 1, localConcurrency: 1, maxAttempts: 1, on: 1, onEnd: 1, onFailure: 1, output: 1, overlap: 1, priority: 1, progress: 1, rateLimit: storeTakesQueueConfigure0KeyRateLimit, replaces: 1, retainFinishedMs: 1, runOptions: 1, signals: 1, startWithinMs: 1, subrequests: 1, timeZone: 1, timeoutMs: 1 }, 1, 1],
  },
  consumer: {
    '()': [1, { backoff: storeTakesQueueSend0Backoff, batchSize: 1, db: 1, maxAttempts: 1, on: 1, reset: 1, sendsInReplay: 1, timeoutMs: 1 }, 1],
  },
  limit: {
    '()': [1, { concurrency: 1, keyConcurrency: 1, keyRateLimit: storeTakesQueueConfigure0KeyRateLimit, rateLimit: storeTakesQueueConfigure0KeyRateLimit }],
  },
  portalLink: [1, { expiresInSeconds: 1, format: 1, formats: { label: 1, name: 1, '|': 1 }, language: 1, readOnly: 1, returnUrl: 1, stream: 1, theme: { accent: 1, logo: 1, scheme: 1 }, types: 1, user: 1 }],
  source: {
    '()': storeTakesSourcesPut,
  },
  table: {
    '()': [1, { columns: 1, name: 1, stream: 1 }],
  },
}

export const ofAppStream: KnownCalls = {
  publish: storeTakesStreamPublish,
  publishMany: storeTakesStreamPublish,
  on: {
    '()': storeTakesStreamConsumerItself,
  },
  preview: [1, storeTakesStreamPublish0, { attempt: 1, publishedAt: 1, time: 1 }],
  token: [{ allTenants: 1, expiresInSeconds: 1, tenant: 1 }],
  read: storeTakesStreamRead,
  subscribe: storeTakesStreamConsumerSubscribe,
  consumer: {
    '()': storeTakesStreamConsumerItself,
    save: storeTakesStreamConsumerSave,
    read: storeTakesStreamConsumerRead,
    subscribe: storeTakesStreamConsumerSubscribe,
    offset: storeTakesStreamConsumerOffset,
    seek: storeTakesStreamConsumerSeek,
    delete: storeTakesStreamConsumerOffset,
  },
  search: storeTakesStreamSearch,
  trim: storeTakesStreamTrim,
  erase: storeTakesStreamErase,
  info: storeTakesStreamConsumerOffset,
  configure: storeTakesStreamConsumerSeek,
  openToAgents: storeTakesStreamOpenToAgents,
}

const jobTakesOutputItself0: Fields = { dedupeKey: 1, tenant: 1 }
const jobTakesCancel1: Fields = { calledRuns: 1, tx: 1 }
export const ofJob: KnownCalls = {
  send: [1, { at: 1, backoff: storeTakesQueueSend0Backoff, dedupeKey: 1, dedupeMode: 1, dedupeWindowMs: 1, delayMs: 1, headers: 1, key: 1, leaseMs: 1, maxAttempts: 1, maxDelayMs: 1, priority: 1, tenant: 1, traceparent: 1, tx: 1 }],
  sendMany: [{ at: 1, backoff: storeTakesQueueSend0Backoff, data: 1, dedupeKey: 1, dedupeMode: 1, dedupeWindowMs: 1, delayMs: 1, headers: 1, key: 1, leaseMs: 1, maxAttempts: 1, maxDelayMs: 1, priority: 1, tenant: 1 }, storeTakesQueueSend1],
  output: {
    '()': [jobTakesOutputItself0, { after: 1, signal: 1 }],
  },
  readOutput: [jobTakesOutputItself0, { after: 1 }],
  get: [jobTakesOutputItself0, storeTakesStreamConsumerOffset0],
  result: [jobTakesOutputItself0, storeTakesWebhooksChallenge1],
  list: [{ after: 1, contains: 1, key: 1, limit: 1, state: 1, tenant: 1 }, storeTakesStreamConsumerOffset0],
  signal: [jobTakesOutputItself0, 1, 1, storeTakesKeysCreate1],
  cancel: [jobTakesOutputItself0, jobTakesCancel1],
  cancelAll: [{ key: 1, tenant: 1 }, jobTakesCancel1],
  retry: [jobTakesOutputItself0, { fromStep: 1, tx: 1 }],
  token: [jobTakesOutputItself0, { expiresInSeconds: 1, showError: 1 }],
  schedule: [1, { catchUp: 1, cron: 1, data: 1, everyMs: 1, key: 1, paused: 1, tenant: 1, timeZone: 1 }, storeTakesStreamConsumerOffset0],
  unschedule: [1, { tenant: 1, tx: 1 }],
}

export const ofConsumer: KnownCalls = {
  reached: storeTakesWebhooksChallenge,
  rebuild: [{ force: 1 }],
  retry: storeTakesQueueFailure,
  offset: storeTakesQueueFailure,
}

const stepTakesRun2: Fields = { backoff: storeTakesQueueSend0Backoff, maxAttempts: 1, timeoutMs: 1 }
const stepTakesRun: KnownArguments = [1, 1, stepTakesRun2]
export const ofStep: KnownCalls = {
  run: stepTakesRun,
  transaction: [1, 1, stepTakesRun2, stepTakesRun2],
  batch: stepTakesRun,
  sleep: storeTakesWebhooksDelivery,
  sleepUntil: storeTakesWebhooksDelivery,
  waitFor: [1, { schema: 1, timeoutMs: 1 }],
  call: [1, 1, 1, { backoff: storeTakesQueueSend0Backoff, delayMs: 1, key: 1, leaseMs: 1, maxAttempts: 1, priority: 1 }],
  callMany: [1, 1, 1, { allSettled: 1, backoff: storeTakesQueueSend0Backoff, concurrency: 1, delayMs: 1, key: 1, leaseMs: 1, maxAttempts: 1, priority: 1 }, 1],
}

const testedTakesNow: KnownCalls = {
  '()': storeTakesQueueFailure,
}
export const ofTested: KnownCalls = {
  listen: storeTakesStreamConsumerItself,
  now: testedTakesNow,
  advance: storeTakesStreamConsumerItself,
  published: storeTakesStreamConsumerItself,
  runs: storeTakesStreamConsumerItself,
  delivered: testedTakesNow,
}

const clientTakesStreamPublish1: Fields = { idempotencyKey: 1, signal: 1 }
const clientTakesStreamPublish: KnownArguments = [{ data: 1, dataText: 1, headers: 1, key: 1, tenant: 1, type: 1, '=': "publishedAt offset publishedAt publishedUs stream webhookId" }, clientTakesStreamPublish1]
const clientTakesStreamHead: KnownArguments = [storeTakesWebhooksChallenge1]
const clientTakesStreamOpenToAgents1: Fields = { signal: 1, user: 1 }
const clientTakesStreamOpenToAgents: KnownArguments = [1, clientTakesStreamOpenToAgents1]
const clientTakesEventTypesRemove: KnownArguments = [1, 1, storeTakesWebhooksChallenge1]
const clientTakesWebhooksUpdate: KnownArguments = [1, 1, clientTakesStreamOpenToAgents1]
const clientTakesWebhooksHistory1: Fields = { cursor: 1, limit: 1, signal: 1 }
const clientTakesSourcesList: KnownArguments = [clientTakesWebhooksHistory1]
const clientTakesJobRetryFailures: KnownArguments = [{ pattern: 1, state: 1, '=': "pattern at count error runId" }, { onProgress: 1, signal: 1 }]
const clientTakesJobStart: KnownArguments = [1, clientTakesStreamPublish1]
const clientTakesJobGet: KnownArguments = [jobTakesOutputItself0, { signal: 1, tenant: 1 }]
const clientTakesJobSteps: KnownArguments = [jobTakesOutputItself0, 1]
const clientTakesJobOutputItself: KnownArguments = [jobTakesOutputItself0, { after: 1, signal: 1, tenant: 1 }]
const clientTakesQueueAck: KnownArguments = [storeTakesQueueAck0, storeTakesWebhooksChallenge1]
export const ofClient: KnownCalls = {
  stream: {
    '()': storeTakesStreamConsumerItself,
    publish: clientTakesStreamPublish,
    publishMany: clientTakesStreamPublish,
    publishNdjson: [1, { idempotencyKey: 1, signal: 1, tenant: "put it in each line" }],
    read: [{ after: 1, from: 1, limit: 1, signal: 1, tenant: 1, types: 1, waitSeconds: 1 }],
    follow: {
      '()': [{ after: 1, from: 1, limit: 1, onInterrupted: 1, onResumed: 1, pollMs: 1, signal: 1, tenant: 1, types: 1, waitSeconds: 1, whileHidden: 1 }],
    },
    head: clientTakesStreamHead,
    exists: clientTakesStreamHead,
    search: [{ before: 1, key: 1, limit: 1, search: 1, signal: 1, tenant: 1, types: 1 }],
    info: clientTakesStreamHead,
    configure: storeTakesWebhooksChallenge,
    previewRetention: [{ ageMs: 1, count: 1, signal: 1 }],
    openToAgents: clientTakesStreamOpenToAgents,
    trim: [1, { signal: 1, tenant: storeTakesStreamTrim1Tenant }],
    erase: [1, { signal: 1, tenant: storeTakesStreamErase1Tenant }],
    consumer: {
      '()': storeTakesStreamConsumerItself,
      offset: clientTakesStreamHead,
      read: [{ limit: 1, signal: 1, tenant: 1, types: 1, waitSeconds: 1 }],
      save: [1, { from: 1, signal: 1 }],
      seek: storeTakesWebhooksChallenge,
      rebuild: [{ force: 1, signal: 1 }],
      retry: clientTakesStreamHead,
      delete: clientTakesStreamHead,
    },
  },
  streams: storeTakesStreamConsumerItself,
  eventTypes: {
    list: storeTakesWebhooksChallenge,
    check: storeTakesWebhooksChallenge,
    set: [1, 1, 1, storeTakesWebhooksChallenge1],
    remove: clientTakesEventTypesRemove,
  },
  webhooks: {
    create: [1, { idempotencyKey: 1, signal: 1, user: 1 }],
    import: [1, 1, { dryRun: 1, signal: 1, user: 1, tenant: storeTakesWebhooksImport2Tenant }],
    list: storeTakesStreamConsumerItself,
    get: [1, { countTo: 1, signal: 1 }],
    update: clientTakesWebhooksUpdate,
    delete: clientTakesStreamOpenToAgents,
    pause: clientTakesStreamOpenToAgents,
    resume: [1, { signal: 1, skipWaiting: 1, user: 1 }],
    test: storeTakesWebhooksTest,
    sign: clientTakesEventTypesRemove,
    challenge: storeTakesWebhooksChallenge,
    rotateSecret: [1, { idempotencyKey: 1, overlapMs: 1, secret: 1, signal: 1, user: 1 }],
    seek: [1, storeTakesWebhooksSeek1, clientTakesStreamOpenToAgents1],
    stopResend: clientTakesStreamOpenToAgents,
    recover: clientTakesStreamOpenToAgents,
    redrive: [1, { onProgress: 1, signal: 1, since: 1, until: 1 }],
    retry: [1, 1, { early: 1, signal: 1 }],
    giveUp: clientTakesEventTypesRemove,
    retryAll: storeTakesWebhooksChallenge,
    failure: storeTakesWebhooksChallenge,
    history: [1, clientTakesWebhooksHistory1],
    deliveries: storeTakesWebhooksDelivery,
    delivery: clientTakesEventTypesRemove,
    eventDeliveries: [1, 1, 1],
    attempts: storeTakesWebhooksDelivery,
  },
  sources: {
    put: clientTakesEventTypesRemove,
    get: storeTakesWebhooksChallenge,
    list: clientTakesSourcesList,
    delete: storeTakesWebhooksChallenge,
  },
  tenants: {
    list: clientTakesSourcesList,
    get: storeTakesWebhooksChallenge,
    put: clientTakesEventTypesRemove,
    suspend: clientTakesStreamOpenToAgents,
    resume: clientTakesStreamOpenToAgents,
    revokeLinks: storeTakesWebhooksChallenge,
    previewErasure: storeTakesWebhooksChallenge,
    erase: storeTakesWebhooksChallenge,
  },
  job: {
    '()': storeTakesStreamConsumerItself,
    stats: clientTakesStreamHead,
    activity: storeTakesWebhooksChallenge,
    failures: clientTakesStreamHead,
    retryFailures: clientTakesJobRetryFailures,
    cancelFailures: clientTakesJobRetryFailures,
    start: clientTakesJobStart,
    get: clientTakesJobGet,
    list: [{ after: 1, contains: 1, key: 1, limit: 1, signal: 1, state: 1, tenant: 1 }],
    steps: clientTakesJobSteps,
    output: {
      '()': clientTakesJobOutputItself,
    },
    readOutput: clientTakesJobOutputItself,
    children: [jobTakesOutputItself0, 1, 1],
    logs: clientTakesJobSteps,
    attempts: clientTakesJobGet,
    signal: [jobTakesOutputItself0, 1, 1, { idempotencyKey: 1, signal: 1, tenant: 1 }],
    cancel: clientTakesJobSteps,
    cancelAll: [1, { calledRuns: 1, idempotencyKey: 1, signal: 1 }],
    retry: clientTakesJobSteps,
    token: clientTakesJobSteps,
  },
  jobs: clientTakesSourcesList,
  runs: storeTakesStreamConsumerItself,
  queue: {
    '()': storeTakesStreamConsumerItself,
    send: clientTakesJobStart,
    sendMany: clientTakesJobStart,
    claim: storeTakesQueueClaim,
    peek: [1, { limit: 1, signal: 1 }],
    ack: clientTakesQueueAck,
    giveBack: clientTakesQueueAck,
    retry: [{ delayMs: 1, error: 1, id: 1, lease: 1, '=': storeTakesQueueAck0Itself }, storeTakesWebhooksChallenge1],
    extend: [storeTakesQueueAck0, { leaseMs: 1, signal: 1 }],
    fail: [storeTakesQueueFail0, storeTakesWebhooksChallenge1],
    stats: clientTakesStreamHead,
    failure: clientTakesStreamHead,
    get: storeTakesWebhooksChallenge,
    update: clientTakesEventTypesRemove,
    cancel: storeTakesWebhooksChallenge,
    configure: clientTakesJobStart,
    deadLetters: clientTakesSourcesList,
    redrive: storeTakesStreamConsumerItself,
    purge: [{ ids: 1, signal: 1 }],
  },
  queues: storeTakesStreamConsumerItself,
  topic: {
    '()': storeTakesStreamConsumerItself,
    publish: clientTakesJobStart,
    bind: storeTakesWebhooksChallenge,
    unbind: storeTakesWebhooksChallenge,
    queues: clientTakesSourcesList,
  },
  topics: clientTakesSourcesList,
  lock: {
    '()': storeTakesStreamConsumerItself,
    acquire: [{ idempotencyKey: 1, signal: 1, ttlMs: 1, waitMs: 1 }],
    renew: [1, { signal: 1, ttlMs: 1 }],
    release: storeTakesWebhooksChallenge,
    state: clientTakesStreamHead,
  },
  locks: clientTakesSourcesList,
  schedules: {
    put: clientTakesEventTypesRemove,
    get: storeTakesWebhooksChallenge,
    list: clientTakesSourcesList,
    pause: storeTakesWebhooksChallenge,
    resume: storeTakesWebhooksChallenge,
    runNow: clientTakesJobStart,
    delete: storeTakesWebhooksChallenge,
  },
  keys: {
    create: clientTakesJobStart,
    list: storeTakesStreamConsumerItself,
    update: clientTakesWebhooksUpdate,
    revoke: clientTakesStreamOpenToAgents,
  },
  session: {
    begin: storeTakesWebhooksChallenge,
    get: clientTakesStreamHead,
    end: clientTakesStreamHead,
  },
  createToken: clientTakesJobStart,
  createPortalLink: clientTakesJobStart,
  overview: clientTakesStreamHead,
  search: storeTakesWebhooksChallenge,
  activity: storeTakesWebhooksChallenge,
  workers: clientTakesStreamHead,
  unattendedJobs: clientTakesStreamHead,
  notify: clientTakesEventTypesRemove,
  received: [{ after: 1, signal: 1, waitSeconds: 1 }],
  health: clientTakesStreamHead,
}
