import type { CallPath, Writes } from '../../postgres/db/calls.ts'
import { nothingDone, reportOf, type DrainReport } from '../../runtime/drains/report.ts'
import type { Drains } from '../../runtime/edge/drain-dispatcher.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { allWork, deliverTo, type Dispatcher, type Work } from '../../runtime/host/dispatcher.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { StopOrder } from '../../base/ports/stop-order.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { openConnections, type Connections, type ConnectionsSetup } from './connections.ts'
import { createEnvMerger } from './given-env.ts'
import { currentDrain } from './inside-drain.ts'
import type { AppOptions, Host, Platform, Site } from './platform.ts'

/** What a test puts in the place of the app's settings, database, endpoints and dispatcher. */
export interface StandIn extends Pick<Host, 'env' | 'limits'>, Pick<Platform, 'openSender'> {
  db: AppOptions['db']
  ports: Ports
  dispatcher: Dispatcher
  /** Runs what is due. */
  runDue(): Promise<void>
}

/** The options of {@link Wiring}. */
export interface WiringSetup extends Omit<
  ConnectionsSetup,
  'deliver' | 'usesDrains' | 'runsJobs' | 'standing' | 'host'
> {
  options: AppOptions
  /** Has the process that `start` has started. */
  workers: { readonly running: Dispatcher | undefined }
  writes: Writes
}

/** Finds out where the caller of an app runs, and which connections and which dispatcher are its. */
export class Wiring {
  /** The path of the calls of jobs and streams. */
  readonly path: CallPath<Connections>
  readonly #setup: WiringSetup & ConnectionsSetup
  readonly #site: Site
  readonly #withGiven: (ofHost: Environment) => Environment
  /** The drains of crons and queues that `close` stops. */
  readonly #draining = new Map<AbortController, Promise<unknown>>()
  #connections = new WeakMap<Environment, Connections>()
  #ofAdapter: (() => Partial<Host>) | undefined
  /** Known once a process without an adapter has its connections. */
  #fixedHost: Host | undefined
  #standIn: (StandIn & { connections: Connections }) | undefined

  constructor(setup: WiringSetup) {
    const current = { wake: (work: Work) => this.#wake(work), isNeeded: () => this.dispatcher().isNeeded() }
    this.#site = { basePath: setup.basePath }
    const withGiven = createEnvMerger(setup.options.env, (env) => this.#connections.has(env))
    this.#withGiven = (ofHost) => (this.isInTest ? ofHost : withGiven(ofHost))
    this.#setup = {
      ...setup,
      host: () => this.host(),
      usesDrains: () => setup.workers.running === undefined,
      runsJobs: () => this.isInTest || setup.workers.running !== undefined,
      standing: (cause) => (this.isInTest ? undefined : this.host().standing?.(cause)),
      deliver: deliverTo(current, (work) => this.host().waitUntil?.(work)),
    }
    this.path = {
      ports: setup.ports,
      writes: setup.writes,
      open: () => this.open(),
      waitUntil: (work) => this.host().waitUntil?.(work),
      hasDeclared: (connections) => this.#isWarm(connections),
      afterDeclaring: (connections, options, call) => connections.afterDeclaring(options, call),
    }
  }

  /** Adds what an adapter knows about the host. It is asked at each call. */
  setHost(host: () => Partial<Host>): void {
    this.#ofAdapter = host
    this.#fixedHost = undefined
  }

  get isInTest(): boolean {
    return this.#standIn !== undefined
  }

  host(): Host {
    if (this.#fixedHost !== undefined) return this.#fixedHost
    const found = { ...this.#setup.platform.host(this.#site), ...this.#ofAdapter?.() }
    const host = { ...found, env: this.#withGiven(found.env) }
    if (host.isFixed && this.#ofAdapter === undefined && !this.isInTest && this.#connections.has(host.env))
      this.#fixedHost = host
    return host
  }

  /** Reads the settings, once for each environment. Without a database, only statements fail. */
  connect(host: Host = this.host()): Connections {
    const known = this.#standIn?.connections ?? this.#connections.get(host.env)
    if (known !== undefined && this.#isWarm(known)) return known
    const connections = known ?? openConnections(this.#setup, host)
    connections.deployment.noteUse()
    // the settings may still be loaded
    if (known === undefined && connections.hasDatabase) this.#connections.set(host.env, connections)
    return connections
  }

  /** Like `connect`. @throws INVALID_SETTING without a database */
  open(): Connections {
    const connections = this.connect()
    if (connections.hasDatabase) return connections
    throw new MillraceError(
      'INVALID_SETTING',
      'DATABASE_URL is not set: set it to the address of your Postgres, or pass `databaseUrl` to defineApp',
      { details: { setting: 'DATABASE_URL' } },
    )
  }

  /** Who gets the caller's writes, and the rings that it receives. */
  dispatcher(): Dispatcher {
    const { running } = this.#setup.workers
    if (running !== undefined) return running
    const host = this.host()
    const { remote, drainsWithin } = this.connect(host)
    return (
      currentDrain(this.#setup.declared) ??
      this.#standIn?.dispatcher ??
      host.running?.() ??
      (host.waitUntil === undefined ? remote : drainsWithin(host.limits))
    )
  }

  /** Runs a drain for a platform's cron or queue. A started app only wakes its workers, which have no deadline. */
  async drain(run: (drains: Drains, stopping?: AbortSignal) => Promise<DrainReport>): Promise<DrainReport> {
    const host = this.host()
    const process = this.isInTest ? undefined : (this.#setup.workers.running ?? host.running?.())
    if (process !== undefined) {
      await process.wake({ ...allWork, isRing: true })
      return reportOf(nothingDone)
    }
    const drains = this.open().drainsWithin((this.#standIn ?? host).limits)
    const { scope } = this.#setup.platform
    // on Cloudflare and Vercel, a request that closes the app must not stop other invocations
    if (scope !== undefined) return scope.inDrain(() => run(drains))
    if (host.insteadOfWorkers !== undefined) return run(drains)
    const stopping = new AbortController()
    const running = run(drains, stopping.signal)
    this.#draining.set(stopping, running)
    return running.finally(() => this.#draining.delete(stopping))
  }

  /** Uses a stand-in, until the returned function is called. */
  standIn(standIn: StandIn): () => Promise<void> {
    const { env, db, ports, openSender } = standIn
    const { platform, options } = this.#setup
    const replaced = {
      ports,
      options: { db, name: options.name, around: options.around, authorize: options.authorize },
      platform: { ...platform, openSender },
    }
    const connections = openConnections({ ...this.#setup, ...replaced }, { env })
    this.#standIn = { ...standIn, connections }
    this.#fixedHost = undefined
    return () => connections.close().then(() => (this.#standIn = undefined))
  }

  /** In a test, nothing runs by itself. A handler doesn't ask for a drain, because its own takes what it has sent. */
  async runDueInTest(): Promise<void> {
    if (currentDrain(this.#setup.declared) === undefined) await this.#standIn?.runDue()
  }

  /** Tells the workers of `app.store`, and the drains of crons and queues, to stop. `close` waits for them. */
  stopWorkers(order: StopOrder): void {
    this.#connections.get(this.host().env)?.stopWorkers(order)
    // a job would wait for its own end
    if (currentDrain(this.#setup.declared) !== undefined) return
    for (const stopping of this.#draining.keys()) stopping.abort(order)
  }

  /**
   * Closes the connections. A later call opens new ones.
   *
   * @param last runs while they are still open, after the work that earlier writes have started
   */
  async close(order: StopOrder, last: () => Promise<void>): Promise<void> {
    const connections = this.#connections.get(this.host().env)
    const stopped = [...this.#draining].flatMap(([{ signal }, running]) => (signal.aborted ? running : []))
    await order.until('save', Promise.allSettled(stopped))
    await order.until('save', Promise.resolve(connections?.remote.stop?.()).then(last))
    this.#connections = new WeakMap()
    this.#fixedHost = undefined
    await connections?.close(order)
  }

  /** Whether these connections have been used with the app's present declarations, and calls needn't wait for them. */
  #isWarm({ deployment }: Connections): boolean {
    return deployment.triedRevision === this.#setup.declared.revision
  }

  #wake(work: Work): Promise<void> | void {
    const { scope } = this.#setup.platform
    const dispatcher = this.dispatcher()
    const { deployment, remote } = this.connect()
    const { owesWake } = deployment
    deployment.owesWake = false
    const waking =
      scope === undefined ? dispatcher.wake(work) : scope.inDrain(async () => dispatcher.wake(work))
    // a drain or a started app finds the new crons and jobs by itself
    if (owesWake && dispatcher === remote) void remote.wake(allWork)
    return waking
  }
}
