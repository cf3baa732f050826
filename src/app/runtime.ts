import { assertJoined } from '../db/open-transaction.ts'
import type { TxOption } from '../db/port.ts'
import { tryRing } from '../doorbell/try-ring.ts'
import type { CronReport, DrainReport } from '../drains/report.ts'
import type { EdgeApp } from '../edge/choose-driver.ts'
import { servePages } from '../edge/serve-pages.ts'
import { invalidInput, MillraceError } from '../errors/millrace-error.ts'
import { pathBelow } from '../http/base-path.ts'
import type { Millrace } from '../millrace.ts'
import { createTurns } from '../ports/in-turn.ts'
import type { Ports } from '../ports/ports.ts'
import { consoleLog } from '../ports/console-log.ts'
import { createSystemPorts } from '../ports/system-ports.ts'
import type { Written } from '../ports/written.ts'
import type { Environment } from '../settings/settings.ts'
import { openConnections, type Connections, type ConnectionsSetup } from './connections.ts'
import { createDeclared, type Declared } from './declared.ts'
import { isInsideDrain } from './inside-drain.ts'
import type { AppOptions, Host, Opened, Platform, Running } from './platform.ts'
import { replaceStarted } from './replace-started.ts'

/** Registered, because a bundler may give an adapter another copy of this module than the app. */
export const runtimeKey = Symbol.for('millrace.runtime')

/** @throws INVALID_INPUT if it isn't an app */
export function runtimeOf(app: object): Runtime {
  const runtime = (app as { [runtimeKey]?: Runtime } | undefined)?.[runtimeKey]
  if (runtime === undefined) throw invalidInput('app', 'must be what defineApp from millrace/app returns')
  return runtime
}

/** What a test puts in the place of the app's settings, database and host. */
export interface StandIn extends Pick<ConnectionsSetup, 'options' | 'ports'> {
  env: Environment
  running: Running
}

/** The inside of an app, for its streams and jobs and for adapters. A `host` argument adds to what is known already. */
export class Runtime {
  readonly options: AppOptions
  readonly basePath: string
  readonly ports: Ports
  readonly declared: Declared = createDeclared(() => this.#onDeclared())
  readonly #platform: Platform
  #ofAdapter: (() => Partial<Host>) | undefined
  #connections = new WeakMap<Environment, Connections>()
  #standIn: { connections: Connections; running: Running } | undefined
  #running: Running | undefined
  /** The revision of the declarations that the workers run. */
  #runningRevision = 0
  /** The declarations have changed since the last try to start. */
  #isOutdated = false
  #hasWritten = false
  /** In a process without workers: stores the declarations after a write. */
  #syncing: Promise<void> | undefined
  /** Starts and stops take turns. */
  readonly #inTurn = createTurns()

  constructor(platform: Platform, options: AppOptions) {
    this.#platform = platform
    this.options = options
    this.basePath = options.basePath ?? '/millrace'
    this.ports = createSystemPorts(options.log ?? consoleLog)
  }

  /** Adds what an adapter knows about the host. It is asked at each call. */
  setHost(host: () => Partial<Host>): void {
    this.#ofAdapter = host
  }

  /**
   * Reads the settings, once. Sends no statement.
   *
   * @throws INVALID_SETTING with the name of the variable
   */
  open(host?: Partial<Host>): Opened {
    return this.#open(this.#host(host))
  }

  /** Without a database, only its calls fail, so that a module can make handles while it is built. */
  get store(): Millrace {
    return this.#connect(this.#host()).store
  }

  /**
   * The store for a write. Call this before the first `await`: that is how a batch recognizes its calls. A write never waits
   * for the declarations, which could wait for the caller's open transaction. They are stored after it.
   */
  storeFor(options?: TxOption): Millrace {
    const { db, store } = this.open()
    assertJoined(db.drizzle, options)
    this.#hasWritten = true
    return store
  }

  /** Stores the declarations, and wakes whoever has new work by them. Not in a transaction, which may roll back. */
  async ready(options?: TxOption, given?: Partial<Host>): Promise<void> {
    const host = this.#host(given)
    const { db, deployment } = this.#open(host)
    assertJoined(db.drizzle, options)
    if (options?.tx !== undefined || host.running !== undefined) return
    if (await (await deployment.get()).sync(db)) this.#wake({ streamIds: 'all' }, host)
  }

  async fetch(request: Request, given?: Partial<Host>): Promise<Response> {
    const page = await servePages(request, { env: this.#host(given).env, basePath: this.basePath })
    if (page !== undefined) return page
    const { edge, env, waitUntil = () => {} } = this.#edge(given)
    // other requests, such as health checks and those of providers, may not wake the database
    if (pathBelow(this.basePath)(request).startsWith('/v1/')) await this.#tryReady(given)
    return edge.fetch(request, env, { waitUntil })
  }

  async drainAll(budgetMs: number, given?: Partial<Host>): Promise<CronReport> {
    const { edge, env } = this.#edge(given)
    return edge.drainAll(env, budgetMs)
  }

  async drainWakes(
    bodies: readonly unknown[],
    budgetMs: number,
    given?: Partial<Host>,
  ): Promise<DrainReport> {
    const { edge, env } = this.#edge(given)
    return edge.drainWakes(env, bodies, budgetMs)
  }

  start(): Promise<void> {
    return this.#inTurn(() => this.#start())
  }

  /** Stops the workers, but keeps the connections. */
  stop(): Promise<void> {
    return this.#inTurn(() => this.#stop())
  }

  /** The workers that `start` has started. */
  get running(): Running | undefined {
    return this.#running
  }

  /** The address of the HTTP API; only its path if the host doesn't know more. */
  get publicUrl(): string {
    return this.open().settings.publicUrl ?? `${this.#host().origin ?? ''}${this.basePath}`
  }

  close(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#stop()
      if (this.#hasWritten && this.#standIn === undefined) await (this.#syncing ?? this.#tryReady())
      this.#hasWritten = false
      const connections = this.#connections.get(this.#host().env)
      this.#connections = new WeakMap()
      await connections?.close()
    })
  }

  /**
   * Hands the app over to a test, until the returned function is called.
   *
   * @throws CONFLICT if it is started, or in another test
   */
  standIn({ env, running, ...setup }: StandIn): () => Promise<void> {
    if (this.#worker !== undefined)
      throw new MillraceError('CONFLICT', 'the app is started, or in another test: close that first')
    const platform = { ...this.#platform, openSender: running.edge.openSender }
    const connections = openConnections({ ...this.#setup(), ...setup, platform }, { env })
    this.#standIn = { connections, running }
    return async () => {
      await connections.close()
      this.#standIn = undefined
      this.#hasWritten = false
    }
  }

  get #worker(): Running | undefined {
    return this.#standIn?.running ?? this.#running
  }

  #host(given?: Partial<Host>): Host {
    return { ...this.#platform.host(this), ...this.#ofAdapter?.(), ...given }
  }

  #setup(): ConnectionsSetup {
    const { options, ports, basePath } = this
    return {
      platform: this.#platform,
      options,
      ports,
      name: options.name,
      declared: this.declared,
      usesDrains: () => this.#worker === undefined,
      edge: { findSource: this.declared.sources.get, basePath },
      deliver: Object.assign((written: Written) => this.#deliver(written), {
        waitUntil: (work: Promise<unknown>) => this.#host().waitUntil?.(work),
        isNeeded: () => this.#needsWakes(),
      }),
    }
  }

  #connect(host: Host): Connections {
    const known = this.#standIn?.connections ?? this.#connections.get(host.env)
    const connections = known ?? openConnections(this.#setup(), host)
    connections.deployment.noteUse()
    // the settings may still be loaded
    if (known === undefined && connections.hasDatabase) this.#connections.set(host.env, connections)
    return connections
  }

  #open(host: Host): Connections {
    const connections = this.#connect(host)
    if (connections.hasDatabase) return connections
    throw new MillraceError(
      'INVALID_SETTING',
      'DATABASE_URL is not set: set it to the address of your Postgres, or pass `databaseUrl` to defineApp',
      { details: { setting: 'DATABASE_URL' } },
    )
  }

  #edge(given?: Partial<Host>): Pick<Host, 'env' | 'waitUntil'> & { edge: EdgeApp } {
    const host = this.#host(given)
    const { env, edgeFor } = this.#open(host)
    return { env, waitUntil: host.waitUntil, edge: edgeFor(host, this.#worker) }
  }

  #tryReady(given?: Partial<Host>): Promise<void> {
    return this.ready(undefined, given).catch((err: unknown) =>
      this.ports.log.error({ err }, 'Could not store the declarations of the app'),
    )
  }

  #deliver(written: Written): void {
    const host = this.#host()
    // workers and drains store the declarations themselves
    const isAlone = (this.#worker ?? host.running ?? host.waitUntil) === undefined
    if (isAlone && this.#connections.get(host.env)?.deployment.isSynced === false) {
      this.#hasWritten = true
      this.#syncing ??= this.#tryReady().finally(() => (this.#syncing = undefined))
    }
    if (!isInsideDrain()) return this.#wake(written, host)
  }

  #wake(written: Written, host: Host): void {
    const worker = this.#worker ?? host.running
    if (worker !== undefined) return worker.deliver(written)
    const { env, settings, edgeFor } = this.#connect(host)
    if (host.waitUntil === undefined) void tryRing(settings.doorbell, this.ports, written.streamIds)
    else return edgeFor(host).deliver(env, host.waitUntil)(written)
  }

  /** Whether `#deliver` does more than the notification of a commit. */
  #needsWakes(): boolean {
    const host = this.#host()
    const worker = this.#worker ?? host.running
    if (worker !== undefined) return worker.deliver.isNeeded?.() ?? true
    if (isInsideDrain()) return false
    const { settings, deployment } = this.#connect(host)
    return host.waitUntil !== undefined || settings.doorbell.url !== null || !deployment.isSynced
  }

  async #start(): Promise<void> {
    const { revision } = this.declared
    if (this.#standIn !== undefined || (this.#running !== undefined && this.#runningRevision === revision))
      return
    const { process } = this.#platform
    if (process === undefined)
      throw new MillraceError(
        'CONFLICT',
        'app.start() needs a long-lived process: in a serverless function, use an adapter or app.fetch',
      )
    this.#isOutdated = false
    const { settings, ports, workDb, deployment } = this.#open(this.#host())
    const setup = { settings, ports, db: workDb(), deployment: await deployment.get() }
    // if this fails, nothing was started, and an app that is running stays
    await setup.deployment.sync(setup.db)
    const address = this.options.db === undefined ? settings.databaseUrl : null
    await replaceStarted(setup.db, { address, name: this.options.name }, async () => {
      const running = (this.#running = await process.start(setup))
      this.#runningRevision = revision
      return async () => (this.#running === running ? this.#stop() : undefined)
    })
  }

  async #stop(): Promise<void> {
    const running = this.#running
    await running?.stop()
    if (this.#running === running) this.#running = undefined
  }

  #onDeclared(): void {
    if (this.#isOutdated) return
    this.#isOutdated = true
    this.#inTurn(async () => this.#running && this.#start()).catch((err: unknown) =>
      this.ports.log.error({ err }, 'Could not start what was declared after app.start()'),
    )
  }
}
