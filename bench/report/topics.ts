import { row, type Row } from './rows.ts'

const jobRows = (far: string): Row[] => [
  row('jobs sent one by one, and finished', `jobs${far}`),
  row('jobs, each in a business transaction', `jobs-tx${far}`),
  row('a publish in a transaction, with a job and a webhook', `event${far}`),
  row('from commit to start, median', `start${far}`, 'p50'),
  row('from commit to start, p95', `start${far}`, 'p95'),
]

/** The tables of bench/README.md that have a column for each job queue. */
export const comparisons: Record<string, Row[]> = {
  near: jobRows('').toSpliced(
    2,
    0,
    row('the same, by CPU time', 'jobs-tx', 'perCpu'),
    row('the same, with a tenant and a dedupe key', 'jobs-keyed', 'perCpu'),
  ),
  far: jobRows('-far'),
  weight: [
    row('a started app until its first job has run: memory', 'first-job', 'rss'),
    row('a started app until its first job has run: CPU time', 'first-job', 'cpu'),
    row('installed', 'size', 'packages'),
    row('installed, on the disk', 'size', 'disk'),
    row('the package alone', 'size', 'own'),
    row('right after a burst', 'connections', 'burst'),
    row('a minute after a burst', 'connections', 'rest'),
  ],
}

/** The other tables, each with its parts. They have a row for each figure with a goal. */
export const topics: Record<string, string[]> = {
  transactions: ['installed-transactions', 'commits'],
  requests: ['installed-webhooks', 'lone-event'],
  events: ['publish', 'sql-publish', 'schemas', 'reading', 'tables', 'retention'],
  consumers: ['consumers'],
  internet: ['internet', 'formats'],
  webhooks: ['delivery', 'latency', 'fan-out', 'customers', 'memory'],
  customers: ['buffers', 'bad-day'],
  receipts: ['receipts'],
  snapshot: ['old-snapshot'],
  delays: ['delays'],
  queues: ['queues', 'bursts'],
  jobs: ['worker-processes', 'steps', 'far-steps', 'installed-weight', 'first-start'],
  serverless: ['serverless', 'drain-instructions', 'worker-costs'],
}

/** Rows of those tables that have no goal. */
export const furtherRows: readonly Row[] = [
  row('a business transaction of pg with `send`, 20 ms away behind a pooler', 'tx-send-far'),
  row('as above, with `publish`', 'tx-publish-far'),
  row('a lone event, from publish to receipt', 'webhooks-lone', 'p50'),
  row('as above, its first 100 events', 'retention-start', 'page'),
  row('retention deletes events of 2 KB, of 1,000 customers', 'retention-rate', 'cpu'),
  row('as above, with the start of workerd and of the isolate', 'worker-first', 'all'),
  row('a delivery before the snapshot', 'old-snapshot', 'before'),
  row('a delivery after its end and a vacuum', 'old-snapshot', 'after'),
  row('the very first start, at 50,000 customers', 'first-start-50000', 'buffers'),
  ...['listening', 'polling'].flatMap((mode) => [
    row(`${mode}: the delay of healthy customers`, `bad-day-${mode}`, 'p50'),
    row('as above', `bad-day-${mode}`, 'p99'),
    row('as above', `bad-day-${mode}`, 'early'),
  ]),
  row("down for 10 s, with no later event: a key's newest event", 'delays-no-later-event', 'newest'),
  row("as above, with `ordering: 'none'`", 'delays-no-later-event', 'unordered'),
]

/** The parts whose file has another name. */
export const partFiles: Record<string, string> = { 'far-steps': 'steps' }
