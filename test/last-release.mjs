// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.7.0. */
export const lastRelease = '7dee4793cf6c1e952893f5e1b3ec9f05e7179d5d'

/**
 * A reason, and the tests that it explains, one by one: `FILE > DESCRIBE > TITLE`, as the run prints them. A file that can't
 * be imported has no titles, and is `FILE > (does not load)`.
 *
 * A reason has to explain the whole difference. Before you add one, ask which program relied on the old result, and keep what
 * still holds in one of today's tests.
 *
 * @typedef {[reason: string, ...tests: string[]]} Explanation
 */

/**
 * These tests expect a wrong result. The changelog names each correction.
 *
 * @type {Explanation[]}
 */
const correctedResults = [
  [
    'This expects the search by key to stop after half of its 20,000 events, because a short stream kept its share.',
    'server/http/search-by-key.ci.test.ts > reads a limited part of a long history, says so, and still finds the old events of a tenant or a quiet stream',
  ],
  [
    'These expect a form of Retry-After to be ignored. It is now read as its sender means it.',
    "webhooks/sending/retry-after.test.ts > parseRetryAfter > reads '1.5' as null",
    "webhooks/sending/retry-after.test.ts > parseRetryAfter > reads '2026-01-15T12:01:00Z' as null",
    'webhooks/sending/retry-after.test.ts > parseRetryAfter > ignores "15 Jan 2026 12:01:00 GMT"',
    'webhooks/sending/retry-after.test.ts > parseRetryAfter > ignores "120, 60"',
  ],
  [
    'These expect one refusal to pause a whole webhook, which starved it. That now takes a run of refusals.',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets nothing after a 429 with `Retry-After: 20`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets nothing after a 503 with `Retry-After: 20`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets nothing after a 429 with `Retry-After: 3600`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets nothing after a 429 with `Retry-After: undefined`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets its waiting event without needless claims, after giveUp during the pause',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets nothing after a 429 with `Retry-After: 20`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets nothing after a 503 with `Retry-After: 20`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets nothing after a 429 with `Retry-After: 3600`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets nothing after a 429 with `Retry-After: undefined`, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets its waiting event without needless claims, after giveUp during the pause',
    'webhooks/delivery/slowdown.ci.test.ts > W19: a drain without a queue waits for a short pause, and then sends what has come meanwhile',
    'webhooks/delivery/early-tries.release.test.ts > a forwarder of 0.6.0 > W19: keeps to a pause that an endpoint has asked for',
  ],
  [
    "These expect a 502 or 503 to bring a try for each new event, although the customer's code may have run. The gaps now grow.",
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: in key order, a key is tried once a second at most',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: in stream order, a key is tried once a second at most',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: in key order, a key is tried once a second at most',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: in stream order, a key is tried once a second at most',
    "webhooks/delivery/order-costs-no-time.ci.test.ts > order with two forwarders, for a tenant > W18: never makes a key's newest event wait longer (6d696c6c two forwarders, for a tenant 0)",
    "webhooks/delivery/order-costs-no-time.ci.test.ts > order with two forwarders, for a tenant > W18: never makes a key's newest event wait longer (6d696c6c two forwarders, for a tenant 1)",
    'webhooks/delivery/order-costs-no-time.ci.test.ts > order with two forwarders, for a tenant > W18: costs a dead endpoint and the database nothing (6d696c6c two forwarders, for a tenant 0)',
    "webhooks/delivery/order-costs-no-time.ci.test.ts > order with drains with a platform queue > W18: never makes a key's newest event wait longer (6d696c6c drains with a platform queue 0)",
    'webhooks/delivery/order-costs-no-time.ci.test.ts > order with drains with a platform queue > W18: costs a dead endpoint and the database nothing (6d696c6c drains with a platform queue 0)',
  ],
]

/**
 * These tests reach into internals, or hold fixed what docs/operate/upgrade.md lets change.
 *
 * @type {Explanation[]}
 */
const internals = [
  [
    'This expects the console to say "Took 2 attempts". That number left out early tries, so it now says "Needed a retry".',
    'console/app-login.slow.test.ts > the recipe "Use your own login" > support staff get from the key of an order to its attempts, and can change nothing',
  ],
  [
    "These call or name internal SQL functions that only 0.5.0 and earlier used. Today's tests use their successors.",
    'app/portal-formats.slow.test.ts > what was sent > is deleted when its attempt is: after 7 or 30 days, or beyond the newest thousand successes',
    'postgres/db/generate-migration.release.test.ts > npm run db:generate > refuses one more argument: it needs a new function',
    'postgres/db/generate-migration.release.test.ts > npm run db:generate > refuses one more column of the result: it needs a new function',
    'runtime/drains/looks.slow.test.ts > with a job, two customers and a webhook for all events > a claim computes the horizon once for all webhooks that an open publish holds back',
    'server/scopes/managing-filters.ci.test.ts > gives an earlier release no webhook with a large filter, even one that compresses well (0)',
    'server/scopes/managing-filters.ci.test.ts > gives an earlier release no webhook with a large filter, even one that compresses well (1)',
    'system/silence/operations.test.ts > N6: everything that locks or writes messages is among the operations of the pairs, or has a reason',
    'upgrade/old-databases/formats.slow.test.ts > a database that was filled in format 9 > extends the grants of the roles that run or publish, and gives others only what their work now needs',
    'upgrade/old-databases/formats.slow.test.ts > lets a role with hand-picked grants go on finding work, where new functions are closed to PUBLIC',
    'webhooks/authentication/storage.test.ts > gives a webhook only to workers that know credentials and have their key (0)',
    'webhooks/authentication/storage.test.ts > gives a webhook only to workers that know credentials and have their key (1)',
    'webhooks/delivery/claim-plan.slow.test.ts > a claim > looks at the webhooks of those tenants that have new events, among 20000',
    'webhooks/delivery/claim-plan.slow.test.ts > a claim > finds each webhook by index, even if Postgres believes that there is only one',
    "webhooks/delivery/races.slow.test.ts > races at the database > a drain's claim takes no webhook that another worker has leased since it was found (W3)",
    'webhooks/delivery/races.slow.test.ts > races at the database > both descriptions of webhooks say the same, and an earlier release gets the one that it reads',
    'work/queues/claim-plan.slow.test.ts > a claim > and its settles look at as many rows with 100000 waiting and finished ones as with ten',
    'work/queues/claim-plan.slow.test.ts > a claim > of certain types looks at no others, however many wait',
    'work/queues/old-snapshot.slow.test.ts > while another session holds an old snapshot > Q2: a claim passes locked messages, which are claimed after a rollback',
    'work/queues/old-snapshot.slow.test.ts > while another session holds an old snapshot > claims of types [] and drains skip finished messages',
    "work/queues/old-snapshot.slow.test.ts > while another session holds an old snapshot > claims of types [ 'a' ] and drains skip finished messages",
    'work/queues/races.ci.test.ts > a connection that dies > on the last attempt leaves a dead message with a reason, and a key that goes on (Q2)',
    'work/queues/turns.test.ts > Q10: tenants take turns > and a claim waits for no other',
  ],
  [
    'These expect processes older than 0.6.0 to run on the new tables.',
    'postgres/db/migrate.release.test.ts > the migration files > only ever add: outside of the functions they make, nothing but an index is dropped or deleted',
    'postgres/db/generate-migration.release.test.ts > npm run db:generate > writes exactly the functions that changed, what they call first',
    "admin/worker-list/list.slow.test.ts > O1: doctor > doesn't miss the workers of the previous release, until one of this release has had the job",
    "upgrade/old-databases/releases.slow.test.ts > a worker of format 6, on this version's schema > R25: ships no order that was refunded or cancelled, or has atMostOnce, when its label is retried",
  ],
  [
    "These expect a typed key as `key` in the console's address. It is now `search`, and links with `key` stay exact.",
    'console/journeys.release.test.ts > the console, in a browser > publishes by hand, finds the event by its key, and shows its exact bytes',
    'console/webhooks.release.test.ts > webhooks in the console > finds deliveries by type, key and time, however far back, and keeps that in the address',
  ],
  [
    'It asks for a case of each SQL function, and there is a new one.',
    'postgres/db/functions.ci.test.ts > a role whose search path begins with a schema of somebody else > runs into none of them, whichever function or procedure it calls',
  ],
  [
    "These tell a lock by `xmax`, which the trigger `keep_pause` sets in the tests' own setup.",
    "webhooks/delivery/claim-rules.slow.test.ts > 'a forwarder, for a retry', > and a tenant's webhook: > leaves one alone for which it has no room",
    "webhooks/delivery/claim-rules.slow.test.ts > 'a forwarder, for a retry', > and a webhook for all: > leaves one alone for which it has no room",
    "webhooks/delivery/claim-rules.slow.test.ts > 'a drain, for a retry', > and a tenant's webhook: > leaves one alone for which it has no room",
    "webhooks/delivery/claim-rules.slow.test.ts > 'a drain, for a retry', > and a webhook for all: > leaves one alone for which it has no room",
  ],
]

export const explanations = [...correctedResults, ...internals]
