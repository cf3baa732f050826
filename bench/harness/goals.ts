import { earlierBuild } from './options.ts'

/** A row of the table: what is to be reached, in one place. */
export interface Goal {
  row: string
  what: string
  case: string
  metric: string
  /** Millrace's figure divided by the best one of these; null: the figure itself. */
  against: string[] | null
  bound: { atLeast: number } | { atMost: number }
}

const jobQueues = ['graphile-worker', 'pg-boss']
const installedQueues = [...jobQueues, 'graphile-worker, batching', 'bullmq']

/** In the order of the table. */
export const goals: readonly Goal[] = [
  one('P92', 'jobs sent one by one, and finished', 'jobs', installedQueues, 2),
  one('P93', 'the same, each in a business transaction', 'jobs-tx', installedQueues, 1.4),
  one('P93', 'as above, by CPU time', 'jobs-tx', installedQueues, 1.6, 'perCpu'),
  one('P93', 'as above, with a tenant and a dedupe key', 'jobs-keyed', ['pg-boss'], 1.3, 'perCpu'),
  one('P93', 'a publish in a transaction, with a job and a webhook', 'event', installedQueues, 1.8),
  ...['send', 'publish'].flatMap((kind) => [
    one('P94', `a business transaction of pg with \`${kind}\``, `tx-${kind}`, ['bare'], 0.6),
    one('P94', 'as above, of Drizzle', `tx-${kind}-drizzle`, ['bare'], 0.6),
    figure('P94', `round trips that \`${kind}\` adds`, `tx-${kind}`, 'trips', 1),
  ]),
  ...Object.entries({
    forwarder: 'with a forwarder',
    polling: 'with a forwarder that polls',
    drains: 'with drains alone',
    pooler: 'with drains behind PgBouncer',
    app: 'in an app that only publishes',
  }).flatMap(([way, what]) => [
    one('P129', `10 writers and commits of 5 ms, ${what}`, `commits-${way}-10-5ms`, ['bare'], 0.75, 'shared'),
    one('P129', 'the same, with 20 ms', `commits-${way}-10-20ms`, ['bare'], 0.75, 'shared'),
    one('P129', 'the same, with 64 writers', `commits-${way}-64-20ms`, ['bare'], 0.6, 'shared'),
  ]),
  ...[
    figure('P104', 'from a request to its webhook: 16 busy publishers', 'webhooks-busy', 'cpu', 0.5),
    figure('P104', 'the same, each with an `Idempotency-Key`', 'webhooks-keyed', 'cpu', 0.8),
    figure('P104', 'a steady 300 a second', 'webhooks-300', 'cpu', 1),
    figure('P104', 'a steady 20 a second', 'webhooks-20', 'cpu', 1),
  ].map((goal) => ({ ...goal, against: ['pg-boss'] })),
  ...Object.entries({ 'graphile-worker': 1, 'pg-boss, notify': 0.65 }).map(([peer, atMost]) => ({
    ...figure('P104', 'a steady 20 a second', 'webhooks-20', 'cpu', atMost),
    against: [peer],
  })),
  figure('P105', 'from publish to receipt, at 300 a second', 'webhooks-300', 'p99', 50),
  figure('P110', 'what Postgres does for a lone event', 'lone-plain', 'all', 3.2),
  {
    ...figure('P110', 'as above, if `--before` is 7dee4793', 'lone-plain', 'all', 0.7),
    against: [earlierBuild],
  },
  figure(
    'P110',
    'the same, with a dead letter, credentials, two secrets and a format',
    'lone-rare',
    'all',
    3.2,
  ),
  {
    ...figure('P96', 'a started app until its first job has run: CPU time', 'first-job', 'cpu', 1.35),
    against: ['pg-boss'],
  },
  figure('P96', 'the installed package, without its dependencies', 'size', 'own', 15),
  figure('P97', 'connections a minute after a burst', 'connections', 'rest', 3),
  figure('P98', 'a worker in a `callMany` of 100,000, in a small container', 'small-container', 'rss', 256),
  one('P1', 'publish one event outside a transaction, 16 clients', 'publish-one', ['bare'], 2),
  one('P1', 'as above, append', 'publish-one', ['emmett'], 1),
  one('P2', 'publish 1,000 at once', 'publish-many', ['bare'], 0.8),
  ...[
    figure('P143', '`publish_event` with 100 KB', 'sql-100kb', 'cpu', 2),
    figure('P143', 'the same, with 1 MB', 'sql-1mb', 'cpu', 2),
    figure('P143', '`publish_event` for each row of a query', 'sql-rows', 'cpu', 6),
    figure('P143', '`tail --json` of 50,000 events', 'read-tail', 'cpu', 1.5),
  ].map((goal) => ({ ...goal, against: ['bare'] })),
  ...[
    figure('P143', "a page of a busy endpoint's deliveries", 'read-deliveries', 'cpu', 1.5),
    figure('P143', 'the same, in the portal', 'read-portal', 'cpu', 1.5),
  ].map((goal) => ({ ...goal, against: ['quiet'] })),
  {
    ...figure('P143', 'catching up on 50,000 events by server-sent events', 'read-sse', 'cpu', 1.5),
    against: ['pages'],
  },
  {
    ...figure(
      'P143',
      'the overview of 1,000 customers, if `--before` is be8808f6',
      'read-overview',
      'cpu',
      0.5,
    ),
    against: [earlierBuild],
  },
  one('P4', 'deliver to a local receiver, 1 webhook', 'deliver-1', ['bare'], 0.8),
  one('P4', 'as above, if `--before` is cd497e7b', 'deliver-1', [earlierBuild], 0.95),
  one('P4', 'deliver to a local receiver, 50 webhooks', 'deliver-50', ['bare'], 0.8),
  figure('P5', 'publish to receipt at 100 events/s, p99', 'latency', 'p99', 25),
  figure('P6', 'SQL statements per delivered event, 1 webhook', 'deliver-1', 'statements', 0.05),
  figure('P6', 'SQL statements per delivered event, 50 webhooks', 'deliver-50', 'statements', 0.05),
  one('P7', 'send × 1,000, then work with 10 handlers', 'work-batched', jobQueues, 1.5, 'both'),
  one('P7', 'as above, the work alone', 'work-batched', jobQueues, 1.5, 'work'),
  one('P8', 'claim one, ack one, 10 workers', 'work-single', jobQueues, 2),
  one('P10', 'one event to 1,000 webhooks', 'fan-out', ['50 webhooks'], 0.8),
  figure('P12', 'memory of a forwarder with 10,000 idle webhooks', 'memory-idle', 'rss', 150),
  figure('P12', 'memory of a forwarder at full load', 'memory-load', 'rss', 200),
  one('P13', 'one event for each of 10,000 customers', 'customers', ['1 webhook'], 0.5),
  figure('P13', 'SQL statements per delivered event, 10,000 customers', 'customers', 'statements', 0.05),
  figure(
    'P14',
    'publish to receipt at 300 events/s, spread over 10,000 customers, p99',
    'customers-latency',
    'p99',
    50,
  ),
  figure('P15', 'memory of a forwarder with 100,000 idle customers', 'customers-idle', 'rss', 200),
  figure('P15', 'as above, SQL statements', 'customers-idle', 'statements', 0),
  one('P20', '5,000 events to 200 customers, in workerd', 'serverless-workerd', ['forwarder'], 0.5),
  one('P20', 'as above, in one Node function', 'serverless-Node', ['forwarder'], 0.8),
  figure('P21', "one hanging customer in 20 adds to the others' median", 'serverless-hanging', 'added', 500),
  figure('P22', 'memory of a drain in workerd with 1 MiB events', 'serverless-memory', 'memory', 128),
  one(
    'P58',
    '5,000 events to 200 customers, in unchanged Miniflare',
    'serverless-workerd',
    ['forwarder'],
    0.6,
  ),
  figure('P112', "Postgres's instructions for a lone event in a drain", 'drain-warm', 'millions', 17),
  figure('P112', 'as above, in a fresh session', 'drain-fresh', 'millions', 125),
  {
    row: 'P26',
    what: 'a burst after a quiet time, against fresh statistics',
    case: 'burst',
    metric: 'share',
    against: null,
    bound: { atLeast: 0.8 },
  },
  figure('P26', 'as above, jobs that ran twice', 'burst', 'repeats', 0),
  figure('P28', 'time per job of one key, in round trips of 20 ms', 'chain', 'trips', 1.5),
  one('P33', 'steps of 50 runs at once', 'steps', ['DBOS', 'OpenWorkflow'], 3),
  figure('P34', 'SQL statements per step, with sending, claims and results', 'steps', 'statements', 0.3),
  figure('P34', 'SQL statements for each further step of a single run', 'steps-alone', 'statements', 1),
  { ...figure('P35', 'time for a run of 1,000 steps', 'steps-long', 'time', 12), against: ['100 steps'] },
  { ...figure('P106', 'a run of three steps, 20 ms away', 'steps-far', 'time', 0.5), against: ['DBOS'] },
  one(
    'P42',
    'single-row transactions on a watched table, 16 clients',
    'watched-rows',
    ['outbox trigger'],
    0.9,
  ),
  one('P47', 'healthy deliveries to 2,000 HTTPS origins', 'internet', ['bare'], 0.9),
  { ...figure('P48', 'as above, CPU time per delivery', 'internet', 'cpu', 1.2), against: ['bare'] },
  one('P81', 'healthy deliveries with a format in code', 'formats', ['standard format'], 0.9),
  figure('P49', 'as above, memory of the forwarder', 'internet', 'rss', 200),
  one(
    'P100',
    'four worker processes, with handlers that wait 50 ms',
    'worker-processes',
    ['one process'],
    3.6,
  ),
  ...[
    figure('P107', 'a consumer catches up on 200,000 events', 'consumer-catch-up', 'cpu', 1.5),
    figure('P107', 'a consumer at a steady 50 a second', 'consumer-steady', 'cpu', 2.5),
  ].map((goal) => ({ ...goal, against: ['bare'] })),
  ...[
    figure('P108', 'as above, from publish to write', 'consumer-steady', 'p50', 0.1),
    figure('P108', '20,000 events, with a write for each', 'consumer-each', 'cpu', 0.6),
  ].map((goal) => ({ ...goal, against: ['emmett'] })),
  ...[
    figure('P109', 'time to catch up on 2,000,000 events', 'consumer-scale', 'time', 11),
    figure('P109', 'as above, memory of the worker', 'consumer-scale', 'rss', 1.1),
  ].map((goal) => ({ ...goal, against: ['a tenth'] })),
  ...[500, 50_000].flatMap((size) => [
    figure(
      'P113',
      `${size.toLocaleString('en')} customers: an idle poll`,
      `idle-poll-${size}`,
      'buffers',
      100,
    ),
    figure('P113', 'what it writes', `idle-poll-${size}`, 'wal', 0),
    figure('P113', 'a lone event, polled', `polled-event-${size}`, 'buffers', 300),
    figure(
      'P113',
      'a reconnect, with one customer a whole stream behind',
      `reconnect-${size}`,
      'buffers',
      12_000,
    ),
    figure('P113', 'the same, after a burst', `burst-reconnect-${size}`, 'buffers', 45_000),
    figure('P113', 'a start', `restart-${size}`, 'buffers', 50_000),
    figure('P113', 'each delivery of one event to all', `to-all-${size}`, 'buffers', 150),
    figure('P113', 'each due retry after an outage', `due-retries-${size}`, 'buffers', 200),
  ]),
  figure('P114', '`/metrics`', 'metrics-50000', 'buffers', 22_900),
  figure('P114', '`doctor`', 'doctor-50000', 'buffers', 312_000),
  figure('P114', 'an idle poll of 1,000 streams', 'idle-streams-1000', 'buffers', 4_700),
  // this allows for its lists, which let tenants take turns
  figure('P114', 'the overview', 'overview-50000', 'buffers', 36_000),
  ...[
    figure(
      'P140',
      'what Postgres does for a lone event, if `--before` is 0.9.0',
      'receipts-lone',
      'all',
      1.02,
    ),
    figure('P140', 'for a burst to 200 customers', 'receipts-wide', 'all', 1.08),
    figure('P140', 'for a burst of 10 events to each of 20 customers', 'receipts-deep', 'all', 1.08),
  ].map((goal) => ({ ...goal, against: [earlierBuild] })),
  figure('P140', 'storage with indexes, at a trickle', 'receipts-trickle', 'bytes', 350),
  figure('P140', 'the same, with 10 deliveries in a flush', 'receipts-tens', 'bytes', 60),
  figure('P140', 'a look-up among a thousand receipts', 'receipts-thousand', 'one', 25),
  figure('P140', 'among a million', 'receipts-million', 'one', 80),
  figure('P140', 'the receipts of 50 events, among a million', 'receipts-million', 'fifty', 4_000),
  figure('P140', 'the clean-up after retention', 'receipts-trickle', 'buffers', 12),
  figure('P133', 'a delivery after 30 minutes of a snapshot', 'old-snapshot', 'during', 1_400),
  figure('P133', 'after its end and a vacuum, against the time before it', 'old-snapshot', 'lasting', 1.5),
  ...Object.entries({
    listening: 'events through a replay, due retries and a kill',
    polling: 'the same, by polling',
    'catch-up': 'events when a forwarder catches up on 50,000 customers',
  }).flatMap(([id, what]) => [
    figure('P115', what, `bad-day-${id}`, 'missing', 0),
    figure('P115', 'as above, wrong requests', `bad-day-${id}`, 'wrong', 0),
    figure('P115', 'as above, needless requests', `bad-day-${id}`, 'unexplained', 0),
  ]),
  figure('P116', 'as above, its memory', 'bad-day-catch-up', 'rss', 256),
  figure(
    'P130',
    "finding a stream's start, with the oldest fifth of a million deleted",
    'retention-start',
    'start',
    20,
  ),
  { ...figure('P142', "a batch with Zod's patterns", 'schemas-patterns', 'cpu', 3), against: ['no schema'] },
  { ...figure('P142', 'as above, with events of 2 KB', 'schemas-large', 'cpu', 3), against: ['no schema'] },
  figure('P142', 'the costliest schema and event within the limits', 'schemas-costly', 'cpu', 1000),
  figure('P131', 'rings of a Worker, at 30 events a second', 'worker-rings', 'rings', 0.3),
  { ...figure('P132', "an isolate's first publish", 'worker-first', 'cpu', 2), against: ['bare'] },
  ...Object.entries({ '10s': '10 s', '20min': '20 minutes' }).flatMap(([id, time]) => [
    figure('P117', `down for ${time}: the next event of a waiting key`, `delays-down-${id}`, 'next', 2),
    figure('P117', "as above, the backlog's start", `delays-down-${id}`, 'backlog', 2),
  ]),
  // a second of jitter, and a second between a key's early tries
  figure('P117', 'down for 10 s, with no later event: what order adds', 'delays-no-later-event', 'added', 2),
  figure('P118', 'a burst of 200 to an endpoint that takes 10 a second', 'delays-burst', 'last', 30),
  figure('P118', 'as above, refused requests', 'delays-burst', 'refusals', 60),
  ...Object.entries({
    random: '429 for 2% at random: events that are still missing 7 s after the traffic',
    account: 'the same, if one account of ten is refused',
    key: 'the same, if one key of ten is refused with `Retry-After: 60`',
    concurrent: 'the same, with 429 above ten requests at once',
  }).map(([id, what]) => figure('P118', what, `delays-refuses-${id}`, 'missing', 0)),
  figure('P119', 'one request hangs: another key', 'delays-hang', 'other', 2),
  ...['killed', 'frozen', 'cut off'].flatMap((loss) => [
    figure('P120', `a forwarder is ${loss}`, `delays-${loss.replace(' ', '-')}`, 'worst', 6),
    figure('P120', 'the same, behind PgBouncer', `delays-${loss.replace(' ', '-')}-pooler`, 'worst', 6),
  ]),
  ...[7, 40].flatMap((seconds) => [
    figure('P121', `Postgres is away for ${seconds} s`, `delays-away-${seconds}s-1`, 'repeats', 0),
    figure('P121', 'the same, with two forwarders', `delays-away-${seconds}s-2`, 'repeats', 0),
  ]),
  { ...figure('P141', 'a first `npm start`', 'first-start', 'cpu', 2.2), against: ['millrace dev'] },
]

function one(
  row: string,
  what: string,
  inCase: string,
  against: string[],
  atLeast: number,
  metric = 'rate',
): Goal {
  return { row, what, case: inCase, metric, against, bound: { atLeast } }
}

function figure(row: string, what: string, inCase: string, metric: string, atMost: number): Goal {
  return { row, what, case: inCase, metric, against: null, bound: { atMost } }
}
