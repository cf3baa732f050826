import type { Plan } from './plan.ts'
import type { StepPromise } from './step-promise.ts'

interface Started {
  plan: Plan
  promise: StepPromise
  stretch: number
}

/**
 * Finds the steps that a handler has forgotten to await. The loser of a race is also open when the handler returns. But a
 * winner needs time, or has settled before. So a step is no loser if the handler returns in the stretch that has started it.
 */
export class UnawaitedSteps<Step extends Started> {
  /** Counts the stretches in which the code runs without waiting for anything. */
  stretch = 0
  /** After the return: the steps with work, whose failure nobody sees. Calls may outlast their run. */
  forgotten: Step[] = []
  readonly #failed: Step[] = []

  readonly endStretch = (): void => void this.stretch++

  /** The code may still await it later. */
  noteFailure(step: Step): void {
    if (step.promise.isIgnored) this.#failed.push(step)
  }

  /** Returns a step whose branch would never go on, as in `forEach(async …)`. */
  noteReturn(open: Iterable<Step>): Step | undefined {
    for (const step of [...this.#failed, ...open]) {
      const { plan, promise } = step
      const isNew = step.stretch === this.stretch
      if (isNew && promise.hasContinuation) return step
      if ('work' in plan && (promise.isIgnored || (isNew && promise.isResultAwaited)))
        this.forgotten.push(step)
    }
    return undefined
  }
}
