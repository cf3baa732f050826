import type { LocalJob } from '../jobs/local-job.ts'
import { createAsyncContext } from '../ports/async-context.ts'

const context = createAsyncContext<{ isRunning: boolean }>()

/** Lets {@link isInsideDrain} recognize what a handler calls. */
export function insideDrain(handler: LocalJob['handler']): LocalJob['handler'] {
  return async (...given) => {
    const attempt = { isRunning: true }
    try {
      return await context.run(attempt, async () => handler(...given))
    } finally {
      attempt.isRunning = false
    }
  }
}

/** A drain finds what its handlers write. A second one in its invocation would count on time that is used up. */
export function isInsideDrain(): boolean {
  return context.get()?.isRunning === true
}
