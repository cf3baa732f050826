import type { Db, Executor } from '../../../../src/postgres/db/port.ts'
import type { Clock, Log, Ports, TimerHandle } from '../../../../src/base/ports/ports.ts'
import { sleep } from '../../../../src/base/ports/sleep.ts'
import { createCancel } from '../../../../src/webhooks/sending/cancel.ts'
import { createFetchSender } from '../../../../src/webhooks/sending/fetch-sender.ts'
import { toSendFailure } from '../../../../src/webhooks/sending/send-error.ts'
import type { Sender } from '../../../../src/webhooks/sending/sender.ts'
import type { TargetPolicy } from '../../../../src/webhooks/sending/targets/target-url.ts'
import type { DrivenDatabase } from './driven-database.ts'
import { urlOf, type DrivenEndpoints } from './driven-endpoints.ts'
import type { DrivenTime } from './driven-time.ts'

/** What happens to a statement. A number: its answer is late by this many milliseconds. */
export type Fault = 'refused' | 'silent' | 'answer lost' | number | undefined

/** What all processes of a platform share. */
export interface Surroundings {
  time: DrivenTime
  endpoints: DrivenEndpoints
  /** All statements so far. */
  statements: string[]
  logs: { level: keyof Log; message: string; facts: object }[]
  /** How far the clocks of processes are ahead of the database's. */
  aheadMs: number
  fault(statement: string, process: DrivenProcess): Fault
  random(): number
  /** Takes requests other than attempts. */
  fetch(request: Request): Promise<Response>
}

/** The database and the platform's queue are 20 ms away. */
export const oneWayMs = 10
/** Cloudflare lets so many requests of an invocation wait for their headers, and queues the others. workerd doesn't. */
export const cloudflareConnections = 6
/** The app's own `fetch` reaches the endpoint `api` here. */
export const apiUrl = urlOf('api')

/** An invocation or a forwarder. Everything that reaches it or leaves it passes here, so it can be killed or frozen. */
export class DrivenProcess {
  readonly name: string
  readonly ports: Ports
  readonly begun: number
  ended = Infinity
  /** Statements, attempts, wakes and rings, including those that were refused for being too many. */
  requests = 0
  /** The most requests that were under way at once, including those that had to wait for a connection. */
  mostConnections = 0
  readonly failures: { how: 'killed' | 'frozen'; from: number; until: number }[] = []
  readonly #around: Surroundings
  readonly #maxRequests: number
  readonly #maxConnections: number
  readonly #queued: (() => void)[] = []
  readonly #atEnd: (() => unknown)[] = []
  #connections = 0
  #isBooting = false
  /** What happened while it was frozen; null: it isn't. */
  #missed: (() => void)[] | null = null
  #loaded = (): void => {}

  /** @param maxRequests with a limit, it is on Cloudflare */
  constructor(name: string, around: Surroundings, maxRequests = Infinity) {
    this.name = name
    this.#around = around
    this.#maxRequests = maxRequests
    this.#maxConnections = maxRequests < Infinity ? cloudflareConnections : Infinity
    this.begun = around.time.clock.now()
    // until its first timer or request, it may be loading code
    void around.time.hold(new Promise<void>((resolve) => (this.#loaded = resolve)))
    const at = (level: keyof Log) => (facts: object, message: string) =>
      this.hear(() => around.logs.push({ level, message, facts }))
    this.ports = {
      clock: this.#createClock(),
      random: () => around.random(),
      log: { debug() {}, info: at('info'), warn: at('warn'), error: at('error') },
      fetch: (url, init) =>
        url === apiUrl
          ? this.reach(url, { headers: {}, signal: new AbortController().signal, ...init })
          : this.request(() => around.fetch(new Request(url, init))),
    }
  }

  get isRunning(): boolean {
    return this.ended === Infinity && this.#missed === null
  }

  onEnd(callback: () => unknown): void {
    this.#atEnd.push(callback)
  }

  /** Its connections close, and nothing that it has left behind runs. */
  end(): void {
    this.ended = Math.min(this.ended, this.ports.clock.now())
    this.#loaded()
    for (const callback of this.#atEnd.splice(0)) callback()
  }

  kill(): void {
    const now = this.ports.clock.now()
    this.failures.push({ how: 'killed', from: now, until: now })
    this.end()
  }

  /** It stands still, and then continues where it was. */
  freeze(ms: number): void {
    if (!this.isRunning) return
    const { clock } = this.#around.time
    const missed: (() => void)[] = (this.#missed = [])
    this.failures.push({ how: 'frozen', from: clock.now(), until: clock.now() + ms })
    this.#loaded()
    clock.setTimeout(() => {
      this.#missed = null
      for (const event of missed) this.ports.clock.setTimeout(event, 0)
    }, ms)
  }

  /** Passes an event to the process: now, when it thaws, or never. */
  hear(event: () => void): void {
    if (this.isRunning) event()
    else this.#missed?.push(event)
  }

  /** Time stands still until this has settled, because it may load code between its statements. */
  boot(work: Promise<void>): Promise<void> {
    this.#isBooting = true
    return this.#around.time.hold(work.finally(() => (this.#isBooting = false)))
  }

  /** One subrequest, which takes a connection until it is answered. If none is free, it waits in line. */
  async request<T>(send: () => Promise<T>): Promise<T> {
    this.#loaded()
    await this.#running()
    if (++this.requests > this.#maxRequests) throw new Error('Too many subrequests.')
    this.mostConnections = Math.max(this.mostConnections, ++this.#connections)
    if (this.#connections > this.#maxConnections)
      await new Promise<void>((resolve) => this.#queued.push(() => this.hear(resolve)))
    return send().finally(() => {
      this.#connections--
      this.#queued.shift()?.()
      return this.#running()
    })
  }

  connect(database: DrivenDatabase): Db {
    const { time, statements } = this.#around
    const db = database.open((text, run) =>
      this.request(async () => {
        statements.push(text)
        if (this.#isBooting) return run()
        const fault = this.#around.fault(text, this)
        await sleep(time.clock, fault === 'silent' ? Infinity : oneWayMs)
        if (fault === 'refused') throw Object.assign(new Error(fault), { code: 'ECONNREFUSED' })
        const lateMs = typeof fault === 'number' ? fault : 0
        const answer = await run().finally(() => sleep(time.clock, oneWayMs + lateMs))
        if (fault === 'answer lost') throw Object.assign(new Error(fault), { code: 'ECONNRESET' })
        return answer
      }),
    )
    return { ...db, transaction: (work) => this.#untilEnd(db, work) }
  }

  /** A transaction that rolls back when the process ends, as its connection closes. The process doesn't learn of that. */
  #untilEnd<T>(db: Db, work: (tx: Executor) => Promise<T>): Promise<T> {
    const closed = new Promise<never>((_, reject) =>
      this.onEnd(() => reject(new Error('The process has ended.'))),
    )
    closed.catch(() => {})
    return db.transaction((tx) => Promise.race([work(tx), closed])).finally(() => this.#running())
  }

  /** A request to one of the endpoints. */
  reach(url: string, init: RequestInit): Promise<Response> {
    return this.request(() => this.#around.endpoints.fetch(this.name, url, init))
  }

  /** The sender of the edge, with timeouts by the driven clock. */
  openSender(policy: TargetPolicy): Sender {
    const { clock } = this.ports
    const sender = createFetchSender({
      ...{ policy, monotonicMs: clock.now },
      fetch: (url, init) => this.reach(url, init),
    })
    this.onEnd(sender.close)
    const send: Sender['send'] = async (request) => {
      const cancel = createCancel()
      if (request.cancel?.cancelled) cancel.cancel()
      request.cancel?.add(() => cancel.cancel())
      const timer = clock.setTimeout(() => cancel.cancel(), request.timeoutMs)
      const result = await sender.send({ ...request, cancel, timeoutMs: 3_600_000 })
      clock.clearTimeout(timer)
      await this.#running()
      const isLate = cancel.cancelled && request.cancel?.cancelled !== true
      return isLate ? toSendFailure(null, 'timeout', request.timeoutMs, result.durationMs) : result
    }
    return { ...sender, send }
  }

  #running(): Promise<void> {
    return new Promise((resolve) => this.hear(resolve))
  }

  #createClock(): Clock {
    const { clock } = this.#around.time
    const timers = new Set<TimerHandle>()
    this.onEnd(() => timers.forEach(clock.clearTimeout))
    return {
      now: clock.now,
      date: () => new Date(clock.date().getTime() + this.#around.aheadMs),
      setTimeout: (fn, ms) => {
        this.#loaded()
        // as in Node, a timer takes at least a millisecond
        const timer = clock.setTimeout(
          () => this.hear(() => timers.delete(timer) && fn()),
          Math.ceil(Math.max(1, ms)),
        )
        timers.add(timer)
        return timer
      },
      clearTimeout: (timer) => void (timers.delete(timer) && clock.clearTimeout(timer)),
    }
  }
}
