import type { Db } from '../../postgres/db/port.ts'
import { createHistogram, createValues } from '../../admin/health/metric-text.ts'
import type { Clock } from '../../base/ports/ports.ts'
import type { WakeMode } from '../../base/ports/waker.ts'
import type { AttemptReport } from '../../webhooks/engine/attempt/attempt.ts'
import { failedEarly } from '../../webhooks/engine/attempt/early-tries.ts'
import { createDatabaseMetrics, gauge, textOf } from '../host/database-metrics.ts'

/** The metrics of a process that delivers. */
export interface Metrics {
  /** Counts an attempt and its outcome. */
  onAttempt(report: AttemptReport): void
  /** @internal Counts a webhook that was taken over from a lost worker. */
  onTakeover?: (() => void) | undefined
  /**
   * The metrics as Prometheus text, including the delivery backlog and jobs. Its statements run in turn. While the
   * database sleeps, there are none, and the last known values are used.
   */
  text(): Promise<string>
}

/** From a response on the same machine to the longest timeout of a webhook. */
const attemptBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]
/** From an immediate wake to a slow poll. */
const latencyBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5, 15, 60, 300]

/** The options of {@link createMetrics}. */
export interface MetricsOptions {
  db: Db
  /** How wakes arrive. */
  mode: () => WakeMode
  clock: Clock
  /** Requests in flight. */
  sending: () => number
}

export function createMetrics({ db, mode, clock, sending }: MetricsOptions): Metrics {
  const attempts = createValues('counter', 'millrace_attempts_total', 'Delivery attempts, by outcome.')
  const durations = createHistogram('millrace_attempt_seconds', 'How long an attempt took.', attemptBuckets)
  const latencies = createHistogram(
    'millrace_delivery_latency_seconds',
    'From publish to the receipt of events that were delivered at the first attempt.',
    latencyBuckets,
  )
  // Plain numbers that are only written when they are read, because thousands are counted per second. Without the zeros,
  // Prometheus would see no increase for the first of each.
  const outcomes = { delivered: 0, retry: 0, dead: 0, disable: 0, abandoned: 0 }
  const takeovers = createValues(
    'counter',
    'millrace_takeovers_total',
    'Webhooks taken over from a worker whose lease had run out.',
  )
  let takenOver = 0
  const inFlight = gauge('millrace_sends_in_flight', 'Deliveries in flight.')
  const modes = gauge('millrace_wake_mode', 'How wakes arrive: 1 for the current mode.')
  const measured = createDatabaseMetrics({ delivers: true })

  return {
    onAttempt({ event, attempt, result, outcome }) {
      if (!failedEarly(outcome)) outcomes[outcome.kind]++
      durations.count(result.durationMs / 1000)
      if (outcome.kind !== 'delivered' || attempt > 1) return
      latencies.count(Math.max(0, clock.date().getTime() - event.publishedAt.getTime()) / 1000)
    },
    onTakeover: () => void takenOver++,
    async text() {
      takeovers.set({}, takenOver)
      inFlight.set({}, sending())
      for (const [outcome, count] of Object.entries(outcomes)) attempts.set({ outcome }, count)
      modes.clear()
      modes.set({ mode: mode() }, 1)
      if (mode() !== 'sleeping') await measured.measure(db)
      return textOf([attempts, durations, latencies, takeovers, inFlight, modes, measured])
    },
  }
}
