import { passingRefused } from '../../postgres/db/set-aside.ts'
import type { Db } from '../../postgres/db/port.ts'
import { publishAlerts } from '../../admin/health/alerts.ts'
import { earlier } from '../../base/ports/earlier.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { defaultPolls, type Polls } from '../../base/ports/waker.ts'
import { nextSweepInMs } from '../../work/queues/next-sweep.ts'
import { pageSize, tickSchedules } from '../../work/schedules/tick-schedules.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { afterWrites, cleanUp, cleanUpPauseMs } from './clean-up.ts'
import { recur, type TaskReport } from './recurring.ts'
import { ofStartSchedules } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'

/** The options of {@link startSchedules}. The notifier is started elsewhere. */
export interface SchedulesSetup {
  notifier: Notifier
  db: Db
  ports: Ports
  /** How often to poll if no wakes arrive. Default: from a second to a minute. */
  poll?: Polls
}

/** The running schedules and sweeps of this process. */
export interface RunningSchedules {
  /** Finishes the current work. */
  stop(): Promise<void>
}

/**
 * Fires schedules when they are due, and sweeps the queues, in any number of processes at the same time. Each loop
 * sleeps until the next due time or a wake. If nothing is due and wakes arrive, it sends no statements.
 */
export function startSchedules(setup: SchedulesSetup): RunningSchedules {
  assertArguments(ofStartSchedules, [setup])
  const { db, notifier, ports, poll = defaultPolls } = setup
  const stopping = new AbortController()
  const shared = { notifier, ports, poll, signal: stopping.signal }
  const loops = Promise.all([
    recur({
      ...shared,
      name: 'schedules',
      concerns: isTimer,
      run: (isInDoubt) => tick(db, shared, isInDoubt),
    }),
    recur({
      ...shared,
      name: 'sweep',
      concerns: afterWrites('q', ports.clock),
      restMs: cleanUpPauseMs,
      run: (isInDoubt) => sweep(db, shared, isInDoubt),
    }),
  ])
  return {
    async stop() {
      stopping.abort()
      await loops
    },
  }
}

function isTimer(subject: string): boolean {
  return subject === 't'
}

interface Loop {
  notifier: Notifier
  ports: Ports
  signal: AbortSignal
}

async function tick(db: Db, { notifier, ports, signal }: Loop, isInDoubt: boolean): Promise<TaskReport> {
  // a tick only sees what was due at its start, so it has to be short
  const { nextDueInMs, role, fired } = await tickSchedules(db, ports, { limit: pageSize, signal })
  // without LISTEN, the other loops would only find its messages and events with their next poll
  if ((fired > 0 || isInDoubt) && notifier.mode !== 'listening') notifier.ring('all')
  return { nextDueInMs, active: role !== 'idle' }
}

async function sweep(db: Db, loop: Loop, isInDoubt: boolean): Promise<TaskReport> {
  const { nextDueInMs, active } = await cleanUp(db, 'queues', loop)
  const sweepInMs = await nextSweepInMs(db)
  const hasAlerts = sweepInMs === 0 && (await passingRefused(db, loop.ports, () => publishAlerts(db))) > 0
  if ((hasAlerts || isInDoubt) && loop.notifier.mode !== 'listening') loop.notifier.ring('all')
  return { nextDueInMs: earlier(nextDueInMs, sweepInMs), active }
}
