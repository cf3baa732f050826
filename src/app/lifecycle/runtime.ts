import type { ExecutionContext } from 'hono'
import type { CallPath, Writes } from '../../postgres/db/calls.ts'
import { assertJoined, logOutsideTransactions } from '../../postgres/db/open-transaction.ts'
import type { TxOption } from '../../postgres/db/port.ts'
import type { DrainReport } from '../../runtime/drains/report.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput, isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import type { Dispatcher } from '../../runtime/host/dispatcher.ts'
import { createBackoff } from '../../base/ports/backoff.ts'
import { consoleLog } from '../../base/ports/console-log.ts'
import { createTurns } from '../../base/ports/in-turn.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { defaultGraceMs, StopOrder } from '../../base/ports/stop-order.ts'
import { createSystemPorts } from '../../base/ports/system-ports.ts'
import { readChosenJobs, warnOfDrains, type ChosenJobs } from './chosen-jobs.ts'
import type { Connections } from './connections.ts'
import { createDeclared, type Declared } from './declared.ts'
import { warnOnLambda } from './frozen-workers.ts'
import type { Parts } from './parts.ts'
import type { AppOptions, Host, Opened, Platform } from './platform.ts'
import { guardDeclaring, mayReload, type DeclarationGuard } from './redeclared.ts'
import { Wiring, type StandIn } from './wiring.ts'
import { Workers } from './workers.ts'

/** Registered, because a bundler may give an adapter another copy of this module than the app. */
export const runtimeKey = Symbol.for('millrace.runtime')

/** @throws INVALID_INPUT if it isn't an app */
export function runtimeOf(app: object): Runtime {
  const runtime = (app as { [runtimeKey]?: Runtime } | undefined)?.[runtimeKey]
  if (runtime === undefined) throw invalidInput('app', 'must be what defineApp from millrace/app returns')
  return runtime
}

/** The inside of an app, for its streams and jobs and for adapters. */
export class Runtime {
  readonly basePath: string
  readonly ports: Ports
  readonly declared: Declared
  readonly guard: DeclarationGuard
  /** Handles the requests that belong to a platform, such as those of its cron. Undefined: it isn't one of them. */
  adapterRoutes: ((request: Request) => Promise<Response> | undefined) | undefined
  readonly #platform: Platform
  readonly #parts: Parts
  readonly #wiring: Wiring
  readonly #workers: Workers
  /** Starts and stops take turns. */
  readonly #inTurn = createTurns()
  readonly #pauses = createBackoff({ minMs: 500, maxMs: 4_000 })
  readonly #writes: Writes
  #closing: AbortController | undefined
  #lastStop: StopOrder | undefined
  #willRestart = false

  constructor(platform: Platform, parts: Parts, options: AppOptions) {
    this.basePath = options.basePath ?? '/millrace'
    this.ports = createSystemPorts(options.log ? logOutsideTransactions(options.log) : consoleLog)
    this.guard = guardDeclaring({
      name: options.name,
      databaseUrl: options.databaseUrl,
      log: this.ports.log,
      isReload: () => this.#mayReload(),
      isServerless: () => platform.host({ basePath: this.basePath }).waitUntil !== undefined,
    })
    this.declared = createDeclared(() => this.#restartSoon(), this.guard.onDeclared)
    this.#platform = platform
    this.#parts = parts
    this.#workers = new Workers(platform)
    const { basePath, ports, declared } = this
    // on Workers, a promise belongs to one request
    this.#writes = { hasAny: false, pending: platform.process && new Set() }
    this.#wiring = new Wiring({
      platform,
      parts,
      options,
      basePath,
      ports,
      declared,
      workers: this.#workers,
      writes: this.#writes,
    })
  }

  /** Adds what an adapter knows about the host. It is asked at each call. */
  setHost(host: () => Partial<Host>): void {
    this.#wiring.setHost(host)
  }

  /** Sends no statement. @throws INVALID_SETTING with the name of the variable */
  open(): Opened {
    return this.#wiring.open()
  }

  /** Like `open`, but without a database, only statements fail. */
  connect(): Connections {
    return this.#wiring.connect()
  }

  /** For `expose`. */
  get path(): CallPath<Connections> {
    return this.#wiring.path
  }

  /** The address of the HTTP API; only its path if the host doesn't know more. */
  get publicUrl(): string {
    return this.open().settings.publicUrl ?? `${this.#wiring.host().origin ?? ''}${this.basePath}`
  }

  /** Stores the declarations, and wakes whoever has new work by them. Not in a transaction, which may roll back. */
  async ready(options?: TxOption): Promise<void> {
    const { db, store, deployment } = this.#wiring.open()
    assertJoined(db.drizzle, options)
    // if another copy of the app is started in this process, its declarations apply
    if (options?.tx !== undefined || this.#wiring.host().running?.() !== undefined) return
    if ((await (await deployment.get()).sync(db)) || deployment.owesWake) store.deliver()
  }

  async fetch(request: Request): Promise<Response> {
    const { env: ofHost, waitUntil = () => {}, routes } = this.#wiring.host()
    const ofPlatform = this.adapterRoutes?.(request) ?? routes?.(this, request)
    if (ofPlatform !== undefined) return ofPlatform
    const { basePath } = this
    const { servePages, pathBelow } = await this.#parts.loadHttp()
    const page = await servePages(request, { env: ofHost, basePath })
    if (page !== undefined) return page
    const { env, apiOf } = this.#wiring.open()
    // other requests, such as health checks and those of providers, may not wake the database
    const path = pathBelow(basePath)(request)
    if (path.startsWith('/v1/') || path === '/openapi.json') await this.#tryReady()
    const api = await apiOf(this.#wiring.dispatcher())
    const answer = async (context: object): Promise<Response> =>
      api.fetch(request, env, context as ExecutionContext)
    return this.#platform.scope?.inRequest({ waitUntil }, answer) ?? answer({ waitUntil })
  }

  /** For a platform's cron. */
  drainAll(budgetMs: number): Promise<DrainReport> {
    return this.#wiring.drain((drains, stopping) => drains.drainAll(budgetMs, stopping))
  }

  /** For the messages of a platform's queue. @param ofPlatform stops the drain, where `close` doesn't */
  drainWakes(bodies: readonly unknown[], budgetMs: number, ofPlatform?: AbortSignal): Promise<DrainReport> {
    return this.#wiring.drain((drains, stopping) =>
      drains.drainWakes(bodies, budgetMs, ofPlatform ?? stopping),
    )
  }

  /** The process that `start` has started. */
  get running(): Dispatcher | undefined {
    return this.#workers.running
  }

  /** Whether the caller runs in a function of a serverless platform. */
  get isServerless(): boolean {
    return this.#wiring.host().waitUntil !== undefined
  }

  /** Aborts with the next `close`. */
  get closed(): AbortSignal {
    return (this.#closing ??= new AbortController()).signal
  }

  /** Reads the options of `start`. @throws INVALID_INPUT */
  choose(options: unknown): ChosenJobs {
    return readChosenJobs(options, this.declared)
  }

  start(chosen?: ChosenJobs): Promise<void> {
    return this.#inTurn(() => this.#start(chosen))
  }

  /** Stops the workers, but keeps the connections. A `close` that follows can give the jobs more time. */
  stop(): Promise<void> {
    const order = (this.#lastStop = new StopOrder(this.ports.clock, defaultGraceMs))
    return this.#inTurn(() => this.#workers.stop(order))
  }

  /** @throws INVALID_INPUT */
  async close(graceMs: number = defaultGraceMs): Promise<void> {
    const order = new StopOrder(this.ports.clock, assertInteger(graceMs, 'graceMs', 0, 86_400_000))
    this.#lastStop?.extendTo(graceMs)
    this.#closing?.abort()
    this.#closing = undefined
    const closing = this.#inTurn(async () => {
      this.#wiring.stopWorkers(order)
      await this.#workers.stop(order)
      await order.until('save', Promise.allSettled(this.#writes.pending ?? []))
      await this.#wiring.close(order, async () => {
        // the commit of the caller's own transaction may not have reached a dispatcher yet
        if (this.#writes.hasAny && this.declared.revision > 0 && !this.isInTest) await this.#tryReady()
        this.#writes.hasAny = false
      })
    })
    if (!(await order.until('close', closing)))
      this.ports.log.warn(
        { graceMs },
        'Stopped waiting for the app to close: its database or an earlier start or close is slow',
      )
  }

  /** Hands the app over to a test, until the returned function is called. @throws CONFLICT */
  standIn(standIn: StandIn): () => Promise<void> {
    if (this.#wiring.isInTest || this.running !== undefined)
      throw new MillraceError('CONFLICT', 'the app is started, or in another test: close that first')
    const { hasAny } = this.#writes
    const end = this.#wiring.standIn(standIn)
    // what a test writes leaves nothing to do on the app's own database
    return () => end().then(() => void (this.#writes.hasAny = hasAny))
  }

  get isInTest(): boolean {
    return this.#wiring.isInTest
  }

  runDueInTest(): Promise<void> {
    return this.#wiring.runDueInTest()
  }

  #tryReady(): Promise<void> {
    return this.ready().catch((err: unknown) =>
      this.ports.log.error({ err }, 'Could not store the declarations of the app'),
    )
  }

  async #start(chosen: ChosenJobs): Promise<void> {
    if (this.#wiring.isInTest) return
    const { insteadOfWorkers } = this.#wiring.host()
    if (insteadOfWorkers !== undefined) {
      warnOfDrains(chosen, this.ports.log)
      return insteadOfWorkers(this.ports.log)
    }
    // they still start: a handler may wait for its jobs, and then close the app
    if (this.running === undefined) warnOnLambda(this.ports.log)
    await this.#workers.start(this.declared.revision, chosen, () => this.#wiring.open())
  }

  #mayReload(): boolean {
    try {
      return this.isInTest || mayReload(this.#wiring.host())
    } catch {
      // the app's `env` may only be readable once the app is used
      return mayReload(this.#platform.host({ basePath: this.basePath }))
    }
  }

  /** A started app also runs what is declared later. If that fails, it keeps trying. */
  #restartSoon(): void {
    if (this.#willRestart) return
    this.#willRestart = true
    this.#inTurn(async () => {
      this.#willRestart = false
      if (this.running !== undefined) await this.#start(this.#workers.chosen)
      this.#pauses.reset()
    }).catch((err: unknown) => {
      this.ports.log.error({ err }, 'Could not start what was declared after app.start()')
      if (isMillraceError(err) && err.retryable)
        this.ports.clock.setTimeout(() => this.#restartSoon(), this.#pauses.next())
    })
  }
}
