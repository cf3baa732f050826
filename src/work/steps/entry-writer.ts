import { batchTimeoutOf, retryAlone } from '../../postgres/db/lock-retry.ts'
import { noneIfLocked } from '../../postgres/db/lock-timeout.ts'
import type { Db } from '../../postgres/db/port.ts'
import { shareStatement } from '../../postgres/db/share-statement.ts'
import type { Clock } from '../../base/ports/ports.ts'
import { Alarm } from '../../base/ports/alarm.ts'
import { appendEntries, sizeOfEntry, type AppendAnswer, type AppendRequest } from './append-entries.ts'
import type { RunHost } from './job-code.ts'

/** Larger requests have a statement of their own. */
const maxSharedSize = 32 * 1024
/** Where requests are counted, the pause between two statements is what would make the spare ones last this long. */
const spareLastsMs = 60_000

const writers = new WeakMap<Db, EntryWriter>()

/** The same for all jobs of a process or a drain. A drain is one invocation, so it can share with every driver. */
export function writerOf(host: RunHost, clock: Clock): EntryWriter {
  return writers.get(host.db) ?? writers.set(host.db, new EntryWriter(host, clock)).get(host.db)!
}

/** Stores the entries of many runs with few statements. */
export class EntryWriter {
  readonly #db: Db
  readonly #requests: RunHost['requests']
  readonly #clock: Clock
  readonly #shared: (requests: readonly AppendRequest[]) => Promise<AppendAnswer[]>
  /** For each run with entries that wait, the function that sends them. */
  readonly #waiting = new Set<() => void>()
  readonly #alarm: Alarm

  constructor({ db, requests }: RunHost, clock: Clock) {
    this.#db = db
    this.#requests = requests
    this.#clock = clock
    this.#alarm = new Alarm(clock, () => this.#sendAll())
    this.#shared = shareStatement((all) => appendEntries(db, all, clock.now(), batchTimeoutOf(db)), {
      maxItems: 200,
      gathers: true,
    })
  }

  /** Whether statements that aren't necessary yet may be sent. Each run that waits may need one. */
  get hasSpare(): boolean {
    return (this.#requests?.spare ?? Infinity) > this.#waiting.size
  }

  /** Returns whether the lease is held. */
  async append(request: AppendRequest): Promise<boolean> {
    const size = request.entries.reduce((sum, entry) => sum + sizeOfEntry(entry), 0)
    let [answer] = size > maxSharedSize ? [] : await this.#shared([request]).catch(noneIfLocked)
    if (answer === undefined || answer === 'busy')
      [answer] = await retryAlone(this.#db, request.message.id, (timeoutMs) =>
        appendEntries(this.#db, [request], this.#clock.now(), timeoutMs),
      )
    return answer === 'held'
  }

  /** Calls `send` within the delay, together with all that wait. A drain that is short of requests takes longer. */
  schedule(send: () => void, delayMs: number): void {
    this.#waiting.add(send)
    if (!this.hasSpare) return
    this.#alarm.ring(Math.max(delayMs, spareLastsMs / (this.#requests?.spare ?? Infinity)))
  }

  cancel(send: () => void): void {
    if (this.#waiting.delete(send) && this.#waiting.size === 0) this.#alarm.cancel()
  }

  #sendAll(): void {
    if (!this.hasSpare) return
    const due = Array.from(this.#waiting)
    this.#waiting.clear()
    for (const send of due) send()
  }
}
