import type { Dispatcher } from '../../runtime/host/dispatcher.ts'
import type { JobContext, LocalJob } from '../../work/jobs/local-job.ts'
import { createAsyncContext } from '../../base/ports/async-context.ts'
import type { Declared } from './declared.ts'

interface Attempt {
  /** Stands for the app: each has its own. */
  declared: Declared
  /** Undefined once the attempt has ended. */
  drain: JobContext | undefined
}

const context = createAsyncContext<Attempt>()

/** Lets {@link currentDrain} recognize what a handler calls. */
export function insideDrain(handler: LocalJob['handler'], declared: Declared): LocalJob['handler'] {
  return async (message, drain) => {
    const attempt: Attempt = { declared, drain }
    try {
      return await context.run(attempt, async () => handler(message, drain))
    } finally {
      attempt.drain = undefined
    }
  }
}

/**
 * The dispatcher for what a job in a drain writes through its own app: that drain takes it. A second one in its
 * invocation would count on time that is used up. Another app needs its own, because this drain lacks its jobs and formats.
 */
export function currentDrain(declared: Declared): Dispatcher | undefined {
  const attempt = context.get()
  const drain = attempt?.declared === declared ? attempt.drain : undefined
  if (drain === undefined) return undefined
  return {
    wake: () => drain.onWork(),
    // the drain looks for the commit itself, with requests that it counts
    isNeeded() {
      drain.onWork(false)
      return false
    },
  }
}
