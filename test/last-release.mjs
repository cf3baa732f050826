// The last release's tests run against today's code (`npm run test:last-release`). A test that then fails has found a
// break, which has to be undone. There are only two other reasons, and each failure that has one is listed here.

/** The commit of 0.6.0. */
export const lastRelease = 'cd497e7bf5441ac89b67ac3d1a89f000cf6cb0de'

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
    'These expect a failure although a status has arrived. The status now decides.',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > a request on a kept-alive connection > is not sent again if its answer has begun',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > before its end was due is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > by a reset with code 0 is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > by a reset with code 2 is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > by a reset with code 8 is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > by an error is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > by the bare end of its connection is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > with its connection is no answer',
    'webhooks/sending/http2.slow.test.ts > sending over HTTP/2 > an answer that is cut > with its connection, of unknown length is no answer',
    'webhooks/sending/kept-alive.test.ts > the Node sender, when a connection is closed > fails if the answer has begun',
    'webhooks/sending/kept-alive.test.ts > the Node sender, when a connection is reset > fails if the answer has begun',
    'webhooks/sending/kept-alive.test.ts > the fetch sender, when a connection is closed > fails if the answer has begun',
    'webhooks/sending/senders.test.ts > the Node sender > calls a broken connection a reset, before and inside the body',
    'webhooks/sending/senders.test.ts > the Node sender > calls oversized headers a failure of the protocol',
    'webhooks/sending/senders.test.ts > the Node sender > gives up at the deadline when the body does not come, and frees the connection',
    'webhooks/sending/senders.test.ts > the Node sender > gives up at the deadline when the endless slow body does not come, and frees the connection',
    'webhooks/sending/senders.test.ts > the fetch sender > calls a broken connection a reset, before and inside the body',
    'webhooks/sending/senders.test.ts > the fetch sender > gives up at the deadline when the body does not come, and frees the connection',
    'webhooks/sending/senders.test.ts > the fetch sender > gives up at the deadline when the endless slow body does not come, and frees the connection',
  ],
  [
    'This expects "over an hour", however long an endpoint has failed. The portal now gives the date.',
    "console/portal.slow.test.ts > a customer's portal, in a browser > warns when nothing has arrived for long, before the endpoint is disabled",
  ],
  [
    'This expects a request without `accept`, which some firewalls refuse.',
    'webhooks/own-formats/requests.slow.test.ts > sends a form, with the content type and the user agent of the format',
  ],
]

/**
 * These tests reach into internals, or hold fixed what docs/operate/upgrade.md lets change.
 *
 * @type {Explanation[]}
 */
const internals = [
  [
    "These expect that release's pages to name today's version.",
    'project/docs/version.test.ts > the version in package.json > is in the name of every package file that a page installs',
    'project/docs/version.test.ts > the version in package.json > leads the changelog',
  ],
  [
    "These expect that release's generated reference to have today's words, commands and routes.",
    'project/docs/reference.ci.test.ts > the reference is what the comments make: `npm run docs:code` writes it',
    'project/docs/routes-and-commands.ci.test.ts > endpoints.md is what the declarations make: `npm run docs:code` writes it',
    'project/docs/routes-and-commands.ci.test.ts > cli.md is what the declarations make: `npm run docs:code` writes it',
    'project/docs/routes-and-commands.ci.test.ts > each command accepts its examples',
    "project/docs/routes-and-commands.ci.test.ts > each route's validation accepts its example",
  ],
  [
    'These count rows or advisory locks exactly, or find a listener by its last statement.',
    'events/streams/read-plan.test.ts > a stream > is trimmed without a look at what stays (S4)',
    'events/table-changes/watch-table.ci.test.ts > a watched table > keeps readers from passing a transaction that is committing, also after a savepoint (S1)',
    'work/jobs/result.slow.test.ts > R24: a thousand calls share their statements, send none while they wait, and leave no connection',
  ],
  [
    "These give today's grants on a database that isn't migrated yet.",
    'upgrade/old-databases/formats.slow.test.ts > lets a role with hand-picked grants publish in its transactions and with a key, where new functions are closed to PUBLIC',
    'upgrade/old-databases/formats.slow.test.ts > lets a role with the documented grants publish in its transactions and with a key, where new functions are closed to PUBLIC',
  ],
  [
    'These rewrite the source of `wake_stream` and `wake_queue` by a pattern that no longer fits.',
    'postgres/wakes/lost-wakes.test.ts > a publish whose session ends between its commit and its wake > N5: wakes when it is repeated',
    'postgres/wakes/lost-wakes.test.ts > a publish whose session ends between its commit and its wake > N5: is found within a minute though nobody repeats it, and then nothing is looked for any more',
    'postgres/wakes/lost-wakes.test.ts > a send whose session ends between its commit and its wake > N5: wakes when it is repeated',
    'postgres/wakes/lost-wakes.test.ts > a send whose session ends between its commit and its wake > N5: is found within a minute though nobody repeats it, and then nothing is looked for any more',
    'postgres/wakes/lost-wakes.test.ts > a publish to a topic whose session ends between its commit and its wake > N5: wakes when it is repeated',
    'postgres/wakes/lost-wakes.test.ts > a publish to a topic whose session ends between its commit and its wake > N5: is found within a minute though nobody repeats it, and then nothing is looked for any more',
  ],
  [
    "These list all tables, sequences or functions that run as their owner, and the relay's are new.",
    'postgres/sequences/sequences.ci.test.ts > D1: every sequence jumps, and every table that takes numbers by itself checks for that first',
    'postgres/sequences/sequences.ci.test.ts > D1: every table has a primary key, without which logical replication refuses changes',
    'admin/tenants/table-rules.ci.test.ts > every table of the database has a rule, and rows to test it with',
    'admin/tenants/table-rules.ci.test.ts > W7: adopting follows the rule of each table, and keeps all rows of an original',
    'postgres/db/runtime-role.slow.test.ts > a role with less > is told by name what it lacks, before and while it works',
    'postgres/db/functions.ci.test.ts > every function and procedure > fixes its search path, or is known not to',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > gives no role more than its grants, and `migrate` closes it: pg_restore --no-acl',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > gives no role more than its grants, and `migrate` closes it: pg_restore --no-acl --no-owner',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > gives no role more than its grants, and `migrate` closes it: a plain dump without privileges',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > keeps its grants with --no-owner, also if a superuser restores it',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > loses the internal functions that default privileges have given to a publisher',
    "project/docs/footprint.slow.test.ts > the page's statements remove all that Millrace has added",
    'system/year/year.release.test.ts > fills every table, or says why not, and no clean-up fails',
  ],
  [
    'It asks for a case of each SQL function, or lists the grants on them, and there are new ones.',
    'postgres/db/functions.ci.test.ts > a role whose search path begins with a schema of somebody else > runs into none of them, whichever function or procedure it calls',
    'upgrade/old-databases/formats.slow.test.ts > a database that was filled in format 8 > extends the grants of the roles that run or publish, and gives others only what their work now needs',
  ],
  [
    "These hold fixed that a webhook's change publishes nothing: they count drains, list who wakes, read the table of events, or expect fixed offsets.",
    'runtime/edge/library.ci.test.ts > a library with `deliver`, where no process runs > delivers what waited for a webhook that it resumes',
    'project/examples/start.slow.test.ts > npm start > prints a rollback, a finished run and a verified webhook, without a click',
    'runtime/workerd/cron.slow.test.ts > a cron run at the edge > makes one statement when nothing is due, whatever waits for its time',
    'webhooks/own-formats/declarations.test.ts > W11: retention keeps the events that wait for a missing format, and for a day after it is back',
    'server/http/new-work.ci.test.ts > every route that changes something wakes, unless it cannot make a delivery due',
    'runtime/drains/redrive.slow.test.ts > W3: blocked keys stay in order from one drain to the next',
    'app/library/wakes.ci.test.ts > N5: a call that makes work due notifies, and calls `deliver` > has a case here',
    'server/scopes/owners.slow.test.ts > in a started app > gives one event to the endpoints of a user, a team and an organisation, and to a job, once each',
    'server/scopes/owners.slow.test.ts > in drains > gives one event to the endpoints of a user, a team and an organisation, and to a job, once each',
    'project/docs/service.slow.test.ts > the page on the service > W1: leads to verified webhooks through the Worker and a forwarder that is killed, and to a named production',
    'app/first-call.release.test.ts > J1: in a function after an older deployment > store.streams does the same as a first call as later',
    'app/first-call.release.test.ts > J1: in a process on an empty database > store.streams does the same as a first call as later',
  ],
  [
    'These list all fields of an erasure under an unknown name, which has gained `warning`.',
    'postgres/db/http-suite.release.test.ts > the HTTP API with only the printed grants, unusual settings and planted functions > a tenant > is erased with all that it has; nobody has to have known it',
    'runtime/workerd/hyperdrive.release.test.ts > the HTTP API in workerd over TCP, with a local Hyperdrive binding > a tenant > is erased with all that it has; nobody has to have known it',
    'runtime/workerd/workerd.release.test.ts > the HTTP API in workerd over neon-http > a tenant > is erased with all that it has; nobody has to have known it',
    'server/databases/http-suite.release.test.ts > the HTTP API with its tenants in the second of two databases > a tenant > is erased with all that it has; nobody has to have known it',
    'server/http/node.ci.test.ts > the HTTP API in Node over neon-http > a tenant > is erased with all that it has; nobody has to have known it',
    'server/http/node.release.test.ts > the HTTP API in Node, through a socket, over node-postgres > a tenant > is erased with all that it has; nobody has to have known it',
    'admin/tenants/erase-tenant.ci.test.ts > erasing a tenant > leaves nothing of it in any table, and all of the others',
    'admin/tenants/erase-events.slow.test.ts > refuses bad offsets, a tenant and a transaction, and leaves other streams alone',
  ],
  [
    "These list all routes or calls, and a webhook's history is new.",
    'server/http/access-matrix.ci.test.ts > each operation at `/` admits the callers that access-matrix.txt lists, and refuses the others',
    'server/http/access-matrix.ci.test.ts > each operation at `/mounted/` admits the callers that access-matrix.txt lists, and refuses the others',
    'app/library/http-parity.test.ts > everything that the HTTP API does can be done in your own process',
    'system/silence/formats.release.test.ts > (does not load)',
    'system/silence/last-release.release.test.ts > (does not load)',
    'system/silence/webhooks-of-tenants.release.test.ts > (does not load)',
    'system/silence/webhooks.release.test.ts > (does not load)',
  ],
  [
    'These allow no further warning for a production app whose target guard is off, which now gets one.',
    'cli/doctor-deployed.release.test.ts > an app on a server > J5: says how to keep a laptop out of a database without a name',
    'postgres/environment/not-live.slow.test.ts > J5: on an unknown platform, new declarations say how to keep previews out, until the environment has a name',
  ],
  [
    "It lists the names in migrations that only look like the schema's, and the stream `millrace.audit` is new.",
    'postgres/db/migrate.release.test.ts > the migration files > write the schema in double quotes everywhere, so that another name can be put in',
  ],
  [
    'It expects the old path of `offset_at.sql`, which that release had already moved to `events/`.',
    'postgres/db/generate-migration.release.test.ts > npm run db:generate > drops a function whose source is gone, once it is said which processes do without it',
  ],
  [
    'It finds a field by the word "Key" in its placeholder, which the search box now has too.',
    'console/journeys.release.test.ts > the console, in a browser > publishes by hand, finds the event by its key, and shows its exact bytes',
  ],
  [
    'It lists all fields of `webhook.recovered`, which has gained `wasReported`.',
    'webhooks/delivery/operational-events.slow.test.ts > operational events > tell of the first success after failures, and not of the second',
  ],
]

export const explanations = [...correctedResults, ...internals]
