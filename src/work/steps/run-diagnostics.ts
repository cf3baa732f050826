import type { RunError } from '../../base/api/run-log.ts'
import { isRefusedConnection } from '../../postgres/db/refused-connection.ts'
import type { Ending, Execution } from './execution.ts'
import { isFinal, originalOf, snoozeOf } from './give-up.ts'
import type { JobCode, JobLog, RunHost } from './job-code.ts'
import { runLimits } from './limits.ts'
import { hasTimedOut, isCutOff } from './perform-step.ts'
import { loggedByHandler, markReached } from './replay-mark.ts'
import { RunLog, type RunLogParts } from './run-log.ts'
import { runErrorOf } from './saved-error.ts'
import { trackAttempts, type StepAttempt } from './step-attempt.ts'
import { storable } from '../../base/errors/text.ts'

/** The data of an entry of the kind `error`. Of a crash, `note_crashes.sql` only knows the worker and the error. */
export interface AttemptData {
  tookMs?: number
  deployment?: string | undefined
  worker?: string | null | undefined
  error: RunError
}

/** What {@link RunDiagnostics} need. */
export interface DiagnosticsParts extends Pick<RunLogParts, 'message' | 'tenant' | 'record' | 'hasEnded'> {
  code: JobCode
  host: RunHost
  /** Local time. */
  startedAt: number
  steps(): Execution | undefined
}

/** Adds the lines and the failed attempts of one call of a job's function to the record of its run (R20). */
export class RunDiagnostics {
  readonly #parts: DiagnosticsParts
  #log: RunLog | undefined
  #hasFailed = false
  #tracksSteps = false

  constructor(parts: DiagnosticsParts) {
    this.#parts = parts
  }

  get log(): JobLog {
    const { name: job, log, ports } = this.#parts.code
    return (this.#log ??= new RunLog({ ...this.#parts, job, log: log ?? ports.log })).methods
  }

  /** Lets the log recognize the lines of attempts that are over. @param until settles when the worker is done with the run */
  trackSteps(until: Promise<unknown>): void {
    if (this.#log === undefined || this.#tracksSteps) return
    this.#tracksSteps = true
    trackAttempts(until)
  }

  /** @param startedAt local time */
  stepFailed({ name, attempt, signal }: StepAttempt, error: unknown, startedAt: number): void {
    this.#add({ step: name, attempt }, error, signal, startedAt)
  }

  /** The worker's signal has aborted. A handler that hangs never ends, so a timeout is stored at once. */
  interrupted(): void {
    const { host, steps, record } = this.#parts
    if (!hasTimedOut(host) || steps()?.hasTimedOutSteps === true) return
    this.#handlerFailed(host.signal.reason)
    record()
      .flush()
      .catch(() => {})
  }

  /** Call it before the run waits or ends: adds the lines that only seemed to be a replay. Undefined: none. Never rejects. */
  addHeldLines(): Promise<void> | undefined {
    const { host, message } = this.#parts
    if (this.#log?.isInDoubt !== true) return undefined
    return loggedByHandler(host.db, message).then(
      (stored) => this.#log!.releaseNew(stored),
      () => this.#log!.release(),
    )
  }

  /** Call it before the record is closed. Never rejects. */
  async ended(ending: Ending): Promise<void> {
    const { code, host, message, steps } = this.#parts
    const { how } = ending
    const counts = (error: unknown): boolean =>
      isFinal(error) || !(isCutOff(host) || isRefusedConnection(error))
    if (how === 'threw' && snoozeOf(ending.error, code.ports.clock) !== undefined) this.#log?.release()
    else if (how === 'refused' || (how === 'threw' && counts(ending.error))) this.#handlerFailed(ending.error)
    // without the mark, the next worker only repeats these lines
    if ((how === 'yielded' || how === 'timedOut') && this.#log?.hasNewLines === true)
      await markReached(host.db, message, steps()!.seen).catch(() => {})
  }

  #handlerFailed(error: unknown): void {
    const { host, message, startedAt } = this.#parts
    if (this.#hasFailed) return
    this.#hasFailed = true
    this.#log?.release()
    this.#add({ step: null, attempt: message.attempt }, error, host.signal, startedAt)
  }

  #add(
    of: { step: string | null; attempt: number },
    thrown: unknown,
    signal: AbortSignal,
    startedAt: number,
  ): void {
    const { deployment, ports } = this.#parts.code
    const { worker } = this.#parts.host.db
    const isTimeout = hasTimedOut({ signal })
    const error = runErrorOf(originalOf(thrown), runLimits.attemptErrorBytes)
    // that stack is a timer's
    if (isTimeout && thrown === signal.reason) Object.assign(error, { stack: null, fields: {} })
    const kept: AttemptData = { tookMs: Math.round(ports.clock.now() - startedAt), deployment, worker, error }
    const data = JSON.stringify(kept, (_, value: unknown) =>
      typeof value === 'string' ? storable(value) : value,
    )
    this.#parts.record().add({ ...of, kind: 'error', type: isTimeout ? 'timedOut' : 'threw', data })
  }
}
