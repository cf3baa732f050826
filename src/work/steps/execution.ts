import { guardRepeats } from '../../postgres/db/guard-repeats.ts'
import { soon } from '../../postgres/db/share-statement.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { Alarm } from '../../base/ports/alarm.ts'
import { keepContext, type InContext } from '../../base/ports/keep-context.ts'
import { activeTraceparent, validTraceparent } from '../../base/ports/tracing.ts'
import { assertLabel } from '../../base/names/labels.ts'
import { runFacts } from '../queues/log-facts.ts'
import { assertOneAttempt } from './at-most-once.ts'
import { BranchOrder } from './branch-order.ts'
import { checkSignal } from './check-signal.ts'
import { warnOfDroppedStep } from './dropped-step.ts'
import { asFinal, giveUp, isFinal, reasonOf, stepFailed } from './give-up.ts'
import { Journal, type Entry, type JournalParts } from './journal.ts'
import { runLimits, savedValue } from './limits.ts'
import { beginWait, hasTimedOut, performStep, type Reached, type Stage } from './perform-step.ts'
import { replayedThrough, suspendedAt } from './replay-mark.ts'
import { Replay } from './replay.ts'
import { SlotWaits } from './slots.ts'
import { enclosingAttempt, originalAttempt, StepAttempt } from './step-attempt.ts'
import { StepFailures } from './step-failures.ts'
import { maxNumberedLength, StepNames } from './step-names.ts'
import { StepPlaces } from './step-places.ts'
import type { Plan, WorkPlan } from './plan.ts'
import { StepPromise } from './step-promise.ts'
import type { Traps } from './traps.ts'
import { UnawaitedSteps } from './unawaited-steps.ts'

/** How an attempt of a run ends, for its steps, its record and `around`. */
export type Ending =
  | { how: 'returned'; value: unknown }
  /** `refused`: the function has returned something that can't be saved. */
  | { how: 'threw' | 'refused'; error: unknown }
  /** It continues elsewhere. `timedOut`: the timeout was saved as a failure of its steps. */
  | { how: 'yielded' | 'timedOut' }
  /** It no longer has its lease. */
  | { how: 'parked' | 'lost' }

/** What an {@link Execution} needs. */
export interface ExecutionParts
  extends
    Omit<JournalParts, 'signal' | 'onChange'>,
    Pick<
      Stage,
      'job' | 'host' | 'isOnce' | 'around' | 'record' | 'unstored' | 'onAttempt' | 'onFailed' | 'inOwnContext'
    > {
  traps: Traps
  /** The user's function. */
  handler: unknown
  /**
   * A statement has shown that the run was cancelled, or that another worker has it.
   *
   * @param stopped resolves when the functions of its steps have ended
   */
  onLost(reason: MillraceError, stopped: Promise<unknown>): void
  /** Called once. Nothing is running or being saved by then. */
  onEnd(ending: Ending): void
}

/** A step whose promise hasn't settled. */
interface Open extends Reached {
  plan: Plan
  promise: StepPromise
  /** The context in which the code has called it. Undefined during that call. */
  inContext: InContext | undefined
  /** Its time has come by the local clock, and the database was asked. */
  wasDue: boolean
  /** See {@link UnawaitedSteps.stretch}. */
  stretch: number
}

/** Progress gets a statement of its own at most this often. */
const progressMs = 1000
/** About how long it takes to replay a step. */
const replayMs = 0.1
/** A run with fewer steps is always parked, because its replay costs next to nothing. */
const minStepsToStay = 20
const notAwaited =
  'the handler has returned without awaiting it. Await each step, and write for…of or await Promise.all(list.map(…)) in place of forEach'

/**
 * Drives the steps of a run while a worker holds its message. It works in turns, and between two turns the job's code runs
 * until it awaits something. A turn settles at most one step, the one that ended first. So the code sees results in the
 * same order every time, and a race keeps its winner (R1).
 */
export class Execution {
  /** While the code has seen no higher position than this, it is replayed. */
  replayedThrough = -1
  replay: Replay = new Replay()
  /** The signal whose value its schema has rejected, if no other step has broken a rule. */
  rejectedSignal: string | undefined
  readonly #parts: ExecutionParts
  readonly #journal: Journal
  readonly #stage: Stage
  readonly #alarm: Alarm
  readonly #places: StepPlaces | undefined
  readonly #names = new StepNames()
  readonly #open = new Map<string, Open>()
  readonly #unawaited = new UnawaitedSteps<Open>()
  readonly #order = new BranchOrder({
    awaitsStep: () => this.#awaitsStep(),
    isSaved: (name) => this.replay.knows(name),
  })
  /** With their attempts; a wait that is being prepared has none. */
  readonly #busy = new Map<Reached, StepAttempt | undefined>()
  /** The highest position that the code has seen, of all steps and of those that failed. */
  #seen = 0
  #seenFailure = 0
  #slotWaits: SlotWaits | undefined
  #failures: StepFailures | undefined
  /** The jobs whose called runs have failed. */
  #failedJobs: Set<string> | undefined
  /** No step before this index of the journal's `ended` is open. */
  #cursor = 0
  /** How many steps had ended when the run was loaded. Their functions don't run again. */
  #endedBefore = 0
  /** The wait for which the run keeps its worker. */
  #staysFor: Open | undefined
  /** A step has waited for a slot in vain. It has to run, even if the code doesn't await it. */
  #hasMissedTurn = false
  #hasWorked = false
  #isYielding = false
  #isTurnDue = false
  #progressAt = -Infinity
  /** Once it is set, no step starts or settles. */
  #ending: Ending | undefined
  #hasEnded = false
  #endGuard: (() => void) | undefined

  constructor(parts: ExecutionParts) {
    const { host, message, ports, save, startedAt } = parts
    const onChange = (): void => void (this.#isTurnDue || this.#turn())
    const journal = new Journal({ message, ports, save, startedAt, signal: host.signal, onChange })
    this.#parts = parts
    this.#journal = journal
    this.#stage = { ...parts, journal, refuse: (step, error) => this.#refuse(step, error) }
    this.#alarm = new Alarm(ports.clock, this.#takeTurn)
    this.#places = host.sparePlaces && new StepPlaces(host.sparePlaces)
    host.signal.addEventListener('abort', () => this.#interrupt())
  }

  /** Reads the saved steps. Returns false if it couldn't: then it has ended. */
  async load(): Promise<boolean> {
    this.#isTurnDue = true
    await this.#journal.load()
    this.#endedBefore = this.#journal.ended.length
    this.replayedThrough = replayedThrough(this.#parts.message, this.#journal)
    this.replay = new Replay(
      this.#journal.reachedSteps(),
      this.#journal.seen,
      suspendedAt(this.#parts.message, this.#journal),
    )
    this.#turn()
    return !this.#hasEnded
  }

  /** Whether the next step of this name is one that the run has reached before. */
  knows(given: string): boolean {
    return this.replay.knows(this.#names.next(given))
  }

  /** The code has called a method of `step`. */
  reach(given: string, planOf: () => Plan): Promise<unknown> {
    const name = this.#names.next(given)
    const promise = new StepPromise(
      this.#places === undefined ? this.#takeTurn : () => this.#onAwaited(name),
      this.#unawaited.endStretch,
    )
    this.#warnIfParked()
    this.#failures?.noteAction()
    const outer = enclosingAttempt(this.#parts.message)
    if (this.#ending !== undefined && outer === undefined) return promise
    try {
      this.#assertNotNested(outer)
      assertLabel(given, 'name', runLimits.nameLength)
      this.#names.take(given)
      const plan = planOf()
      if (plan.kind === 'signal' && name !== given)
        throw invalidInput(
          'name',
          "is used twice in this run, and a signal's name gets no number: add a counter or an id to it",
        )
      if ('work' in plan && this.#parts.isOnce) assertOneAttempt(plan.options.maxAttempts)
      if (this.#places !== undefined && 'work' in plan) plan.slots = this.#places.lineFor(name, plan.slots)
      const traceparent = activeTraceparent() ?? validTraceparent(this.#parts.message.headers?.traceparent)
      const step: Open = {
        name,
        kind: plan.kind,
        seen: this.#seen,
        traceparent,
        isRefused: false,
        lacksConnection: false,
        plan,
        promise,
        inContext: undefined,
        wasDue: false,
        stretch: this.#unawaited.stretch,
      }
      // a signal's name says whose it is
      const saved = plan.kind === 'signal' ? undefined : this.#journal.entryOf(step)
      this.#order.reach({ given, name, seen: step.seen, savedSeen: saved?.seen ?? undefined })
      this.#journal.admit(step)
      this.#open.set(name, step)
      this.replay.reach(name)
      this.#cursor = Math.min(this.#cursor, this.#journal.entryOf(step)?.index ?? Infinity)
      this.#advance(step)
      step.inContext = keepContext()
    } catch (error) {
      this.#fail(describeError(name).slice(0, maxNumberedLength), error)
      // the function of the outer step has to end, because it may hold a transaction
      if (outer !== undefined) promise.fail(error)
    }
    this.#takeTurn()
    return promise
  }

  /** Starts the job's function. Only its replay gets a context, because before Node 24 that slows down every promise. */
  start(call: () => void): void {
    if (!this.replay.repeats(0)) return call()
    void guardRepeats(
      this.#refuseRepeat,
      () =>
        new Promise<void>((resolve) => {
          this.#endGuard = resolve
          call()
        }),
    )
  }

  /** The code publishes or sends. If an earlier attempt has done that, the run fails, and this returns why. */
  readonly #refuseRepeat = (call: string): Error | undefined => {
    if (this.#hasEnded || !this.replay.repeats(this.#seen) || originalAttempt(this.#parts.message))
      return undefined
    const error = giveUp(
      `${call} is outside of a step, so it would happen again each time the run continues. It has already happened once. Move it into step.transaction, and pass { tx }`,
    )
    this.#failWith(error)
    this.#takeTurn()
    return error
  }

  /** The code has reported its progress. */
  report(progress: string): void {
    this.#journal.report(progress)
    this.#takeTurn()
  }

  /** The job's function has settled. Steps that have started are still saved. */
  finish(ending: Ending): void {
    this.#warnIfParked()
    this.#failures?.noteAction()
    if (this.#ending === undefined && ending.how === 'threw' && this.#failures?.judge(ending.error))
      this.#ending = { ...ending, error: asFinal(ending.error) }
    if (this.#ending === undefined && ending.how === 'returned') {
      const cutOff = this.#unawaited.noteReturn(this.#open.values(), this.#parts.handler)
      if (cutOff !== undefined) this.#fail(cutOff.name, notAwaited)
    }
    this.#ending ??= ending
    if (ending.how === 'threw') this.#withdrawSteps()
    if (this.#parts.around === undefined) this.#turn()
    else this.#takeTurn()
  }

  /** The highest position that the code has seen. */
  get seen(): number {
    return this.#seen
  }

  /** Whether the job's timeout counts for steps, and not for the handler. */
  get hasTimedOutSteps(): boolean {
    return this.#ending?.how === 'timedOut'
  }

  /** Whether a step has given the run all its attempts again. */
  get hasAdvanced(): boolean {
    return this.#journal.hasAdvanced
  }

  /** How often the code has reached a step or got an outcome. A replay passes the same moments (R1), and makes up for removed steps. */
  get moment(): number {
    return 2 * (this.#names.size + this.replay.removed) - this.#open.size
  }

  get hasBrokenRule(): boolean {
    return !this.#journal.takesWaits
  }

  get hasOpenSteps(): boolean {
    return this.#open.size > 0
  }

  /** The steps whose failures have made the handler throw. */
  get causeSteps(): string[] | undefined {
    return this.#failures?.causes.map(({ name }) => name)
  }

  /** The text that is saved for the run's failure. If a retry by hand has only replayed that, it says why. */
  reasonOf(error: unknown): string {
    const reason = reasonOf(error)
    const kept = this.#failures?.causes.find(({ isKept }) => isKept)
    return kept !== undefined && this.#parts.message.lastError?.startsWith(reason)
      ? `${reason} (not retried, because a step that started after it may have undone work. Retry with fromStep "${kept.name}", or send a new run)`
      : reason
  }

  /** Asks the database whether the lease is still held. */
  recheck(): void {
    this.#journal.reload()
    this.#takeTurn()
  }

  /** A number that changes with each step; undefined while one is under way. */
  get idleAt(): number | undefined {
    return this.#busy.size > 0 || this.#journal.isSending ? undefined : this.#names.size
  }

  /**
   * When a step fails, a limiter reaches the next one before the job's function throws. That one hasn't started, so it must
   * not be saved as a reaction to the failure (R7). A call is meant to outlast the run, unless it looks like a limiter's: somebody
   * awaits it, and it calls the job that has just failed.
   */
  #withdrawSteps(): void {
    for (const step of this.#open.values()) {
      const { plan, promise } = step
      const isNext =
        'work' in plan ||
        (promise.isResultAwaited && (plan.job === undefined || this.#failedJobs?.has(plan.job)))
      if (!isNext || !this.#isFirstReaction(step)) continue
      this.#journal.withdraw(step)
      warnOfDroppedStep(this.#parts, step.name)
    }
  }

  #assertNotNested(outer: StepAttempt | undefined): void {
    if (outer !== undefined) {
      const error = invalidInput('steps', `cannot be nested, and this one is inside "${outer.name}"`)
      for (const [step, attempt] of this.#busy) step.isRefused ||= attempt === outer
      outer.cutOff(error)
      throw error
    }
  }

  #awaitsStep(): boolean {
    for (const { promise } of this.#open.values()) if (promise.isAwaited) return true
    return false
  }

  #onAwaited(name: string): void {
    const waiter = enclosingAttempt(this.#parts.message)
    if (waiter !== undefined) this.#places!.lend(waiter, name)
    this.#takeTurn()
  }

  readonly #takeTurn = (): void => {
    if (this.#isTurnDue) return
    this.#isTurnDue = true
    this.#parts.inOwnContext(() =>
      soon(() => {
        this.#unawaited.endStretch()
        this.#turn()
      }),
    )
  }

  #turn(): void {
    const journal = this.#journal
    this.#isTurnDue = false
    this.#order.beginTurn()
    if (this.#hasEnded || journal.state === 'parking') return
    if (journal.state !== 'held') return this.#abandon()
    if (this.#ending === undefined && this.#settleNext()) return this.#takeTurn()
    for (const step of this.#open.values()) this.#advance(step)
    if (journal.isSending) return
    const isIdle = this.#busy.size === 0 && !journal.isUrgent
    if (isIdle && this.#ending === undefined && this.#awaitsStep()) {
      if (this.#isYielding) this.#ending = { how: 'yielded' }
      else if (!this.#stays()) return void journal.flush([...this.#open.keys()])
    }
    if (journal.isUrgent || journal.hasWrites || this.#isProgressDue()) void journal.flush()
    else if (isIdle && this.#ending !== undefined)
      this.#end(this.#ending.how === 'returned' ? this.#afterReturn(this.#ending) : this.#ending)
  }

  /** A run only succeeds if the steps that its code has forgotten have succeeded. */
  #afterReturn(ending: Ending): Ending {
    if (this.#owesStep()) return { how: 'yielded' }
    const undone = this.#unawaited.forgotten.find(
      (step) => this.#journal.entryOf(step)?.state !== 'succeeded',
    )
    if (undone === undefined) return ending
    if (this.#isYielding) return { how: 'yielded' }
    const why = this.#journal.entryOf(undone)?.error
    return {
      how: 'threw',
      error: stepFailed(undone.name, why ? `${notAwaited}. It has failed: ${why}` : notAwaited),
    }
  }

  #owesStep(): boolean {
    if (this.#open.size > 0) for (const step of this.#open.values()) if (step.lacksConnection) return true
    return this.#hasMissedTurn
  }

  /** Gives the code the outcome of the step that ended first. Returns whether there was one. */
  #settleNext(): boolean {
    const step = this.#firstEnded()
    if (step === undefined) return false
    const entry = this.#journal.entryOf(step)!
    const position = entry.position!
    this.#open.delete(step.name)
    this.replay.settle(step.name)
    this.#order.settle(position)
    this.#seen = Math.max(this.#seen, position)
    if (!this.replay.repeats(this.#seen)) this.#endGuard?.()
    if (entry.index < this.#endedBefore) this.#unawaited.noteReplay(step, entry.state === 'failed')
    if (entry.state === 'failed') {
      this.#seenFailure = Math.max(this.#seenFailure, position)
      this.#unawaited.noteFailure(step)
      if ('wait' in step.plan && step.plan.job !== undefined)
        (this.#failedJobs ??= new Set()).add(step.plan.job)
    }
    try {
      const errors = settle(step, entry)
      if (errors?.length) {
        const isKept = entry.state === 'failed' && position <= this.#journal.seen
        ;(this.#failures ??= new StepFailures()).add({ name: step.name, errors, isKept })
      }
    } catch (error) {
      this.#refuse(step, error)
      if (step.kind === 'signal') this.rejectedSignal = step.name
    }
    this.#failures?.noteOutcome()
    return true
  }

  #firstEnded(): Open | undefined {
    const { ended } = this.#journal
    for (; this.#open.size > 0 && this.#cursor < ended.length; this.#cursor++) {
      const entry = ended[this.#cursor]!
      const step = this.#open.get(entry.name)
      if (step !== undefined && this.#journal.entryOf(step) === entry) return step
    }
    return undefined
  }

  /**
   * Whether the run waits here, because that takes less time than to replay it. Otherwise, the time for a loop with short
   * sleeps would grow with the square of its length.
   */
  #stays(): boolean {
    const { host } = this.#parts
    const { length } = this.#journal.ended
    if (length < minStepsToStay || host.signal.aborted) return false
    const isNear = (step: Open): boolean => !step.wasDue && this.#journal.dueInMs(step) <= length * replayMs
    const step = [...this.#open.values()].find(isNear)
    if (step === undefined || (step !== this.#staysFor && !host.mayContinue(undefined, true))) return false
    this.#staysFor = step
    return true
  }

  /** Starts a step, if it is new or due. */
  #advance(step: Open): void {
    const journal = this.#journal
    if (this.#ending !== undefined || !journal.isCurrent || this.#busy.has(step) || journal.isUnsaved(step))
      return
    const { name, kind, seen, plan } = step
    const entry = journal.entryOf(step)
    if (entry !== undefined) {
      if ('work' in plan && entry.state === 'pending' && (entry.dueInMs ?? 0) <= 0)
        this.#work(step, plan, entry.attempts + 1)
      else if (entry.position === null) this.#watch(step, entry)
    } else if ('wait' in plan) this.#track(step, undefined, () => beginWait(this.#stage, step, plan))
    else if (this.#needsNotice(step)) journal.write({ name, kind, seen, state: 'pending', attempts: 0 })
    else this.#work(step, plan, 1)
  }

  /**
   * Whether a step is saved before it starts. After a failure, it may undo earlier steps, so a retry of the run has to know
   * of it even after a crash (R7). After a long pause, the run may have been cancelled, or have continued elsewhere (R1).
   */
  #needsNotice(step: Open): boolean {
    return this.#isFirstReaction(step) || this.#journal.isLeaseInDoubt
  }

  /** The code has reached it after a failure, and no such step is saved yet. */
  #isFirstReaction({ seen }: Open): boolean {
    return seen >= this.#seenFailure && this.#seenFailure > this.#journal.seen
  }

  /** A step can become due while others run. The database's clock decides. */
  #watch(step: Open, { dueAt }: Entry): void {
    const inMs = dueAt - this.#parts.ports.clock.now()
    if (inMs > 0) this.#alarm.ring(inMs)
    else if (!this.#journal.isSending) {
      step.wasDue = true
      this.#journal.reload()
    }
  }

  /** Waiting for a slot is no part of the attempt. */
  #work(step: Open, plan: WorkPlan, number: number): void {
    const { slots } = plan
    this.#isYielding ||= this.#parts.host.signal.aborted
    if (this.#isYielding) return
    if (slots === undefined || slots.take()) return this.#attempt(step, plan, number)
    this.#busy.set(step, undefined)
    void (this.#slotWaits ??= new SlotWaits()).next(slots, this.#parts.job).then((hasSlot) => {
      this.#busy.delete(step)
      // its time starts now
      this.#hasWorked = true
      this.#isYielding ||= !hasSlot || this.#hasEnded
      if (hasSlot) this.#attempt(step, plan, number)
      this.#hasMissedTurn ||= this.#isYielding
      this.#takeTurn()
    })
  }

  #attempt(step: Open, plan: WorkPlan, number: number): void {
    const { host, message } = this.#parts
    const { timeoutMs, maxAttempts = message.maxAttempts } = plan.options
    // the first one always starts, or the run would never get further
    this.#isYielding ||=
      host.signal.aborted || (this.#hasWorked && !host.mayContinue(timeoutMs, number < maxAttempts))
    if (this.#isYielding) {
      this.#slotWaits?.cancel()
      return plan.slots?.release()
    }
    this.#hasWorked = true
    step.wasDue = false
    const attempt = new StepAttempt(message, step.name, number)
    this.#track(step, attempt, () => performStep(this.#stage, step, plan, attempt))
  }

  #track(step: Open, attempt: StepAttempt | undefined, work: () => Promise<void>): void {
    const end = (): void => {
      this.#busy.delete(step)
      // without waiting for a turn, it can join the statement of other runs
      if (this.#busy.size === 0 && this.#journal.isUrgent) void this.#journal.flush()
      this.#takeTurn()
    }
    const start = (): void => void work().then(() => this.#parts.inOwnContext(end))
    this.#busy.set(step, attempt)
    if (step.inContext === undefined) start()
    else step.inContext(start)
  }

  #isProgressDue(): boolean {
    if (!this.#journal.hasProgress) return false
    if (this.#ending !== undefined && this.#busy.size === 0) return true
    if (this.#parts.host.requests?.spare === 0) return false
    const now = this.#parts.ports.clock.now()
    const isDue = now >= this.#progressAt
    if (isDue) this.#progressAt = now + progressMs
    else this.#alarm.ring(this.#progressAt - now)
    return isDue
  }

  #refuse(step: Reached, error: unknown): void {
    step.isRefused = true
    this.#fail(step.name, error)
  }

  #fail(name: string, error: unknown): void {
    this.#failWith(stepFailed(name, isMillraceError(error) ? error.message : describeError(error)))
  }

  /** It replaces an error of the code that would be retried. */
  #failWith(error: MillraceError): void {
    this.rejectedSignal = undefined
    this.#journal.dropWaits()
    this.#slotWaits?.cancel()
    if (this.#ending?.how === 'threw' && isFinal(this.#ending.error)) return
    this.#ending = { how: 'threw', error }
  }

  #interrupt(): void {
    const { host, job, message, ports } = this.#parts
    if (this.#slotWaits?.isEmpty === false && hasTimedOut(host)) this.#ending ??= { how: 'timedOut' }
    this.#slotWaits?.cancel()
    const steps = [...this.#busy.values()].flatMap((attempt) => attempt?.name ?? [])
    const isStop = (host.signal.reason as MillraceError | undefined)?.code === 'ABORTED'
    if (steps.length > 0 && isStop && !this.#parts.isOnce)
      ports.log.warn(
        { job, ...runFacts(message), steps },
        'Cut off steps because the worker stops; they will run again',
      )
    for (const attempt of this.#busy.values()) {
      if (attempt !== undefined && hasTimedOut(host)) {
        this.#ending ??= { how: 'timedOut' }
        attempt.cutOff(host.signal.reason)
      } else attempt?.abort(host.signal.reason)
    }
  }

  /** Nothing more can be saved. */
  #abandon(): void {
    const { state, error } = this.#journal
    if (state !== 'parked') {
      const reason = new MillraceError(
        'LEASE_LOST',
        `run ${this.#parts.message.id} was cancelled, or continues elsewhere`,
      )
      for (const attempt of this.#busy.values()) attempt?.cutOff(reason)
      this.#parts.onLost(
        reason,
        Promise.all(Array.from(this.#busy.values(), (attempt) => attempt?.stopped())),
      )
    }
    this.#end(state === 'broken' ? { how: 'threw', error } : { how: state === 'parked' ? 'parked' : 'lost' })
  }

  #end(ending: Ending): void {
    this.#ending = ending
    this.#hasEnded = true
    this.#endGuard?.()
    const { traps, message } = this.#parts
    this.#alarm.cancel()
    this.#slotWaits?.cancel()
    if (ending.how === 'returned')
      traps.checkRemoved(
        this.#journal.awaitedSignals().filter((name) => !this.#names.has(name)),
        message,
      )
    else if (ending.how !== 'threw') traps.noteSuspension()
    if (ending.how === 'yielded' || this.#journal.state === 'parked') this.#journal.keep()
    this.#parts.onEnd(ending)
  }

  #warnIfParked(): void {
    const { job, message, ports } = this.#parts
    if (this.#journal.state !== 'parked' && this.#journal.state !== 'parking') return
    ports.log.warn(
      { job, ...runFacts(message) },
      'A run was suspended while its code awaited something other than a step: move that work into step.run',
    )
  }
}

/** Returns the errors that the code gets: the step's, or those of a fan-out's children. */
function settle({ promise, plan }: Open, entry: Entry): Error[] | void {
  const { name, kind, state, result, error } = entry
  if ('wait' in plan && plan.settle) return plan.settle(promise, entry)
  if (state === 'failed') return [promise.fail(stepFailed(name, error, result))]
  const value = savedValue(result)
  if (kind !== 'signal' || state !== 'succeeded') return promise.fulfil(value)
  promise.fulfil({ value: 'wait' in plan && plan.schema ? checkSignal(plan.schema, value) : value })
}
