// What the types of the calls don't tell. A path is a call, the position of its argument, and fields: `job.send(1).backoff`.
import { formerSourceFields } from '../../src/base/api/source.ts'
import type { Results } from './subjects.ts'

/** What isn't looked into. */
export const unchecked = new RegExp(
  [
    // objects of the user's, or handles and results that we have made
    /\)\.(tx|db|ports|settings|millrace|jobs|stream|files|deployment|gateway)$/,
    /^(applyOutput|assertMigrated|workRoutes|openSealer|targetPolicyOf|MillraceError)\b/,
    /^(createEdge|openDatabase|startHttp)\(0\)|^(migrateDatabase|step\.transaction)\(1\)/,
    // their keys are event types
    /^(slack|discord)\(/,
    // these have checks that say more: for each endpoint of an import, a filter's operators and a retention
    /webhooks\.import\(1\)|\.filter$|[sS]tream\.configure\(0\)/,
    // these are first told from a stream or a name, which get advice
    /^app\.(job|consumer)\(1\)\.(on|cancelOn|limit)$/,
    // callbacks, which get the arguments of a platform, a test runner or `then`
    /^(store|tested)\.(close|deliver|runUntilIdle)$|^app\.fetch$/,
    // also callbacks: see `assertCallbackOptions`
    /^app\.(start|close)$|^startWithServer\(/,
    // they are those of `appStream`
    /^app\.alerts$/,
  ]
    .map(({ source }) => source)
    .join('|'),
)

/** The arguments of the client that go into a request whole. The server checks them, and the client has to stay small. */
export const checkedByServer = new Set(
  [
    ...['webhooks.create(0)', 'webhooks.update(1)', 'webhooks.sign(1)', 'sources.put(1)', 'tenants.put(1)'],
    ...['schedules.put(1)', 'keys.create(0)', 'keys.update(1)', 'eventTypes.set(2)'],
    ...['queue.send(0)', 'queue.sendMany(0)', 'queue.update(1)', 'queue.configure(0)', 'topic.publish(0)'],
    ...['job.start(0)', 'job.cancelAll(0)', 'session.begin(0)', 'createToken(0)', 'createPortalLink(0)'],
    // and these into its query
    ...['runs(0)', 'streams(0)', 'queues(0)', 'keys.list(0)', 'job.children(2)', 'queue.redrive(0)'],
    ...['list(0)', 'deliveries(1)', 'attempts(1)', 'eventDeliveries(2)'].map((call) => `webhooks.${call}`),
    ...['steps', 'logs', 'cancel', 'retry', 'token'].map((call) => `job.${call}(1)`),
  ].map((path) => `client.${path}`),
)

/** The arguments that may be a result, its name in subjects.ts, and the fields that each show that it is one. */
export const takesResults: [path: RegExp, result: keyof Results, ...signs: string[]][] = [
  [/\.queue\.(ack|giveBack|retry|extend|fail)\(0\)$/, 'claimed', 'attempt', 'dataText'],
  [/^store\.(queue\.send(Many)?|topic\.publish)\(0\)$/, 'message', 'sentAt', 'dataText'],
  [/^(store\.stream|appStream)\.publish(Many)?\(0\)$|\.preview\(1\)$/, 'event', 'publishedAt', 'dataText'],
  [/^store\.schedules\.put\(1\)$/, 'schedule', 'nextAt', 'lastAt'],
  [/^store\.lock\.(renew|release)\(0\)$/, 'lock', 'token'],
  [/^client\.job\.\w+Failures\(0\)$/, 'failures', 'pattern'],
  [/^client\.stream\.publish(Many)?\(0\)$/, 'clientEvent', 'publishedAt'],
  [/^(answerChallenge|verifyWebhook|parseWebhook)\(0\)$/, 'request', 'body'],
  // `openDb` of `createEdge` gets the same address, whichever driver it is
  [/^create\w+Db\(0\)$/, 'address', 'environment'],
]

const ownRow = 'pass `{ tx }` to commit it with a unique row of your own, or use `millrace/client`'

/** What to write instead of an option that the nearest name wouldn't explain. */
export const advice: [path: RegExp, instead: Record<string, string>][] = [
  [
    /^createClient\(0\)$/,
    {
      tenant: 'use a key that is bound to the tenant, or pass it to each call',
      database: 'open that database as its own installation, and pass its url',
    },
  ],
  [/^(followStream|useStream)\(0\)$/, { tenant: 'create the token for the tenant' }],
  [/^createEdge\(1\)$/, { api: 'use `createApp` from millrace/http', deployment: 'use `defineApp`' }],
  [
    /^createApp\(0\)$/,
    {
      afterPublish: 'use `onNewWork`',
      gate: 'use `authorize` of `defineApp`, or a middleware before the API',
      maxBodyBytes: 'use a middleware before the API to lower the limit',
    },
  ],
  [
    /^store\.tenants\.erase\(1\)$/,
    { left: 'use `erase(tenant)` only if its API keys, sources and runs should go too' },
  ],
  [/^(store\.sources\.put|app\.source)\(1\)$/, formerSourceFields],
  [/^store\.stream\(1\)$/, { tenant: 'pass it to each publish or read' }],
  [/[sS]tream\.trim\(1\)$/, { tenant: 'trim deletes the events of all tenants' }],
  [/[sS]tream\.erase\(1\)$/, { tenant: 'erase deletes these events, whoever they belong to' }],
  [/\.publishNdjson\(1\)$/, { tenant: 'put it in each line' }],
  [/\.webhooks\.import\(2\)$/, { tenant: 'give it to each endpoint' }],
  [
    /^store\.(keys\.create|webhooks\.(create|rotateSecret)|topic\.publish|schedules\.runNow)\(1\)$|^job\.signal\(3\)$/,
    { idempotencyKey: ownRow },
  ],
]
