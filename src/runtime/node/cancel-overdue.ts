import { sql } from 'drizzle-orm'
import { toNumberOrNull } from '../../postgres/db/decode.ts'
import { belongsToEnvironment } from '../../postgres/db/environment.ts'
import type { Db } from '../../postgres/db/port.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { passingRefused } from '../../postgres/db/set-aside.ts'
import { anyQueue } from '../../base/ports/waker.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { recur, type RecurringTask, type TaskReport } from './recurring.ts'

/** Under load, this many milliseconds of writes share a look. */
const restMs = 100

/**
 * Cancels runs at their deadlines (R16), until the signal aborts. It sleeps until the next one, or until a wake of a queue,
 * which may mean an earlier one.
 */
export function cancelOverdue(
  db: Db,
  task: Pick<RecurringTask, 'ports' | 'poll' | 'signal'> & { notifier: Notifier },
): Promise<void> {
  const { notifier } = task
  async function run(isInDoubt: boolean): Promise<TaskReport> {
    const [row] = await passingRefused(db, task.ports, () =>
      runQuery<{ cancelled: number; inMs: string | null }>(
        db,
        sql`select c.o_cancelled as cancelled,
          ceil(extract(epoch from c.o_next_at - clock_timestamp()) * 1000.0)::bigint::text as "inMs"
        from ${qualified(db, 'cancel_overdue')}() c where ${belongsToEnvironment(db)}`,
      ),
    )
    const active = (row?.cancelled ?? 0) > 0
    // their callers go on, and so do the next runs of their keys
    if ((active || isInDoubt) && notifier.mode !== 'listening') notifier.ring(anyQueue)
    const inMs = toNumberOrNull(row?.inMs ?? null)
    return { nextDueInMs: inMs === null ? null : Math.max(0, inMs), active }
  }
  return recur({ ...task, name: 'deadlines', restMs, concerns: (subject) => subject.startsWith('q'), run })
}
