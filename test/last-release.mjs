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
 * These test what docs/operate/upgrade.md lets change, and are gone, so they can't be marked as `@internal`.
 *
 * @type {Explanation[]}
 */
const internals = [
  [
    'These expect processes older than 0.6.0 to run on the new tables.',
    'server/scopes/managing-filters.ci.test.ts > gives an earlier release no webhook with a large filter, even one that compresses well (0)',
    'server/scopes/managing-filters.ci.test.ts > gives an earlier release no webhook with a large filter, even one that compresses well (1)',
    "admin/worker-list/list.slow.test.ts > O1: doctor > doesn't miss the workers of the previous release, until one of this release has had the job",
    "upgrade/old-databases/releases.slow.test.ts > a worker of format 6, on this version's schema > R25: ships no order that was refunded or cancelled, or has atMostOnce, when its label is retried",
  ],
]

export const explanations = [...correctedResults, ...internals]
