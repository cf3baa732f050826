// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.5.0. */
export const lastRelease = '721b059db991eac0b0076a01f83c64239984524b'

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
    "`init` left out `global_fetch_strictly_public`, so a webhook could bypass the firewall of the Worker's zone.",
    'init/platforms.slow.test.ts > init in a Worker > completes each environment of wrangler.toml (0)',
    'init/platforms.slow.test.ts > init in a Worker > completes each environment of wrangler.toml (1)',
    'init/platforms.slow.test.ts > init in a Worker > completes each environment of wrangler.json (2)',
    'init/platforms.slow.test.ts > init in a Worker > follows the style of wrangler.jsonc, with "" after the last value',
    'init/platforms.slow.test.ts > init in a Worker > follows the style of wrangler.jsonc, with "," after the last value',
  ],
  [
    '`app.stream(name)` without options now returns the declared stream, instead of declaring it again.',
    'app/declared-twice.test.ts > warns of a stream, a source and a limit that are declared again',
    'app/define-app.test.ts > defineApp > refuses a wrong declaration: already has a stream "s"',
  ],
  [
    "Retention deleted events during an open trim without recording it. It still doesn't wait, and deletes them in a later round.",
    'streams/retention.slow.test.ts > retention > leaves to another worker what that one is just removing, and does not wait for it',
  ],
  [
    "It shares its database with the test above, whose failure leaves expired events behind. Today's copy is unchanged.",
    'streams/retention.slow.test.ts > retention > by age counts from when readers could have seen an event, not from its own time',
    'streams/retention.slow.test.ts > retention > with keepUnread waits for every consumer, and removes nothing just because it was read',
  ],
]

/**
 * These tests reach into internals, or hold fixed what docs/operate/upgrade.md lets change.
 *
 * @type {Explanation[]}
 */
const internals = [
  [
    "It tests that release's own test set-up, and fails if an earlier file has called `vi.resetModules()`.",
    'support/lost-connections.test.ts > fails for a connection of Millrace without a listener, also at a drop and while it ends',
  ],
  [
    "Its limit on the heap leaves no room for warming up, and that release can exceed it too. Today's copy checks the same answers.",
    'fuzz/fuzz.slow.test.ts > the HTTP API under 6000 valid, nearly valid and hostile requests > answers each as its document says, keeps its memory, and works as before afterwards',
  ],
  [
    "It also counts spare connections, so it fails on that release too if a statement waits 200 ms for the pool. Today's copy counts the pool's own.",
    'app/held-keys.slow.test.ts > a key that an open transaction holds > holds up only its own calls, and doctor names it (D5): schedule',
  ],
  [
    'It lists every field of a webhook, and `logAnswers` is new.',
    'cli/webhook-fields.test.ts > the fields of a webhook > each have a sample in this file',
    'cli/webhook-fields.test.ts > the fields of a webhook > can be changed and reset by the command line',
    'cli/webhook-fields.test.ts > the fields of a webhook > reach the engine',
    'cli/webhook-fields.test.ts > the fields of a webhook > are all in docs/reference/http.md',
    'databases/http-suite.slow.test.ts > the HTTP API with its tenants in the second of two databases > creating a webhook > answers with the defaults and, this once, the secret',
    'db/http-suite.slow.test.ts > the HTTP API with only the printed grants, unusual settings and planted functions > creating a webhook > answers with the defaults and, this once, the secret',
    'http/node.slow.test.ts > the HTTP API in Node, through a socket, over node-postgres > creating a webhook > answers with the defaults and, this once, the secret',
    'http/node.test.ts > the HTTP API in Node over neon-http > creating a webhook > answers with the defaults and, this once, the secret',
    'lint/type-assertions.slow.test.ts > the compiler confirms what tests assert about types',
    'runtime/hyperdrive.slow.test.ts > the HTTP API in workerd over TCP, with a local Hyperdrive binding > creating a webhook > answers with the defaults and, this once, the secret',
    'runtime/workerd.slow.test.ts > the HTTP API in workerd over neon-http > creating a webhook > answers with the defaults and, this once, the secret',
  ],
  [
    "It expects that release's manual to name today's version.",
    'docs/version.test.ts > the version in package.json > is in the name of every package file that a page installs',
    'docs/version.test.ts > the version in package.json > leads the changelog',
  ],
  [
    "It uses the class `Pace`, or its stored figures. Today's tests hold the batches' sizes, which now only shrink under a time limit.",
    'consumers/pace.test.ts > doubles the batches of a quick handler, from 100',
    'consumers/pace.test.ts > keeps the batches of a slow handler within the time that a deploy waits',
    'consumers/pace.test.ts > soon comes to large batches if small ones take 2900 ms too',
    'consumers/pace.test.ts > soon comes to large batches if small ones take 3500 ms too',
    'consumers/pace.test.ts > soon comes to large batches if small ones take 4000 ms too',
    'consumers/pace.test.ts > soon comes to large batches if small ones take 4300 ms too',
    'consumers/pace.test.ts > soon comes to large batches if small ones take 15000 ms too',
    'consumers/pace.test.ts > finds out only once that small batches are quicker',
    'consumers/pace.test.ts > seldom grows back into a `statement_timeout`',
    'consumers/pace.test.ts > forgets one slow event',
    'consumers/pace.test.ts > learns nothing from a trickle',
    'consumers/batches.slow.test.ts > fits its batches into short drains, and knows its pace in the next one',
  ],
  [
    'It asks for a case of each SQL function, or lists the grants on them, and there are new ones.',
    'db/functions.test.ts > a role whose search path begins with a schema of somebody else > runs into none of them, whichever function or procedure it calls',
    'db/functions.test.ts > every function and procedure > fixes its search path, or is known not to',
    'formats/formats.slow.test.ts > a database that was filled in format 7 > extends the grants of the roles that run or publish, and gives others only what their work now needs',
  ],
  [
    'It expects a forwarder to begin anywhere, and to search for earlier events later. That search is gone.',
    'delivery/routed.test.ts > W1: after missed wakes, a claim looks for earlier events at once if there is nothing else to do',
    'delivery/routed.test.ts > W1: otherwise, that waits until everything else is handed out, but no more than 5 s',
    'delivery/routing.slow.test.ts > events of many tenants > W1: are all found by a worker that starts with many customers, though it begins with any of them',
  ],
  [
    "It calls a method of undici's client that Millrace doesn't load. It passes if another file has loaded undici's entry point.",
    'webhooks/node-connections.test.ts > connections > are lent to one at a time, the one used last first, so that the others may end',
    'webhooks/node-connections.test.ts > connections > that end while nobody has them are forgotten',
    'webhooks/node-connections.test.ts > connections > end when they are discarded',
    'webhooks/node-connections.test.ts > connections > all end when they are destroyed, also those that are lent',
  ],
  [
    'Its own role may claim, but not read the sequence of offsets, which every reader of events needs. Claims now read it too.',
    'delivery/races.slow.test.ts > races at the database > a claim that is overtaken by all that another worker does takes nothing: it knows the deliveries of before (W3)',
    'delivery/races.slow.test.ts > races at the database > a claim takes no webhook that another worker has finished since it was found behind',
    'delivery/races.slow.test.ts > races at the database > a claim that saw a lease run out takes nothing when its holder writes after all (W3)',
    'delivery/rotation.slow.test.ts > rotation of a secret > counts for a claim that began before it',
    'delivery/rotation.slow.test.ts > a seek > back counts for a claim that began before it: what it forgets is delivered again (W1)',
  ],
]

export const explanations = [...correctedResults, ...internals]
