import type { Log, Ports } from '../../base/ports/ports.ts'

const quietMs = 60_000
/** By log, because a serverless function has an engine for each drain. */
const warnedAt = new WeakMap<Log, number>()

/** Warns that an endpoint may get events twice. One outage ends thousands of leases, so it warns at most once a minute. */
export function warnOfLostLease({ clock, log }: Pick<Ports, 'clock' | 'log'>, webhookId: string): void {
  if (clock.now() - (warnedAt.get(log) ?? -Infinity) < quietMs) return
  warnedAt.set(log, clock.now())
  log.warn(
    { webhookId },
    'A worker has lost its lease on a webhook, so events may be sent twice. It was killed, was overloaded or could not reach the database',
  )
}
