import type { Log } from '../../base/ports/ports.ts'
import type { JobEvent } from '../../work/jobs/event-of.ts'
import { endHookSuffix } from '../../work/queues/run-headers.ts'

/** Mistakes that fail nothing, so nobody would notice them. A process logs each of them once for a job. */
export interface JobWarnings {
  /** For the job's own name. */
  checkDeclared(): void
  /** For an event of `cancelOn` that has no key. */
  onKeyless(event: JobEvent): void
}

export function createJobWarnings(log: Log, job: string): JobWarnings {
  let hasSeenKeyless = false
  return {
    checkDeclared() {
      if (job.endsWith(endHookSuffix))
        log.warn(
          { job },
          `The job "${job}" is named like the onEnd of another, whose endings it would get. Rename it`,
        )
    },
    onKeyless({ stream, type, offset }) {
      if (hasSeenKeyless) return
      hasSeenKeyless = true
      log.warn(
        { job, stream, type, offset },
        'An event of cancelOn has no key, so it cancels no run. Publish it with the key of the runs, or return that from cancelKey',
      )
    },
  }
}
