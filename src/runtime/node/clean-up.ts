import type { Db } from '../../postgres/db/port.ts'
import { statementsInTurns } from '../drains/around-statements.ts'
import { cleanUpTasks, type CleanUpTask } from '../drains/clean-up-tasks.ts'
import { earlier } from '../../base/ports/earlier.ts'
import type { Clock } from '../../base/ports/ports.ts'
import type { RecurringTask, TaskReport } from './recurring.ts'

/** Cleaning up isn't urgent, so it runs at most once a minute, not after each write. */
export const cleanUpPauseMs = 60_000
/** After this time, the rest is left for the next run, in which the tasks that were done look for new work. */
const runMs = 60_000

/** Some writes wake nobody, such as those of locks and idempotency keys. So each kind of clean-up also follows the other's. */
const otherWritesMs = 3_600_000

/** The `concerns` of a loop that runs after each wake of its own kind, and at most once an hour after one of the other. */
export function afterWrites(own: 's' | 'q', clock: Clock): RecurringTask['concerns'] {
  let lastAt = clock.now()
  return (subject) => {
    const concerns =
      subject.startsWith(own) || (/^[sq]/.test(subject) && clock.now() >= lastAt + otherWritesMs)
    if (concerns) lastAt = clock.now()
    return concerns
  }
}

/** Runs the clean-up tasks for streams or for queues. One that fails is logged, and doesn't hold up the others. */
export async function cleanUp(
  db: Db,
  after: CleanUpTask['after'],
  { ports: { clock, log }, signal }: Pick<RecurringTask, 'ports' | 'signal'>,
): Promise<TaskReport> {
  const report: TaskReport = { nextDueInMs: null, active: false }
  const tasks = Object.entries<CleanUpTask>(cleanUpTasks).filter(([, task]) => task.after === after)
  const endAt = clock.now() + runMs
  const mayGoOn = (): boolean => !signal.aborted && clock.now() < endAt
  await statementsInTurns(db, tasks, async ([name, task], shared) => {
    if (signal.aborted) return
    try {
      const { removed, swept = 0, nextDueInMs = null } = await task.run({ db: shared, clock, log, mayGoOn })
      report.active ||= removed + swept > 0
      if (removed > 0 && !mayGoOn()) report.isBehind = true
      report.nextDueInMs = earlier(report.nextDueInMs, mayGoOn() ? nextDueInMs : 0)
    } catch (error) {
      if (!signal.aborted) log.warn({ task: name, err: error }, 'A recurring task failed; retrying later')
      report.nextDueInMs = 0
    }
  })
  return report
}
