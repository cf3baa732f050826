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
const correctedResults = [
  [
    'These expect a slowdown or a long pause after eight to eleven refusals. That starved good events, and now takes 24 first attempts.',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after an erasure of another event',
    "webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after a tenant's arrival",
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after giveUp',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after retry',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after recover',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after retryAll',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after a seek',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after a new schedule',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after any statement that clears the due time',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: ends on time, and costs no claim before, after any statement that postpones the due time',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: is not stored as saturated',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with two forwarders, for a tenant > W19: that 0.7.0 has prolonged ends after the migration',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after an erasure of another event',
    "webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after a tenant's arrival",
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after giveUp',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after retry',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after recover',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after retryAll',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after a seek',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after a new schedule',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after any statement that clears the due time',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: ends on time, and costs no claim before, after any statement that postpones the due time',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: is not stored as saturated',
    'webhooks/delivery/pauses.ci.test.ts > a pause, with drains with a platform queue > W19: that 0.7.0 has prolonged ends after the migration',
    'webhooks/delivery/pauses.ci.test.ts > W19: a webhook counts as stalled once it outlasts its pause, and not before',
    'webhooks/delivery/pauses.ci.test.ts > W19: an erasure after the end of a pause that 0.7.0 has stored holds nothing back',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets 14 events within 40 seconds if it takes one every two seconds',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets nothing during a pause that its 429 has asked for, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets nothing during a pause that its 503 has asked for, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: keeps the longer pause when an open request is refused with a shorter one',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: is believed at once if each refusal makes a dead letter',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with two forwarders, for a tenant > W19: gets its waiting event without needless claims, after giveUp during the pause',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets 14 events within 40 seconds if it takes one every two seconds',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets nothing during a pause that its 429 has asked for, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets nothing during a pause that its 503 has asked for, and then its other events',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: keeps the longer pause when an open request is refused with a shorter one',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: is believed at once if each refusal makes a dead letter',
    'webhooks/delivery/slowdown.ci.test.ts > an endpoint that asks us to slow down, with drains with a platform queue > W19: gets its waiting event without needless claims, after giveUp during the pause',
    'webhooks/delivery/slowdown.ci.test.ts > W19: a drain without a queue waits for a short pause, and then sends what has come meanwhile',
    'webhooks/delivery/early-tries.release.test.ts > a forwarder of 0.6.0 > W19: keeps to a pause that an endpoint has asked for',
  ],
  [
    'These count the requests after a 429, 502, 503 or 52x without the ladder, which left busy keys waiting for minutes.',
    'webhooks/delivery/bad-events.ci.test.ts > an event that always fails, with two forwarders, for a tenant > W18: is sent at most 40 times if nothing else can succeed, with gaps of half its failing time',
    'webhooks/delivery/bad-events.ci.test.ts > an event that always fails, with two forwarders, for a tenant > W18: gets five early tries after a 429, while another key succeeds',
    'webhooks/delivery/bad-events.ci.test.ts > an event that always fails, with drains with a platform queue > W18: is sent at most 40 times if nothing else can succeed, with gaps of half its failing time',
    'webhooks/delivery/bad-events.ci.test.ts > an event that always fails, with drains with a platform queue > W18: gets five early tries after a 429, while another key succeeds',
    'webhooks/delivery/bad-events.ci.test.ts > a recovery, with two forwarders, for a tenant > W18: gives an event that fails again with a 502 no further early tries',
    'webhooks/delivery/bad-events.ci.test.ts > a recovery, with drains with a platform queue > W18: gives an event that fails again with a 502 no further early tries',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: in key order, the next event brings its backlog at once',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: in stream order, the next event brings its backlog at once',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: an early try that fails leaves the count and the planned time, and is logged as early',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: a waiting event lends no try if the next attempt is the last',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: an event of another type lends no try',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: in key order, `Retry-After` makes no event lend a try twice',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with two forwarders, for a tenant > W18: in stream order, `Retry-After` makes no event lend a try twice',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: in key order, the next event brings its backlog at once',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: in stream order, the next event brings its backlog at once',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: an early try that fails leaves the count and the planned time, and is logged as early',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: a waiting event lends no try if the next attempt is the last',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: an event of another type lends no try',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: in key order, `Retry-After` makes no event lend a try twice',
    'webhooks/delivery/early-tries.ci.test.ts > early tries with drains with a platform queue > W18: in stream order, `Retry-After` makes no event lend a try twice',
    'webhooks/delivery/early-tries.ci.test.ts > W18: `onAnswer` gets an early try only if it succeeds',
    "webhooks/delivery/order-costs-no-time.ci.test.ts > order with two forwarders, for a tenant > W18: never makes a key's newest event wait longer (6d696c6c two forwarders, for a tenant 0)",
    "webhooks/delivery/order-costs-no-time.ci.test.ts > order with two forwarders, for a tenant > W18: never makes a key's newest event wait longer (6d696c6c two forwarders, for a tenant 1)",
    'webhooks/delivery/order-costs-no-time.ci.test.ts > order with two forwarders, for a tenant > W18: costs a dead endpoint and the database nothing (6d696c6c two forwarders, for a tenant 0)',
    "webhooks/delivery/order-costs-no-time.ci.test.ts > order with drains with a platform queue > W18: never makes a key's newest event wait longer (6d696c6c drains with a platform queue 0)",
    'webhooks/delivery/order-costs-no-time.ci.test.ts > order with drains with a platform queue > W18: costs a dead endpoint and the database nothing (6d696c6c drains with a platform queue 0)',
    "webhooks/delivery/population/population.ci.test.ts > 'forwarder', with the endpoints from +0 on > W4, W18, W19: no endpoint is worse off than with an earlier release",
    'webhooks/delivery/early-tries.release.test.ts > W18: while 1,000 keys fail, a new event still finds the endpoint back',
    'webhooks/delivery/early-tries.release.test.ts > W18: once 1,000 events wait, a dead endpoint gets one early try a second, however many keys are busy',
    'webhooks/delivery/early-tries.release.test.ts > a forwarder of 0.6.0 > W18: makes an early try in key order, and uses up no attempt',
    'webhooks/delivery/early-tries.release.test.ts > a forwarder of 0.6.0 > W18: makes an early try in stream order, and uses up no attempt',
  ],
  [
    'This expects a retry to go before a first attempt, which let failing retries starve other events.',
    'system/guarantees/guarantees.release.test.ts > drains with the fewest subrequests > W1: a retry whose success is saved is not repeated, though the offset is still before it',
  ],
  [
    'These expect a given-up event to hold its key again after a recovery.',
    'webhooks/delivery/recover.ci.test.ts > a recovery with two forwarders, for a tenant > W22: a request that is under way and fails neither undoes it nor passes a dead letter',
    'webhooks/delivery/recover.ci.test.ts > a recovery with drains with a platform queue > W22: a request that is under way and fails neither undoes it nor passes a dead letter',
  ],
  [
    "These expect an administrator's backfill to be refused, which now reads as the table's owner, or no warning of a trigger that lends its rights.",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through an index, because only the owner can backfill it then",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through an index's filter, because only the owner can backfill it then",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through statistics, because only the owner can backfill it then",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through a partition's check, because only the owner can backfill it then",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through a domain inside its key, because only the owner can backfill it then",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through an implicit cast of its key, because only the owner can backfill it then",
    "events/table-changes/rights.slow.test.ts > if a superuser watches another role's table, that role's code doesn't run as the superuser (T6) > through an operator beside those of its key's extension",
    'events/table-changes/upgrade.slow.test.ts > tables that an earlier release has watched > get the new trigger from `migrate`, or `doctor` names the step (T1, T6)',
  ],
  [
    'These expect `doctor` to say nothing while `idle_in_transaction_session_timeout` is 0. It now adds a note, and still passes.',
    'postgres/db/settings/settings.ci.test.ts > a single setting > default_transaction_isolation = repeatable read is overridden from the first statement, and doctor names it',
    'postgres/db/settings/settings.ci.test.ts > a single setting > DateStyle = German, DMY is overridden from the first statement, and doctor names it',
    'postgres/db/settings/settings.ci.test.ts > a single setting > array_nulls = off is overridden from the first statement, and doctor names it',
    'postgres/db/settings/settings.ci.test.ts > a single setting > plpgsql.extra_errors = all is overridden from the first statement, and doctor names it',
    'postgres/db/settings/settings.ci.test.ts > a single setting > synchronous_commit = off is overridden from the first statement, and doctor names it',
    'postgres/db/settings/settings.ci.test.ts > a single setting > that needs no override costs no statement',
    'postgres/db/settings/settings.ci.test.ts > a single setting > that limits waiting is obeyed and named, but a migration waits for its turn',
    'cli/doctor-deployed.release.test.ts > an app in functions > says if Postgres has too few connections for all its drains',
    'cli/doctor-deployed.release.test.ts > an app in functions > passes with only the grants of a runtime role, and tells a key without `read` nothing about the data',
    'cli/doctor-deployed.release.test.ts > an app on a server > J5: says how to keep a laptop out of a database without a name',
    'cli/doctor.slow.test.ts > millrace doctor > finds everything well where it is',
  ],
  [
    'This expects repeated events after Postgres has refused their outcomes for three seconds. A forwarder now keeps the outcomes.',
    'webhooks/delivery/outages.slow.test.ts > a worker whose lease is overdue > gives up outcomes that the database refuses, so that they block no later ones',
  ],
  [
    'These list all functions that a publisher may call, and lack `publish_on_commit`.',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > gives no role more than its grants, and `migrate` closes it: pg_restore --no-acl',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > gives no role more than its grants, and `migrate` closes it: pg_restore --no-acl --no-owner',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > gives no role more than its grants, and `migrate` closes it: a plain dump without privileges',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > keeps its grants with --no-owner, also if a superuser restores it',
    'postgres/db/restored-privileges.release.test.ts > a restored dump > loses the internal functions that default privileges have given to a publisher',
    "postgres/db/restored-privileges.release.test.ts > a caller's cast never runs as the owner",
  ],
  [
    'These expect that a search for a number misses a key in which letters come right before that number.',
    'server/http/search-by-key.ci.test.ts > the search box, a stream and a webhook find the same events, and `key` stays exact',
    'server/http/search-by-key.ci.test.ts > gives a long stream the share that short ones leave',
  ],
  [
    'This seeks while a retry may still wait, and expects the retry to be lost. A second seek now keeps it, and the command says so.',
    'cli/webhook-actions.slow.test.ts > millrace webhooks > retries, redrives and moves',
  ],
]

/**
 * These test what docs/operate/upgrade.md lets change: internals, wording, or that a result has no further fields.
 *
 * @type {Explanation[]}
 */
const internals = [
  [
    'These compare whole objects. A webhook has gained `resend` and `slowdown`, and a delivery `trouble.nextRequestAt`.',
    'server/http/node.ci.test.ts > the HTTP API in Node over neon-http > creating a webhook > answers with the defaults and, this once, the secret',
    'server/http/node.ci.test.ts > the HTTP API in Node over neon-http > the deliveries of a webhook > tell what became of every event, the newest first, and what went wrong',
    'postgres/db/http-suite.release.test.ts > the HTTP API with only the printed grants, unusual settings and planted functions > creating a webhook > answers with the defaults and, this once, the secret',
    'postgres/db/http-suite.release.test.ts > the HTTP API with only the printed grants, unusual settings and planted functions > the deliveries of a webhook > tell what became of every event, the newest first, and what went wrong',
    'runtime/workerd/hyperdrive.release.test.ts > the HTTP API in workerd over TCP, with a local Hyperdrive binding > creating a webhook > answers with the defaults and, this once, the secret',
    'runtime/workerd/hyperdrive.release.test.ts > the HTTP API in workerd over TCP, with a local Hyperdrive binding > the deliveries of a webhook > tell what became of every event, the newest first, and what went wrong',
    'runtime/workerd/workerd.release.test.ts > the HTTP API in workerd over neon-http > creating a webhook > answers with the defaults and, this once, the secret',
    'runtime/workerd/workerd.release.test.ts > the HTTP API in workerd over neon-http > the deliveries of a webhook > tell what became of every event, the newest first, and what went wrong',
    'server/databases/http-suite.release.test.ts > the HTTP API with its tenants in the second of two databases > creating a webhook > answers with the defaults and, this once, the secret',
    'server/databases/http-suite.release.test.ts > the HTTP API with its tenants in the second of two databases > the deliveries of a webhook > tell what became of every event, the newest first, and what went wrong',
    'server/http/node.release.test.ts > the HTTP API in Node, through a socket, over node-postgres > creating a webhook > answers with the defaults and, this once, the secret',
    'server/http/node.release.test.ts > the HTTP API in Node, through a socket, over node-postgres > the deliveries of a webhook > tell what became of every event, the newest first, and what went wrong',
  ],
  [
    'These compare whole entries of the history, which have gained `url` and `next`.',
    'webhooks/history/audit.ci.test.ts > W21: each change by a library is one event without values, for the tenant acme',
    'webhooks/history/audit.ci.test.ts > W21: each change by a library is one event without values, for the tenant null',
    'webhooks/history/audit.ci.test.ts > W21: each change by a key is one event without values, for the tenant globex',
    'webhooks/history/audit.ci.test.ts > W21: each change by a key is one event without values, for the tenant null',
  ],
  [
    'These expect the end of a line in a table for people, which has gained columns there.',
    "cli/webhook-actions.slow.test.ts > the history tells a customer's key named root from the operator's",
    'cli/webhooks.slow.test.ts > millrace webhooks > lists all of them, over as many pages as there are, and deletes',
    'cli/webhooks.slow.test.ts > millrace webhooks > lists only the webhooks that fail',
  ],
  [
    "This expects an error's advice, which now says `drizzle({ client })`.",
    'postgres/orms/lent-transactions.slow.test.ts > refuses `neon(url)` where it is given',
  ],
  [
    'These name internal SQL functions, which have been replaced by `find_work_2` and `claim_backlog_3`.',
    'app/adapters/setups.release.test.ts > a serverless app with a queue > N5: without LISTEN, the work for each kind of write is done by drains',
    'app/adapters/setups.release.test.ts > a serverless app without a queue > N5: without LISTEN, the work for each kind of write is done by drains',
    'app/adapters/setups.release.test.ts > a bare edge > N5: without LISTEN, the work for each kind of write is done by drains',
    'runtime/drains/looks.slow.test.ts > with a job, two customers and a webhook for all events > right before claim_backlog_2 > N6: an event that commits does not wait for the earlier horizon',
    'runtime/drains/looks.slow.test.ts > with a job, two customers and a webhook for all events > right before claim_backlog_2 > S1: no page passes a publish that begins and stays open',
    'runtime/drains/looks.slow.test.ts > a look asks for the migration if the function is that of an earlier release',
  ],
  [
    "These call or watch the engine's internal loading of deliveries, which has other functions now.",
    'webhooks/delivery/backlog.slow.test.ts > a backlog of stored deliveries > takes a drain one claim, and is read once',
    'webhooks/delivery/backlog.slow.test.ts > a backlog of stored deliveries > of large events is loaded a megabyte at a time, however many keys it has',
  ],
  [
    'This gives the engine its formats through the internal option `keyIds`. They now have an option of their own.',
    'webhooks/delivery/model/model.release.test.ts > under kills, outages, thefts of leases, trims, seeks, pauses, suspensions and erasures > several engines > deliver every event where it belongs or record why not, in the order of its unit, and the log says so (W1, W3, W5, W13 to W15)',
  ],
  [
    'This passes an internal option, and expects a refused statement to be repeated for each call. It is now halved.',
    "postgres/db/share-statement.test.ts > calls that share a statement > are run one by one when a failure is one's own fault, and nobody fails for another",
  ],
]

export const explanations = [...correctedResults, ...internals]
