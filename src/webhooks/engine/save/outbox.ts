import { isOwnFormat } from '../../../base/api/webhook-format.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import type { SendResult } from '../../sending/sender.ts'
import type { ClaimedWebhook } from '../claim/claim.ts'
import { notPrepared, type FormatFailure } from '../attempt/format-failure.ts'
import { earlyFactsOf } from '../attempt/early-tries.ts'
import type { Slowed } from '../limits/slowdown.ts'
import { FormatLog } from './format-log.ts'
import type { Item } from '../lane/order.ts'
import type { Progress, Settled } from '../read/progress.ts'
import type { Outcome } from '../attempt/retry-policy.ts'
import { Outages } from './outages.ts'
import { Successes } from './successes.ts'
import type { AttemptRow, DeliveryRow, WebhookOutcomes } from './write-outcomes.ts'

/** The outcome of an attempt that was really made. */
export type Judgement = Exclude<Outcome, { kind: 'abandoned' }>

interface Changes {
  rows: Map<number, DeliveryRow>
  promote: Set<string>
  log: AttemptRow[]
  disable: string | null
  recovered: boolean
}

/** What the attempts since the last flush say about the endpoint. */
interface Health {
  /** An attempt has succeeded. */
  succeeded: boolean
  /** The last attempt failed, and none has succeeded since. */
  failed: boolean
}

/** Never modified. */
const nothing = noChanges()
const unknown: Health = { succeeded: false, failed: false }
const works: Health = { succeeded: true, failed: false }
const none: never[] = []
/** The first delay after a format has failed. The database doubles it. */
const formatRetryMs = 5_000

/** Changes to one webhook that aren't in Postgres yet, collected for the next flush. */
export class Outbox {
  readonly #of: Pick<WebhookOutcomes, 'webhookId' | 'token' | 'version'>
  /** Null: none, as in most flushes. */
  #pending: Changes | null = null
  #health = unknown
  readonly #successes = new Successes()
  readonly #outages: Outages
  /** Null: the webhook has a built-in format, and logs no answers. */
  readonly #formatLog: FormatLog | null
  readonly #logsRequests: boolean
  readonly #logsAnswers: boolean
  readonly #clock: Pick<Clock, 'now' | 'date'>
  readonly #isTimeStopped: boolean | undefined
  #flying: { changes: Changes | null; health: Health } | null = null
  /** The offset in the database; -1: unknown. */
  #offset: number
  #saturated: boolean
  /** What the database knows is settled beyond the offset, and what it will know after the flush in progress. */
  #settled: Settled | null
  #flyingSettled: Settled | null
  /** The last flush left settled events up to this one for the next flush; 0: none. */
  #putOffTo = 0
  /** The webhook was changed: the database doesn't accept the offset any more. */
  #changed = false
  /** The last flush has failed. */
  #isRepeat = false

  constructor(
    {
      id: webhookId,
      version,
      offset,
      saturated,
      settled,
      format,
      tenant,
      logAnswers = false,
      failures = 0,
    }: ClaimedWebhook,
    token: string,
    clock: Pick<Clock, 'now' | 'date'>,
    isTimeStopped?: boolean,
  ) {
    this.#isTimeStopped = isTimeStopped
    this.#outages = new Outages(failures)
    this.#clock = clock
    this.#logsRequests = isOwnFormat(format)
    this.#logsAnswers = logAnswers
    this.#formatLog = this.#logsRequests || logAnswers ? new FormatLog(tenant === null) : null
    this.#of = { webhookId, token, version }
    this.#offset = offset
    this.#saturated = saturated
    this.#settled = this.#flyingSettled = settled
  }

  /** Sets the row of a delivery. A later call for the same delivery replaces an earlier one. */
  put(row: Pick<DeliveryRow, 'offset' | 'unit' | 'state'> & Partial<DeliveryRow>): void {
    const blank = { attempts: 0, delayMs: 0, status: null, error: null, answer: null }
    this.#edit().rows.set(row.offset, { ...blank, ...row })
  }

  /** The unit may have no head: its first delivery becomes one. */
  promote(unit: string): void {
    this.#edit().promote.add(unit)
  }

  /** The unit has a head after all. */
  keepHead(unit: string): void {
    this.#pending?.promote.delete(unit)
  }

  /**
   * Records the outcome of an attempt. Events that succeed right away are logged together and get no row in
   * `deliveries`.
   */
  attempted(item: Item, attempt: number, outcome: Judgement, result: SendResult, slowed?: Slowed): void {
    const delivered = outcome.kind === 'delivered'
    const facts = delivered ? undefined : earlyFactsOf(outcome, result, this.#clock.date)
    if (this.#noteHealth(delivered, facts?.isEarly === true, result)) this.#edit().recovered = true
    const atOnce = delivered && attempt === 1 && result.kind === 'answer'
    if (atOnce) this.#successes.add(item.event.offset, result, this.#clock.now())
    if (atOnce && this.#logsAnswers)
      this.#formatLog?.attempted(item.event, attempt, atOnce, result.sent, result.body)
    else if (this.#logsRequests) this.#formatLog?.attempted(item.event, attempt, atOnce, result.sent)
    if (atOnce && !item.hasRow) return
    const { status, body: answer } = result.kind === 'answer' ? result : { status: null, body: null }
    const error = delivered ? null : outcome.why
    const { offset, tenant } = item.event
    const attempts = outcome.kind === 'retry' && outcome.isFree === true ? attempt - 1 : attempt
    if (!delivered || item.hasRow)
      this.put({
        offset,
        tenant,
        unit: item.unit,
        ...stateAfter(outcome),
        attempts,
        status,
        error,
        answer,
        ...facts,
        isTimeStopped: this.#isTimeStopped,
      })
    if (outcome.kind === 'disable') this.#edit().disable ??= outcome.why
    if (atOnce) return
    this.#edit().log.push({
      offset,
      attempt,
      outcome: outcome.kind === 'disable' ? 'disabled' : outcome.kind,
      durationMs: Math.round(result.durationMs),
      status,
      error,
      answer,
      early: facts?.isEarly === true || undefined,
      endedAt: delivered ? this.#clock.now() : undefined,
      pausedUntil: slowed?.rate === null ? this.#clock.now() + slowed.pauseMs : undefined,
      ...slowed,
    })
  }

  /** Returns whether an outage has ended. An early try that fails is no attempt, so it makes no webhook count as failing. */
  #noteHealth(delivered: boolean, isEarly: boolean, result: SendResult): boolean {
    const now = this.#clock.now()
    if (delivered) {
      this.#health = works
      return this.#outages.succeeded(now)
    }
    if (!isEarly) this.#health = { succeeded: this.#health.succeeded, failed: true }
    return !isEarly && this.#outages.failed(now - result.durationMs)
  }

  /** The format has skipped the event. */
  skipped({ event: { offset }, unit, hasRow }: Item): void {
    this.#formatLog?.skipped(offset)
    if (hasRow) this.put({ offset, unit, state: 'gone' })
  }

  /** The format has failed: the delivery waits, and keeps its attempts. */
  formatFailed(
    { event: { offset, tenant }, unit, attempts }: Item,
    { error: formatError }: FormatFailure,
  ): void {
    this.put({
      offset,
      tenant,
      unit,
      state: 'retrying',
      attempts,
      delayMs: formatRetryMs,
      error: notPrepared,
      formatError,
    })
  }

  /** The units with rows in this state that aren't in the database yet. */
  unitsWith(wanted: DeliveryRow['state']): Set<string | null> {
    const units = new Set<string | null>()
    for (const rows of this.#rowsOf())
      for (const { unit, state } of rows.values()) if (state === wanted) units.add(unit)
    return units
  }

  /** Whether the delivery has a change that isn't in the database yet. */
  has(offset: number): boolean {
    return this.#pending?.rows.has(offset) === true || this.#flying?.changes?.rows.has(offset) === true
  }

  /** The number of rows to write. */
  get size(): number {
    return this.#pending?.rows.size ?? 0
  }

  /** A flush is in progress. */
  get flying(): boolean {
    return this.#flying !== null
  }

  /** The last flush left something for the next one. */
  get hasPutOff(): boolean {
    return this.#putOffTo > 0
  }

  /**
   * Returns what to write now; null if there is nothing, and neither `renew` nor `release` is set.
   *
   * @param savesAll leaves nothing for the next flush
   */
  take(
    progress: Progress,
    flags: Pick<WebhookOutcomes, 'saturated' | 'renew' | 'release'>,
    savesAll: boolean = false,
  ): WebhookOutcomes | null {
    const { saturated, renew, release } = flags
    const offset = progress.lowWater()
    const settled = this.#settledOf(progress, offset, release, savesAll)
    const { rows, promote, log, disable, recovered } = this.#pending ?? nothing
    const dirty = rows.size > 0 || promote.size > 0 || log.length > 0 || disable !== null
    const moved = offset !== this.#offset || saturated !== this.#saturated
    const isLogged = this.#successes.isEmpty && this.#formatLog?.isEmpty !== false
    const isClean = !moved && !dirty && settled === null && isLogged
    if (!renew && !release && isClean) return null
    this.#offset = offset
    this.#saturated = saturated
    this.#flyingSettled = settled ?? this.#settled
    const { webhookId, token, version } = this.#of
    const { succeeded, failed } = this.#health
    this.#flying = { changes: this.#pending, health: this.#health }
    this.#pending = null
    this.#health = unknown
    const now = this.#clock.now()
    for (const line of log) {
      if (line.endedAt !== undefined) line.agoMs = Math.round(now - line.endedAt)
      if (line.pausedUntil !== undefined) line.pauseMs = Math.max(0, Math.ceil(line.pausedUntil - now))
    }
    // no spreads: they take several times as long
    return {
      webhookId,
      token,
      version,
      saturated,
      renew,
      release,
      succeeded,
      failed,
      recovered,
      isInOutage: this.#outages.isOngoing,
      changed: this.#changed,
      isRepeat: this.#isRepeat,
      offset,
      settled,
      disable,
      log,
      successes: this.#successes.take(now, this.#logsAnswers),
      formatRows: this.#formatLog?.take(),
      rows: rows.size === 0 ? none : [...rows.values()],
      promote: promote.size === 0 ? none : [...promote],
    }
  }

  /** Outcomes that only renew the lease. What was taken last stays as it is. */
  renewal(): WebhookOutcomes {
    return {
      ...{ ...this.#of, ...unknown, renew: true, release: false, saturated: false, changed: false },
      ...{ offset: 0, settled: null, disable: null, rows: none, promote: none, log: none, successes: null },
      recovered: false,
      isInOutage: false,
    }
  }

  #settledOf(progress: Progress, offset: number, release: boolean, savesAll: boolean): Settled | null {
    const putOffTo = this.#putOffTo
    this.#putOffTo = 0
    if (this.#changed) return release ? progress.settledOnes(this.#settled) : null
    const unsaved = progress.lastUnsaved(this.#settled)
    // an offset that advances has usually passed them by the next flush, which is cheaper than a list
    const putsOff = !release && !savesAll && offset !== this.#offset && offset >= putOffTo
    if (putsOff) this.#putOffTo = unsaved
    const news = putsOff || unsaved === 0 ? null : progress.settledBeyond(this.#settled)
    // in the same statement that deletes their rows
    return progress.withFinishedRows(news ?? this.#settled) ?? news
  }

  /**
   * The flush was written. If the webhook had been changed before, the database ignored the offset and what is settled
   * beyond it.
   */
  written(changed: boolean): void {
    this.#flying = null
    this.#isRepeat = false
    this.#formatLog?.written()
    if (!changed) this.#settled = this.#flyingSettled
    this.#changed = changed
  }

  /** The flush failed: its changes go back, and newer changes take precedence. */
  giveBack(): void {
    const taken = this.#flying?.changes ?? nothing
    const pending = this.#pending ?? nothing
    const [before, since] = [this.#flying?.health ?? unknown, this.#health]
    this.#flying = null
    this.#isRepeat = true
    this.#successes.giveBack()
    this.#formatLog?.giveBack()
    this.#offset = -1
    this.#pending = {
      rows: new Map([...taken.rows, ...pending.rows]),
      promote: new Set([...taken.promote, ...pending.promote]),
      log: [...taken.log, ...pending.log],
      disable: taken.disable ?? pending.disable,
      recovered: taken.recovered || pending.recovered,
    }
    this.#health = {
      succeeded: before.succeeded || since.succeeded,
      failed: since.failed || (before.failed && !since.succeeded),
    }
  }

  #edit(): Changes {
    return (this.#pending ??= noChanges())
  }

  /** The rows that may not be in the database yet. */
  #rowsOf(): Map<number, DeliveryRow>[] {
    return [this.#pending, this.#flying?.changes].flatMap((changes) => (changes ? [changes.rows] : []))
  }
}

function noChanges(): Changes {
  return { rows: new Map(), promote: new Set(), log: [], disable: null, recovered: false }
}

/**
 * If the answer disabled the webhook, the delivery is kept, and is due as soon as the webhook is enabled again.
 */
function stateAfter(outcome: Judgement): Pick<DeliveryRow, 'state' | 'delayMs'> {
  switch (outcome.kind) {
    case 'delivered':
      return { state: 'gone', delayMs: 0 }
    case 'retry':
      return { state: 'retrying', delayMs: outcome.delayMs }
    case 'dead':
      return { state: 'dead', delayMs: 0 }
    case 'disable':
      return { state: 'retrying', delayMs: 0 }
  }
}
