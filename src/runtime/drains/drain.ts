import { workerNote } from '../../admin/health/workers.ts'
import { passingRefused } from '../../postgres/db/set-aside.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import { createPatience, within, type Patience } from '../../base/ports/deadline.ts'
import { longestTimerMs, sleep } from '../../base/ports/sleep.ts'
import { createWaker, type Waker } from '../../base/ports/waker.ts'
import type { PushParts } from '../../work/queues/push/run-target.ts'
import { maxPageEvents } from '../../events/streams/read-events.ts'
import type { ClaimScope } from '../../webhooks/engine/claim/claim.ts'
import type { EngineOptions } from '../../webhooks/engine/engine.ts'
import type { Allowance } from '../../webhooks/engine/limits/allowance.ts'
import type { EngineSettings } from '../../webhooks/engine/limits/settings.ts'
import { createCapacity, renewals, type Capacity, type DrainLimits } from './capacity.ts'
import { Chores, dueChores } from './chores.ts'
import {
  findWork,
  requestOf,
  type LeftTo,
  type WaitingQueue,
  type Work,
  type WorkRequest,
} from './find-work.ts'
import { Help } from './help.ts'
import { JobRouting } from './job-routing.ts'
import { JobRunner } from './job-runner.ts'
import { ParallelPlaces } from './parallel-places.ts'
import { PollPace } from './poll-pace.ts'
import { RelayWork } from './relay-work.ts'
import { nothingDone, type Drained } from './report.ts'
import { readyCount, TargetWork } from './target-work.ts'
import { wholeRunOf } from './time-budget.ts'
import { WebhookWork } from './webhook-work.ts'

/** The options of {@link drain}. */
export interface DrainOptions
  extends
    DrainLimits,
    Pick<EngineOptions, 'db' | 'ports' | 'delivery' | 'environment' | 'onTime'>,
    Pick<PushParts, 'sender' | 'createSigner' | 'sealer'> {
  /** What has started the drain. Only a cron, and a wake that continues its `chores`, clean up. */
  cause: 'write' | 'wake' | 'chores' | 'cron'
  /** The streams that may have new events. Retries, messages and what others have left are always found. */
  streams: ClaimScope['streams']
  /** How many drains may work on the database at once. */
  maxDrains: number
  /** Starts another drain, with one request. Default: there is no way to. */
  callAnother?: (() => void) | undefined
  /** Wakes the app at an address, with one request. Default: there is no way to. */
  wakeApp?: ((url: string) => void) | undefined
  /** Present if its sender may not send. Default: it delivers. */
  leftRequests?: LeftRequests | undefined
  /** The budget of the drains that it calls, if they run after a response. */
  othersBudgetMs?: number | undefined
  /** The platform may keep wakes until this invocation has ended, as Cloudflare's queue does. Default: false. */
  holdsBackWakes?: boolean
  /** Each wake starts a drain at once, as in Durable Objects. Default: false. */
  scalesAtOnce?: boolean
  /** When it aborts, the drain takes no more work. With a `StopOrder`, it cuts jobs off at that deadline. */
  stopping?: AbortSignal | undefined
  /** Whose jobs it runs. Default: none. */
  deployment?: Deployment | undefined
  /** The database for the relay, whose long calls must not take turns with other statements. Default: it runs no relay. */
  relayDb?: EngineOptions['db']
  /** It never waits for work that is due soon. Default: false. */
  isTimeStopped?: boolean
  settings?: Partial<EngineSettings>
}

/** Passes on the webhooks and targets of a drain that may not send (W6). */
export interface LeftRequests {
  /** The drain may have written something. */
  noteNews(): void
  /** The result of a look. */
  saw(leftTo: LeftTo | null): void
  /** Wakes the forwarder with one request, if that is due. */
  ring(allowance: Allowance, isLast: boolean): void
}

/**
 * A worker with a deadline. It delivers to webhooks and to the targets of queues, runs jobs and fires schedules, until
 * nothing is left that it can finish in time. For what it can't take, it calls other drains as soon as it knows.
 *
 * A few events need three statements: find work, save the outcomes, and find out that nothing is left. A few messages
 * need one more, to claim them.
 *
 * @throws DATABASE_UNAVAILABLE and similar errors, once no attempt is under way
 */
export function drain(options: DrainOptions): Promise<Drained> {
  return new Drain(options).run()
}

/** Work that ends at about the same time shares the next look. */
const gatherMs = 5
/** A drain waits for work that is due sooner than this: a new one costs more. */
const soonMs = 1_000
/** If others wait, a webhook or a queue gives back its places after this time. */
const turnMs = 5_000
/** What it takes to get anything done: a look, a read or a claim, and an attempt. */
const leastRequests = 3
/** A look that fails after this time may have met a dead connection, so it is worth one more try. */
const silenceMs = 5_000
/** The default timeout of a target says nothing about its jobs, so up to this one they never wait for a cron. */
const usualTimeoutMs = 30_000
/** A cron whose budget is hardly longer isn't worth waiting for. Equal budgets differ by what was spent before the drain. */
const longerBy = 1.2

class Drain {
  readonly #options: DrainOptions
  readonly #id = crypto.randomUUID()
  readonly #capacity: Capacity
  readonly #waker: Waker
  readonly #webhooks: WebhookWork
  readonly #targets: TargetWork
  readonly #jobs: JobRunner
  readonly #parallel: ParallelPlaces
  readonly #routing: JobRouting
  readonly #chores: Chores
  readonly #relay: RelayWork
  readonly #polls: PollPace
  readonly #help: Help
  readonly #patience: Patience
  readonly #whileHeld = createBackoff({ minMs: 100, maxMs: soonMs })
  /** When a look first found work held back, since a job last wrote something; null: none has. */
  #heldSince: number | null = null
  #wasSilent = false
  /** The result of the last look, without the events; null: there was none yet. */
  #seen: Omit<Work, 'pages' | 'webhooks'> | null = null
  #seenAt = 0
  #foreign: Drained['foreignEnvironment'] = null
  /** Something has ended since the last look began. */
  #isStale = true
  #looksAtAllStreams = false
  /** The last look left webhooks only because there was no room for them. */
  #lacksRoom = false
  /** When a retry or a message is due, by the last look. */
  #dueAt = Infinity
  #leftForCron: string[] = []

  constructor(options: DrainOptions) {
    const { db, ports, deployment, callAnother, othersBudgetMs, holdsBackWakes = false } = options
    const capacity = createCapacity(ports.clock, options, options.settings, options.sender.sockets)
    const waker = createWaker({ ports })
    const onEnd = (): void => {
      this.#isStale = true
      this.#help.noteNews()
      options.leftRequests?.noteNews()
      waker.wake()
    }
    this.#options = options
    this.#capacity = capacity
    this.#waker = waker
    this.#help = new Help({ ...options, clock: ports.clock, capacity, holdsBackWakes })
    this.#patience = createPatience(ports.clock, 'the search for work')
    const relief = callAnother === undefined ? 'none' : othersBudgetMs === undefined ? 'queue' : 'request'
    const onWork = (isCommitted = true): void => {
      this.#heldSince = null
      this.#polls.afterWrite(isCommitted)
      options.leftRequests?.noteNews()
      this.#help.noteNews()
      waker.wake()
    }
    this.#parallel = new ParallelPlaces({
      places: capacity.bounds.places,
      hasRoom: () => this.#freePlaces > 0 && !this.#targets.lacksPlaces,
      onRoom: () => (this.#targets.lacksPlaces ? onEnd() : waker.wake()),
    })
    this.#jobs = new JobRunner({
      ...{ db, ports, capacity, relief, othersBudgetMs, onWork, jobs: deployment?.jobs ?? new Map() },
      sparePlaces: (options.maxConnections ?? Infinity) < Infinity ? this.#parallel : undefined,
    })
    this.#targets = new TargetWork({ ...options, capacity, jobs: this.#jobs, onEnd, onClaim: waker.wake })
    this.#routing = new JobRouting({ ...options, capacity, onEnd })
    const takenPlaces = (): number => this.#targets.places + this.#parallel.taken
    this.#webhooks = new WebhookWork({
      ...options,
      capacity,
      hasQueue: relief === 'queue',
      takenPlaces,
      onEnd,
      onRoom: waker.wake,
    })
    this.#polls = new PollPace({
      scalesAtOnce: options.scalesAtOnce ?? false,
      ...{ clock: ports.clock, capacity, holdsBackWakes, webhooks: this.#webhooks },
      isOpen: () => this.#isOpen,
    })
    this.#chores = new Chores(db, ports, capacity, () => {
      this.#looksAtAllStreams = true
      onEnd()
    })
    this.#relay = new RelayWork({
      db: options.relayDb,
      log: ports.log,
      capacity,
      places: this.#parallel,
      takesWork: () => this.#takesWork,
      // the wakes of those writers may wait for this drain to end
      onCall: () => onWork(false),
    })
    capacity.allowance.onLow(() => {
      this.#polls.afterLastRequest()
      waker.wake()
    })
  }

  async run(): Promise<Drained> {
    const { stopping } = this.#options
    const stop = (): void => {
      this.#targets.stop(stopping?.reason)
      this.#webhooks.review(Infinity)
      this.#waker.wake()
    }
    stopping?.addEventListener('abort', stop)
    try {
      do await this.#work()
      while (await this.#findsMoreAtLast())
      return this.#report()
    } finally {
      stopping?.removeEventListener('abort', stop)
      this.#options.leftRequests?.ring(this.#capacity.allowance, true)
      this.#webhooks.close()
      this.#targets.review(Infinity)
      this.#capacity.bounds.places.close()
      this.#waker.close()
    }
  }

  get #now(): number {
    return this.#options.ports.clock.now()
  }

  get #isBusy(): boolean {
    return (
      this.#webhooks.isBusy ||
      this.#targets.isBusy ||
      this.#chores.isBusy ||
      this.#routing.isBusy ||
      this.#relay.isBusy
    )
  }

  /** It has the time and the requests to start something. */
  get #isOpen(): boolean {
    const { allowance, time } = this.#capacity
    const hasEnded = this.#foreign !== null || this.#isStopped
    return allowance.spare >= leastRequests && time.forAttemptsMs > 0 && !hasEnded
  }

  get #isStopped(): boolean {
    return this.#options.stopping?.aborted === true
  }

  get #takesWork(): boolean {
    return this.#isOpen && !this.#help.isReturning
  }

  get #shouldReturn(): boolean {
    return this.#help.shouldReturn(Math.min(this.#targets.busySince, this.#webhooks.busySince))
  }

  /** The places that queues can get. Jobs can take minutes, so they leave one for each webhook, or for the next one. */
  get #freePlaces(): number {
    const { settings, isScarce } = this.#capacity
    const forWebhooks = Math.min(Math.max(1, this.#webhooks.ids.length), settings.maxSends - 1)
    const kept = isScarce ? Math.max(forWebhooks, this.#webhooks.slowPlaces) : 0
    return settings.maxSends - kept - this.#targets.places - this.#parallel.taken
  }

  /** Work is due that this drain hasn't taken. */
  get #leavesWork(): boolean {
    return (this.#seen?.waiting ?? 0) > 0 || this.#targets.waiting.length + this.#routing.left.length > 0
  }

  async #work(): Promise<void> {
    const { time } = this.#capacity
    while (time.leftMs > 0) {
      this.#targets.review(-Infinity)
      this.#returnIfIgnored()
      if (this.#pollInMs <= 0) await this.#poll()
      else if (this.#takesWork && this.#wantsLook()) await this.#tryLook('next')
      this.#returnIfIgnored()
      this.#parallel.offer()
      const nextMs = this.#takesWork ? (this.#isStale ? 0 : this.#dueAt - this.#now) : Infinity
      if (this.#isBusy) this.#callOthers()
      else if (nextMs >= soonMs || (nextMs > 0 && (this.#leavesWork || this.#options.isTimeStopped))) return
      const dueInMs = Math.min(nextMs, this.#pollInMs, this.#help.resumesInMs, time.leftMs)
      await this.#waker.wait({ dueInMs: Math.max(0, dueInMs) })
      await sleep(this.#options.ports.clock, Math.min(gatherMs, time.leftMs))
    }
  }

  /** Lets its work run out if that is the only way to get help. */
  #returnIfIgnored(): void {
    if (this.#help.resumesInMs <= 0 && this.#isBusy) {
      this.#help.resume()
      this.#isStale = true
    }
    if (!this.#shouldReturn) return
    this.#targets.review(Infinity)
    // until a job ends, it can't return anyway, and still delivers webhooks
    if (this.#freePlaces <= 0 && this.#targets.isBusy) return
    this.#webhooks.review(Infinity)
    this.#help.beginReturn()
  }

  /** Gives the slot back. Returns whether work has come meanwhile that this drain may still take. */
  async #findsMoreAtLast(): Promise<boolean> {
    // an event that came while its webhook was held here is only found by a look after the release
    const owesLook = this.#isStale || this.#seen?.holdsSlot === true
    if (!owesLook || this.#foreign !== null || this.#capacity.time.leftMs === 0) return false
    const wasDone = !this.#leavesWork
    await this.#look('last')
    if (!wasDone || !this.#leavesWork || !this.#takesWork) return false
    // it wasn't the last look after all
    this.#capacity.allowance.spend()
    this.#isStale = true
    return true
  }

  #wantsLook(): boolean {
    if (this.#isStale || this.#now >= this.#dueAt) return true
    return this.#lacksRoom && this.#webhooks.room > 0
  }

  /** Lets others have their turn, and looks for work that nobody has told it of. */
  async #poll(): Promise<void> {
    const turnBefore = this.#now - turnMs
    const isCrowded = this.#lacksRoom || this.#targets.lacksPlaces
    this.#webhooks.review(isCrowded ? turnBefore : -Infinity)
    this.#targets.review(this.#targets.lacksPlaces ? turnBefore : -Infinity)
    this.#polls.begin()
    if (this.#isOpen) return this.#tryLook('poll')
    this.#webhooks.review(Infinity)
    this.#help.callRelief(this.#capacity.bounds.places.taken + (this.#webhooks.isBusy ? renewals : 1))
  }

  get #pollInMs(): number {
    return this.#isBusy && !this.#help.isReturning ? this.#polls.dueInMs : Infinity
  }

  /** An error only ends the drain if no attempt is under way. */
  async #tryLook(kind: 'next' | 'poll'): Promise<void> {
    const askedAt = this.#now
    try {
      this.#capacity.allowance.spend()
      await this.#look(kind)
      this.#wasSilent = false
    } catch (error) {
      const triesAgain = this.#now - askedAt >= silenceMs && !this.#wasSilent && this.#isOpen
      if (!this.#isBusy && !triesAgain) throw error
      this.#options.ports.log.warn({ err: error }, 'Could not look for more work; retrying')
      this.#wasSilent ||= triesAgain
      this.#isStale ||= triesAgain
      this.#dueAt = Infinity
      this.#lacksRoom = false
    }
  }

  async #look(kind: 'next' | 'poll' | 'last'): Promise<void> {
    const { db, ports, cause } = this.#options
    const isFirst = this.#seen === null
    const request = this.#request(kind)
    const leasedAt = this.#now
    this.#isStale = false
    const bounds = { ms: this.#capacity.time.leftMs, what: 'the search for work' }
    const chores = isFirst && (cause === 'cron' || cause === 'chores') ? dueChores(db) : null
    const { spend } = this.#capacity.allowance
    const look = passingRefused(db, { log: ports.log, spend }, (lockTimeoutMs) =>
      this.#patience(findWork(db, { ...request, lockTimeoutMs }, chores)),
    )
    const work = await within(ports.clock, bounds, look)
    if (!work.ours) return void (this.#foreign = { environment: work.environment })
    if (isFirst) work.chores ??= { erasures: work.erases }
    this.#options.onTime?.(work.timers.now, leasedAt)
    this.#jobs.cancelled.learn(work.cancelled)
    this.#jobs.backlogs.saw(work.targets, readyCount)
    const { pages: _pages, webhooks, ...seen } = work
    this.#seen = seen
    this.#seenAt = this.#now
    this.#isStale ||= work.more
    this.#lacksRoom = work.admitted && work.waiting > 0 && webhooks.length >= request.limit
    this.#help.saw(work, work.waiting > 0 || work.targets.some(({ dueInMs }) => dueInMs <= 0))
    this.#wakeApps(work)
    this.#options.leftRequests?.saw(work.leftTo)
    this.#options.leftRequests?.ring(this.#capacity.allowance, false)
    if (kind !== 'last' && work.admitted && work.relay === 'needed') this.#relay.start()
    if (kind !== 'last') this.#startChores(work, isFirst || kind === 'poll')
    await within(
      ports.clock,
      { ...bounds, ms: this.#capacity.time.leftMs },
      this.#webhooks.start(work, request.token, leasedAt),
    )
    const targetInMs = this.#startTargets(
      work,
      kind !== 'last' && work.admitted && !this.#shouldReturn && !this.#isStopped,
    )
    this.#dueAt = this.#seenAt + Math.min(work.nextDueInMs ?? Infinity, targetInMs, this.#heldPauseMs(work))
    this.#polls.afterLook(work.scheduleInMs)
  }

  /** If it has no request left for that, the look after its timer names the app again. */
  #wakeApps({ appUrls }: Work): void {
    const { allowance } = this.#capacity
    for (const url of appUrls?.slice(0, Math.max(0, allowance.spare)) ?? []) {
      allowance.spend()
      this.#options.wakeApp!(url)
    }
  }

  /** A transaction that rolls back wakes nobody (N6). Once the pause has grown to `soonMs`, an idle drain hands it on. */
  #heldPauseMs({ held, admitted }: Work): number {
    if (!held) this.#whileHeld.reset()
    this.#heldSince = held ? (this.#heldSince ?? this.#seenAt) : null
    const waits = admitted && !this.#leavesWork && this.#options.isTimeStopped !== true
    if (this.#heldSince === null || !waits) return Infinity
    const ms = this.#whileHeld.next()
    // a busy drain looks so often that its pause has grown before a short transaction ends
    const leftMs = this.#heldSince + soonMs - this.#seenAt
    return ms >= soonMs && leftMs > 0 ? Math.min(leftMs, soonMs - 1) : ms
  }

  #request(kind: 'next' | 'poll' | 'last'): WorkRequest {
    const { db, environment, sealer, sender, streams, maxDrains, cause, deployment } = this.#options
    const { time, allowance, settings } = this.#capacity
    const isLast = kind === 'last'
    const leavesRequests = sender.refusal !== undefined
    const limit = isLast || leavesRequests ? 0 : Math.min(this.#webhooks.room, allowance.spare)
    // a handler may have published to any of them
    this.#looksAtAllStreams ||= kind === 'poll' || this.#jobs.attempts > 0
    return {
      environment,
      keyIds: sealer?.keyIds ?? [],
      formatKeys: deployment?.formatKeys ?? [],
      drain: this.#id,
      maxDrains,
      readyCount,
      streamIds: streams === 'all' || this.#looksAtAllStreams ? null : streams,
      deployment: deployment && {
        ...requestOf(deployment),
        asksForHelp: this.#jobs.backlogs.asksForHelp((job) => this.#jobs.fits(job)),
      },
      wakesApps: this.#options.wakeApp !== undefined,
      leavesRequests,
      worker:
        db.worker && this.#seen === null
          ? { ...workerNote(db.worker, deployment), refusal: sender.refusal }
          : undefined,
      busy: !isLast && this.#isBusy,
      cronTimeoutMs:
        cause === 'cron' && this.#seen === null ? Math.min(time.wholeRunMs, longestTimerMs) : null,
      token: crypto.randomUUID(),
      leaseMs: settings.leaseMs,
      limit,
      timeoutMs: isLast ? 0 : Math.min(time.longestTimeoutMs, longestTimerMs),
      pageEvents: Math.min(settings.maxWindow, maxPageEvents),
      tenantEvents: limit * this.#webhooks.firstEvents,
      pageBytes: this.#webhooks.pageBytes,
      webhookIds: kind === 'poll' ? this.#webhooks.ids : [],
    }
  }

  /** Schedules fire at the first look and at polls, so that one with a short interval doesn't keep the drain alive. */
  #startChores({ chores, scheduleInMs, jobs }: Work, ticks: boolean): void {
    const isDue = scheduleInMs !== null && scheduleInMs <= 0
    if (isDue && (ticks || this.#chores.hasMoreSchedules)) void this.#chores.tick()
    // if replaced code gets the cron, a preview may have shortened the retention, and this code is about to undo that (J5)
    if (chores !== null)
      void this.#chores.tidy(jobs?.state === 'replaced' ? { ...chores, retention: false } : chores)
  }

  /** Returns after how many milliseconds another queue is due. */
  #startTargets({ targets, cronTimeoutMs, jobs }: Work, mayStart: boolean): number {
    const { cause, budgetMs } = this.#options
    const cronMs = cause === 'write' ? (cronTimeoutMs ?? 0) : 0
    const tooLong = targets.filter((queue) => this.#waitsForCron(queue, budgetMs, cronMs))
    this.#leftForCron = tooLong.filter(({ dueInMs }) => dueInMs <= 0).map(({ name }) => name)
    const routingInMs = this.#routing.start(jobs?.unrouted ?? [], mayStart)
    const open = targets.filter((queue) => !tooLong.includes(queue) && !this.#routing.holdsBack(queue.name))
    return Math.min(routingInMs, this.#targets.start(open, mayStart ? this.#freePlaces : 0))
  }

  /** The time after a response is short: a job that this budget would cut off waits for a cron that has more (J4). */
  #waitsForCron(queue: WaitingQueue, budgetMs: number, cronMs: number): boolean {
    const ownMs = wholeRunOf(budgetMs)
    const onceMs = queue.url === null && queue.needsHelp !== true ? this.#jobs.onceMs(queue) : undefined
    if (cronMs > ownMs && queue.timeoutMs > Math.max(usualTimeoutMs, ownMs)) return true
    return onceMs !== undefined && onceMs > ownMs && cronMs > longerBy * ownMs
  }

  #callOthers(): void {
    if (this.#seen === null || !this.#takesWork || !this.#leavesWork) return
    const { cause, budgetMs, othersBudgetMs = Infinity } = this.#options
    // they would leave longer jobs for the cron
    const cronMs = cause === 'cron' ? wholeRunOf(budgetMs) : 0
    const ready = this.#targets.waiting
      .filter((queue) => !this.#waitsForCron(queue, othersBudgetMs, cronMs))
      .reduce((sum, queue) => sum + queue.ready, this.#seen.waiting)
    this.#help.call(ready)
  }

  #report(): Drained {
    const seen = this.#seen
    if (this.#foreign !== null) return { ...nothingDone, foreignEnvironment: this.#foreign }
    if (seen === null) return { ...nothingDone, cut: true, nextDueInMs: 0 }
    const { counts, isCut, hasMoreSchedules } = this.#chores
    const scheduleInMs = seen.scheduleInMs ?? Infinity
    const leavesSchedules = hasMoreSchedules && scheduleInMs <= 0
    const isUnfinished = this.#isBusy || this.#isStale || isCut || leavesSchedules
    const cut = isUnfinished || (this.#leavesWork && seen.admitted)
    const isHeld = seen.held || this.#leavesWork || scheduleInMs <= 0
    const dueInMs = Math.min(
      this.#dueAt - this.#seenAt,
      scheduleInMs > 0 ? scheduleInMs : Infinity,
      isHeld ? soonMs : Infinity,
      // this drain may have got the only wake for them (J2)
      Math.max(soonMs, seen.jobs?.othersInMs ?? Infinity),
    )
    const done = this.#targets.attempts + this.#jobs.attempts + counts.fired + counts.swept + counts.removed
    return {
      ...{ ...counts, webhooks: this.#webhooks.claimed, cut, foreignEnvironment: null },
      nextDueInMs: cut ? 0 : dueInMs === Infinity ? null : Math.max(0, Math.round(dueInMs)),
      progressed: this.#webhooks.progressed || done + this.#routing.saves > 0,
      cutShort: this.#capacity.time.cutShort,
      timers: seen.timers,
      jobs: seen.jobs ?? null,
      left: {
        webhooks: seen.waiting,
        queues: [...new Set([...this.#targets.waiting.map(({ name }) => name), ...this.#routing.left])],
        forCron: this.#leftForCron,
        chores: isCut,
        lacks: this.#capacity.allowance.spare < leastRequests ? 'subrequests' : 'time',
      },
    }
  }
}
