import type { Ports } from '../../base/ports/ports.ts'
import { isWarningDue } from '../../base/ports/warn-of-retry.ts'

/** Warns that an endpoint may get events twice. One outage ends thousands of leases, so it warns at most once a minute. */
export function warnOfLostLease({ clock, log }: Pick<Ports, 'clock' | 'log'>, webhookId: string): void {
  // by log, because a serverless function has an engine for each drain
  if (!isWarningDue(clock, log, 'lost lease')) return
  log.warn(
    { webhookId },
    'A worker has lost its lease on a webhook, so events may be sent twice. It was killed, was overloaded or could not reach the database',
  )
}
