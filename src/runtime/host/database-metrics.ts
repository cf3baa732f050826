import type { Db } from '../../postgres/db/port.ts'
import { maxAffected, readFormatProblems } from '../../admin/health/format-problems.ts'
import { createValues, type Metric, type Values } from '../../admin/health/metric-text.ts'
import {
  createCappedGauge,
  measureJobs,
  runMetricsText,
  type MeasuredJobs,
} from '../../admin/health/run-metrics.ts'
import { readOldestSnapshot } from '../../admin/health/old-snapshot.ts'
import { maxReaders, measureReaders } from '../../admin/health/reader-metrics.ts'
import { maxNamed, readReaderProblems } from '../../events/streams/reader-problems.ts'
import { readStalls, usualScan } from '../../admin/health/stalls.ts'
import { deliveryBacklog } from '../../webhooks/registry/log/delivery-backlog.ts'

/** Metrics whose values come from a database. */
export interface Measured extends Metric {
  measure(db: Db): Promise<void>
}

/** A server that doesn't deliver only has what the alerts need. */
export function createDatabaseMetrics({ delivers }: { delivers: boolean }): Measured {
  const capped = createCappedGauge()
  const metrics = [
    createBacklogGauges(capped),
    createStallGauge(capped),
    createSnapshotGauge(),
    ...(delivers ? [createFormatGauge(capped), createReaderGauges(capped)] : []),
    createRunMetrics(capped),
  ]
  return {
    text: () => textOf(metrics),
    // In turn. At once, they would open new sessions, which the pool then prefers to those that have cached their plans.
    async measure(db) {
      for (const { measure } of metrics) await measure(db)
    },
  }
}

export async function databaseMetricsText(db: Db): Promise<string> {
  const { measure, text } = createDatabaseMetrics({ delivers: false })
  return measure(db).then(text)
}

export function gauge(name: string, help: string): Values {
  return createValues('gauge', name, help)
}

export function textOf(metrics: Metric[]): string {
  return metrics.map((metric) => metric.text()).join('\n')
}

function createRunMetrics(capped: Values): Measured {
  let measured: MeasuredJobs = { bucketsMs: [], jobs: [] }
  return {
    text: () => runMetricsText(measured, capped),
    measure: async (db) => void (measured = await measureJobs(db)),
  }
}

function createSnapshotGauge(): Measured {
  const { text, set } = gauge('millrace_snapshot_age_transactions', 'Age of the oldest snapshot in Postgres.')
  return { text, measure: async (db) => set({}, (await readOldestSnapshot(db))?.age ?? 0) }
}

function createStallGauge(capped: Values): Measured {
  const help = 'Webhooks, queues and schedules with work that has been due for two minutes and does not move.'
  const stalled = gauge('millrace_stalled', help)
  return {
    text: stalled.text,
    async measure(db) {
      const stalls = await readStalls(db)
      for (const kind of ['webhook', 'queue', 'schedule'] as const) stalled.set({ kind }, stalls[`${kind}s`])
      capped.set({ metric: 'millrace_stalled' }, Number(stalls.capped))
    },
  }
}

function createFormatGauge(capped: Values): Measured {
  const help = "Webhooks whose format in the app's code is missing, stalled or failing."
  const affected = gauge('millrace_format_problems', help)
  return {
    text: affected.text,
    async measure(db) {
      const counts = { missing: 0, stalled: 0, failing: 0 }
      for (const { problem, webhooks } of await readFormatProblems(db)) counts[problem] += webhooks
      for (const [problem, count] of Object.entries(counts)) affected.set({ problem }, count)
      const isCapped = Math.max(counts.missing, counts.failing) >= maxAffected || counts.stalled >= usualScan
      capped.set({ metric: 'millrace_format_problems' }, Number(isCapped))
    },
  }
}

function createReaderGauges(capped: Values): Measured {
  const problems = gauge(
    'millrace_reader_problems',
    'Readers that hold a stream, have missed events, are incomplete or stall: up to 10 each.',
  )
  const lag = gauge(
    'millrace_reader_lag_seconds',
    'Age of the first event that a consumer or a job has not read.',
  )
  const missed = gauge(
    'millrace_reader_missed_events',
    'Events that were deleted before a consumer or a job read them.',
  )
  return {
    text: () => textOf([problems, lag, missed]),
    async measure(db) {
      const readers = await measureReaders(db)
      // a reader that was deleted loses its series
      for (const values of [lag, missed]) values.clear()
      for (const { lagMs, missed: count, ...names } of readers) {
        lag.set(names, lagMs / 1000)
        missed.set(names, count)
      }
      const jobs = readers.filter(({ kind }) => kind === 'job').length
      for (const metric of ['millrace_reader_lag_seconds', 'millrace_reader_missed_events'])
        capped.set({ metric }, Number(Math.max(jobs, readers.length - jobs) >= maxReaders))
      const counts = { holds: 0, incomplete: 0, missed: 0, stalled: 0, waits: 0 }
      for (const { problem } of await readReaderProblems(db)) counts[problem]++
      for (const [problem, count] of Object.entries(counts)) problems.set({ problem }, count)
      capped.set({ metric: 'millrace_reader_problems' }, Number(Object.values(counts).includes(maxNamed)))
    },
  }
}

function createBacklogGauges(capped: Values): Measured {
  const webhooks = gauge('millrace_webhooks', 'Webhooks, by state: up to 100000 are counted.')
  const deliveries = gauge(
    'millrace_deliveries',
    'Failing deliveries, by state: up to 100000 of each are counted.',
  )
  const behind = gauge('millrace_webhooks_behind', 'Active webhooks with untried events, up to 1000.')
  const lag = gauge(
    'millrace_delivery_lag_seconds',
    'Age of the oldest event that a webhook has not processed.',
  )
  return {
    text: () => textOf([webhooks, deliveries, behind, lag]),
    async measure(db) {
      const backlog = await deliveryBacklog(db)
      for (const [state, count] of Object.entries(backlog.webhooks)) webhooks.set({ state }, count)
      capped.set({ metric: 'millrace_webhooks' }, Number(backlog.capped.webhooks))
      for (const state of ['retrying', 'blocked', 'dead'] as const) {
        deliveries.set({ state }, backlog.deliveries[state])
        capped.set({ metric: 'millrace_deliveries', state }, Number(backlog.capped[state]))
      }
      for (const metric of ['millrace_webhooks_behind', 'millrace_delivery_lag_seconds'])
        capped.set({ metric }, Number(backlog.capped.behind))
      behind.set({}, backlog.behind)
      lag.set({}, backlog.lagSeconds)
    },
  }
}
