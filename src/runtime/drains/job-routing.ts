import type { Db } from '../../postgres/db/port.ts'
import { chooseTimeoutMs } from '../../work/jobs/choose.ts'
import type { Deployment } from '../../work/jobs/deployment.ts'
import { offerEvents, type Offer } from '../../work/jobs/offer-events.ts'
import {
  routeChosen,
  routingConcurrency,
  routingPauseMs,
  type RoutingParts,
} from '../../work/jobs/route-chosen.ts'
import { createPatience } from '../../base/ports/deadline.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { spendOn } from '../../webhooks/engine/limits/allowance.ts'
import { aroundStatements } from './around-statements.ts'
import type { Capacity } from './capacity.ts'

/** The options of {@link JobRouting}. */
export interface JobRoutingOptions {
  db: Db
  ports: Ports
  deployment?: Deployment | undefined
  stopping?: AbortSignal | undefined
  capacity: Capacity
  /** Runs may be due now, or further events. */
  onEnd: () => void
}

/** The pauses while an open transaction holds a job's events back. A drain leaves a timer for the longest. */
const rests = { minMs: 100, maxMs: 1_200 }
const afterErrorMs = 5_000
/** One statement reads the events, and one saves what was chosen. */
const leastRequests = 2

/** Routes the events of jobs with `runOptions` or `cancelOn` in a drain. A slow job doesn't hold up the others. */
export class JobRouting {
  /** How often it has saved pages. */
  saves = 0
  /** The jobs of the last look that have events, and that it hasn't begun with. */
  left: readonly string[] = []
  readonly #options: JobRoutingOptions
  readonly #parts: RoutingParts
  readonly #busy = new Set<string>()
  /** By job, once it has had a turn: its last pause, and when that ends. */
  readonly #rests = new Map<string, { ms: number; until: number }>()

  constructor(options: JobRoutingOptions) {
    const { ports, capacity } = options
    const { allowance, time, isScarce } = capacity
    const patience = createPatience(ports.clock, 'routing events to a job')
    this.#options = options
    this.#parts = {
      ports,
      db: aroundStatements(options.db, (statement) => patience(spendOn(allowance, statement))),
      concurrency: isScarce ? 1 : routingConcurrency,
      onPromise: () => void allowance.spend(),
      admit: () => (this.#fits(1) ? Math.min(chooseTimeoutMs, time.forAttemptsMs) : null),
    }
  }

  get isBusy(): boolean {
    return this.#busy.size > 0
  }

  /** Whether a job's runs have to wait: an event that came while the app was asleep may cancel or replace them. */
  holdsBack(name: string): boolean {
    return !this.#rests.has(name) && (this.#busy.has(name) || this.left.includes(name))
  }

  /**
   * Begins with the jobs whose events wait.
   *
   * @returns milliseconds until the next of the others is due; Infinity: never
   */
  start(names: readonly string[], mayStart: boolean): number {
    const now = this.#options.ports.clock.now()
    const idle = names.filter((name) => !this.#busy.has(name))
    const dueInMs = idle.map((name) => (this.#rests.get(name)?.until ?? now) - now)
    const due = idle.filter((_, index) => dueInMs[index]! <= 0)
    const starts = due.length > 0 && mayStart && this.#fits(leastRequests + 1)
    this.left = starts ? [] : due
    if (starts) void this.#route(due)
    return Math.min(...dueInMs.filter((ms) => ms > 0))
  }

  #fits(requests: number): boolean {
    const { capacity, stopping } = this.#options
    return capacity.allowance.spare >= requests && capacity.time.fits(chooseTimeoutMs) && !stopping?.aborted
  }

  async #route(names: readonly string[]): Promise<void> {
    const routings = this.#options.deployment!.routings!
    for (const name of names) this.#busy.add(name)
    let offer: Offer
    try {
      offer = await offerEvents(
        this.#parts.db,
        names.map((name) => [name, routings.get(name)!]),
      )
    } catch (error) {
      return this.#fail(names, error)
    }
    const others = names.filter((name) => !offer.jobs.some((job) => job.name === name))
    if (others.length > 0) this.#end(others, offer.more ? undefined : 0)
    await Promise.all(offer.jobs.map((job) => this.#routeJob(job)))
  }

  async #routeJob({ name, pages }: Offer['jobs'][number]): Promise<void> {
    const { jobs, routings } = this.#options.deployment!
    if (pages.length === 0)
      return this.#end([name], Math.min(rests.maxMs, 2 * (this.#rests.get(name)?.ms ?? 0) || rests.minMs))
    try {
      await routeChosen(jobs.get(name)!, routings!.get(name)!, pages, this.#parts)
      this.saves++
      this.#end([name], 0)
    } catch (error) {
      this.#fail([name], error, await routingPauseMs(this.#parts.db, name, error, afterErrorMs))
    }
  }

  #fail(jobs: readonly string[], error: unknown, pauseMs = afterErrorMs): void {
    this.#options.ports.log.warn({ jobs, err: error }, 'Could not route events to jobs; retrying later')
    this.#end(jobs, pauseMs)
  }

  /** @param restMs undefined: they haven't had their turn */
  #end(names: readonly string[], restMs: number | undefined): void {
    const now = this.#options.ports.clock.now()
    for (const name of names) {
      this.#busy.delete(name)
      if (restMs !== undefined) this.#rests.set(name, { ms: restMs, until: now + restMs })
    }
    this.#options.onEnd()
  }
}
