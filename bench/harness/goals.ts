import { lastRelease } from './options.ts'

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
  {
    ...figure('P96', 'a started app until its first job has run: CPU time', 'first-job', 'cpu', 1.35),
    against: ['pg-boss'],
  },
  figure('P96', 'the installed package, without its dependencies', 'size', 'own', 15),
  figure('P97', 'connections a minute after a burst', 'connections', 'rest', 3),
  figure('P98', 'a worker in a `callMany` of 100,000, in a small container', 'small-container', 'rss', 256),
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
    ...figure('P143', 'the overview of 1,000 customers', 'read-overview', 'cpu', 1.05),
    against: [lastRelease],
  },
  one('P4', 'deliver to a local receiver, 1 webhook', 'deliver-1', ['bare'], 0.8),
  one('P4', 'deliver to a local receiver, 1 webhook', 'deliver-1', [lastRelease], 0.95),
  one('P4', 'deliver to a local receiver, 50 webhooks', 'deliver-50', ['bare'], 0.8),
  figure('P6', 'SQL statements per delivered event, 1 webhook', 'deliver-1', 'statements', 0.05),
  figure('P6', 'SQL statements per delivered event, 50 webhooks', 'deliver-50', 'statements', 0.05),
  one('P8', 'claim one, ack one, 10 workers', 'work-single', jobQueues, 2),
  one('P13', 'one event for each of 10,000 customers', 'customers', ['1 webhook'], 0.5),
  figure('P13', 'SQL statements per delivered event, 10,000 customers', 'customers', 'statements', 0.05),
  figure('P15', 'memory of a forwarder with 100,000 idle customers', 'customers-idle', 'rss', 200),
  figure('P15', 'as above, SQL statements', 'customers-idle', 'statements', 0),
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
  figure('P49', 'as above, memory of the forwarder', 'internet', 'rss', 200),
  ...[
    figure('P107', 'a consumer catches up on 200,000 events', 'consumer-catch-up', 'cpu', 1.5),
    figure('P107', 'a consumer at a steady 50 a second', 'consumer-steady', 'cpu', 2.5),
  ].map((goal) => ({ ...goal, against: ['bare'] })),
  {
    ...figure('P108', 'as above, from publish to write', 'consumer-steady', 'p50', 0.1),
    against: ['emmett'],
  },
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
    figure('P113', 'a start', `restart-${size}`, 'buffers', 50_000),
    figure('P113', 'each delivery of one event to all', `to-all-${size}`, 'buffers', 150),
    figure('P113', 'each due retry after an outage', `due-retries-${size}`, 'buffers', 200),
  ]),
  figure('P114', '`/metrics`', 'metrics-50000', 'buffers', 22_900),
  figure('P114', '`doctor`', 'doctor-50000', 'buffers', 312_000),
  figure('P114', 'an idle poll of 1,000 streams', 'idle-streams-1000', 'buffers', 4_700),
  figure('P140', 'storage with indexes, at a trickle', 'receipts-trickle', 'bytes', 350),
  figure('P140', 'the same, with 10 deliveries in a flush', 'receipts-tens', 'bytes', 60),
  { ...figure('P142', "a batch with Zod's patterns", 'schemas-patterns', 'cpu', 3), against: ['no schema'] },
  { ...figure('P142', 'as above, with events of 2 KB', 'schemas-large', 'cpu', 3), against: ['no schema'] },
  figure('P142', 'the costliest schema and event within the limits', 'schemas-costly', 'cpu', 1000),
  figure('P117', 'down for 20 minutes: the next event of a waiting key', 'delays-down-20min', 'next', 2),
  figure('P117', "as above, the backlog's start", 'delays-down-20min', 'backlog', 2),
  figure('P118', 'a burst of 200 to an endpoint that takes 10 a second', 'delays-burst', 'last', 30),
  figure('P118', 'as above, refused requests', 'delays-burst', 'refusals', 60),
  figure('P119', 'one request hangs: another key', 'delays-hang', 'other', 2),
  figure('P120', 'a forwarder is killed', 'delays-killed', 'worst', 6),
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
