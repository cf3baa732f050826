import { Alarm } from '../../../base/ports/alarm.ts'
import type { Clock } from '../../../base/ports/ports.ts'
import { createLinkedList, type Link, type LinkedList } from '../../sending/linked-list.ts'
import type { SocketBudget, SocketShare } from '../../sending/connections/socket-budget.ts'
import { unlimited, type Allowance } from './allowance.ts'

/** Uses a place that has become free; returns false if it is no longer needed. */
export type UsePlace = (place: Place) => boolean

/** A host that requests go to. Webhooks keep a reference, so that it isn't looked up for every request. */
export interface Host {
  readonly name: string
  /** How many webhooks refer to it. */
  users: number
  /** Places taken at this host that count against the limit. */
  taken: number
  /** Places of slow requests to this host, which no longer count against the limit. */
  slow: number
  /** How many places it has had. */
  served: number
  /** Webhooks waiting for a place. */
  readonly waiting: LinkedList<UsePlace>
  /** Its position among the hosts that may have another place; null: nobody is waiting, or it has all its places. */
  turn: Link<Host> | null
  /** The line that `turn` belongs to. */
  line: LinkedList<Host> | null
}

/** A place taken by a request. */
export interface Place {
  readonly host: Host
  readonly since: number
  /** Its position among the places that count against the limits; null: it no longer counts. */
  link: Link<Place> | null
}

/** The options of {@link Places}. */
export interface PlacesOptions {
  clock: Clock
  /** The maximum number of concurrent requests to all hosts. */
  total: number
  /** The maximum number of concurrent requests to one host. */
  perHost: number
  /** Every request counts against it, and none is started once only the reserve is left. */
  allowance?: Allowance
  /** Every request needs one of them until it ends, even a slow one. Default: no limit. */
  sockets?: SocketBudget | undefined
}

/** A request that takes longer no longer counts, so that hanging endpoints can't hold up all others (W4). */
export const slowMs = 1_000
/** The maximum number of slow requests that don't count. Beyond it, the limits apply to every request. */
const maxSlow = 4_096
/** In a backlog, a second connection isn't worth its handshake for this many requests or fewer. */
const fewRequests = 8
/** Longer than the time between two claims in a backlog. */
const backlogMs = 3_000

/**
 * Limits how many requests run at once, in total and per host. While somebody is waiting, hosts take turns, and so
 * do the webhooks of a host. Hosts that have a place for each of their webhooks come last: their next request can reuse
 * a connection in a moment, while another place would cost a handshake.
 */
export class Places {
  readonly #options: PlacesOptions
  readonly #allowance: Allowance
  readonly #sockets: SocketShare | undefined
  readonly #hosts = new Map<string, Host>()
  /** Hosts for which somebody is waiting, and which may have another place. The first one is next. */
  readonly #inLine = createLinkedList<Host>()
  /** The same for hosts that have a place for each of their webhooks. */
  readonly #inLineForMore = createLinkedList<Host>()
  /** Places that count, in the order in which they were taken. */
  readonly #counted = createLinkedList<Place>()
  #slow = 0
  #waiting = 0
  #backlogUntil = -Infinity
  #handingOut = false
  /** The alarm is set. */
  #watching = false
  readonly #alarm: Alarm

  constructor(options: PlacesOptions) {
    this.#options = options
    this.#allowance = options.allowance ?? unlimited
    this.#sockets = options.sockets?.share(() => {
      this.#handOut()
      this.#watch()
    })
    this.#alarm = new Alarm(options.clock, () => {
      this.#watching = false
      this.#discountSlow()
      this.#handOut()
      this.#watch()
    })
  }

  /** Returns the host with this name, and keeps it until `release`. */
  hold(name: string): Host {
    let host = this.#hosts.get(name)
    if (host === undefined) {
      host = {
        name,
        users: 0,
        taken: 0,
        slow: 0,
        served: 0,
        waiting: createLinkedList(),
        turn: null,
        line: null,
      }
      this.#hosts.set(name, host)
    }
    host.users++
    return host
  }

  release(host: Host): void {
    host.users--
    this.#forget(host)
  }

  /** Takes a place for a request to the host; null if none is free, or if somebody else has been waiting. */
  take(host: Host): Place | null {
    if (this.#inLine.size + this.#inLineForMore.size > 0 || this.#isFull(host) || this.spent) return null
    if (this.#sockets?.take() === false) return null
    if (this.#allowance.spend()) return this.#enter(host)
    this.#sockets?.giveBack()
    return null
  }

  /** Hands over one place for the host as soon as it is this webhook's turn. */
  await(host: Host, use: UsePlace): void {
    host.waiting.add(use)
    this.#waiting++
    this.#lineUp(host)
    this.#handOut()
    this.#watch()
  }

  leave(place: Place): void {
    if (place.link !== null) this.#discount(place)
    else this.#changeSlow(place.host, -1)
    this.#sockets?.giveBack()
    this.#handOut()
    this.#watch()
  }

  /** Gives all sockets back to the process. Call it when nothing more is sent. */
  close(): void {
    this.#sockets?.close()
  }

  /** More webhooks wait in the database, and will soon need the places that are free now. */
  expectMore(): void {
    this.#backlogUntil = this.#options.clock.now() + backlogMs
  }

  /** Whether the host has so many slow requests that a webhook waits a long time for a place there. */
  hangs(host: Host): boolean {
    return host.slow >= this.#options.perHost
  }

  /** The number of places taken, including those of slow requests that no longer count. */
  get taken(): number {
    return this.#counted.size + this.#slow
  }

  /** How many hosts have a webhook that waits for its only place. */
  get waitingHosts(): number {
    return this.#inLine.size
  }

  /** No more places will become free, because the platform's requests are used up. */
  get spent(): boolean {
    return this.#allowance.low
  }

  #isFull(host: Host): boolean {
    return this.#counted.size >= this.#options.total || this.#hasEnough(host)
  }

  #hasEnough({ taken, users, served }: Host): boolean {
    if (taken >= this.#options.perHost) return true
    return (
      served < fewRequests && taken > 0 && taken >= users && this.#options.clock.now() < this.#backlogUntil
    )
  }

  #enter(host: Host): Place {
    const place: Place = { host, since: this.#options.clock.now(), link: null }
    place.link = this.#counted.add(place)
    host.taken++
    host.served++
    return place
  }

  #changeSlow(host: Host, by: number): void {
    this.#slow += by
    host.slow += by
    this.#forget(host)
  }

  #discount(place: Place): void {
    if (place.link !== null) this.#counted.remove(place.link)
    place.link = null
    place.host.taken--
    this.#lineUp(place.host)
    this.#forget(place.host)
  }

  #forget({ name, users, taken, slow }: Host): void {
    if (users === 0 && taken === 0 && slow === 0) this.#hosts.delete(name)
  }

  #lineUp(host: Host): void {
    if (host.waiting.size === 0 || this.#hasEnough(host)) return
    const line = host.taken < host.users ? this.#inLine : this.#inLineForMore
    if (host.turn !== null) {
      if (host.line === line) return
      host.line?.remove(host.turn)
    }
    host.line = line
    host.turn = line.add(host)
  }

  /** Hands out the free places to those who are waiting, one place per turn. */
  #handOut(): void {
    if (this.#handingOut || this.#waiting === 0) return
    this.#handingOut = true
    while (this.#counted.size < this.#options.total && !this.spent) {
      const line = this.#inLine.size > 0 ? this.#inLine : this.#inLineForMore
      if (line.size === 0 || this.#sockets?.take() === false) break
      const host = line.take()!
      host.turn = null
      this.#waiting--
      const place = this.#enter(host)
      if (host.waiting.take()?.(place) === true) this.#allowance.spend()
      else {
        this.#discount(place)
        this.#sockets?.giveBack()
      }
      // from here on, the host comes last
      this.#lineUp(host)
    }
    this.#handingOut = false
  }

  /** While somebody is waiting, requests that have become slow stop counting. */
  #watch(): void {
    const { first } = this.#counted
    // a platform that counts requests also limits connections, so slow requests keep counting there
    if (this.#watching || this.#waiting === 0 || first === null || this.#allowance !== unlimited) return
    if (this.#slow >= maxSlow) return
    this.#watching = true
    this.#alarm.ring(Math.max(0, first.value.since + slowMs - this.#options.clock.now()))
  }

  #discountSlow(): void {
    const slowSince = this.#options.clock.now() - slowMs
    for (let { first } = this.#counted; first !== null && this.#slow < maxSlow; { first } = this.#counted) {
      if (first.value.since > slowSince) return
      this.#changeSlow(first.value.host, 1)
      this.#discount(first.value)
    }
  }
}

/** The pause of a webhook that found no free memory. */
export const memoryPauseMs = 200
/**
 * There is always room for an event up to this size, if the webhook holds no other: large events that hang don't
 * keep others out.
 */
const smallBytes = 64 * 1024

/** Limits the total size of the events that all webhooks of the process hold in memory. */
export class Memory {
  readonly #maxBytes: number
  #bytes = 0

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  get isFull(): boolean {
    return this.#bytes >= this.#maxBytes
  }

  /** The maximum size of the next event for a webhook that already holds this many bytes. */
  roomFor(own: number): number {
    // the last quarter is reserved for webhooks that hold nothing
    if (this.#bytes < this.#maxBytes * (own > 0 ? 0.75 : 1)) return Infinity
    return own > 0 ? 0 : smallBytes
  }

  /** Adds to the bytes in memory, or subtracts from them. */
  change(bytes: number): void {
    this.#bytes += bytes
  }
}

/**
 * After this many failures in a row, the endpoint itself is the problem: only one request at a time is sent.
 */
const probeAfterFailures = 10

/** How fast events may be sent to one webhook. */
export class Pace {
  readonly #clock: Clock
  readonly #gapMs: number
  #nextAt = 0
  #pausedUntil = 0
  #failures: number

  /** @param rateLimit requests per second; null: no limit */
  constructor(clock: Clock, rateLimit: number | null, isProbing = false) {
    this.#failures = isProbing ? probeAfterFailures : 0
    this.#clock = clock
    this.#gapMs = rateLimit === null ? 0 : 1000 / rateLimit
  }

  /** It only gets one request at a time, because it seems to be down. */
  get isProbing(): boolean {
    return this.#failures >= probeAfterFailures
  }

  /**
   * Milliseconds until the rate limit or a pause allows the next request; 0: now.
   *
   * @param notBefore a further local time to wait for
   */
  waitMs(notBefore = 0): number {
    const at = Math.max(this.#nextAt, this.#pausedUntil, notBefore)
    return at === 0 ? 0 : Math.max(0, Math.ceil(at - this.#clock.now()))
  }

  pause(ms: number): void {
    this.#pausedUntil = this.#clock.now() + ms
  }

  /** Milliseconds until earlier requests no longer matter to the rate limit. */
  restMs(): number {
    if (this.#nextAt === 0) return 0
    return Math.max(0, Math.ceil(this.#nextAt + this.#gapMs - this.#clock.now()))
  }

  sent(): void {
    if (this.#gapMs === 0) return
    this.#nextAt = Math.max(this.#nextAt, this.#clock.now() - this.#gapMs) + this.#gapMs
  }

  /** A single time-out already shows that the endpoint is the problem. */
  outcome(delivered: boolean, timedOut: boolean): void {
    this.#failures = delivered ? 0 : this.#failures + (timedOut ? probeAfterFailures : 1)
  }
}
