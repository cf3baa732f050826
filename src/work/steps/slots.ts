import type { PoolFacts } from '../../postgres/db/port.ts'

/** Of a step's transaction. */
type Phase = 'connecting' | 'connected' | 'ended'

/** What a step has to get before it starts. After `take` has failed, call `request`. */
export interface Line {
  take(): boolean
  request(job: string, give: () => void): () => void
  release(): void
}

/** How many transactions of steps may be open on one pool. Jobs take turns, and each one's steps go in order (D4). */
export class Slots implements Line {
  #free: number
  /** By job, and never empty. The first one is next. */
  readonly #lines = new Map<string, Set<() => void>>()
  readonly #counts: Record<Phase, number> = { connecting: 0, connected: 0, ended: 0 }
  readonly #onMove: (() => void)[] = []

  /** It leaves a fifth of the pool, and at least one connection, to renewals and the app's own calls. */
  constructor(poolSize: number) {
    this.#free = Math.max(1, poolSize - Math.ceil(poolSize / 5))
  }

  /** Takes a slot, if one is free. */
  take(): boolean {
    if (this.#free === 0) return false
    this.#free--
    return true
  }

  /** Calls `give` with a slot, when it is its turn. Returns a function that leaves the line. */
  request(job: string, give: () => void): () => void {
    const line = this.#lines.get(job) ?? new Set()
    this.#lines.set(job, line.add(give))
    return () => line.delete(give) && line.size === 0 && this.#lines.delete(job)
  }

  release(): void {
    const [next] = this.#lines
    if (next === undefined) return void this.#free++
    const [job, line] = next
    const [give] = line
    line.delete(give!)
    this.#lines.delete(job)
    if (line.size > 0) this.#lines.set(job, line)
    give!()
  }

  /**
   * Runs a transaction. The pool may be smaller than we know, and time out. So if the transaction can't begin while
   * other steps have connections, it tries again after one of them.
   */
  async transact<Tx, Result>(
    begin: (work: (tx: Tx) => Promise<Result>) => Promise<Result>,
    work: (tx: Tx) => Promise<Result>,
    attempt: { readonly isOver: boolean },
  ): Promise<Result> {
    for (;;) {
      const endedBefore = this.#counts.ended
      let phase = this.#move(undefined, 'connecting')
      try {
        return await begin((tx) => {
          phase = this.#move(phase, 'connected')
          return work(tx)
        }).finally(() => this.#move(phase, phase === 'connected' ? 'ended' : undefined))
      } catch (error) {
        if (phase === 'connected' || !(await this.#wasInUse(endedBefore)) || attempt.isOver) throw error
      }
    }
  }

  /** Waits until another step has given a connection back, or it is clear that none has one. */
  async #wasInUse(endedBefore: number): Promise<boolean> {
    const counts = this.#counts
    while (counts.ended === endedBefore && counts.connecting + counts.connected > 0)
      await new Promise<void>((resolve) => this.#onMove.push(resolve))
    return counts.ended > endedBefore
  }

  #move(from: Phase | undefined, to: Phase | undefined): Phase | undefined {
    if (from !== undefined) this.#counts[from]--
    if (to !== undefined) this.#counts[to]++
    for (const resolve of this.#onMove.splice(0)) resolve()
    return to
  }
}

/** The steps of one run that wait for a slot. */
export class SlotWaits {
  readonly #leaves = new Set<() => void>()

  get isEmpty(): boolean {
    return this.#leaves.size === 0
  }

  /** Resolves to true with a slot, and to false after {@link cancel}. */
  next(slots: Line, job: string): Promise<boolean> {
    return new Promise((resolve) => {
      const leaveLine = slots.request(job, () => end(true))
      const leave = (): void => end(false)
      const end = (hasSlot: boolean): void => {
        leaveLine()
        this.#leaves.delete(leave)
        resolve(hasSlot)
      }
      this.#leaves.add(leave)
    })
  }

  cancel(): void {
    for (const leave of this.#leaves) leave()
  }
}

const everywhere = {}
const byScope = new WeakMap<object, WeakMap<object, Slots>>()

/** The same for all jobs that use a pool. @param drain tells drains apart */
export function slotsOf({ id, size }: PoolFacts, drain: object): Slots {
  // in workerd, connections belong to an invocation, which can't wait for another one
  const scope = globalThis.navigator?.userAgent === 'Cloudflare-Workers' ? drain : everywhere
  const byPool = byScope.get(scope) ?? byScope.set(scope, new WeakMap()).get(scope)!
  return byPool.get(id) ?? byPool.set(id, new Slots(size)).get(id)!
}
