import { sql } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, queryJson } from '../../postgres/db/run.ts'
import { createValues, headOf, histogramLines, lineOf, type Labels, type Values } from './metric-text.ts'

/** What `measure_jobs.sql` returns. */
export interface MeasuredJobs {
  bucketsMs: number[]
  jobs: MeasuredJob[]
}

interface MeasuredJob {
  name: string
  /** As in the table `run_totals`. What is missing is 0. */
  counts: Partial<Record<string, number>>
  backlog: number
  /** The backlog may be larger. */
  capped: boolean
  ageMs: number
}

type Series = MeasuredJob & Pick<MeasuredJobs, 'bucketsMs'> & { labels: Labels }

const outcomes = ['succeeded', 'failed', 'cancelled']

/** Counts the runs that have ended since the last call, in any process, and reads the backlogs. One statement. */
export async function measureJobs(db: Db): Promise<MeasuredJobs> {
  return queryJson<MeasuredJobs>(db, sql`select ${qualified(db, 'measure_jobs')}()::text as found`)
}

/** The gauge that says which others have stopped counting. It has their labels, and their name as `metric`. */
export function createCappedGauge(): Values {
  return createValues(
    'gauge',
    'millrace_capped',
    '1 if counting has stopped at a limit, so that the metric may be too low.',
  )
}

/** The metrics of jobs as Prometheus text, and then `capped`. */
export function runMetricsText(
  { bucketsMs, jobs }: MeasuredJobs,
  capped: Values = createCappedGauge(),
): string {
  // Prometheus gives the label `job` to the target
  const all = jobs.map((job): Series => ({ ...job, bucketsMs, labels: { job_name: job.name } }))
  for (const job of all) capped.set({ ...job.labels, metric: 'millrace_runs_backlog' }, Number(job.capped))
  const metric = (
    type: string,
    name: string,
    help: string,
    lines: (name: string, job: Series) => string,
  ): string => headOf(type, name, help) + all.map((job) => lines(name, job)).join('')
  return [
    metric(
      'counter',
      'millrace_runs_total',
      'Runs that have ended, by outcome.',
      (name, { labels, counts }) =>
        outcomes.map((outcome) => lineOf(name, { ...labels, outcome }, counts[outcome] ?? 0)).join(''),
    ),
    metric(
      'histogram',
      'millrace_runs_wait_seconds',
      'From send to start, of runs that succeeded.',
      (name, job) => timeLines(name, job, 'wait'),
    ),
    metric(
      'histogram',
      'millrace_runs_duration_seconds',
      'From start to end, of runs that succeeded.',
      (name, job) => timeLines(name, job, 'duration'),
    ),
    metric('gauge', 'millrace_runs_backlog', 'Runs that are due and not running.', (name, job) =>
      lineOf(name, job.labels, job.backlog),
    ),
    metric('gauge', 'millrace_runs_backlog_age_seconds', 'Age of the oldest of them.', (name, job) =>
      lineOf(name, job.labels, job.ageMs / 1000),
    ),
    capped.text(),
  ].join('\n')
}

function timeLines(name: string, { labels, bucketsMs, counts }: Series, time: 'wait' | 'duration'): string {
  const countOf = (key: number | string): number => counts[`${time} ${key}`] ?? 0
  return histogramLines(name, labels, {
    buckets: bucketsMs.map((ms) => ms / 1000),
    counts: [...bucketsMs, 'inf'].map(countOf),
    sum: countOf('sum') / 1000,
  })
}
