import { anyQueue } from '../../base/ports/waker.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { allWork, type Dispatcher } from '../host/dispatcher.ts'
import { createRemote } from '../host/remote.ts'
import type { Resources } from '../host/resources.ts'

/** Makes the parts of a process ring the doorbell, too. */
export interface PassingOn {
  /** For the loops that create runs. */
  notifier: Notifier
  ringForRuns(): void
  /** For the writes of the app. */
  around<Process extends Required<Pick<Dispatcher, 'stop'>> & Dispatcher>(process: Process): Process
}

/**
 * For a process that leaves jobs to others, which may sleep or poll. It rings MILLRACE_DOORBELL_URL like an app that isn't
 * started. It passes on no ring, because that address may be its own.
 */
export function passWakesOn(resources: Resources, notifier: Notifier): PassingOn {
  const remote = createRemote(resources)
  const ring: Notifier['ring'] = (subject) => {
    notifier.ring(subject)
    void remote.wake({ ...allWork, isOnlyQueues: subject === anyQueue })
  }
  const ringForRuns = (): void => void remote.wake({ ...allWork, isOnlyQueues: true })
  // While it listens, its loops don't ring. Only Postgres's notifications name a queue, so this never passes on a ring.
  notifier.onWake((subject) => void (subject !== anyQueue && subject.startsWith('q') && ringForRuns()))
  return {
    ringForRuns,
    notifier: Object.create(notifier, { ring: { value: ring } }) as Notifier,
    around: (process) => ({
      ...process,
      isNeeded: () => process.isNeeded() || remote.isNeeded(),
      wake(work) {
        if (work.isRing !== true) void remote.wake(work)
        return process.wake(work)
      },
      stop: (order) => process.stop(order).then(() => remote.stop()),
    }),
  }
}
