// One attempt at the message that has woken a consumer: it applies batches until the stream has no more.
import { forLog } from '../../base/errors/bare-error.ts'
import { describeWithCauses, loggable } from '../../base/errors/describe-error.ts'
import { sleep } from '../../base/ports/sleep.ts'
import type { StoredEvent } from '../../events/streams/event.ts'
import { loanOf } from '../../postgres/db/adapters/lend.ts'
import type { Loan } from '../../postgres/db/adapters/loan.ts'
import { mayHaveCommitted } from '../../postgres/db/may-have-committed.ts'
import { isRefusedConnection } from '../../postgres/db/refused-connection.ts'
import type { JobContext, JobHandler } from '../jobs/local-job.ts'
import { askedDelayMs, failureFacts, snoozeDelayMs } from '../queues/asked-delay.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import type { Outcome } from '../queues/work/outcome.ts'
import { runAround, type Around } from '../steps/around.ts'
import type { LeaveToNewer } from '../steps/job-code.ts'
import { applyBatch, otherDatabase, type BatchParts, type BatchWork } from './apply-batch.ts'
import {
  firstOf,
  isReplay,
  noteBatch,
  passBatch,
  readBatch,
  remember,
  type Batch,
  type BatchFailure,
  type ConsumerNames,
  type Place,
} from './batches.ts'
import { blameFor, type Blame } from './blame.ts'
import { afterCutOff, afterSuccess, leastMs, nothingLearnt, sizeWithin } from './pace.ts'
import { watchOpenBatch } from './watch-open-batch.ts'

/** The code of a consumer. */
export interface ConsumerCode
  extends ConsumerNames, Pick<BatchParts, 'client' | 'code' | 'timeoutMs' | 'sendsInReplay'> {
  batchSize: number
  maxAttempts: number
  around: Around | undefined
  leaveToNewer: LeaveToNewer
  /** Rejects if this code can't read one of the events. */
  prepare(events: StoredEvent[], isReplay: boolean): Promise<BatchWork>
  reset: BatchWork
}

/** In a process, it waits this long for more events. So a steady flow needs few transactions, and no new messages. */
const gatherMs = 50
/** How long it waits for a transaction that holds its events back. */
const lookAgainMs = 1_000

const otherSelection = 'the current deployment declares this consumer with other events, or another `reset`'

/** Creates the handler of a consumer's queue. */
export function createConsumerHandler(consumer: ConsumerCode): JobHandler {
  return (message, host) => new ConsumerRun(consumer, message, host).run()
}

/** How far a batch had come when it failed. Only the first two can be the fault of one event. */
type Phase = 'reading' | 'handling' | 'beginning'

class ConsumerRun {
  readonly #consumer: ConsumerCode
  readonly #message: ClaimedMessage
  readonly #host: JobContext
  /** An earlier attempt has failed, and no batch has succeeded since. */
  #isFailing: boolean
  /** After a crash or a timeout, nobody knows which event it was. So a retry begins with one, and each success doubles that. */
  #size: number
  /** The last batch that has failed, until the consumer is past it. It is halved until one event fails alone (C3). */
  #suspect: { through: number; error: string } | undefined
  #phase: Phase = 'beginning'
  /** Of the last transaction. */
  #loan: Loan | undefined
  /** The last batch was open for so long that a failure is stored for it. */
  #wasNamed = false
  #stored = nothingLearnt
  #learnt = nothingLearnt
  /** Of the last batch. */
  #place: Place | undefined
  /** The place that the last transaction didn't find. */
  #missed: string | undefined

  constructor(consumer: ConsumerCode, message: ClaimedMessage, host: JobContext) {
    this.#consumer = consumer
    this.#message = message
    this.#host = host
    this.#isFailing = message.attempt > 1
    this.#size = this.#isFailing ? 1 : consumer.batchSize
  }

  async run(): Promise<Outcome> {
    const outcome = await this.#applyAll()
    const timing = this.#learnt
    // without it, the next attempt has to learn again
    if (timing !== this.#stored)
      await remember(this.#host.db, this.#consumer.job, this.#place!, { timing }).catch(() => {})
    return outcome
  }

  async #applyAll(): Promise<Outcome> {
    const host = this.#host
    let batch: Batch | undefined
    for (let isFirst = true; ; isFirst = false) {
      // the first read brings the pace along
      batch = await readBatch(host.db, this.#consumer, isFirst ? this.#size : this.#fittingSize(), batch)
      if (batch === undefined) return { outcome: 'ack' }
      if (!batch.place.isOwn)
        return (
          (await this.#leave(otherSelection)) ?? this.#fail(batch, { offset: null, error: otherSelection })
        )
      this.#place = batch.place
      if (isFirst) this.#learnt = this.#stored = batch.place.memory.timing ?? nothingLearnt
      const size = this.#fittingSize()
      batch = firstOf(batch, size)
      const isIdle = batch.place.dueRebuild === null && batch.next === batch.place.after
      if (isFirst && !isIdle) await this.#noteCrash(batch)
      const outcome = isIdle ? await this.#end(batch) : await this.#try(batch, size)
      if (outcome !== undefined) return outcome
      if (!host.signal.aborted && host.mayContinue(leastMs(this.#learnt))) continue
      // a short drain may only have time for one batch, so the next must not begin with the same
      const error = this.#suspect?.error
      return error === undefined
        ? { outcome: 'return', overridesAbort: true }
        : { outcome: 'retry', delayMs: 0, error }
    }
  }

  get #leftMs(): number {
    return Math.min(this.#consumer.timeoutMs ?? Infinity, this.#host.timeLeftMs?.() ?? Infinity)
  }

  #fittingSize(): number {
    return Math.min(this.#size, sizeWithin(this.#learnt, this.#leftMs))
  }

  /** Undefined: go on. */
  async #try(batch: Batch, size: number): Promise<Outcome | undefined> {
    const host = this.#host
    const { timeoutMs = Infinity, code } = this.#consumer
    const { clock } = code.ports
    const { length } = batch.events
    const startedAt = clock.now()
    try {
      if (!(await this.#applyWatched(batch))) return this.#miss(batch)
    } catch (error) {
      const tookMs = clock.now() - startedAt
      const blame = blameFor(loggable(error), this.#loan?.failure)
      const isCutOff = host.signal.aborted || tookMs >= timeoutMs
      if (isCutOff || blame === 'limit')
        this.#learnt = afterCutOff(this.#learnt, length, tookMs, !isCutOff || this.#leftMs === Infinity)
      if (host.signal.aborted || isRefusedConnection(error)) return { outcome: 'threw', error }
      const delayMs = snoozeDelayMs(error, clock)
      if (delayMs === undefined) return this.#narrow(batch, error, blame)
      await this.#recover(batch)
      return { outcome: 'snooze', delayMs }
    }
    this.#learnt = afterSuccess(this.#learnt, length, clock.now() - startedAt, batch.more && length === size)
    this.#missed = undefined
    await this.#recover(batch)
    if (batch.next === 0 || batch.next >= (this.#suspect?.through ?? 0)) {
      this.#suspect = undefined
      this.#size = Math.min(2 * this.#size, this.#consumer.batchSize)
    }
    if (batch.more) return undefined
    // a drain pays for its time, and looks for events by itself
    if (host.hasTimeLimit) return this.#end(batch)
    await sleep(this.#consumer.code.ports.clock, gatherMs, host.signal)
    return undefined
  }

  async #applyWatched(batch: Batch): Promise<boolean> {
    const parts = { ...this.#consumer, db: this.#host.db, message: this.#message }
    const endWatch = watchOpenBatch(parts, batch)
    try {
      return await this.#apply(batch)
    } finally {
      if (await endWatch()) this.#wasNamed = true
    }
  }

  async #apply(batch: Batch): Promise<boolean> {
    const consumer = this.#consumer
    const host = this.#host
    const message = this.#message
    const isReset = batch.place.dueRebuild !== null
    this.#phase = 'beginning'
    this.#loan = undefined
    if (!isReset && batch.events.length === 0) return passBatch(host.db, consumer.name, batch)
    const apply = async (): Promise<boolean> => {
      this.#phase = 'reading'
      const work = isReset ? consumer.reset : await consumer.prepare(batch.events, isReplay(batch))
      this.#phase = 'beginning'
      return applyBatch({ ...consumer, host, message }, batch, (tx, signal) => {
        this.#phase = 'handling'
        this.#loan = loanOf(tx)
        return work(tx, signal)
      })
    }
    if (consumer.around === undefined) return apply()
    const attempt = this.#isFailing ? message.attempt : 1
    const hasAttemptsLeft = (): boolean => batch.events.length > 1 || attempt < consumer.maxAttempts
    const parts = { job: consumer.job, message, step: null, attempt, hasAttemptsLeft }
    const isSnooze = (error: unknown): boolean =>
      snoozeDelayMs(error, consumer.code.ports.clock) !== undefined
    host.isWatched = true
    return runAround(consumer.around, { ...parts, isSnooze, isInterrupted: () => host.signal.aborted }, apply)
  }

  /** Somebody else may have moved the consumer. But then the next read shows that. */
  #miss({ place: { after, rebuild, server } }: Batch): undefined {
    const missed = [after, rebuild, server].join()
    if (missed === this.#missed) throw new Error(otherDatabase)
    this.#missed = missed
  }

  async #narrow(batch: Batch, error: unknown, blame: Blame): Promise<Outcome | undefined> {
    const { name, code } = this.#consumer
    const { events } = batch
    const text = describeWithCauses(loggable(error))
    // what a handler writes after it has ended the transaction would stay, once for each half
    if (events.length > 1 && this.#phase !== 'beginning' && blame !== 'code') {
      this.#size = Math.ceil(events.length / 2)
      this.#suspect = { through: events.at(-1)!.offset, error: text }
      code.ports.log.debug(
        { consumer: name, err: forLog(error) },
        'A batch of a consumer failed, and is halved',
      )
      return undefined
    }
    const left = this.#phase === 'reading' ? await this.#leave(text) : undefined
    if (left !== undefined) return left
    const delayMs = askedDelayMs(error, code.ports.clock)
    const offset =
      this.#phase === 'beginning' || blame === 'server' || blame === 'code'
        ? null
        : (events[0]?.offset ?? null)
    const facts = { consumer: name, offset, ...failureFacts(error, delayMs) }
    code.ports.log.warn(facts, 'A consumer failed')
    return this.#fail(batch, { offset, error: text, delayMs })
  }

  async #fail({ place }: Batch, given: Omit<BatchFailure, 'isOver'>): Promise<Outcome> {
    const failure = { ...given, isOver: true }
    try {
      if (!(await noteBatch(this.#host.db, this.#consumer, this.#message, place, failure)))
        return { outcome: 'return' }
    } catch (error) {
      if (mayHaveCommitted(error)) this.#host.onWork()
      throw error
    }
    this.#host.onWork()
    return { outcome: 'settled' }
  }

  /** The previous attempt began with this one event too, and may have had no chance to say that it failed. */
  async #noteCrash({ place, events }: Batch): Promise<void> {
    const message = this.#message
    if (message.attempt <= 2) return
    const error = message.lastError ?? 'the worker has crashed, or lost its lease'
    const failure = { offset: events[0]?.offset ?? null, error, isOver: false }
    await noteBatch(this.#host.db, this.#consumer, message, place, failure)
  }

  async #recover({ place }: Batch): Promise<void> {
    if (!this.#isFailing && !place.hasFailure && !this.#wasNamed) return
    await noteBatch(this.#host.db, this.#consumer, this.#message, place)
    this.#isFailing = this.#wasNamed = false
  }

  /** A publisher that was slow to take its lock can put the horizon back, behind events that have had their message. */
  async #end(batch: Batch): Promise<Outcome> {
    await this.#recover(batch)
    const isOwed = batch.held && batch.next < batch.place.wokenThrough
    return isOwed ? { outcome: 'retry', delayMs: lookAgainMs } : { outcome: 'ack' }
  }

  #leave(problem: string): Promise<Outcome | undefined> {
    return this.#consumer.leaveToNewer(this.#host.db, this.#message, problem)
  }
}
