import { forLog } from '../../base/errors/bare-error.ts'
import type { Db } from '../../postgres/db/port.ts'
import { isRefusedConnection } from '../../postgres/db/refused-connection.ts'
import { loggable } from '../../base/errors/describe-error.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { keepContext } from '../../base/ports/keep-context.ts'
import { aborted } from '../../base/ports/sleep.ts'
import { portsOfJob, runFacts } from '../queues/log-facts.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { failureHeaders, outputHeader, stepsHeader, tenantHeader } from '../queues/run-headers.ts'
import type { RunResult } from '../queues/run-result.ts'
import { shortLived } from '../queues/short-lived.ts'
import type { Outcome } from '../queues/work/outcome.ts'
import { runAround, type Around, type AttemptParts } from './around.ts'
import { interrupted, recordStart } from './at-most-once.ts'
import { warnOfDroppedStep } from './dropped-step.ts'
import { Execution, type Ending } from './execution.ts'
import { isFinal, originalOf, reasonOf, snoozeOf } from './give-up.ts'
import type { JobCode, JobLog, RunContext, RunHost } from './job-code.ts'
import { resultText, runLimits, savedText } from './limits.ts'
import { hasLostLease, hasTimedOut, isCutOff } from './perform-step.ts'
import { afterRefusals, refuseValue, type Caller } from './refused-values.ts'
import { RunDiagnostics } from './run-diagnostics.ts'
import { RunOutput } from './run-output.ts'
import { RunRecord } from './run-record.ts'
import { createSave, type Save } from './save-steps.ts'
import { errorText } from './saved-error.ts'
import { createStep } from './step-plans.ts'
import { originalAttempt } from './step-attempt.ts'
import type { Step } from './step.ts'
import { loadOutput } from './stored-output.ts'
import { Traps } from './traps.ts'
import { whileLeased } from '../queues/work/while-leased.ts'

/** Makes one attempt at a run. @param input becomes that of the {@link RunContext} */
export type RunHandler = (message: ClaimedMessage, host: RunHost, input?: unknown) => Promise<Outcome>

/** Creates the handler of a job's queue. It sends no statement for a run without steps, progress or entries. */
export function createRunHandler(given: JobCode): RunHandler {
  const code = { ...given, ports: portsOfJob(given.ports, given.name) }
  const traps = new Traps(code)
  const saves = new WeakMap<Db, Save>()
  const saveFor = (db: Db): Save => saves.get(db) ?? saves.set(db, createSave(db)).get(db)!

  return async (message, host, input) => {
    const startedAt = code.ports.clock.now()
    const attempt = new RunAttempt(message, input, { code, host, traps, saveFor, startedAt })
    const ending = await attempt.run()
    const closing = attempt.close(ending)
    return attempt.outcomeOf(closing === undefined ? ending : await closing)
  }
}

/** For the step that has called the run. It gets what a step of the run has thrown, as if that were its own. */
function causeText(error: unknown): string {
  const safe = originalOf(loggable(error))
  return errorText(isMillraceError(safe) && safe.code === 'STEP_FAILED' ? (safe.cause ?? safe) : safe)
}

function failedStepOf(error: unknown): { step: unknown } | undefined {
  const safe = loggable(error)
  return isMillraceError(safe) && safe.code === 'STEP_FAILED' ? { step: safe.details.step } : undefined
}

function tellingOfCalls(save: Save, host: RunHost): Save {
  return (request) =>
    request.steps.some(({ job }) => job !== undefined)
      ? save(request).finally(() => host.onWork?.())
      : save(request)
}

interface RunAttemptParts {
  code: JobCode
  host: RunHost
  traps: Traps
  saveFor(db: Db): Save
  startedAt: number
}

/** One call of a job's function. It creates only what the function uses. */
class RunAttempt implements RunContext, Caller {
  readonly message: ClaimedMessage
  readonly tenant: string | null
  readonly input: unknown
  refusal: Caller['refusal']
  readonly #parts: RunAttemptParts
  readonly #inOwnContext = keepContext()
  readonly #ended: Promise<Ending>
  #resolve!: (ending: Ending) => void
  #stopWatching: (() => void) | undefined
  #execution: Execution | undefined
  #step: Step | undefined
  #controller: AbortController | undefined
  #record: RunRecord | undefined
  #output: RunOutput | undefined
  #diagnostics: RunDiagnostics | undefined
  #result: RunResult | undefined
  /** The outcome of a run that was left to a newer deployment. */
  #left: Outcome | undefined
  /** See {@link Outcome}. */
  #stopped: Promise<unknown> | undefined
  /** The job's function was called, and hasn't settled. */
  #isCalling = false
  /** After the lease was lost: the job's function has settled, or has reached a step, which never will. */
  #onStopped: (() => void) | undefined
  #isOver = false
  #isClosed = false

  constructor(message: ClaimedMessage, input: unknown, parts: RunAttemptParts) {
    this.input = input
    this.message = message
    this.tenant = message.headers?.[tenantHeader] ?? null
    this.#parts = parts
    this.#ended = new Promise((resolve) => (this.#resolve = resolve))
  }

  get step(): Step {
    const { code, host } = this.#parts
    this.#watch()
    return (this.#step ??= createStep({
      ...{ code, host, tenant: this.tenant },
      unstored: () => this.#unstored(),
      reach: (name, plan) => {
        this.#onStopped?.()
        if (!this.#isCalling)
          warnOfDroppedStep({ job: code.name, ports: code.ports, message: this.message }, name)
        if (this.#execution?.knows(name) === false) this.#output?.release()
        const outcome = this.#execute()?.reach(name, plan) ?? new Promise(() => {})
        this.#output?.mark()
        return outcome
      },
    }))
  }

  get #hasBrokenRule(): boolean {
    return this.#execution?.hasBrokenRule === true
  }

  get #isOnce(): boolean {
    return this.#parts.code.atMostOnce === true && this.message.headers?.[failureHeaders.id] === undefined
  }

  get signal(): AbortSignal {
    return this.#control().signal
  }

  get progress(): (value: unknown) => void {
    const { checkProgress = (value) => value } = this.#parts.code
    const textOf = (value: unknown): string => {
      try {
        return savedText(checkProgress(value), 'progress', runLimits.progressBytes) ?? 'null'
      } catch (error) {
        throw refuseValue(originalAttempt(this.message) ?? this, error)
      }
    }
    return (value) => this.#execute()?.report(textOf(value))
  }

  get emit(): (chunk: unknown) => Promise<void> {
    return this.#openOutput().connect()
  }

  get log(): JobLog {
    const { log } = this.#diagnose()
    if (this.#execution !== undefined) this.#diagnose().trackSteps(this.#ended)
    return log
  }

  get record(): RunRecord {
    const { code, host } = this.#parts
    this.#record ??= new RunRecord({
      ...{ message: this.message, ports: code.ports, host, inOwnContext: this.#inOwnContext },
      onLost: () => this.#loseLease(),
    })
    if (this.#isClosed) this.#record.close().catch(() => {})
    return this.#record
  }

  /** Call it after {@link close}. */
  outcomeOf(ending: Ending): Outcome {
    switch (ending.how) {
      case 'returned':
        return shortLived({ outcome: 'ack', result: this.#result })
      case 'threw':
      case 'refused':
        return this.#failure(ending.error, ending.how === 'refused')
      case 'yielded':
        return this.#left ?? { outcome: 'return' }
      case 'timedOut':
        return { outcome: 'return', overridesAbort: true }
      case 'parked':
        return { outcome: 'settled' }
      case 'lost':
        return { outcome: 'lost', stopped: this.#stopped }
    }
  }

  #failure(error: unknown, isRefused: boolean): Outcome {
    const { code, host } = this.#parts
    const { attempt, maxAttempts } = this.message
    const stopped = this.#stopped
    // a timeout doesn't get a run that has broken a rule another attempt (R10)
    const overridesAbort = this.#hasBrokenRule && hasTimedOut(host)
    const isRetried = !overridesAbort && !isRefused && !isFinal(error)
    const delayMs = isRetried ? snoozeOf(error, code.ports.clock) : undefined
    if (delayMs !== undefined) return { outcome: 'snooze', delayMs, stopped }
    const cause = isRetried && attempt < maxAttempts ? undefined : causeText(error)
    if (isRetried) return { outcome: 'threw', error, cause, stopped }
    if (!hasLostLease(host))
      code.ports.log.error(
        { ...runFacts(this.message), ...failedStepOf(error), err: forLog(error) },
        'A run has failed',
      )
    const reason = this.#execution?.reasonOf(error) ?? reasonOf(error)
    return {
      outcome: 'fail',
      reason,
      cause,
      causeSteps: this.#execution?.causeSteps,
      stopped,
      overridesAbort,
    }
  }

  /** Keeps the result. If that can't be saved, the run fails. */
  #checkResult(ending: Ending): Ending {
    if (ending.how !== 'returned') return ending
    const { code, startedAt } = this.#parts
    try {
      const text = resultText(ending.value, 'the result of the job')
      this.#result = shortLived({ text, durationMs: code.ports.clock.now() - startedAt })
      return ending
    } catch (error) {
      return { how: 'refused', error }
    }
  }

  /** Stores the rest of the record; undefined: there is nothing to do. A run only succeeds with all of its output. */
  close(ending: Ending): Promise<Ending> | undefined {
    const isReleased = ending.how === 'parked' || ending.how === 'lost'
    // after a failure, the held lines are written in any case
    const adding = isReleased || ending.how === 'threw' ? undefined : this.#diagnostics?.addHeldLines()
    if (adding !== undefined) return adding.then(() => this.close(ending) ?? ending)
    if (ending.how === 'returned') this.#output?.release()
    if (ending.how === 'returned' || isReleased) return this.#closeRecord(ending)
    this.#output?.mark()
    return this.#diagnose()
      .ended(ending)
      .then(() => this.#closeRecord(ending) ?? ending)
  }

  #closeRecord(ending: Ending): Promise<Ending> | undefined {
    this.#isClosed = true
    return this.#record?.close().then(
      () => ending,
      (error: unknown): Ending => (ending.how === 'returned' ? { how: 'threw', error } : ending),
    )
  }

  async run(): Promise<Ending> {
    const { around } = this.#parts.code
    const { host } = this.#parts
    // after the steps have reacted
    if (host.hasTimeLimit)
      host.signal.addEventListener('abort', () => queueMicrotask(() => this.#diagnose().interrupted()))
    if (this.message.headers?.[outputHeader] !== undefined) await this.#resumeOutput()
    if (this.message.headers?.[stepsHeader] !== undefined && !(await this.#execute()?.load()))
      return this.#ended
    if (this.#isOnce) {
      const instead = await recordStart(this.message, host, this.#parts.code.ports)
      if (instead !== undefined) return instead
    }
    if (around !== undefined) return this.#runAround(around)
    this.#start()
    return this.#checkResult(await this.#ended)
  }

  async #runAround(around: Around): Promise<Ending> {
    const { message } = this
    const { code, host } = this.#parts
    const { name: job, ports } = code
    // that was reported while the run was loading
    if (hasTimedOut(host)) return { how: 'threw', error: host.signal.reason }
    let ending: Ending | undefined
    let hasStarted = false
    const parts: AttemptParts = {
      ...{ job, message, step: null, attempt: message.attempt },
      hasAttemptsLeft: () =>
        ending?.how !== 'refused' &&
        (this.#execution?.hasAdvanced ? 1 : message.attempt) < message.maxAttempts,
      // a final error fails the run even after a stop
      isInterrupted: (hasFailedForGood) =>
        hasLostLease(host) || (!hasFailedForGood && ending?.how !== 'refused' && isCutOff(host)),
      isSnooze: (error) => !hasTimedOut(host) && snoozeOf(error, ports.clock) !== undefined,
    }
    host.isWatched = true
    try {
      await runAround(around, parts, async () => {
        if (hasTimedOut(host)) throw host.signal.reason
        hasStarted = true
        this.#start()
        ending = this.#checkResult(await this.#endedInTime())
        if (ending.how === 'threw' || ending.how === 'refused') throw ending.error
        if (ending.how !== 'returned') return undefined
        // it can still time out, or fail to store its output
        host.isWatched = false
        return ending.value
      })
    } catch (error) {
      host.isWatched = true
      // the worker gives the function a moment to stop, so that it doesn't overlap with the next attempt
      if (ending === undefined && hasStarted) return this.#ended
      if (ending === undefined || ending.how === 'returned' || ending.how === 'threw')
        return { how: 'threw', error }
      if (ending.how !== 'refused')
        ports.log.warn(
          { ...runFacts(message), err: forLog(error) },
          'around failed after the run was suspended',
        )
    }
    return ending!
  }

  /** Rejects when the handler times out, because it may never end. Not if the timeout counts for steps, or the run fails anyway. */
  #endedInTime(): Promise<Ending> {
    const { host } = this.#parts
    if (!host.hasTimeLimit) return this.#ended
    return new Promise((resolve, reject) => {
      const timeOut = (): void => {
        if (hasTimedOut(host) && !this.#execution?.hasTimedOutSteps && !this.#hasBrokenRule)
          reject(host.signal.reason)
      }
      void this.#ended.then((ending) => (timeOut(), resolve(ending)))
      void aborted(host.signal).then(timeOut)
    })
  }

  #start(): void {
    if (this.#execution === undefined) void this.#callToEnd()
    else this.#execution.start(() => void this.#callToEnd())
  }

  async #callToEnd(): Promise<void> {
    // it may get stuck before it reads `step`
    if (this.#parts.traps.wasSuspended) this.#watch()
    let ending: Ending
    this.#isCalling = true
    try {
      ending = { how: 'returned', value: await this.#call() }
    } catch (error) {
      ending = { how: 'threw', error: this.#keptFinal(error) }
    }
    this.#isCalling = false
    this.#onStopped?.()
    this.#isOver = true
    if (this.#execution === undefined) this.#onEnd(ending)
    else this.#execution.finish(ending)
  }

  #keptFinal(error: unknown): unknown {
    const { code, host } = this.#parts
    const wouldRepeat =
      isRefusedConnection(error) || (isCutOff(host) && snoozeOf(error, code.ports.clock) === undefined)
    if (!wouldRepeat) return afterRefusals(this, error)
    return this.#isOnce && !isFinal(error) ? interrupted(error) : error
  }

  readonly #onEnd = (ending: Ending): void => {
    this.#isOver = true
    this.#stopWatching?.()
    const signal = this.#execution?.rejectedSignal
    if (ending.how !== 'threw' || signal === undefined) this.#resolve(ending)
    else void this.#failOrLeave(ending.error, signal).then(this.#resolve)
  }

  /** A newer deployment may have accepted the signal's value. For `around` and the run's record, leaving is no failure. */
  async #failOrLeave(rejection: unknown, signal: string): Promise<Ending> {
    const { code, host } = this.#parts
    try {
      if (!host.signal.aborted)
        this.#left = await code.leaveToNewer?.(host.db, this.message, reasonOf(rejection), signal)
      return this.#left === undefined ? { how: 'threw', error: rejection } : { how: 'yielded' }
    } catch (error) {
      return { how: 'threw', error }
    }
  }

  #diagnose(): RunDiagnostics {
    return (this.#diagnostics ??= new RunDiagnostics({
      ...{ ...this.#parts, message: this.message, tenant: this.tenant },
      record: () => this.record,
      hasEnded: () => this.#isClosed,
      steps: () => this.#execution,
    }))
  }

  #openOutput(): RunOutput {
    return (this.#output ??= new RunOutput({
      message: this.message,
      handler: this,
      record: this.record,
      check: this.#parts.code.checkChunk,
      steps: () => this.#execution,
      ended: this.#ended,
    }))
  }

  async #resumeOutput(): Promise<void> {
    const { code, host } = this.#parts
    const parts = { message: this.message, ports: code.ports, signal: host.signal }
    const load = (): ReturnType<typeof loadOutput> => loadOutput(host.db, this.message.id)
    this.#openOutput().resume(await whileLeased(parts, 'Could not read the output of a run', load))
  }

  /** So a model stops writing as soon as its run is cancelled. */
  #loseLease(): void {
    if (this.#execution !== undefined) return this.#execution.recheck()
    const text = `run ${this.message.id} was cancelled, or continues elsewhere`
    if (!this.#isOver) this.#control().abort(new MillraceError('LEASE_LOST', text))
  }

  /** The run ends here at once, but keeps its key's turn while any of its code goes on (R5). */
  #leaveBehind(reason: unknown, steps: Promise<unknown>): void {
    const isInOwnCode = this.#isCalling && !this.#execution!.hasOpenSteps
    this.#stopped = Promise.all([
      steps,
      isInOwnCode && new Promise<void>((resolve) => (this.#onStopped = resolve)),
    ])
    this.#control().abort(reason)
  }

  #unstored(): RunRecord | undefined {
    return this.#record?.isStored === false ? this.#record : undefined
  }

  #afterRecord(save: Save): Save {
    const afterFlush: Save = (request) =>
      this.#unstored()
        ?.flush()
        .then(() => save(request)) ?? save(request)
    return (request) => {
      if (request.run.park === undefined) return afterFlush(request)
      this.#output?.mark(true)
      return this.#diagnostics?.addHeldLines()?.then(() => afterFlush(request)) ?? afterFlush(request)
    }
  }

  #watch(): void {
    const { traps, host } = this.#parts
    if (this.#isOver) return
    this.#stopWatching ??= traps.watchForStall(this.message, host.signal, () =>
      this.#execution === undefined ? 0 : this.#execution.idleAt,
    )
  }

  #call(): unknown {
    const { code } = this.#parts
    const { headers } = this.message
    if (headers?.[failureHeaders.id] === undefined) return code.run(this)
    // a later attempt may reach a deployment that has it
    if (code.onFailure === undefined) throw new Error('this deployment has no onFailure for the job')
    const {
      [failureHeaders.id]: id,
      [failureHeaders.key]: key = null,
      [failureHeaders.error]: error = '',
    } = headers
    return code.onFailure(this, { id: Number(id), key, error })
  }

  /** Undefined for code that a function without steps has left behind. */
  #execute(): Execution | undefined {
    if (this.#execution !== undefined || this.#isOver) return this.#execution
    const { code, host, traps, saveFor, startedAt } = this.#parts
    const { name: job, ports, around } = code
    return (this.#execution = new Execution({
      job,
      ports,
      host,
      isOnce: this.#isOnce,
      message: this.message,
      save: this.#afterRecord(tellingOfCalls(saveFor(host.db), host)),
      record: () => this.record,
      unstored: () => this.#unstored(),
      onAttempt: (attempt) => {
        this.#output?.begin(attempt)
        this.#diagnostics?.trackSteps(this.#ended)
      },
      onFailed: (...failure) => this.#diagnose().stepFailed(...failure),
      startedAt,
      onLost: (reason, steps) => this.#leaveBehind(reason, steps),
      around,
      traps,
      handler: code.given?.[this.message.headers?.[failureHeaders.id] === undefined ? 'run' : 'onFailure'],
      inOwnContext: this.#inOwnContext,
      onEnd: this.#onEnd,
    }))
  }

  #control(): AbortController {
    if (this.#controller !== undefined) return this.#controller
    const controller = (this.#controller = new AbortController())
    const { signal } = this.#parts.host
    if (signal.aborted) controller.abort(signal.reason)
    else signal.addEventListener('abort', () => controller.abort(signal.reason))
    return controller
  }
}
