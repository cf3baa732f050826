import type { Delivery } from '../../webhooks/engine/attempt/attempt.ts'
import { leastEvents } from '../../webhooks/engine/read/demand.ts'
import { Engine, type EngineOptions } from '../../webhooks/engine/engine.ts'
import type { Lane } from '../../webhooks/engine/lane/lane.ts'
import type { Capacity } from './capacity.ts'
import type { Work } from './find-work.ts'
import type { TimeBudget } from './time-budget.ts'

/** The options of {@link WebhookWork}. */
export interface WebhookWorkOptions extends Pick<EngineOptions, 'db' | 'ports' | 'delivery' | 'environment'> {
  capacity: Capacity
  /** It never waits for a rate limit. Default: false. */
  isTimeStopped?: boolean
  /** The platform can start a drain at a later time. */
  hasQueue: boolean
  /** How many places the queues of the drain use. */
  takenPlaces: () => number
  /** There may be room for another webhook. */
  onRoom: () => void
  /** A webhook was released. Events that were published meanwhile were left for this drain. */
  onEnd: () => void
}

/** What a place sends in a webhook's turn of five seconds, if answers take 200 ms. */
const eventsPerTurn = 25

/** The webhooks of one drain: the forwarder's engine, held to the time and the places that the drain has. */
export class WebhookWork {
  /** How many webhooks were claimed. */
  claimed = 0
  /** Events were sent or skipped. */
  progressed = false
  /** When it last learned of further events for a webhook that it had claimed before. */
  newEventsAt = -Infinity
  /** The size of the events that one statement reads. */
  readonly pageBytes: number
  readonly #options: WebhookWorkOptions
  readonly #engine: Engine
  /** When each webhook was claimed, and the last event that its lane knows of. */
  readonly #known = new Map<string, { since: number; head: number }>()
  /** The number of lanes there will be once the last claim has started all of its own. */
  #expected = 0

  constructor(options: WebhookWorkOptions) {
    const { time, allowance, bounds, settings, isScarce } = options.capacity
    this.#options = options
    this.pageBytes = isScarce ? 512 * 1024 : 4 * 1024 * 1024
    this.#engine = new Engine({
      ...options,
      ...{ settings, allowance, bounds },
      delivery: (installationId) => this.#within(time, options.delivery(installationId)),
      drain: {
        fits: (timeoutMs) => time.fits(timeoutMs),
        outwaits: (pauseMs) => !options.hasQueue && pauseMs < time.forAttemptsMs,
        untilSavingMs: () => time.untilSavingMs,
        concurrency: (hasAnswered) => (isScarce ? this.#shareOfPlaces(hasAnswered) : Infinity),
        attemptsLeft: () => (isScarce ? Math.floor(allowance.spare / this.#laneCount) : Infinity),
        isCrowded: () =>
          (isScarce ? this.#laneCount : Math.max(this.#expected, this.#engine.active)) >
          Math.max(1, 0.75 * settings.maxSends),
        isTimeStopped: options.isTimeStopped ?? false,
        page: { events: settings.maxWindow, bytes: this.pageBytes },
        onRoom: (progressed) => {
          this.progressed ||= progressed
          options.onRoom()
        },
      },
    })
    this.#engine.onLaneEnd(options.onEnd)
  }

  get isBusy(): boolean {
    return this.#engine.active > 0
  }

  /** A webhook has sent all that it knows of, and only waits for answers. */
  get wantsEvents(): boolean {
    return this.#working.some((lane) => lane.isAllSent && !lane.isHeldUp)
  }

  /** The webhooks that are being worked on. */
  get ids(): string[] {
    return this.#working.map(({ webhook }) => webhook.id)
  }

  /** When the oldest of them was claimed; Infinity: there is none. */
  get busySince(): number {
    return Math.min(...this.ids.map((id) => this.#known.get(id)!.since))
  }

  /** How many places are taken by slow requests, and by endpoints that hang. */
  get slowPlaces(): number {
    return this.#working.reduce((sum, lane) => sum + lane.slowPlaces, 0)
  }

  /** How many more webhooks to claim. What this drain can't start soon is left for others. */
  get room(): number {
    const { settings, isScarce, bounds } = this.#options.capacity
    const { maxSends, maxLanes } = settings
    const working = this.#working.filter((lane) => !lane.awaitsFormat)
    if (bounds.memory.isFull && working.length > 0) return 0
    if (isScarce) {
      const used = working.reduce((sum, lane) => sum + Math.max(1, lane.slowPlaces), 0)
      return Math.max(0, maxSends - this.#options.takenPlaces() - used)
    }
    const sending = working.filter((lane) => !lane.isHeldUp && !lane.isAllSent).length
    const room = Math.min(maxSends - sending, maxLanes - this.#engine.active)
    // each claim has a fixed cost, so it should take many
    return room < maxSends / 4 && working.length > 0 ? 0 : room
  }

  /** How many events a claim reads for each webhook that it has room for. If requests are counted, these should last. */
  get firstEvents(): number {
    const { isScarce, allowance, settings } = this.#options.capacity
    return isScarce
      ? Math.min(eventsPerTurn, Math.floor(allowance.spare / settings.maxSends) + 1)
      : leastEvents
  }

  /** Starts on the webhooks of a claim, and tells those it holds of new events and of changes. */
  async start(work: Work, token: string, leasedAt: number): Promise<void> {
    for (const { webhook } of this.#working)
      if (work.versions !== null && work.versions[webhook.id] !== webhook.version)
        this.#engine.recheck(webhook.id)
    const isNew = (id: string, head: number | null): boolean =>
      (head ?? 0) > (this.#known.get(id)?.head ?? Infinity)
    if (
      work.heads.some(([id, head]) => isNew(id, head)) ||
      work.webhooks.some(({ id, head }) => isNew(id, head))
    )
      this.newEventsAt = this.#options.ports.clock.now()
    for (const [id, head] of work.heads) {
      const known = this.#known.get(id)!
      if (head > known.head) this.#engine.wakeTo(id, head)
      known.head = head
    }
    for (const { id, head } of work.webhooks) this.#known.set(id, { since: leasedAt, head: head ?? 0 })
    this.claimed += work.webhooks.length
    this.#expected = this.#working.length + work.webhooks.length
    await this.#engine.start(work, token, leasedAt)
    this.#expected = 0
  }

  /**
   * Gives back webhooks that have run out of time while they waited, and those that were claimed before `turnBefore`.
   * If slow requests have taken all places, it also gives back those without a place, for another drain (W4).
   */
  review(turnBefore: number): void {
    const { isScarce, settings } = this.#options.capacity
    const isFull = isScarce && this.slowPlaces >= Math.max(1, settings.maxSends - this.#options.takenPlaces())
    for (const lane of this.#working) {
      const lacksPlace = isFull && lane.underway === 0 && !lane.awaitsFormat
      if (lacksPlace || this.#known.get(lane.webhook.id)!.since < turnBefore) lane.stop()
      else lane.look()
      if (lacksPlace) lane.abandon()
    }
  }

  /** Ends everything at once. Leases that are left expire by themselves. */
  close(): void {
    this.#engine.close()
  }

  get #working(): Lane[] {
    return [...this.#engine.lanes].filter(({ isDone }) => !isDone)
  }

  get #laneCount(): number {
    return Math.max(1, this.#expected, this.#working.length)
  }

  /** An endpoint that hasn't answered yet may hang, so it never gets the last place (W4). */
  #shareOfPlaces(hasAnswered: boolean): number {
    const places = this.#options.capacity.settings.maxSends - this.#options.takenPlaces()
    const lanes = this.#laneCount
    return Math.max(1, hasAnswered ? Math.ceil(places / lanes) : Math.floor((places - 1) / lanes))
  }

  #within(time: TimeBudget, delivery: Delivery): Delivery {
    return {
      ...delivery,
      attempt: (webhook, event, cancel, at) => {
        this.progressed = true
        // the app's own statement must not take a request that saving the outcome needs
        if (event.request?.onAnswer !== undefined) this.#options.capacity.allowance.spend()
        return time.attempt(webhook.timeoutMs, (timeoutMs) =>
          delivery.attempt(
            timeoutMs === webhook.timeoutMs ? webhook : { ...webhook, timeoutMs },
            event,
            cancel,
            at,
            this.#options.capacity.allowance,
          ),
        )
      },
    }
  }
}
