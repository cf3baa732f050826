import type { Ports } from '../../base/ports/ports.ts'
import type { Db } from '../../postgres/db/port.ts'
import { canRelay, runRelay } from '../../postgres/db/run-relay.ts'
import type { Capacity } from './capacity.ts'
import type { ParallelPlaces } from './parallel-places.ts'

/** A call takes about a second, and longer while commits queue. */
const leastTimeMs = 4_000
/** With fewer requests left, they are better spent on attempts. */
const leastRequests = 20

/** The options of {@link RelayWork}. */
export interface RelayWorkOptions {
  /** Undefined: the drain never relays. */
  db: Db | undefined
  log: Ports['log']
  capacity: Capacity
  /** The relay needs a connection, as a parallel step does. */
  places: ParallelPlaces
  takesWork(): boolean
  /** Called before each call of the relay. */
  onCall(): void
}

/** Runs the relay in a drain, for as long as writers need it and the drain can afford it: see `db/run-relay.ts`. */
export class RelayWork {
  isBusy = false
  readonly #options: RelayWorkOptions
  #hasFailed = false

  constructor(options: RelayWorkOptions) {
    this.#options = options
  }

  start(): void {
    const { db, log, capacity, places, onCall } = this.#options
    if (db === undefined || this.isBusy || this.#hasFailed || !canRelay(db) || !this.#canAfford) return
    const leavePlace = places.take()
    if (leavePlace === undefined) return
    const goesOn = (): boolean => {
      onCall()
      return this.#canAfford && capacity.allowance.spend()
    }
    this.isBusy = true
    onCall()
    void runRelay(db, { goesOn })
      .catch((err: unknown) => {
        this.#hasFailed = true
        log.warn({ err }, 'The relay has failed, so commits that publish may queue')
      })
      .finally(() => {
        this.isBusy = false
        leavePlace()
      })
  }

  get #canAfford(): boolean {
    const { capacity, takesWork } = this.#options
    return takesWork() && capacity.time.leftMs >= leastTimeMs && capacity.allowance.spare >= leastRequests
  }
}
