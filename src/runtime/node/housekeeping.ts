import type { Db } from '../../postgres/db/port.ts'
import { afterWrites, cleanUp, cleanUpPauseMs } from './clean-up.ts'
import { recur, type RecurringTask } from './recurring.ts'

/** How often to check if no wakes arrive. */
const unwokenMs = 600_000

/**
 * Deletes events after their retention, old attempts and the rest of erased tenants, until the signal aborts. It checks a
 * minute after the start, after publishes and changes (at most once a minute), and when something becomes old
 * enough. While idle, it sends no statements.
 */
export function runHousekeeping(
  db: Db,
  task: Pick<RecurringTask, 'notifier' | 'ports' | 'signal'>,
): Promise<void> {
  return recur({
    ...task,
    name: 'housekeeping',
    poll: { minMs: unwokenMs, maxMs: unwokenMs },
    concerns: afterWrites('s', task.ports.clock),
    restMs: cleanUpPauseMs,
    firstMs: cleanUpPauseMs,
    run: () => cleanUp(db, 'streams', task),
  })
}
