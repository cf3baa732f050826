import type { StepKind } from '../../base/api/run.ts'
import type { Executor } from '../../postgres/db/port.ts'
import { invalidInput, tooLarge } from '../../base/errors/millrace-error.ts'
import { byteLengthOf } from '../../base/errors/text.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { isUntranslatable, withEscapes, type Escape } from '../../postgres/db/with-escapes.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { giveUp, stepFailed } from './give-up.ts'
import { InputBudget } from './input-budget.ts'
import { isSameStep, keepSteps, takeSteps } from './kept-steps.ts'
import { runLimits } from './limits.ts'
import {
  isEnding,
  saveSteps,
  sizeOf,
  type Save,
  type SaveAnswer,
  type SavedStep,
  type SaveRequest,
  type StepWrite,
} from './save-steps.ts'
import { whileLeased } from '../queues/work/while-leased.ts'

/** What a {@link Journal} needs. */
export interface JournalParts {
  message: ClaimedMessage
  ports: Pick<Ports, 'clock' | 'random' | 'log'>
  save: Save
  /** Local time. */
  startedAt: number
  /** Ends the retries of a statement. */
  signal: AbortSignal
  /** Called after each statement. */
  onChange(): void
}

/** A saved step, with the local time when it is due and, if it has ended, its index in `ended`. */
export type Entry = SavedStep & { dueAt: number; index: number }

type Named = Pick<SavedStep, 'name' | 'kind'>

const maxRequestSize = 3 * 1024 * 1024
const manyCalls = `: use step.callMany, which is one step for up to ${runLimits.inputs} inputs`

/** The result of a step with an error describes that error. Other results are users' data. */
function withEscapedError(step: StepWrite, escape: Escape): StepWrite {
  const { error, result } = step
  return error === undefined
    ? step
    : { ...step, error: escape.text(error), result: result && escape.json(result) }
}

/** The steps of a run as its worker knows them, and the writes that are on their way. One statement at a time. */
export class Journal {
  /** `broken`: a statement has failed for good or the run is too large, with {@link error}. */
  state: SaveAnswer['lease'] | 'parking' | 'broken' = 'held'
  error: unknown
  isSending = false
  /** The highest position that the code had seen when it reached a step that is saved. */
  seen = 0
  /** A step has given the run all its attempts again. */
  hasAdvanced = false
  /** False once the run has broken a rule. */
  takesWaits = true
  /** In the order of their positions. */
  readonly ended: Entry[] = []
  readonly inputs = new InputBudget()
  readonly #parts: JournalParts
  readonly #entries = new Map<string, Entry>()
  /** Apart, because anybody can send one with the name of another step. */
  readonly #signals = new Map<string, Entry>()
  /** Of the steps that the code has reached, now or earlier. */
  readonly #kinds = new Map<string, StepKind>()
  readonly #sizes = new Map<string, number>()
  #bytes = 0
  readonly #writes: StepWrite[] = []
  readonly #unsaved = new Map<string, StepWrite>()
  #withdrawn: Set<string> | undefined
  /** From an earlier time that the run was here. The first answer has to confirm them. */
  #kept: SavedStep[] | undefined
  #progress: string | undefined
  #loads = false
  #hasWaits = false
  #hasSaved = false
  #known = 0
  #last = 0
  /** When the last statement was made, which renews the lease. */
  #askedAt: number

  constructor(parts: JournalParts) {
    this.#parts = parts
    this.#askedAt = parts.startedAt
  }

  /** The lease is held, and no page of steps is missing. */
  get isCurrent(): boolean {
    return this.state === 'held' && this.#known >= this.#last
  }

  /** Something has to be sent that can't be part of parking. */
  get isUrgent(): boolean {
    return this.#loads || this.#known < this.#last || this.#writes.some(({ state }) => state !== 'waiting')
  }

  get isLeaseInDoubt(): boolean {
    return this.#parts.ports.clock.now() - this.#askedAt > this.#parts.message.leaseMs / 2
  }

  get hasWrites(): boolean {
    return this.#writes.length > 0
  }

  get hasProgress(): boolean {
    return this.#progress !== undefined
  }

  entryOf({ name, kind }: Named): Entry | undefined {
    return this.#entriesOf(kind).get(name)
  }

  isUnsaved({ name }: Named): boolean {
    return this.#unsaved.has(name)
  }

  /** Infinity if the step has no time. */
  dueInMs(step: Named): number {
    const { clock } = this.#parts.ports
    const write = this.#unsaved.get(step.name)
    if (write === undefined) return (this.entryOf(step)?.dueAt ?? Infinity) - clock.now()
    return write.at === undefined ? (write.waitMs ?? Infinity) : Date.parse(write.at) - clock.date().getTime()
  }

  /** The names of the signals that the run has waited for. */
  awaitedSignals(): string[] {
    return [...this.#signals.values()].filter(({ seen }) => seen !== null).map(({ name }) => name)
  }

  /** The saved steps that the code has reached, each with what it had seen by then. */
  reachedSteps(): Map<string, number> {
    const reached = new Map<string, number>()
    for (const entries of [this.#entries, this.#signals])
      for (const { name, seen } of entries.values()) if (seen !== null) reached.set(name, seen)
    return reached
  }

  /** Notes that the code has reached a step. @throws INVALID_INPUT */
  admit({ name, kind }: Named): void {
    const before = this.#kinds.get(name) ?? kind
    if (before !== kind)
      throw invalidInput('kind', `was ${before} and is now ${kind}: give the step another name`)
    if (this.#kinds.set(name, kind).size > runLimits.steps)
      throw invalidInput(
        'steps',
        `are limited to ${runLimits.steps} in a run${kind === 'call' ? manyCalls : ''}`,
      )
  }

  /** Adds the result of a step to the size of the run. @throws BODY_TOO_LARGE */
  count(name: string, result: string | null): void {
    const bytes = byteLengthOf(result ?? '')
    const total = this.#bytes + bytes - (this.#sizes.get(name) ?? 0)
    if (total > runLimits.bytes) throw tooLarge('the sum of all results', runLimits.bytes)
    this.#bytes = total
    this.#sizes.set(name, bytes)
  }

  /** These three are for the next {@link flush}. */
  write(step: StepWrite): void {
    if (step.state === 'waiting' && !this.takesWaits) return
    if (this.#withdrawn?.has(step.name)) return this.inputs.release(step.name)
    this.#writes.push(step)
    this.#unsaved.set(step.name, step)
  }

  report(progress: string): void {
    this.#progress = progress
  }

  reload(): void {
    this.#loads = this.#hasWaits = true
  }

  /** Reads the saved steps, unless this process still has them. Never rejects. */
  async load(): Promise<void> {
    this.#kept = takeSteps(this.#parts.message)
    this.#known = (this.#kept?.at(-1)?.position ?? 1) - 1
    this.reload()
    while (this.state === 'held' && this.isUrgent) await this.flush()
  }

  /** The run may continue in this process. */
  keep(): void {
    keepSteps(this.#parts.message, this.ended)
  }

  /** The run fails, so the calls and waits that aren't on their way yet don't start. */
  dropWaits(): void {
    if (!this.takesWaits) return
    this.takesWaits = false
    this.#writes.push(...this.#writes.splice(0).filter(({ state }) => state !== 'waiting'))
    this.inputs.close()
  }

  /** A step that hasn't started isn't saved, unless it is on its way. */
  withdraw({ name }: Named): void {
    ;(this.#withdrawn ??= new Set()).add(name)
    const index = this.#writes.findIndex((write) => write.name === name)
    if (index === -1) return
    this.#writes.splice(index, 1)
    this.#unsaved.delete(name)
    this.inputs.release(name)
  }

  /** Sends one statement, unless one is under way. Never rejects. @param park the steps that the run waits for */
  async flush(park?: string[]): Promise<void> {
    if (this.isSending || this.state !== 'held') return
    const request = this.#takeRequest()
    if (park !== undefined && !this.hasWrites) {
      request.run.park = park
      this.state = 'parking'
    }
    this.isSending = true
    try {
      const answer = await whileLeased(this.#parts, 'Could not save the steps of a run', () =>
        withEscapes((escape) =>
          this.#parts.save({
            ...request,
            steps: request.steps.map((step) => withEscapedError(step, escape)),
          }),
        ),
      )
      if (this.error === undefined) this.state = answer.lease
      this.learn(this.#withKept(answer))
    } catch (error) {
      this.state = 'broken'
      this.error = isUntranslatable(error) ? giveUp(error as Error) : error
    }
    for (const { name } of request.steps) {
      this.#unsaved.delete(name)
      this.inputs.release(name)
    }
    this.isSending = false
    this.#parts.onChange()
  }

  /** Saves a step in a transaction. Pass the answer to {@link learn} after the commit. @throws CONFLICT */
  async saveIn(tx: Executor, step: StepWrite): Promise<SaveAnswer> {
    return (await saveSteps(tx, [this.#requestFor([step])], true))[0]!
  }

  /** Answers may come in any order. */
  learn({ last, steps }: SaveAnswer): void {
    const now = this.#parts.ports.clock.now()
    this.#hasSaved = true
    this.#last = Math.max(this.#last, last)
    for (const step of steps) {
      if (typeof this.entryOf(step)?.position === 'number') continue
      const hasEnded = step.position !== null
      if (hasEnded && !this.#fits(step)) return
      const dueAt = hasEnded ? Infinity : now + (step.dueInMs ?? Infinity)
      const entry = Object.assign(step, { dueAt, index: hasEnded ? this.ended.length : Infinity })
      this.#entriesOf(step.kind).set(step.name, entry)
      if (hasEnded) this.ended.push(entry)
      this.#known = Math.max(this.#known, step.position ?? 0)
      if (step.seen === null) continue
      this.#kinds.set(step.name, step.kind)
      this.seen = Math.max(this.seen, step.seen)
    }
  }

  /** Results count as they arrive, so no page is loaded after the one that crosses the limit. */
  #fits({ name, kind, result }: SavedStep): boolean {
    try {
      this.count(kind === 'signal' ? `\n${name}` : name, result)
      return true
    } catch (error) {
      this.state = 'broken'
      this.error ??= stepFailed(name, (error as Error).message)
      return false
    }
  }

  #withKept(answer: SaveAnswer): SaveAnswer {
    const kept = this.#kept
    if (kept === undefined) return answer
    this.#kept = undefined
    if (answer.steps.some((step) => isSameStep(step, kept.at(-1)!)))
      return { ...answer, steps: [...kept, ...answer.steps] }
    this.#known = 0
    this.reload()
    return { ...answer, steps: [] }
  }

  #entriesOf(kind: StepKind): Map<string, Entry> {
    return kind === 'signal' ? this.#signals : this.#entries
  }

  #takeRequest(): SaveRequest {
    let count = 0
    for (let size = 0; count < this.#writes.length && size < maxRequestSize; count++)
      size += sizeOf(this.#writes[count]!)
    const request = this.#requestFor(this.#writes.splice(0, count))
    request.run.loads = this.#loads || !request.steps.every(isEnding)
    request.run.progress = this.#progress
    this.#hasWaits ||= request.run.loads
    this.#loads = false
    this.#progress = undefined
    return request
  }

  #requestFor(steps: StepWrite[]): SaveRequest {
    const { message, ports, startedAt } = this.#parts
    const { id, lease, leaseMs } = message
    this.#askedAt = ports.clock.now()
    const ageMs = this.#hasSaved ? undefined : Math.round(this.#askedAt - startedAt)
    const advances = steps.some(({ state }) => state !== 'pending')
    this.hasAdvanced ||= advances
    return { run: { id, lease, leaseMs, known: this.#known, ageMs, advances, waits: this.#hasWaits }, steps }
  }
}
