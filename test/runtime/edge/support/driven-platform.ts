import type { QueueChange } from '../../../../src/base/api/queue.ts'
import type { CreatedWebhook, WebhookInput } from '../../../../src/base/api/webhook.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import type { CronReport } from '../../../../src/runtime/drains/report.ts'
import { createEdge, type Invocation } from '../../../../src/runtime/edge/create-edge.ts'
import type { PlatformLimits } from '../../../../src/runtime/edge/limits.ts'
import { objectQueueOf } from '../../../../src/runtime/edge/objects/object-queue.ts'
import type { Wake, WakeQueue } from '../../../../src/runtime/edge/wake-queue.ts'
import {
  createDeployment,
  type Deployment,
  type DeploymentOptions,
} from '../../../../src/work/jobs/deployment.ts'
import { createMillrace, type Millrace } from '../../../../src/millrace.ts'
import { sleep } from '../../../../src/base/ports/sleep.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import type { Written } from '../../../../src/base/ports/written.ts'
import type { QueueHandle } from '../../../../src/work/queues/queue-handle.ts'
import { loadCalendar } from '../../../../src/work/schedules/timing.ts'
import { loadSender } from '../../../../src/webhooks/sending/node-lazy-sender.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import { createRandom } from '../../../support/random.ts'
import { orAllTenants } from '../../../support/or-all-tenants.ts'
import { serverlessApp, startApp, type AppSetup, type Declare, type Handlers } from './driven-app.ts'
import type { DrivenDatabase } from './driven-database.ts'
import { DrivenEndpoints, urlOf } from './driven-endpoints.ts'
import { createJobsEdge } from './jobs-edge.ts'
import { connectListening, forwardIn, type DeliveryCode } from './driven-forwarder.ts'
import { driveGlobals, type DrivenGlobals } from './driven-globals.ts'
import { DrivenObjects } from './driven-objects.ts'
import { cloudflareConnections, DrivenProcess, oneWayMs, type Surroundings } from './driven-process.ts'
import { DrivenQueue } from './driven-queue.ts'
import { createDrivenTime } from './driven-time.ts'
import { withKey } from '../../../support/encryption.ts'

/** What a platform has and allows. By default, it has no queue, no cron, and only limits time. */
export interface PlatformOptions {
  /** With `scalesAtOnce`, Durable Objects take its place. */
  queue?: Pick<WakeQueue, 'maxDelaySeconds' | 'scalesAtOnce'>
  /** The interval of the cron. */
  cronMs?: number
  /** So many forwarders deliver instead of invocations. One that is killed starts again. */
  forwarders?: number
  /** Processes run this app from `defineApp`: started instead of a forwarder, or else in invocations. */
  app?: Declare
  /** Cloudflare's limits: this many subrequests, and six connections. */
  subrequests?: number
  /** The `budgetMs` of cron and queue runs. Default: 50,000. */
  budgetMs?: number
  /** An invocation is stopped after this time. Default: right after its budget. */
  limitMs?: number
  /** At its limit, an invocation is frozen for this long. Default: it is killed. */
  freezeMs?: number
  /** The time after a response. Default: 25,000. */
  waitUntilMs?: number
  env?: Environment
  /** The settings of deployments that run at once, and take invocations in turns. Default: one. */
  deployments?: Environment[]
  /** That of an earlier release, which then runs every second invocation without an app. */
  createEarlierEdge?: typeof createEdge
  /** That of an earlier release, which then runs in the first, third, … of the `forwarders` without an app. */
  earlierDelivery?: DeliveryCode
}

/** The code of an app, as a process loads it. */
export type Code = (process: DrivenProcess) => Partial<DeploymentOptions>

export const rootKey = 'a-root-key-for-these-tests'
export const publicUrl = 'https://app.example'
/** Cloudflare allows this much more than the default of `waitUntilMs`. */
const afterBudgetMs = 5_000

type Handler<T> = (edge: Handlers, env: Environment, invocation: Invocation) => Promise<T>

/** Runs Millrace as a platform does. Each invocation starts cold, and time passes when a test says so. */
export class DrivenPlatform implements Surroundings {
  readonly time = createDrivenTime()
  readonly endpoints = new DrivenEndpoints(this.time.clock)
  readonly queue = new DrivenQueue(this.time.clock, (bodies) =>
    this.#invoke('queue', (edge, env) => edge.drainWakes(env, bodies, this.#budgetMs)),
  )
  readonly objects = new DrivenObjects(
    { ...this.time.clock, date: () => new Date(this.time.clock.date().getTime() + this.aheadMs) },
    (wakes) =>
      this.#invoke('queue', (edge, env) => edge.drainWakes(env, wakes, this.#budgetMs)).catch(() => 'killed'),
  )
  readonly processes: DrivenProcess[] = []
  readonly statements: string[] = []
  readonly logs: Surroundings['logs'] = []
  readonly random = createRandom('platform').next
  readonly sql: DrivenDatabase['sql']
  /** The library in the app. Its calls take no time, and each write starts an invocation. */
  readonly store: Millrace
  /** The library without `deliver`: no invocation learns of its writes. */
  readonly quietStore: Millrace
  /** What new invocations run. Default: no app. */
  code: Code | undefined
  aheadMs = 0
  fault: Surroundings['fault'] = () => undefined
  onStart: (process: DrivenProcess) => void = () => {}
  readonly #database: DrivenDatabase
  readonly #options: PlatformOptions
  readonly #budgetMs: number
  readonly #overdue = new Set<DrivenProcess>()
  readonly #started = new Map<DrivenProcess, (request: Request) => Promise<Response>>()
  #globals: DrivenGlobals | undefined

  constructor(database: DrivenDatabase, options: PlatformOptions) {
    this.#database = database
    this.#options = options
    this.#budgetMs = options.budgetMs ?? 50_000
    database.follow(this.time)
    void this.time.hold(loadCalendar())
    // an app loads it for its first request, and driven time would pass meanwhile
    if (options.app !== undefined) void this.time.hold(loadSender())
    this.sql = database.sql
    const library = { db: database.open(), ports: { ...createSystemPorts(), clock: this.time.clock } }
    this.quietStore = createMillrace(library)
    this.store = createMillrace({ ...library, deliver: (written) => this.#deliver(written) })
    for (let n = 0; n < (options.forwarders ?? 0); n++)
      this.#forward(n % 2 === 0 ? options.earlierDelivery : undefined)
    if (options.cronMs !== undefined) this.#runCronEvery(options.cronMs)
  }

  get now(): number {
    return this.time.clock.now()
  }

  get databaseUrl(): string {
    return this.#database.url
  }

  get running(): DrivenProcess[] {
    return this.processes.filter(({ isRunning }) => isRunning)
  }

  /** The limits that invocations have exceeded, in words. */
  get excesses(): string[] {
    const { subrequests = Infinity, limitMs } = this.#options
    return this.processes.flatMap((process) => {
      const { name, requests, mostConnections } = process
      return [
        ...(requests > subrequests ? [`${name} made ${requests} subrequests`] : []),
        ...(subrequests < Infinity && mostConnections > cloudflareConnections
          ? [`${name} had ${mostConnections} connections`]
          : []),
        ...(limitMs === undefined && this.#overdue.has(process) ? [`${name} exceeded its budget`] : []),
      ]
    })
  }

  /** The database, as a process reaches it. */
  connect(process: DrivenProcess): Db {
    return process.connect(this.#database)
  }

  /** The process that has sent one of the arrivals. */
  senderOf(index: number): DrivenProcess {
    return this.processes.find(({ name }) => name === this.endpoints.arrivals[index]!.sender)!
  }

  advance(ms: number): Promise<void> {
    return this.time.advance(ms)
  }

  /** Moves time on until the endpoints have got so many requests. */
  untilArrived(count: number, withinMs?: number): Promise<void> {
    return this.time.until(() => this.endpoints.arrivals.length >= count, withinMs)
  }

  /** A webhook of the stream `orders` at the endpoint of this name, without jitter. */
  webhook(name: string, input: Partial<WebhookInput> = {}): Promise<CreatedWebhook> {
    const usual = { stream: 'orders', url: urlOf(name), from: 'start', jitterPercent: 0 } as const
    return this.quietStore.webhooks.create(orAllTenants({ ...usual, ...input }))
  }

  /** A queue whose target is the endpoint of the same name. */
  async target(name: string, timeoutMs = 10_000, change: QueueChange = {}): Promise<QueueHandle<number>> {
    await this.quietStore.queue(name).configure({ ...change, target: { url: urlOf(name), timeoutMs } })
    return this.store.queue(name)
  }

  /** Publishes to `orders`, in one call. */
  async publish(events: readonly { data: number; key?: string | null; tenant?: string }[]): Promise<void> {
    await this.store.stream('orders').publishMany(events.map((event) => ({ type: 'made', ...event })))
  }

  /** A request to the app. */
  async fetch(request: Request): Promise<Response> {
    await sleep(this.time.clock, oneWayMs)
    if (new URL(request.url).origin !== publicUrl) return new Response(null, { status: 404 })
    // an app loads it for its first request, and driven time would pass meanwhile
    if (this.#options.app !== undefined)
      await this.time.hold(import('../../../../src/app/lifecycle/app-http.ts'))
    const server = this.running.find((process) => this.#started.has(process))
    if (server !== undefined) return this.#started.get(server)!(request)
    return this.#invoke('request', (edge, env, invocation) => edge.fetch(request, env, invocation))
  }

  /** Sends a request with the root key, and moves time on until the response. Throws unless that is a 2xx. */
  async call<Body>(method: string, path: string, body?: unknown): Promise<Body> {
    const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
    const request = new Request(publicUrl + path, { method, headers, body: JSON.stringify(body) })
    const response = await this.time.finish(this.fetch(request))
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`)
    return JSON.parse(text || 'null') as Body
  }

  /** Runs the cron handler, and moves time on until it returns. */
  cron(): Promise<CronReport> {
    return this.time.finish(this.#startCron())
  }

  /** Starts a long-lived process that delivers, and runs the jobs of some code. */
  serve(code?: Code): DrivenProcess {
    const { process, env } = this.#start('server')
    forwardIn(process, this.#database, this.time, env, code && this.#load(code, process, env))
    return process
  }

  async close(): Promise<void> {
    await this.advance(0)
    for (const process of this.processes) process.end()
    await Promise.all([this.store.close(), this.quietStore.close(), this.time.close()])
    this.#globals?.close()
  }

  #load(code: Code, process: DrivenProcess, env: Environment): Promise<Deployment> {
    const url = env.MILLRACE_PUBLIC_URL as string | undefined
    return createDeployment({ jobs: [], streams: [], ports: process.ports, env, url, ...code(process) })
  }

  #appIn(process: DrivenProcess, env: Environment): AppSetup {
    const globals = (this.#globals ??= driveGlobals())
    return {
      declare: this.#options.app!,
      globals,
      process,
      env,
      db: connectListening(process, this.#database, this.time),
    }
  }

  #edgeIn(process: DrivenProcess, env: Environment, waitUntilMs: number): Handlers {
    const options: Parameters<typeof createJobsEdge>[3] = {
      openDb: ({ environment = null }) => ({
        ...process.connect(this.#database),
        environment,
      }),
      openSender: ({ policy }) => process.openSender(policy),
      limits: this.#limitsWith(waitUntilMs),
    }
    const deployment = this.code && this.#load(this.code, process, env)
    const createEarlier = this.processes.length % 2 === 0 && this.#options.createEarlierEdge
    if (createEarlier)
      return createEarlier(
        process.ports,
        Object.assign(options, { deployment: deployment && (() => deployment) }),
      )
    return deployment
      ? createJobsEdge(process.ports, env, deployment, options)
      : createEdge(process.ports, options)
  }

  #limitsWith(waitUntilMs: number): PlatformLimits {
    return {
      waitUntilMs,
      ...(this.#options.subrequests !== undefined && { connections: cloudflareConnections }),
    }
  }

  #startCron(): Promise<CronReport> {
    return this.#invoke('cron', (edge, env) => edge.drainAll(env, this.#budgetMs))
  }

  #runCronEvery(ms: number): void {
    this.time.clock.setTimeout(() => {
      this.#startCron().catch(() => {})
      this.#runCronEvery(ms)
    }, ms)
  }

  #deliver(written: Written): void {
    if (this.#options.forwarders !== undefined) return
    void this.#invoke('write', async (edge, env, { waitUntil }) => void edge.deliver(env, waitUntil)(written))
  }

  /** The queue's `copies` apply here, too. */
  async #sendToObjects(wake: Wake, delaySeconds: number): Promise<void> {
    const { env, clock } = this.objects
    const send = (): Promise<unknown> => objectQueueOf(env, clock)!.send(wake, { delaySeconds })
    const copies = this.queue.copies(wake)
    for (const ms of copies.filter(Boolean)) clock.setTimeout(() => void send().catch(() => {}), ms)
    await Promise.all(copies.filter((ms) => ms === 0).map(send))
  }

  #forward(delivery: DeliveryCode | undefined): void {
    const { process, env } = this.#start('forwarder')
    process.onEnd(() => this.time.clock.setTimeout(() => this.#forward(delivery), 1_000))
    if (this.#options.app === undefined)
      forwardIn(process, this.#database, this.time, env, undefined, delivery)
    else this.#started.set(process, startApp(this.#appIn(process, env)))
  }

  #start(kind: string): { process: DrivenProcess; env: Environment } {
    const { queue, subrequests, deployments = [{}] } = this.#options
    const process = new DrivenProcess(`${kind} ${this.processes.length}`, this, subrequests)
    const send: WakeQueue['send'] = (body, { delaySeconds = 0 } = {}) =>
      process.request(() => {
        if (queue?.scalesAtOnce) return this.#sendToObjects(body as Wake, delaySeconds)
        this.queue.add(body as Wake, oneWayMs + delaySeconds * 1000)
        return sleep(this.time.clock, this.queue.answerMs)
      })
    const env = {
      ...withKey,
      ...{ DATABASE_URL: this.#database.url, MILLRACE_ROOT_KEY: rootKey },
      ...(queue && { MILLRACE_QUEUE: { ...queue, send } }),
      ...(subrequests && { MILLRACE_SUBREQUESTS: String(subrequests) }),
      ...{ ...this.#options.env, ...deployments[this.processes.length % deployments.length] },
    }
    this.processes.push(process)
    this.onStart(process)
    return { process, env }
  }

  /** Rejects if the invocation is stopped before its handler returns. */
  #invoke<T>(kind: 'request' | 'write' | 'queue' | 'cron', handler: Handler<T>): Promise<T> {
    const { app, freezeMs, waitUntilMs = 25_000 } = this.#options
    const {
      limitMs = kind === 'queue' || kind === 'cron' ? this.#budgetMs + 1 : waitUntilMs + afterBudgetMs,
    } = this.#options
    const { process, env } = this.#start(kind)
    const left: Promise<unknown>[] = []
    const waitUntil = (work: Promise<unknown>): void => void left.push(work)
    const edge =
      app === undefined
        ? this.#edgeIn(process, env, waitUntilMs)
        : serverlessApp(this.#appIn(process, env), waitUntil, this.#limitsWith(waitUntilMs))
    return new Promise<T>((resolve, reject) => {
      const limit = this.time.clock.setTimeout(() => {
        if (process.failures.length === 0) this.#overdue.add(process)
        if (freezeMs === undefined) process.kill()
        else process.freeze(freezeMs)
        reject(new Error(`${process.name} has reached its limit`))
      }, limitMs)
      process.onEnd(() => {
        this.time.clock.clearTimeout(limit)
        reject(new Error(`${process.name} was killed`))
      })
      void handler(edge, env, { waitUntil })
        .then(resolve, reject)
        .then(async () => {
          while (left.length > 0) await Promise.allSettled(left.splice(0))
          process.end()
        })
    })
  }
}
