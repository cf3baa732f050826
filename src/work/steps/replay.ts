/** Follows the code through the steps that the run has reached before. A deploy may have added others, or removed some. */
export class Replay {
  /** How often the code has reached such a step, or got its outcome. All that it did before that was a repeat. */
  moves = 0
  /** How many of them the code had left out when it caught up. */
  removed = 0
  /** What the code had seen when it reached each step. */
  readonly #seen: ReadonlyMap<string, number>
  readonly #lastSeen: number
  readonly #suspendedAt: number
  /** How many of the steps that were reached last are still ahead. */
  #ahead = 0
  #reached = 0

  constructor(seen: ReadonlyMap<string, number> = new Map(), lastSeen: number = 0, suspendedAt: number = -1) {
    this.#seen = seen
    this.#lastSeen = lastSeen
    this.#suspendedAt = suspendedAt
    for (const position of seen.values()) if (position === lastSeen) this.#ahead++
  }

  /** The code hasn't got to where the run was. It never will, if that step was removed. */
  get isBehind(): boolean {
    return this.#ahead > 0
  }

  /** Whether code that has seen this position ran before, and then went on to a step or waited for one. */
  repeats(seen: number): boolean {
    return seen <= this.#suspendedAt || (this.isBehind && seen <= this.#lastSeen)
  }

  knows(name: string): boolean {
    return this.#seen.has(name)
  }

  reach(name: string): void {
    if (!this.knows(name)) return
    this.moves++
    this.#reached++
    if (this.#seen.get(name) === this.#lastSeen && --this.#ahead === 0)
      this.removed = this.#seen.size - this.#reached
  }

  settle(name: string): void {
    if (this.knows(name)) this.moves++
  }
}
