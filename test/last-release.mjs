// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.4.0. When it changes, the lists start empty. */
export const lastRelease = 'c83801d0b904df81391a6ace45946794370e4e23'

/**
 * A reason, and the failures that it explains. A failure is a line `test/FILE > TEST: MESSAGE`.
 *
 * @typedef {[reason: string, ...failures: RegExp[]]} Explanation
 */

/**
 * These tests expect a wrong result. The changelog names each correction.
 *
 * @type {Explanation[]}
 */
const correctedResults = []

/**
 * These tests reach into what no program can use.
 *
 * @type {Explanation[]}
 */
const internals = []

/**
 * @param {string} failure
 * @returns {string | undefined}
 */
export function reasonFor(failure) {
  return [...correctedResults, ...internals].find(([, ...patterns]) =>
    patterns.some((pattern) => pattern.test(failure)),
  )?.[0]
}
