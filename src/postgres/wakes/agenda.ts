import type { Clock } from '../../base/ports/ports.ts'
import type { Seat } from '../../base/ports/waker.ts'

/** What the loops of a process are doing, and when the next one has something to do. */
export interface Agenda {
  /**
   * Adds a loop, which counts as busy at first. @param kind `reader`: has no due times of its own and only needs
   * wakes. Default `loop`.
   */
  join(kind?: 'loop' | 'reader'): Seat
  /** Nobody is working. */
  readonly resting: boolean
  /** When the next loop has something to do, in clock milliseconds; Infinity: never. */
  readonly nextDueAt: number
  /** When there last was something to do, or a sign of it. */
  readonly activeAt: number
  /** Whether there are any loops, which have to check for work from time to time even without a wake. */
  readonly hasLoops: boolean
  /** Call this when there may be something to do. */
  active(): void
  /** Calls `fn` after each change; returns a function that stops this. */
  onChange(fn: () => void): () => void
}

interface State {
  kind: 'loop' | 'reader'
  /** -Infinity: working. */
  dueAt: number
}

export function createAgenda(clock: Clock): Agenda {
  const seats = new Set<State>()
  const listeners = new Set<() => void>()
  let activeAt = clock.now()
  const changed = (): void => {
    for (const listener of Array.from(listeners)) listener()
  }
  const active = (): void => {
    activeAt = clock.now()
    changed()
  }
  function nextDueAt(): number {
    let next = Infinity
    // there can be thousands of readers, which are all busy
    for (const { dueAt } of seats) if ((next = Math.min(next, dueAt)) === -Infinity) break
    return next
  }
  return {
    join(kind = 'loop') {
      const state: State = { kind, dueAt: -Infinity }
      const set = (dueAt: number): void => {
        if (state.dueAt === dueAt) return
        state.dueAt = dueAt
        changed()
      }
      seats.add(state)
      changed()
      return {
        busy: () => set(-Infinity),
        rest: set,
        active,
        leave() {
          if (seats.delete(state)) changed()
        },
      }
    },
    get resting() {
      return nextDueAt() > -Infinity
    },
    get nextDueAt() {
      return nextDueAt()
    },
    get activeAt() {
      return activeAt
    },
    get hasLoops() {
      return Array.from(seats).some(({ kind }) => kind === 'loop')
    },
    active,
    onChange(fn) {
      const listener = (): void => fn()
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
  }
}
