import { Alarm } from '../../base/ports/alarm.ts'
import { runFacts } from '../queues/log-facts.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import type { JobCode } from './job-code.ts'

/** A job's warning is repeated after this time, because each of its runs would give the same. */
const quietMs = 600_000
/** How long a run may await something other than a step before that is reported. */
const stalledMs = 30_000

/** Of any job, because jobs may share a limiter. Until then, no run can have left a place taken. */
let wasAnySuspended = false

/** Warns of code that is valid, but probably doesn't do what its author wants. One for each job. */
export class Traps {
  /** Whether a run of this job was suspended in this process. */
  wasSuspended = false
  readonly #code: Pick<JobCode, 'name' | 'ports'>
  readonly #toldAt = new Map<string, number>()

  constructor(code: Pick<JobCode, 'name' | 'ports'>) {
    this.#code = code
  }

  /** @param steps the waits of a run that has succeeded which its code didn't reach */
  checkRemoved(steps: readonly string[], run: ClaimedMessage): void {
    if (steps.length > 0)
      this.#warn(
        run,
        { steps },
        'A run had waited in a step.waitFor that its code no longer has. Other runs still wait there until their timeout: send them the signal',
      )
  }

  /** The code of a run was left behind, in the middle of its awaits. */
  noteSuspension(): void {
    wasAnySuspended = this.wasSuspended = true
  }

  /**
   * Watches a run until the returned function is called, or its signal aborts.
   *
   * @param idleAt a number that changes with each step; undefined while a step is under way
   */
  watchForStall(run: ClaimedMessage, signal: AbortSignal, idleAt: () => number | undefined): () => void {
    let before = idleAt()
    const warn = (): void => {
      if (wasAnySuspended)
        this.#warn(
          run,
          {},
          'A run is stalled outside of its steps. A limiter or lock that runs share, such as p-limit, never gets its place back from a step that waits or retries: use it inside the step, or set the concurrency of the job. Move other slow work into step.run',
        )
    }
    const alarm = new Alarm(this.#code.ports.clock, () => {
      const now = idleAt()
      if (now !== undefined && now === before) warn()
      before = now
      alarm.ring(stalledMs)
    })
    if (!signal.aborted) alarm.ring(stalledMs)
    signal.addEventListener('abort', () => {
      alarm.cancel()
      if ((signal.reason as Error | undefined)?.name === 'TimeoutError' && idleAt() !== undefined) warn()
    })
    return () => alarm.cancel()
  }

  #warn(run: ClaimedMessage, facts: object, message: string): void {
    const { name: job, ports } = this.#code
    const now = ports.clock.now()
    if (now - (this.#toldAt.get(message) ?? -Infinity) < quietMs) return
    this.#toldAt.set(message, now)
    ports.log.warn({ job, ...runFacts(run), ...facts }, message)
  }
}
