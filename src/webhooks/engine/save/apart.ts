import type { TimerHandle } from '../../../base/ports/ports.ts'
import { isLocked } from '../../../postgres/db/lock-timeout.ts'
import { isOnesTrouble } from '../../../postgres/db/set-aside.ts'
import { refusedText, splitRefused } from '../../../postgres/db/split-refused.ts'
import type { FlusherOptions, Flying, Writer } from './flush.ts'
import type { WebhookOutcomes } from './write-outcomes.ts'

/** Older outcomes are dropped. Written after the last pass of sweep_erased.sql, they would bring back records of an erased event (O3). */
export const oldestMs = 600_000
/** A drain, or an engine that stops, only waits this long for a lock, and not at all after a refusal. */
const lockWaitMs = 8_000

interface ApartOptions extends Pick<FlusherOptions, 'clock' | 'setAside' | 'outwaitsOutages' | 'isSpent'> {
  save(flying: Flying[]): Promise<void>
  onFailure(flying: Flying[], error: unknown): void
}

/** Saves the outcomes that would hold up a flush beside it, one statement at a time (D6). Flushes only renew their leases. */
export class Apart {
  /** With the local time at which each was taken apart, and the timer of its next try. */
  readonly writers: Map<Writer, { since: number; timer?: TimerHandle }> = new Map()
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
    if (outcomes === null) return null
    const until = this.#bareUntil.get(outcomes.webhookId)
    if (until !== undefined && until > this.#options.clock.now())
      return { writer, outcomes: withoutTexts(outcomes) }
    this.#bareUntil.delete(outcomes.webhookId)
    return { writer, outcomes }
  }

  add(all: Flying[], since: number = this.#options.clock.now()): void {
    for (const { writer } of all) this.writers.set(writer, { since })
    const fail = (flying: Flying[], error: unknown): void => {
      for (const { writer } of flying) this.writers.delete(writer)
      this.#options.onFailure(flying, error)
    }
    const onFailure = (flying: Flying[], error: unknown): unknown =>
      isOnesTrouble(error)
        ? this.#setAside(flying[0]!, since, error).catch((other: unknown) => fail(flying, other))
        : fail(flying, error)
    this.#last = this.#last.then(() =>
      splitRefused(all, (some) => this.#save(some), onFailure, isOnesTrouble),
    )
  }

  /** Tries everything again now. */
  hurry(): void {
    for (const [writer, { timer }] of Array.from(this.writers)) if (timer !== undefined) this.#retry(writer)
  }

  close(): void {
    this.#isClosed = true
    this.hurry()
  }

  #retry(writer: Writer): void {
    const { since, timer } = this.writers.get(writer)!
    this.#options.clock.clearTimeout(timer!)
    this.writers.delete(writer)
    const again = this.take(writer)
    if (again !== null) this.add([again], since)
  }

  async #save(flying: Flying[]): Promise<void> {
    // a drain's last requests are for the other webhooks
    if (this.#isClosed || this.#options.isSpent()) for (const { writer } of flying) writer.lose()
    else await this.#options.save(flying)
    for (const { writer } of flying) this.writers.delete(writer)
  }

  async #setAside({ writer, outcomes }: Flying, since: number, error: unknown): Promise<void> {
    const { clock, setAside, outwaitsOutages } = this.#options
    const id = outcomes.webhookId
    const saveBare = (): Promise<boolean> =>
      this.#save([{ writer, outcomes: withoutTexts(outcomes) }]).then(() => true)
    if (!isLocked(error) && (await saveBare().catch(() => false)))
      return void this.#bareUntil.set(id, clock.now() + (await setAside('texts', id, error).catch(() => 0)))
    const gapMs = await setAside('webhook', id, error)
    const keptMs = outwaitsOutages() ? oldestMs : Number(isLocked(error)) * lockWaitMs
    writer.notWritten()
    this.writers.delete(writer)
    if (this.#isClosed || clock.now() + gapMs > since + keptMs) writer.lose()
    else this.writers.set(writer, { since, timer: clock.setTimeout(() => this.#retry(writer), gapMs) })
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
