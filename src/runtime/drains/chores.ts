import { sql, type SQL } from 'drizzle-orm'
import type { Db } from '../../postgres/db/port.ts'
import { startDeadline } from '../../base/ports/deadline.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { pageSize, tickSchedules } from '../../work/schedules/tick-schedules.ts'
import { statementsInTurns } from './around-statements.ts'
import type { Capacity } from './capacity.ts'
import { cleanUpTasks, type CleanUpTask } from './clean-up-tasks.ts'

/** Which kinds of cleaning up are due. */
export type DueChores = Partial<Record<keyof typeof cleanUpTasks, boolean>>

/** An SQL expression: {@link DueChores} as JSON. It reads every queue. */
export function dueChores(db: Db): SQL {
  const tasks = Object.entries(cleanUpTasks)
  const fields = tasks.map(([name, { isDue }]) => sql`${sql.raw(`'${name}'`)}, ${isDue(db)}`)
  return sql`json_build_object(${sql.join(fields, sql`, `)})`
}

/** What a drain did besides delivering. */
export interface ChoreCounts {
  /** Messages that schedules sent. */
  fired: number
  /** Messages of queues whose delay or lease had ended. */
  swept: number
  /** Events, attempts and finished messages that were deleted after their retention. */
  removed: number
}

/** The requests of a tick in addition to those for schedules: what is due, a page of them, and what is due next. */
const tickOverhead = 3
/** The share of requests for schedules, so that many schedules don't delay webhooks. */
const tickShare = 0.3

/** Fires schedules and cleans up, while the drain delivers. If one chore fails, the others still run. */
export class Chores {
  readonly counts: ChoreCounts = { fired: 0, swept: 0, removed: 0 }
  /** The time or the requests ran out before everything was cleaned up. */
  isCut = false
  /** The last tick took as many schedules as it was allowed to, so more may be due. */
  hasMoreSchedules = false
  readonly #db: Db
  readonly #ports: Ports
  readonly #capacity: Capacity
  readonly #onEnd: () => void
  #isTicking = false
  #isTidying = false

  /** @param onEnd called when a chore has ended, which may have made other work due */
  constructor(db: Db, ports: Ports, capacity: Capacity, onEnd: () => void) {
    this.#db = db
    this.#ports = ports
    this.#capacity = capacity
    this.#onEnd = onEnd
  }

  get isBusy(): boolean {
    return this.#isTicking || this.#isTidying
  }

  /** Fires the schedules that are due, unless it is doing that already. */
  async tick(): Promise<void> {
    const { allowance, time } = this.#capacity
    // a schedule that fails takes two requests
    if (this.#isTicking || allowance.spare < tickOverhead + 2) return
    const limit = Math.min(pageSize, Math.max(1, Math.floor(allowance.spare * tickShare) - tickOverhead))
    this.#isTicking = true
    allowance.spend(tickOverhead + limit)
    const { signal, clear } = startDeadline(this.#ports.clock, time.forAttemptsMs)
    this.hasMoreSchedules = false
    await this.#orLog('schedules', async () => {
      const { fired, failed, more = false } = await tickSchedules(this.#db, this.#ports, { limit, signal })
      this.counts.fired += fired
      this.hasMoreSchedules = more
      allowance.spend(failed)
    })
    clear()
    this.#isTicking = false
    this.#onEnd()
  }

  /** Deletes what has expired, one statement at a time. */
  async tidy(due: DueChores): Promise<void> {
    const tasks = Object.entries<CleanUpTask>(cleanUpTasks).filter(([name]) => due[name as keyof DueChores])
    if (tasks.length === 0) return
    this.#isTidying = true
    await statementsInTurns(this.#db, tasks, async ([name, task], db) => {
      if (this.#mayGoOn()) await this.#orLog(name, () => this.#cleanUp(task, db))
    })
    this.#isTidying = false
    this.#onEnd()
  }

  async #cleanUp(task: CleanUpTask, db: Db): Promise<void> {
    const { spend } = this.#capacity.allowance
    const bounds = { ...this.#ports, db, spend, mayGoOn: () => this.#mayGoOn() }
    const { removed, swept = 0 } = await task.run(bounds)
    this.counts.removed += removed
    this.counts.swept += swept
  }

  #mayGoOn(): boolean {
    const { allowance, time } = this.#capacity
    const may = time.forAttemptsMs > 0 && !allowance.low && allowance.spend()
    this.isCut ||= !may
    return may
  }

  async #orLog(task: string, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#ports.log.warn({ task, err: error }, 'Part of the drain failed; the next one retries it')
    }
  }
}
