// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.7.0. */
export const lastRelease = '7dee4793cf6c1e952893f5e1b3ec9f05e7179d5d'

/** Vitest's modes in that release, which together have all tests but the platforms'. */
export const modes = ['slow']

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
    'These expect a form of Retry-After to be ignored. It is now read as its sender means it.',
    "webhooks/sending/retry-after.test.ts > parseRetryAfter > reads '1.5' as null",
    "webhooks/sending/retry-after.test.ts > parseRetryAfter > reads '2026-01-15T12:01:00Z' as null",
    'webhooks/sending/retry-after.test.ts > parseRetryAfter > ignores "15 Jan 2026 12:01:00 GMT"',
    'webhooks/sending/retry-after.test.ts > parseRetryAfter > ignores "120, 60"',
  ],
]

/**
 * These tests reach into internals, or hold fixed what docs/operate/upgrade.md lets change.
 *
 * @type {Explanation[]}
 */
const internals = []

export const explanations = [...correctedResults, ...internals]
