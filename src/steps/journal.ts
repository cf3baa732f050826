import type { StepKind } from '../api/run.ts'
import type { Executor } from '../db/port.ts'
import { invalidInput, isMillraceError, tooLarge } from '../errors/millrace-error.ts'
import { createBackoff } from '../ports/backoff.ts'
import type { Ports } from '../ports/ports.ts'
import { sleep } from '../ports/sleep.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { afterError } from '../queues/work/options.ts'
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

/** A saved step, with the local time when it is due. */
export type Entry = SavedStep & { dueAt: number }

type Named = Pick<SavedStep, 'name' | 'kind'>

const maxRequestSize = 3 * 1024 * 1024
const encoder = new TextEncoder()

/** The steps of a run as its worker knows them, and the writes that are on their way. One statement at a time. */
export class Journal {
  /** `broken`: a statement has failed for good, with {@link error}. */
  state: SaveAnswer['lease'] | 'parking' | 'broken' = 'held'
  error: unknown
  isSending = false
  /** The highest position that the code had seen when it reached a step that is saved. */
  seen = 0
  readonly #parts: JournalParts
  readonly #entries = new Map<string, Entry>()
  /** Apart, because anybody can send one with the name of another step. */
  readonly #signals = new Map<string, Entry>()
  /** Of the steps that the code has reached, now or earlier. */
  readonly #kinds = new Map<string, StepKind>()
  readonly #sizes = new Map<string, number>()
  #bytes = 0
  readonly #writes: StepWrite[] = []
  readonly #unsaved = new Set<string>()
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

  /** Notes that the code has reached a step. @throws INVALID_INPUT */
  admit({ name, kind }: Named): void {
    const before = this.#kinds.get(name) ?? kind
    if (before !== kind)
      throw invalidInput('kind', `was ${before} and is now ${kind}: give the step another name`)
    if (this.#kinds.set(name, kind).size > runLimits.steps)
      throw invalidInput('steps', `are limited to ${runLimits.steps} in a run`)
  }

  /** Adds the result of a step to the size of the run. @throws BODY_TOO_LARGE */
  count(name: string, result: string | null): void {
    const text = result ?? ''
    const bytes = /^[ -~]*$/.test(text) ? text.length : encoder.encode(text).length
    const total = this.#bytes + bytes - (this.#sizes.get(name) ?? 0)
    if (total > runLimits.bytes) throw tooLarge('the sum of all results', runLimits.bytes)
    this.#bytes = total
    this.#sizes.set(name, bytes)
  }

  /** These three are for the next {@link flush}. */
  write(step: StepWrite): void {
    this.#writes.push(step)
    this.#unsaved.add(step.name)
  }

  report(progress: string): void {
    this.#progress = progress
  }

  reload(): void {
    this.#loads = this.#hasWaits = true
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
      const answer = await this.#send(request)
      this.state = answer.lease
      this.learn(answer)
    } catch (error) {
      this.state = 'broken'
      this.error = error
    }
    for (const { name } of request.steps) this.#unsaved.delete(name)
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
      this.#entriesOf(step.kind).set(
        step.name,
        Object.assign(step, { dueAt: now + (step.dueInMs ?? Infinity) }),
      )
      this.#known = Math.max(this.#known, step.position ?? 0)
      if (step.seen === null) continue
      this.#kinds.set(step.name, step.kind)
      this.seen = Math.max(this.seen, step.seen)
    }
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
    return { run: { id, lease, leaseMs, known: this.#known, ageMs, advances, waits: this.#hasWaits }, steps }
  }

  /** Tries for as long as a lease lasts, so that a short outage doesn't make a step run again. */
  async #send(request: SaveRequest): Promise<SaveAnswer> {
    const { save, message, ports, signal } = this.#parts
    const until = ports.clock.now() + message.leaseMs
    for (let backoff; ;) {
      try {
        return await save(request)
      } catch (error) {
        if (!isMillraceError(error) || !error.retryable || signal.aborted || ports.clock.now() >= until)
          throw error
        ports.log.warn({ run: message.id, err: error }, 'Could not save the steps of a run')
        backoff ??= createBackoff({ ...afterError, random: ports.random })
        await sleep(ports.clock, backoff.next(), signal)
      }
    }
  }
}
