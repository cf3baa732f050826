import { row, type Row } from './rows.ts'

const jobRows = (far: string): Row[] => [
  row('jobs sent one by one, and finished', `jobs${far}`),
  row('jobs, each in a business transaction', `jobs-tx${far}`),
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
    row('a publish in a transaction, with a job and a webhook', 'event'),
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
  transactions: ['installed-transactions'],
  requests: ['installed-webhooks'],
  events: ['tables', 'sql-publish', 'schemas', 'reading'],
  consumers: ['consumers'],
  internet: ['internet'],
  webhooks: ['delivery', 'customers'],
  customers: ['buffers'],
  receipts: ['receipts'],
  delays: ['delays'],
  queues: ['queues', 'bursts'],
  jobs: ['far-steps', 'installed-weight', 'first-start'],
}

/** Rows of those tables that have no goal. */
export const furtherRows: readonly Row[] = [
  row('a business transaction of pg with `send`, 20 ms away behind a pooler', 'tx-send-far'),
  row('as above, with `publish`', 'tx-publish-far'),
  row('a lone event, from publish to receipt', 'webhooks-lone', 'p50'),
  row('the very first start, at 50,000 customers', 'first-start-50000', 'buffers'),
]
