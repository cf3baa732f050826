import { Alarm } from '../../../base/ports/alarm.ts'
import { isMillraceError } from '../../../base/errors/millrace-error.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import { isOnesTrouble } from '../../../postgres/db/set-aside.ts'
import { splitRefused } from '../../../postgres/db/split-refused.ts'
import type { Lease } from '../lane/lease.ts'
import type { EngineSettings } from '../limits/settings.ts'
import { Apart, oldestMs } from './apart.ts'
import { ShortLeases } from './short-leases.ts'
import type { Flushed, FlushedWebhook, WebhookOutcomes } from './write-outcomes.ts'

/** Something that works on a leased webhook and has outcomes to write. */
export interface Writer {
  readonly lease: Lease
  readonly webhook: { tenant: string | null }
  /** Returns what to write now; null if there is nothing and no renewal is due. */
  takeOutcomes(): WebhookOutcomes | null
  /** Returns outcomes that only renew the lease. */
  renewal(): WebhookOutcomes
  /** Such a renewal was written beside a flush. */
  renewed(answer: FlushedWebhook, sentAt: number): void
  /** The outcomes were written, by a statement that was sent at the local time `sentAt`. */
  written(outcomes: WebhookOutcomes, answer: FlushedWebhook, sentAt: number): void
  /** The outcomes were not written: the next flush takes them again. */
  notWritten(): void
  /** The lease was lost, or is given up: nothing more is written for this webhook (W5). */
  lose(): void
}

/** A writer's part of a statement. */
export interface Flying {
  writer: Writer
  outcomes: WebhookOutcomes
  /** Its real outcomes are saved by another statement. */
  isRenewal?: true
}

/** The options of a {@link Flusher}. */
export interface FlusherOptions {
  clock: Clock
  writers: () => Iterable<Writer>
  /** Runs the statement; see write-outcomes.ts. */
  write(outcomes: WebhookOutcomes[], leaseMs: number): Promise<Flushed>
  /** The same beside a flush that is under way. It is never repeated. */
  writeBeside: FlusherOptions['write']
  onError(error: unknown): void
  /** Notes that Postgres has refused a webhook's outcomes, or only their texts. Returns when to try again, in milliseconds. */
  setAside(kind: 'webhook' | 'texts', webhookId: string, error: unknown): Promise<number>
  /** A lease has run out, and the webhook's outcomes can't be saved any more. */
  onLost(webhookId: string): void
  /** Whether overdue writers wait for a database that is away. A drain, or an engine that stops, has no time for that. */
  outwaitsOutages(): boolean
  /** Whether a drain has only its reserve of requests left. */
  isSpent(): boolean
  /** The database has answered a flush after `holdsClaims` had returned true. */
  onCaughtUp(): void
  settings: EngineSettings
}

/** The pause after a failed flush. */
const retryMs = 500
/** A statement is full at this many characters of answers and messages: Neon's HTTP endpoint accepts 10 MB. */
const fullFlush = 2_000_000

/** Writes the outcomes of all webhooks together, one statement at a time. */
export class Flusher {
  readonly #options: FlusherOptions
  readonly #alarm: Alarm
  /** Undefined: leases have a fixed length. */
  readonly #short: ShortLeases | undefined
  readonly #apart: Apart
  #answeredAt = -Infinity
  #hasHeldClaims = false
  #running = false
  /** The next flush became due while this one was still running. */
  #overdue = false
  #closed = false

  constructor(options: FlusherOptions) {
    this.#options = options
    this.#alarm = new Alarm(options.clock, () => void this.#run())
    this.#apart = new Apart({
      ...options,
      save: (flying) => this.#save(flying),
      onFailure: (flying, error) => this.#fail(flying, error),
    })
    const { longestLeaseMs } = options.settings
    if (longestLeaseMs !== undefined) this.#short = new ShortLeases(options, longestLeaseMs)
  }

  /** The length for the next claim or renewal. */
  get leaseMs(): number {
    return this.#short?.lengthMs ?? this.#options.settings.leaseMs
  }

  /** Call this with the round trip of a claim: a short lease grows with it. */
  took(ms: number): void {
    this.#short?.took(ms)
  }

  /** Requests a flush within this many milliseconds. The earliest request wins. */
  request(withinMs: number): void {
    if (!this.#closed) this.#alarm.ring(withinMs)
  }

  /**
   * Whether claims have to wait for a flush. After an outage, a claim would otherwise take the engine's own overdue
   * webhooks, and send again what their lanes haven't saved.
   */
  holdsClaims(): boolean {
    const { clock, writers } = this.#options
    // flushes get through, so an overdue webhook is locked, and must not delay the others
    if (clock.now() - this.#answeredAt < 2 * retryMs) return false
    for (const writer of writers()) {
      if (!writer.lease.isOverdue || this.#apart.writers.has(writer)) continue
      if (!this.#hasHeldClaims) this.request(0)
      this.#hasHeldClaims = true
      return true
    }
    return false
  }

  /** Saves everything now, also what is set aside. */
  hurry(): void {
    this.#apart.hurry()
    this.request(0)
  }

  /** Anything not flushed by now is dropped. */
  close(): void {
    this.#closed = true
    this.#alarm.cancel()
    this.#apart.close()
    this.#short?.ended()
  }

  async #run(): Promise<void> {
    this.#overdue = this.#running
    if (this.#running) return
    this.#running = true
    const againInMs = await this.#flush()
    this.#running = false
    if (againInMs !== null) this.request(againInMs)
    if (this.#overdue) this.request(0)
  }

  /** Returns after how many milliseconds to flush again; null: no need. */
  async #flush(): Promise<number | null> {
    const { clock, settings } = this.#options
    const { flying, open, full } = this.#take()
    // a webhook with nothing to write still needs its lease renewed in time
    let next = full ? 0 : open === 0 ? null : settings.leaseMs / 4
    if (open === 0) this.#short?.answered()
    if (flying.length === 0) return next
    const sentAt = clock.now()
    this.#short?.sent()
    // by customer, so that others don't wait until each of a customer's webhooks has been tried
    await splitRefused(
      byCustomer(flying),
      (customers) => this.#save(customers.flat()),
      (customers, error) => {
        // a refusal is an answer too, so the leases of customers later in a long split are still renewed
        if (isOnesTrouble(error)) this.#short?.answered()
        const failed = customers.flat().filter(({ isRenewal }) => !isRenewal)
        if (isOnesTrouble(error) && failed.length > 0) return this.#apart.add(failed)
        // not even their leases can be renewed
        if (isOnesTrouble(error)) return customers.flat().forEach(({ writer }) => writer.lose())
        this.#fail(failed, error)
        next = retryMs
      },
      isOnesTrouble,
    )
    this.took(clock.now() - sentAt)
    this.#short?.ended()
    return next
  }

  async #save(all: Flying[]): Promise<void> {
    const { leaseMs } = this
    const sentAt = this.#options.clock.now()
    const { held, busy } = await this.#options.write(
      all.map(({ outcomes }) => outcomes),
      leaseMs,
    )
    this.#answered()
    const answers = new Map(held.map((answer) => [answer.webhookId, answer]))
    for (const { writer, outcomes, isRenewal } of all) {
      const answer = answers.get(outcomes.webhookId)
      if (answer !== undefined && outcomes.renew) writer.lease.lengthMs = leaseMs
      if (isRenewal) {
        if (answer !== undefined) writer.renewed(answer, sentAt)
      } else if (answer !== undefined) {
        writer.written(outcomes, answer, sentAt)
        if (outcomes.release || !writer.lease.isOverdue) continue
        // the answer took so long that it is no proof any more
        writer.lease.ask()
        this.request(0)
      } else if (busy.includes(outcomes.webhookId)) {
        writer.notWritten()
        this.request(retryMs)
      } else {
        // otherwise, a seek or a deletion has ended the lease
        if (writer.lease.isOverdue) this.#options.onLost(outcomes.webhookId)
        writer.lose()
      }
    }
  }

  #fail(flying: Flying[], error: unknown): void {
    this.#options.onError(error)
    for (const { writer } of flying) this.#takeBack(writer, error)
    this.request(retryMs)
  }

  #answered(): void {
    this.#answeredAt = this.#options.clock.now()
    this.#short?.answered()
    if (this.#hasHeldClaims) this.#options.onCaughtUp()
    this.#hasHeldClaims = false
  }

  /** Takes as many outcomes as fit into one statement, the smallest first. The rest waits for the next one. */
  #take() {
    const taken: [size: number, one: Flying][] = []
    const flying: Flying[] = []
    const renew = (writer: Writer): void => {
      if (writer.lease.isToRenew) flying.push({ writer, outcomes: writer.renewal(), isRenewal: true })
    }
    let open = 0
    for (const writer of this.#options.writers()) {
      open++
      if (writer.lease.ageMs > oldestMs) writer.lose()
      if (this.#apart.writers.has(writer)) {
        renew(writer)
        continue
      }
      const one = this.#apart.take(writer)
      if (one !== null) taken.push([sizeOf(one.outcomes), one])
      // it has nothing to save, and has waited too long for a read to renew its lease
      else if (writer.lease.isOverdue) writer.lose()
    }
    let total = 0
    for (const [size, one] of taken.sort(([a], [b]) => a - b)) {
      if (size > fullFlush) this.#apart.add([one])
      else if ((total += size) <= fullFlush) flying.push(one)
      else {
        one.writer.notWritten()
        renew(one.writer)
      }
    }
    return { flying, open, full: total > fullFlush }
  }

  /**
   * An overdue writer outwaits an outage. But a missing grant or migration may last, so then it only gets as
   * long as the longest lease.
   */
  #takeBack(writer: Writer, error: unknown): void {
    const { settings, outwaitsOutages } = this.#options
    writer.notWritten()
    if (!writer.lease.isOverdue) return
    const outwaits = isMillraceError(error) && error.retryable && outwaitsOutages()
    if (outwaits || writer.lease.ageMs < (settings.longestLeaseMs ?? 0)) writer.lease.ask()
    else writer.lose()
  }
}

function byCustomer(flying: Flying[]): Flying[][] {
  const groups = new Map<unknown, Flying[]>()
  for (const one of flying) {
    const customer = one.writer.webhook.tenant ?? one
    if (groups.get(customer)?.push(one) === undefined) groups.set(customer, [one])
  }
  return [...groups.values()]
}

function sizeOf({ rows, log, formatRows }: WebhookOutcomes): number {
  const texts = [...rows, ...log]
  return texts.reduce(
    (sum, { error, answer }) => sum + (error?.length ?? 0) + (answer?.length ?? 0) + 100,
    formatRows?.size ?? 0,
  )
}
