// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.8.0. */
export const lastRelease = 'e5eaf20c84ba5f17a1bde292f5632d95c40542b3'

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
const correctedResults = []

/**
 * These test what docs/operate/upgrade.md lets change, and are gone, so they can't be marked as `@internal`.
 *
 * @type {Explanation[]}
 */
const internals = []

export const explanations = [...correctedResults, ...internals]
