import { forLog } from '../../base/errors/bare-error.ts'
import type { Executor } from '../../postgres/db/port.ts'
import type { InContext } from '../../base/ports/keep-context.ts'
import { withEscapes } from '../../postgres/db/with-escapes.ts'
import { asciiJson } from '../../base/errors/escape-text.ts'
import { runFacts } from '../queues/log-facts.ts'
import { appendEntries, sizeOfEntry, type NewEntry, type NumberedEntry } from './append-entries.ts'
import { entryKinds, type EntryKind } from './entry-kinds.ts'
import { writerOf, type EntryWriter } from './entry-writer.ts'
import type { RunHost } from './job-code.ts'
import { whileLeased, type LeaseParts } from '../queues/work/while-leased.ts'

/** What a {@link RunRecord} needs. */
export interface RecordParts extends Omit<LeaseParts, 'signal'> {
  host: RunHost
  /** The worker's context. Statements run in it, because runs share them. */
  inOwnContext: InContext
  /** A statement has shown that the run was cancelled, or that another worker has it. */
  onLost(): void
}

/** `order` counts the entries of all kinds. */
type Pending = NumberedEntry & { order: number }

const maxRequestSize = 3 * 1024 * 1024
/** With more than this on its way, a run should wait. */
const backlogSize = 1024 * 1024
const warning = 'Could not store the output or the logs of a run'

/** The output, the logs and the errors that a run adds under one lease. One statement at a time, in the background. */
export class RunRecord {
  readonly #parts: RecordParts
  readonly #writer: EntryWriter
  /** Not known to be stored, in order. */
  #entries: Pending[] = []
  #size = 0
  #added = 0
  readonly #numbers: Record<EntryKind, number> = { output: 0, log: 0, error: 0 }
  #sending: Promise<void> | undefined
  /** The shortest delay of the entries that were added since the writer was last told. */
  #delayMs = Infinity
  #isOpen = true
  /** Why an entry that is required wasn't stored. */
  #failure: { error: unknown } | undefined

  constructor(parts: RecordParts) {
    this.#parts = parts
    this.#writer = writerOf(parts.host, parts.ports.clock)
  }

  /** False once nothing more can be stored. */
  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Whether {@link flush} has nothing to do or to report. */
  get isStored(): boolean {
    return this.#entries.length === 0 && this.#failure === undefined
  }

  /** Whether a writer should wait for {@link flush}. Not with one session, which that writer may be holding. */
  get hasBacklog(): boolean {
    return this.#size > backlogSize && this.#writer.hasSpare && !this.#parts.host.db.pool?.hasOneSession
  }

  /** Never throws. */
  add(entry: NewEntry): void {
    if (!this.#isOpen) return
    const { host, ports } = this.#parts
    // after a timeout, the worker soon gives the message back
    if (this.#added === 0) host.signal.addEventListener('abort', this.#sendSoon)
    const { delayMs, keepLast = Infinity } = entryKinds[entry.kind]
    const number = ++this.#numbers[entry.kind]
    this.#entries.push({ ...entry, number, order: ++this.#added, addedAt: ports.clock.now() })
    this.#size += sizeOfEntry(entry)
    if (number % keepLast === 0)
      this.#filter((other) => other.kind !== entry.kind || other.number > number - keepLast)
    this.#schedule(delayMs)
  }

  /** Resolves when all that was added so far is stored, or the lease is lost. Rejects if a required entry failed. */
  async flush(): Promise<void> {
    const until = this.#added
    while ((this.#entries[0]?.order ?? Infinity) <= until) await (this.#sending ??= this.#send())
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /**
   * Stores what {@link flush} would with a connection of the caller's, and starts its statement at once. That may still
   * roll back, so the entries are sent again.
   */
  async saveIn(on: Executor): Promise<void> {
    const { message, ports } = this.#parts
    if (this.#failure !== undefined) throw this.#failure.error
    // a transaction can't repeat a statement that its database's encoding has refused
    const entries = this.#entries.map((entry) =>
      entry.kind === 'log' ? { ...entry, data: asciiJson(entry.data) } : entry,
    )
    if (entries.length > 0) await appendEntries(on, [{ message, entries }], ports.clock.now())
  }

  /** Takes no more entries, and flushes. */
  close(): Promise<void> {
    this.#isOpen = false
    return this.flush()
  }

  /** Keeps those that `isKept` accepts. */
  #filter(isKept: (entry: Pending) => boolean): void {
    this.#entries = this.#entries.filter(isKept)
    this.#size = this.#entries.reduce((sum, entry) => sum + sizeOfEntry(entry), 0)
  }

  #schedule(delayMs: number): void {
    if (delayMs >= this.#delayMs) return
    this.#delayMs = delayMs
    this.#parts.inOwnContext(() => {
      if (this.#delayMs < Infinity) this.#writer.schedule(this.#sendSoon, this.#delayMs)
    })
  }

  readonly #sendSoon = (): void => {
    if (this.#entries.length > 0) this.#sending ??= this.#send()
  }

  /** Never rejects. */
  async #send(): Promise<void> {
    const { message, ports, host, inOwnContext } = this.#parts
    const entries = this.#nextEntries()
    this.#writer.cancel(this.#sendSoon)
    this.#delayMs = Infinity
    try {
      const isHeld = await new Promise((resolve) => {
        const append = (): Promise<boolean> =>
          withEscapes((escape) =>
            this.#writer.append({
              message,
              entries: entries.map((entry) =>
                entry.kind === 'output' ? entry : { ...entry, data: escape.json(entry.data) },
              ),
            }),
          )
        inOwnContext(() => resolve(whileLeased({ message, ports, signal: host.signal }, warning, append)))
      })
      if (!isHeld) {
        this.#giveUp()
        this.#parts.onLost()
      }
    } catch (error) {
      ports.log.warn({ ...runFacts(message), err: forLog(error) }, warning)
      if (entries.some(({ kind }) => entryKinds[kind].isRequired)) {
        this.#failure = { error }
        this.#giveUp()
      }
    }
    this.#filter(({ order }) => order > entries.at(-1)!.order)
    this.#sending = undefined
    // the writer may have called meanwhile
    this.#delayMs = Infinity
    for (const { kind } of this.#entries) this.#schedule(entryKinds[kind].delayMs)
  }

  #nextEntries(): Pending[] {
    let count = 0
    for (let size = 0; count < this.#entries.length && size < maxRequestSize; count++)
      size += sizeOfEntry(this.#entries[count]!)
    return this.#entries.slice(0, count)
  }

  #giveUp(): void {
    this.#isOpen = false
    this.#filter(() => false)
    this.#writer.cancel(this.#sendSoon)
  }
}
