import type { TimerHandle } from '../../../base/ports/ports.ts'
import { isLocked } from '../../../postgres/db/lock-timeout.ts'
import { isOnesTrouble } from '../../../postgres/db/set-aside.ts'
import { refusedText, splitRefused } from '../../../postgres/db/split-refused.ts'
import type { FlusherOptions, Flying, Writer } from './flush.ts'
import type { WebhookOutcomes } from './write-outcomes.ts'

/** After a longer gap, the outcomes would be too old to save (O3). They are dropped, so their events are sent again. */
const longestGapMs = 300_000
/** The same for a drain, which only waits for a lock. */
const longestDrainGapMs = 4_000

interface ApartOptions extends Pick<FlusherOptions, 'clock' | 'setAside' | 'outwaitsOutages'> {
  save(flying: Flying[]): Promise<void>
  onFailure(flying: Flying[], error: unknown): void
}

/** Saves the outcomes that would hold up a flush beside it, one statement at a time (D6). Flushes only renew their leases. */
export class Apart {
  /** With the timer of the next try, if it is set aside. */
  readonly writers: Map<Writer, TimerHandle | null> = new Map()
  readonly #options: ApartOptions
  /** By webhook: until when its texts are left out. */
  readonly #bareUntil = new Map<string, number>()
  #isClosed = false
  #last: Promise<void> = Promise.resolve()

  constructor(options: ApartOptions) {
    this.#options = options
  }

  /** Takes a writer's outcomes, without the texts if Postgres has lately refused those. */
  take(writer: Writer): Flying | null {
    const outcomes = writer.takeOutcomes()
    const until = outcomes && this.#bareUntil.get(outcomes.webhookId)
    if (!until) return outcomes && { writer, outcomes }
    if (until <= this.#options.clock.now()) this.#bareUntil.delete(outcomes.webhookId)
    return { writer, outcomes: until > this.#options.clock.now() ? withoutTexts(outcomes) : outcomes }
  }

  add(all: Flying[]): void {
    for (const { writer } of all) this.writers.set(writer, null)
    const onFailure = (flying: Flying[], error: unknown): unknown =>
      isOnesTrouble(error)
        ? this.#refused(flying[0]!, error).catch((other: unknown) => this.#fail(flying, other))
        : this.#fail(flying, error)
    this.#last = this.#last.then(() =>
      splitRefused(all, (some) => this.#save(some), onFailure, isOnesTrouble),
    )
  }

  close(): void {
    this.#isClosed = true
    for (const timer of this.writers.values()) if (timer !== null) this.#options.clock.clearTimeout(timer)
  }

  async #save(flying: Flying[]): Promise<void> {
    if (!this.#isClosed) await this.#options.save(flying)
    for (const { writer } of flying) this.writers.delete(writer)
  }

  #fail(flying: Flying[], error: unknown): void {
    for (const { writer } of flying) this.writers.delete(writer)
    this.#options.onFailure(flying, error)
  }

  async #refused({ writer, outcomes }: Flying, error: unknown): Promise<void> {
    const { clock, setAside, outwaitsOutages } = this.#options
    const id = outcomes.webhookId
    const bare = [{ writer, outcomes: withoutTexts(outcomes) }]
    if (
      !isLocked(error) &&
      (await this.#save(bare).then(
        () => true,
        () => false,
      ))
    )
      return void this.#bareUntil.set(id, clock.now() + (await setAside('texts', id, error).catch(() => 0)))
    const gapMs = await setAside('webhook', id, error)
    writer.notWritten()
    if (gapMs > (outwaitsOutages() ? longestGapMs : isLocked(error) ? longestDrainGapMs : 0)) writer.lose()
    const retry = (): void => {
      this.writers.delete(writer)
      const again = this.take(writer)
      if (again !== null) this.add([again])
    }
    if (!this.#isClosed) this.writers.set(writer, clock.setTimeout(retry, gapMs))
  }
}

function withoutTexts(outcomes: WebhookOutcomes): WebhookOutcomes {
  const { rows, log, disable, formatRows } = outcomes
  const bare = <Row extends { error: string | null; formatError?: string }>(row: Row): Row => ({
    ...row,
    answer: null,
    error: row.error && refusedText,
    formatError: row.formatError && refusedText,
  })
  const requests = formatRows?.requests.map((row) => ({ ...row, request: null, answer: undefined })) ?? []
  return {
    ...outcomes,
    rows: rows.map(bare),
    log: log.map(bare),
    disable: disable && refusedText,
    formatRows: formatRows && { ...formatRows, requests, size: 0 },
  }
}
