import type { Deliver } from '../db/after-commit.ts'
import type { Written } from '../ports/written.ts'

/** The `deliver` option of a store whose deliveries, and its waits for commits, keep an invocation alive. */
export function deliverWithin(
  waitUntil: (work: Promise<unknown>) => void,
  run: (written: Written) => Promise<unknown>,
): Deliver {
  function deliver(written: Written): Promise<unknown> {
    const work = run(written)
    waitUntil(work)
    return work
  }
  // a platform's function may refuse to be called as a method of another object
  return Object.assign(deliver, { waitUntil: (work: Promise<unknown>) => waitUntil(work) })
}
