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
    figure('P104', 'a steady 20 a second', 'webhooks-20', 'cpu', 1.05),
  ].map((goal) => ({ ...goal, against: ['pg-boss'] })),
  figure('P105', 'from publish to receipt, at 300 a second', 'webhooks-300', 'p99', 50),
  figure('P110', 'what Postgres does for a lone event', 'lone-plain', 'all', 3.2),
  figure(
    'P110',
    'the same, with a dead letter, credentials, two secrets and a format',
    'lone-rare',
    'all',
    3.2,
  ),
  ...[
    figure(
      'P102',
      'a signal, beside twelve processes that send in short transactions',
      'busy-commits',
      'signal',
      1.5,
    ),
    figure('P102', 'as above, a run with a sleep of 50 ms', 'busy-commits', 'run', 1.5),
    figure(
      'P103',
      'a send on a debounce key that short transactions pass on, 20 ms away',
      'busy-key',
      'p50',
      1.5,
    ),
  ].map((goal) => ({ ...goal, against: ['0.2.0'] })),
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
  one('P3', 'read pages of 1,000, one consumer', 'read-1', ['bare'], 0.8),
  one('P3', 'as above', 'read-1', ['emmett'], 1),
  one('P3', 'read pages of 1,000, ten consumers', 'read-10', ['bare'], 0.8),
  one('P3', 'as above', 'read-10', ['emmett'], 1),
  one('P4', 'deliver to a local receiver, 1 webhook', 'deliver-1', ['bare'], 0.8),
  one('P4', 'deliver to a local receiver, 50 webhooks', 'deliver-50', ['bare'], 0.8),
  figure('P5', 'publish to receipt at 100 events/s, p99', 'latency', 'p99', 25),
  figure('P6', 'SQL statements per delivered event, 1 webhook', 'deliver-1', 'statements', 0.05),
  figure('P6', 'SQL statements per delivered event, 50 webhooks', 'deliver-50', 'statements', 0.05),
  one('P7', 'send × 1,000, then work with 10 handlers', 'work-batched', jobQueues, 1.5, 'both'),
  one('P7', 'as above, the work alone', 'work-batched', jobQueues, 1.5, 'work'),
  one('P8', 'claim one, ack one, 10 workers', 'work-single', jobQueues, 2),
  one('P9', 'claim at 1,000,000 waiting', 'claim-depth', ['1,000 waiting'], 0.8),
  one('P10', 'one event to 1,000 webhooks', 'fan-out', ['50 webhooks'], 0.8),
  figure('P11', 'edge bundle, minified and gzipped', 'bundle', 'size', 365),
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
  ...[8, 32].flatMap((clients) => [
    one('P16', `publish in a transaction of Drizzle, ${clients} clients`, `outbox-${clients}`, ['bare'], 0.9),
    one('P16', 'as above, against no notify', `outbox-${clients}`, ['no notify'], 0.7),
  ]),
  one('P18', 'send the messages of a queue to its target', 'push', ['1 webhook'], 0.7),
  one('P17', '16 forwarders, 20 requests at a time each, 50 ms an answer', 'scale', ['1 forwarder'], 14),
  one('P19', 'one event to 10,000 subscriptions of AI agents', 'agents', ['webhooks'], 0.9),
  one('P20', '5,000 events to 200 customers, in workerd', 'serverless-workerd', ['forwarder'], 0.5),
  one('P20', 'as above, in one Node function', 'serverless-Node', ['forwarder'], 0.8),
  figure('P21', "one hanging customer in 20 adds to the others' median", 'serverless-hanging', 'added', 500),
  figure('P22', 'memory of a drain in workerd with 1 MiB events', 'serverless-memory', 'memory', 128),
  figure('P23', 'jobs of 1 s to 4 minutes in workerd', 'long-jobs', 'spoiled', 0),
  one(
    'P58',
    '5,000 events to 200 customers, in unchanged Miniflare',
    'serverless-workerd',
    ['forwarder'],
    0.6,
  ),
  {
    ...figure(
      'P59',
      '200 jobs of 2 s in workerd, with limits that allow 50: at once',
      'worker-backlog',
      'atOnce',
      0,
    ),
    bound: { atLeast: 40 },
  },
  figure('P60', 'a quick job behind long ones there', 'worker-quick-job', 'wait', 1_000),
  ...['event', 'job'].map((kind) => ({
    ...figure('P24', `buffers per ${kind} in drains, 50,000 customers`, 'drain-cost', `${kind}Buffers`, 2),
    against: ['10 customers'],
  })),
  figure(
    'P25',
    'SQL statements for a single event in drains, from write to done',
    'drain-cost',
    'eventStatements',
    4,
  ),
  figure('P25', 'as above, for a single job', 'drain-cost', 'jobStatements', 5),
  figure('P25', 'as above, while idle', 'drain-cost', 'idle', 0),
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
  figure(
    'P27',
    'buffers per job after six minutes of an old snapshot, against before',
    'ageing',
    'growth',
    5,
  ),
  figure('P28', 'time per job of one key, in round trips of 20 ms', 'chain', 'trips', 1.5),
  one('P29', 'a backlog of 20,000 jobs through an app', 'app-jobs', ['work'], 0.8),
  figure('P30', 'statements that a cold start adds', 'app-statements', 'added', 1),
  figure('P31', 'statements of an idle app', 'app-statements', 'idle', 0),
  one('P33', 'steps of 50 runs at once', 'steps', ['DBOS', 'OpenWorkflow'], 3),
  figure('P34', 'SQL statements per step, with sending, claims and results', 'steps', 'statements', 0.3),
  figure('P34', 'SQL statements for each further step of a single run', 'steps-alone', 'statements', 1),
  { ...figure('P35', 'time for a run of 1,000 steps', 'steps-long', 'time', 12), against: ['100 steps'] },
  { ...figure('P106', 'a run of three steps, 20 ms away', 'steps-far', 'time', 0.5), against: ['DBOS'] },
  figure('P36', 'memory of a worker with 1,000,000 sleeping runs', 'sleeping-idle', 'rss', 150),
  figure('P36', 'as above, SQL statements in 10 seconds', 'sleeping-idle', 'statements', 0),
  one('P37', 'new runs beside 1,000,000 sleeping ones', 'sleeping-rate', ['none sleeping'], 0.9),
  one('P40', "receive a provider's webhook, 16 at once", 'inbound-16', ['HTTP publish'], 0.8),
  one('P40', 'as above, one at a time', 'inbound-1', ['HTTP publish'], 0.8),
  figure('P41', 'SQL statements per received webhook', 'inbound-1', 'statements', 1),
  one(
    'P42',
    'single-row transactions on a watched table, 16 clients',
    'watched-rows',
    ['outbox trigger'],
    0.9,
  ),
  {
    ...figure('P43', 'time to update 1,000,000 watched rows', 'watched-bulk', 'update', 12),
    against: ['a tenth'],
  },
  { ...figure('P43', 'time to backfill them', 'watched-bulk', 'backfill', 12), against: ['a tenth'] },
  {
    ...figure('P72', 'time to update 1,000,000 watched rows', 'watched-update', 'update', 2),
    against: ['outbox trigger'],
  },
  figure('P44', 'memory of the backfill command', 'watched-bulk', 'rss', 150),
  {
    ...figure('P45', 'time to import 100,000 endpoints, 256 MB heap', 'file-endpoints', 'time', 12),
    against: ['a tenth'],
  },
  {
    ...figure('P46', 'time to publish a file of 1,000,000 events, 256 MB heap', 'file-events', 'time', 12),
    against: ['a tenth'],
  },
  one('P47', 'healthy deliveries to 2,000 HTTPS origins', 'internet', ['bare'], 0.9),
  { ...figure('P48', 'as above, CPU time per delivery', 'internet', 'cpu', 1.2), against: ['bare'] },
  one('P81', 'healthy deliveries with a format in code', 'formats', ['standard format'], 0.9),
  figure('P49', 'as above, memory of the forwarder', 'internet', 'rss', 200),
  figure('P50', 'KB from Postgres per delivery of 2 KB, at a steady rate', 'forwarder-reads', 'steady', 4),
  figure('P50', 'as above, with a backlog', 'forwarder-reads', 'backlog', 4),
  figure(
    'P51',
    'KB from Postgres per delivery of 2 KB, in a drain with 50 subrequests',
    'drain-reads',
    'free',
    4,
  ),
  figure('P51', 'as above, with 2,000 subrequests', 'drain-reads', 'paid', 4),
  figure('P51', 'as above, without limits', 'drain-reads', 'node', 4),
  figure('P52', "others' p99 while one customer publishes 200,000 events", 'flood', 'p99', 500),
  one('P53', 'one event for each of 2,000 customers, freshly started', 'fresh-start', ['1 webhook'], 0.5),
  one('P55', 'redriven deliveries, with a forwarder', 'redrive-forwarder', ['new events'], 0.5, 'redriven'),
  one('P55', 'as above, with a drain', 'redrive-drain', ['new events'], 0.5, 'redriven'),
  one(
    'P56',
    'ordered keys after an outage, with a forwarder',
    'redrive-forwarder',
    ['new events'],
    0.5,
    'ordered',
  ),
  one('P56', 'as above, with a drain', 'redrive-drain', ['new events'], 0.5, 'ordered'),
  figure('P57', 'longest step of a redrive of 100,000', 'redrive-steps', 'longest', 1_000),
  figure('P61', 'median delay at one busy endpoint, in Node functions', 'busy-endpoint-node', 'median', 250),
  figure('P61', 'as above, in workerd with Durable Objects', 'busy-endpoint-objects', 'median', 250),
  figure('P61', 'as above, in workerd with a queue', 'busy-endpoint-queue', 'median', 250),
  {
    ...figure('P62', 'invocations for 200 `send`s, twenty at a time', 'shared-wakes', 'invocations', 3),
    against: ['sendMany'],
  },
  figure('P63', "a tenant's job behind another's 50,000, in a started app", 'tenants-started', 'wait', 1_000),
  figure('P63', 'as above, in drains', 'tenants-drains', 'wait', 1_000),
  figure('P63', 'as above, on events', 'tenants-events', 'wait', 1_000),
  one('P64', "the large tenant's rate meanwhile, in a started app", 'tenants-started', ['no tenants'], 0.9),
  one('P64', 'as above, in drains', 'tenants-drains', ['no tenants'], 0.9),
  one('P64', 'as above, on events', 'tenants-events', ['no tenants'], 0.9),
  figure('P65', 'WAL for an event of 1.8 KB with three jobs', 'run-bytes', 'wal', 12),
  figure('P66', "statements for one event, with 1,000 tenants' pages open", 'pages-event', 'statements', 5),
  figure(
    'P67',
    'statements a second for 1,000 idle pages of one serverless instance',
    'pages-idle',
    'streams',
    5,
  ),
  figure('P67', 'as above, with 1,000 more that follow a run', 'pages-idle', 'both', 5),
  figure('P67', 'as above, in hidden tabs', 'pages-idle', 'hidden', 0),
  figure('P68', 'bytes read for each one saved, by a run of 200 steps with waits', 'long-runs', 'started', 2),
  figure('P68', 'as above, in drains', 'long-runs', 'drains', 2),
  figure('P69', 'CPU time to import `millrace/app`, against `pg`', 'app-import', 'ratio', 4),
  figure(
    'P70',
    "CPU time that an app adds to a Worker's start, against an empty one",
    'app-worker',
    'ratio',
    1,
  ),
  figure('P71', 'round trips that a write with `{ tx }` adds', 'app-transaction', 'most', 1),
  {
    ...figure('P74', 'time for a `callMany` of 100,000 inputs', 'call-many', 'time', 12),
    against: ['a tenth of the inputs'],
  },
  ...['key', 'tenant'].map((by) => ({
    ...figure('P76', `buffers of \`cancelAll\` by ${by}, beside a million other runs`, 'cancel-all', by, 2),
    against: ['beside a thousand'],
  })),
  ...['id', 'key', 'dedupe key'].map((by) => ({
    ...figure(
      'P90',
      `join 50 rows to their runs by ${by}, among two million`,
      'job-runs',
      `join by ${by}`,
      2,
    ),
    against: ['among two thousand'],
  })),
  ...['no filter', 'key', 'tenant', 'failed', 'queued', 'tenant and state'].map((by) => ({
    ...figure('P91', `a page of \`job.list\` among two million runs: ${by}`, 'job-runs', `list, ${by}`, 2),
    against: ['among two thousand'],
  })),
  ...['stale', 'fresh'].flatMap((statistics) =>
    ['all jobs', 'failed, of all jobs', 'job', 'failed', 'queued', 'tenant']
      .flatMap((by) => [`${by}, all match`, `${by}, none matches`])
      .map((metric) => ({
        ...figure(
          'P101',
          `a page of \`contains\` among two million runs, ${statistics} statistics: ${metric}`,
          `contains-${statistics}`,
          metric,
          2,
        ),
        against: ['among twenty thousand'],
      })),
  ),
  figure('P77', 'from `emit` to a page, in a started app, p50', 'output-started', 'p50', 150),
  figure('P78', 'as above, in serverless functions', 'output-serverless', 'p50', 400),
  figure('P79', 'statements for a chunk, with 200 runs and their pages', 'output-many', 'statements', 0.05),
  figure('P79', 'as above, in serverless functions', 'output-many-serverless', 'statements', 0.05),
  one(
    'P73',
    'jobs on events with `runOptions`, database 20 ms away',
    'run-options-far',
    ['without runOptions'],
    0.8,
  ),
  one('P73', 'as above, beside the database', 'run-options', ['without runOptions'], 0.8),
  one('P99', 'ten jobs under one limit, database 20 ms away', 'shared-limits-far', ['one job'], 0.7),
  one('P99', 'as above, beside the database', 'shared-limits', ['one job'], 0.7),
  one(
    'P100',
    'four worker processes, with handlers that wait 50 ms',
    'worker-processes',
    ['one process'],
    3.6,
  ),
  one('P84', 'deliveries with filters of 1,000 ids', 'filters', ['one id'], 0.9),
  figure('P80', "slowest request of the console's pages, with 2 million runs", 'console', 'slowest', 200),
  {
    ...figure('P82', 'time to import 100,000 endpoints from a CSV file', 'import-table', 'time', 3),
    against: ['publish'],
  },
  figure('P83', 'as above, missing or doubled webhooks under a 256 MB heap', 'import-table', 'failures', 0),
  ...['retention', 'list']
    .flatMap((metric) => [
      figure(
        'D4',
        `${metric === 'list' ? 'the list of readers' : 'a round of retention'}, 1,000,000 events against 10,000`,
        'readers-events',
        metric,
        2,
      ),
      figure('D4', `as above, 100,000 readers against 1,000`, 'readers-many', metric, 100),
    ])
    .map((goal) => ({ ...goal, against: ['10,000 events, 1,000 readers'] })),
  ...['paused webhooks of tenants', 'abandoned consumers', 'paused webhooks for a rare type'].map(
    (readers) => ({
      ...figure('D4', `deleting 1,000 events beside 300 ${readers}`, readers.replaceAll(' ', '-'), 'cpu', 3),
      against: ['no readers'],
    }),
  ),
  {
    ...figure('C1', 'the time of short drains that a slow consumer commits', 'lent-drains', 'share', 0),
    bound: { atLeast: 80 },
  },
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
  one('P85', 'commits while `migrate` waits for a `pg_dump`', 'upgrade-beside-dump', ['no migration'], 0.8),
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
