import type { Plan } from './plan.ts'
import type { StepPromise } from './step-promise.ts'

interface Started {
  plan: Plan
  promise: StepPromise
  stretch: number
}

const comments = /\s(?:\/\/.*|\/\*[^]*?\*\/)/g
/** `forEach(async …)` and `forEach((order) => ship(step, order))`, which both drop a promise. */
const asyncForEach =
  /\.forEach\(\s*(?:async\b|(?!\(?\s*step\b)\(?[\w, ]*\)?\s*=>\s*\w+\([^()]*(?<![.'"])\bstep\b)/
/** In a handler with a race, an open branch may be its loser. */
const racing = /\bPromise\.(?:race|any)\b/
/** The words with which a function can get past a failure. */
const catching = /\b(?:catch|then|allSettled|any|race)\b/

function textOf(given: unknown): string {
  return String(given).replace(comments, '')
}

/**
 * Finds the steps that a handler has forgotten to await. The loser of a race is also open when the handler returns. But a
 * winner needs time, or has settled before. So a step is no loser if the handler returns in the stretch that has started it.
 * After that, no promise shows whether a branch is in a race, so the handler's text has to tell.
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

  /**
   * A replay doesn't run a step's function, which may have awaited the steps that failed before. It can't have, if it has
   * succeeded and catches nothing.
   */
  noteReplay({ plan }: Step, hasFailed: boolean): void {
    if (this.#failed.length > 0 && 'work' in plan && (hasFailed || catching.test(textOf(plan.given))))
      this.#failed.length = 0
  }

  /** Returns a step whose branch would never go on, as in `forEach(async …)`. */
  noteReturn(open: Iterable<Step>, handler: unknown): Step | undefined {
    const steps = [...open]
    const waiting = steps.find(({ promise }) => promise.isAwaited && promise.isResultAwaited)
    const text = waiting === undefined ? '' : textOf(handler)
    if (asyncForEach.test(text) && !racing.test(text)) return waiting
    for (const step of [...this.#failed, ...steps]) {
      const { plan, promise } = step
      const isNew = step.stretch === this.stretch
      if (isNew && promise.hasContinuation) return step
      if ('work' in plan && (promise.isIgnored || (isNew && promise.isResultAwaited)))
        this.forgotten.push(step)
    }
    return undefined
  }
}
