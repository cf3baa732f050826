// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.4.0. */
export const lastRelease = 'c83801d0b904df81391a6ace45946794370e4e23'

/** Vitest's modes in that release, which together have all tests but the platforms'. */
export const modes = ['test', 'slow']

/**
 * The only changes to its tests, oldest first. These commits stub DNS and connections where a test names another machine,
 * so that a hole in today's target guard can't let a request out.
 */
export const networkStubs = [
  '82828da3155b764ca4e31317601c228efb893f4a',
  '73fdc8623548f19c6e13db95222a3e927618dcd6',
  'e2a51ad3b47a67f961031db44fd7b7125055d002',
]

/**
 * A reason, and the failures that it explains. Each is `FILE > START OF A TITLE`, or only `FILE` if that fails outside its
 * tests.
 *
 * @typedef {[reason: string, ...failures: string[]]} Explanation
 */

/**
 * These tests expect a wrong result. The changelog names each correction.
 *
 * @type {Explanation[]}
 */
const correctedResults = [
  [
    "Header names now go out as a format spells them. This test's `fetch` looks them up in lower case.",
    'real-senders/shapes.slow.test.ts > W9 every receiver accepts the first attempt',
  ],
  [
    'One failed request no longer disables an endpoint while it has attempts left.',
    'delivery/operational-events.slow.test.ts > tell once that five days of failing disabled a webhook',
  ],
  [
    'The gateway keeps query plans, as Neon does. This test also counts the statements that reset the rest of a session.',
    'runtime/cron.slow.test.ts > makes one statement when nothing is due',
    'runtime/cron.slow.test.ts > Q1: a function at the edge claims, works and settles in two round trips',
    'runtime/delivery.slow.test.ts > publishes with one round trip',
  ],
]

/**
 * These tests reach into internals, or hold fixed what docs/operate/upgrade.md lets change.
 *
 * @type {Explanation[]}
 */
const internals = [
  [
    'It compares a whole result, which has gained a field.',
    'health/disk.test.ts > estimates the size and growth of streams',
    ...[
      'databases/http-suite.slow',
      'db/http-suite.slow',
      'http/node',
      'http/node.slow',
      'runtime/hyperdrive.slow',
      'runtime/workerd.slow',
    ].map((name) => `${name}.test.ts > answers with the defaults and, this once, the secret`),
    'real-senders/preview.test.ts > a preview is the request that is then sent',
  ],
  [
    'It compares the words of a message for people.',
    'consumers/consumers.test.ts > C3: blocks at an event that its schema rejects',
    'environment/adopt.test.ts > W7: in a named database, a worker without a log',
    'queues/work-timing.test.ts > that is lost while its settling waits is told of once',
  ],
  [
    'It asks for a case of each route, call, field or SQL function, and there are new ones.',
    'app/first-call.slow.test.ts > J1: the table has every call',
    'cli/webhook-fields.test.ts > can be changed and reset by the command line',
    'db/functions.test.ts > runs into none of them',
    'fuzz/fuzz.slow.test.ts > answers each as its document says',
    'http/access-matrix.test.ts > each operation at',
    'library/http-parity.test.ts > everything that the HTTP API does',
    'library/wakes.test.ts > has a case here',
    'silence/operations.test.ts > N6: everything that locks or writes messages',
    'silence/routing.slow.test.ts',
  ],
  [
    "It lists Millrace's tables, or the grants on them and on its functions, and there are new ones.",
    'db/runtime-role.slow.test.ts > is told by name what it lacks',
    'formats/formats.slow.test.ts > extends the grants of the roles that run or publish',
    'numbers/other-server.slow.test.ts',
    'year/year.slow.test.ts > after 90 quiet days',
  ],
  [
    "It takes the name of a cursor for the schema's.",
    'db/migrate.slow.test.ts > write the schema in double quotes everywhere',
  ],
  [
    "It expects certain sizes of a consumer's batches.",
    'edge/consumers.slow.test.ts > C1: works off a backlog that needs several invocations',
  ],
  [
    "It clicks through the portal, which now asks for a test event's type.",
    'console/first-visit.slow.test.ts > leads a customer from an address to a first delivery',
  ],
  [
    "It expects its own manual to describe today's code.",
    'cli/webhook-fields.test.ts > are all in docs/reference/http.md',
    'docs/costs.test.ts > the page on costs has the table',
    'docs/version.test.ts > is in the name of every package file',
    'docs/version.test.ts > leads the changelog',
  ],
  [
    "It gives a role the grants of 0.3.0 only after the last migration, so `migrate` can't extend them.",
    'formats/releases.slow.test.ts > J1 J11: pools of this version take over',
  ],
  ["It tests the project's own scripts, which have changed.", 'lint/affected-tests.test.ts'],
]

/**
 * @param {string} failure a line of test/support/summary-reporter.ts
 * @returns {string | undefined}
 */
export function reasonFor(failure) {
  const matches = (/** @type {string} */ listed) =>
    listed.includes(' > ') ? failure.startsWith(`test/${listed}`) : failure === `test/${listed}`
  return [...correctedResults, ...internals].find(([, ...listed]) => listed.some(matches))?.[0]
}
