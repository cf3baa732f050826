import { invalidInput, tooLarge } from '../../base/errors/millrace-error.ts'
import { byteLengthOf } from '../../base/errors/text.ts'
import { unlessThrown } from '../../base/errors/unless-thrown.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import type { Execution } from './execution.ts'
import { FinalChunks } from './final-chunks.ts'
import { runLimits, savedText } from './limits.ts'
import { refuseValue, type Caller } from './refused-values.ts'
import type { RunRecord } from './run-record.ts'
import { originalAttempt, trackAttempts, type StepAttempt } from './step-attempt.ts'
import type { Chunks, StoredOutput } from './stored-output.ts'

/** What a {@link RunOutput} needs. */
export interface OutputParts {
  message: ClaimedMessage
  handler: Caller
  record: RunRecord
  /** Returns the value to store, or throws. */
  check: ((chunk: unknown) => unknown) | undefined
  /** Where the handler's code is; undefined before its first step. */
  steps(): Pick<Execution, 'moment' | 'hasOpenSteps' | 'replay'> | undefined
  /** Settles when the worker is done with the run. */
  ended: Promise<unknown>
}

const goOn = Promise.resolve()

/**
 * Turns the calls of `emit` into entries, so that no chunk stands twice (R19).
 *
 * A step that has ended doesn't run again. One that starts again withdraws its chunks, with a `restart`. The handler's own
 * code runs again with every replay. Once it has gone on to a step or a wait, a `mark` makes its chunks final, and replays
 * skip them. Those after the last mark are withdrawn like a step's.
 *
 * After a deploy, a replay may pass other steps. So its chunks are also known by their values. One that is unknown before
 * the replay has caught up, or known after it, is held: it was a repeat if the code goes on to a step that it has reached
 * before, and otherwise it is new.
 */
export class RunOutput {
  readonly #parts: OutputParts
  /** What a restart would withdraw, by step; null: the handler. */
  readonly #open = new Map<string | null, Chunks>()
  /** Positions follow from it, because nobody else writes under this lease. */
  #last = 0
  #count = 0
  #bytes = 0
  /** When the handler has emitted its open chunks. */
  #moment = 0
  #replaysUntil = 0
  #replaysLeft = 0
  #final = new FinalChunks()
  /** As JSON. They count as long as the replay has made just so many moves. */
  #held: { moves: number; chunks: string[] } | undefined
  #latest: StepAttempt | undefined
  #hasContexts: boolean | undefined

  constructor(parts: OutputParts) {
    this.#parts = parts
  }

  /** Continues after earlier attempts. */
  resume({ last, markedUntil, excerpts, sources }: StoredOutput): void {
    this.#last = last
    this.#replaysUntil = markedUntil
    this.#final = new FinalChunks(excerpts)
    for (const { step, isFinal, ...chunks } of sources) {
      this.#count += chunks.count
      this.#bytes += chunks.bytes
      if (isFinal) this.#replaysLeft = chunks.count
      else this.#open.set(step, chunks)
    }
    this.#withdraw(null, this.#parts.message.attempt)
  }

  /** Returns the function for the job's code. */
  connect(): (chunk: unknown) => Promise<void> {
    this.#hasContexts ??= trackAttempts(this.#parts.ended)
    return this.#emit
  }

  /** An attempt of a step starts. */
  begin(attempt: StepAttempt): void {
    this.#latest = attempt
    this.#withdraw(attempt.name, attempt.attempt)
  }

  /** Makes the handler's chunks final, if it has gone on since. @param isWaiting only a step can move it on */
  mark(isWaiting = false): void {
    if (!this.#open.has(null) || !(isWaiting || this.#now() > this.#moment)) return
    this.#open.delete(null)
    const until = Math.max(this.#moment + 1, this.#replaysUntil)
    this.#add('mark', null, this.#parts.message.attempt, String(until))
  }

  /** The code goes on to a new step, or has returned: adds the chunks that were held. */
  release(): void {
    const held = this.#held
    const replay = this.#parts.steps()?.replay
    this.#held = undefined
    if (held === undefined || held.moves !== replay?.moves) return
    for (const data of held.chunks) {
      if ((replay.isBehind && this.#final.resembles(data)) || !this.#fits(data)) continue
      this.#replaysLeft++
      this.#addOfHandler(data)
    }
  }

  readonly #emit = (chunk: unknown): Promise<void> => {
    const { record, steps } = this.#parts
    const attempt = this.#caller()
    if (!record.isOpen || (attempt === undefined ? this.#isReplay(chunk) : attempt.isOver)) return goOn
    try {
      const data = this.#textOf(chunk)
      if (attempt === undefined) {
        this.release()
        this.#addOfHandler(data)
      } else this.#addChunk(attempt.name, attempt.attempt, data)
    } catch (error) {
      throw refuseValue(attempt ?? this.#parts.handler, error)
    }
    // beside open steps, a wait would change the order in which the code sees things (R1)
    const waits = record.hasBacklog && (attempt !== undefined || steps()?.hasOpenSteps !== true)
    return waits ? record.flush().catch(() => {}) : goOn
  }

  #caller(): StepAttempt | undefined {
    const attempt = originalAttempt(this.#parts.message)
    return attempt ?? (this.#hasContexts || this.#latest?.isOver ? undefined : this.#latest)
  }

  #now(): number {
    return this.#parts.steps()?.moment ?? 0
  }

  /** The count is for the retry of a failed run, in which the step that has failed ends at a later moment (R7). */
  #isReplay(chunk: unknown): boolean {
    const replay = this.#parts.steps()?.replay
    const isBehind = replay?.isBehind === true
    const isEarly = !isBehind && this.#now() < this.#replaysUntil
    if (this.#replaysLeft <= 0 && !isBehind) return isEarly && this.#latest === undefined
    // a repeat must not fail the run, even if a new schema rejects it
    const data = unlessThrown(() => this.#textOf(chunk))
    const isKnown = data !== undefined && this.#final.take(data)
    const isExpected = isBehind || isEarly
    if (!isKnown && !(isExpected && this.#replaysLeft > 0)) return false
    if (isEarly || (isKnown && isBehind)) this.#held = undefined
    else if (data !== undefined && replay !== undefined) {
      if (this.#held?.moves !== replay.moves) this.#held = { moves: replay.moves, chunks: [] }
      this.#held.chunks.push(data)
    }
    this.#replaysLeft--
    return true
  }

  #fits(data: string): boolean {
    return this.#count < runLimits.chunks && this.#bytes + byteLengthOf(data) <= runLimits.outputBytes
  }

  #addOfHandler(data: string): void {
    this.mark()
    this.#moment = this.#now()
    this.#addChunk(null, this.#parts.message.attempt, data)
  }

  #textOf(chunk: unknown): string {
    const { check } = this.#parts
    return savedText(check ? check(chunk) : chunk, 'chunk', runLimits.chunkBytes) ?? 'null'
  }

  #addChunk(step: string | null, attempt: number, data: string): void {
    const bytes = byteLengthOf(data)
    if (this.#count >= runLimits.chunks)
      throw invalidInput('chunks', `are limited to ${runLimits.chunks} in a run`)
    if (this.#bytes + bytes > runLimits.outputBytes)
      throw tooLarge('the output of a run', runLimits.outputBytes)
    this.#add('chunk', step, attempt, data)
    const open = this.#open.get(step) ?? { from: this.#last, count: 0, bytes: 0 }
    this.#open.set(step, open)
    open.count++
    open.bytes += bytes
    this.#count++
    this.#bytes += bytes
  }

  #withdraw(step: string | null, attempt: number): void {
    const open = this.#open.get(step)
    if (open === undefined) return
    this.#open.delete(step)
    this.#count -= open.count
    this.#bytes -= open.bytes
    this.#add('restart', step, attempt, String(open.from))
  }

  #add(type: 'chunk' | 'restart' | 'mark', step: string | null, attempt: number, data: string): void {
    this.#last++
    this.#parts.record.add({ kind: 'output', type, step, attempt, data })
  }
}
