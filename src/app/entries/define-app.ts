import type { PortalLink } from '../../base/api/token.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import type { Noting, OnlyWith, OnlyWithout } from '../../base/errors/overloads.ts'
import { ofApp, ofDefineApp } from '../../base/errors/known-options.ts'
import { refuseUnknown, assertArguments } from '../../base/errors/unknown-options.ts'
import { assertBasePath } from '../../server/http/base-path.ts'
import type { AsJson } from '../../base/json/as-json.ts'
import { isObject } from '../../base/json/is-object.ts'
import type { Millrace } from '../../millrace.ts'
import { assertSharedName } from '../../base/names/names.ts'
import type { EventMap } from '../../events/streams/stream-handle.ts'
import type { LimitOptions, SharedLimit } from '../../work/jobs/shared-limits.ts'
import { declareAlertFormats } from '../streams/alert-formats.ts'
import { createAlerts, type Alerts } from '../streams/alerts.ts'
import { declareConsumer } from '../consumers/consumer.ts'
import type { DeclareConsumer } from '../consumers/consumer-types.ts'
import type { DeclareJob } from '../jobs/declare-job.ts'
import type { Variables } from '../jobs/job-types.ts'
import { declareJob } from '../jobs/job.ts'
import { assertCallbackOptions } from '../lifecycle/callback-options.ts'
import { lazyStore } from '../lifecycle/lazy-store.ts'
import { declareLimit } from '../jobs/limit.ts'
import { portalLink, type PortalLinkOptions } from '../streams/links.ts'
import type { StartOptions } from '../lifecycle/chosen-jobs.ts'
import type { Parts } from '../lifecycle/parts.ts'
import type { AppOptions, Platform } from '../lifecycle/platform.ts'
import { Runtime, runtimeKey } from '../lifecycle/runtime.ts'
import { declareSource, type SourceOptions } from '../streams/source.ts'
import type {
  AppStream,
  EventSchemas,
  FormatOptions,
  StoredEvents,
  StreamOptions,
  WrittenEvents,
} from '../streams/stream-types.ts'
import { declareStream, namedStream } from '../streams/stream.ts'
import { declareTable, type TableEvents, type TableOptions, type TypedTable } from '../streams/table.ts'

/** Your streams and jobs, and what runs them. */
export interface App<Env = Variables> {
  /**
   * Declares a stream, and returns it. `publish` checks each event with the schema of its type, and stores the schema's
   * output. Without options, it returns the stream that the app has already declared under this name, if there is one.
   *
   * @example
   * const Order = z.object({ id: z.string(), total: z.number() })
   * export const orders = app.stream('orders', {
   *   events: { 'order.placed': Order },
   *   retention: { ageMs: days(90) },
   * })
   *
   * // without schemas, only the compiler checks the events
   * export const views = app.stream<{ 'page.viewed': { path: string } }>('views')
   * @throws INVALID_NAME; INVALID_INPUT
   */
  stream<Events extends EventSchemas, Shape = unknown>(
    name: string,
    options: StreamOptions<Events> & { events: Events } & FormatOptions<NoInfer<StoredEvents<Events>>, Env> &
      Noting<Shape>,
    ...none: OnlyWith<Shape, { events: unknown }>
  ): AppStream<WrittenEvents<Events>, StoredEvents<Events>>
  /** Declares a stream without schemas. Only the compiler checks its events. Without options, it returns a stream that is already declared. */
  stream<Events extends EventMap = Record<string, unknown>, Shape = unknown>(
    name: string,
    options?: StreamOptions<never> &
      FormatOptions<NoInfer<{ [Type in keyof Events]: AsJson<Events[Type]> }>, Env> &
      Noting<Shape>,
    ...none: OnlyWithout<Shape, { events: object }>
  ): AppStream<Events, { [Type in keyof Events]: AsJson<Events[Type]> }>
  /**
   * Declares a job, and returns it. A run starts with `send`, with an event (`on`), or at the times of a `cron`. What
   * the handler returns is the run's result. If the handler throws, the run is retried.
   *
   * Messages that you send to its queue over HTTP or with `store` run too, but with their own `maxAttempts`, `backoff`,
   * `leaseMs` and `priority`, which default to those of a plain queue. Its `timeoutMs` and limits still apply. Schedules,
   * SQL and `client.job(name).start` use all options of the job.
   *
   * If the job's queue has a push endpoint, the handler replaces it.
   *
   * Declare each name once, and never for each request. Outside of development and tests, a second declaration is refused,
   * unless it comes from another bundle and has the same options. The first handler then stays.
   *
   * @param options.concurrency How many runs are worked on at once, in all processes together: 1 to 100,000. Default:
   *   no limit.
   * @param options.rateLimit A number limits the attempts that start per second: 0.001 to 100,000. An object limits the
   *   runs that have their first start in any period. Both count all processes. Default: no limit.
   * @param options.keyOrder With `false`, a run that waits for a delay, a retry or a step lets the next run with its
   *   ordering key go first. Default: `true`.
   * @param options.retainFinishedMs How long finished runs and their results are kept. Default: 7 days, and 30 for failed runs.
   * @param options.priority Runs with a lower number start first: -32,768 to 32,767, default 0.
   * @param options.maxAttempts How many attempts a run gets before it fails for good: 1 to 1000, default 25. With the
   *   default `backoff`, 25 attempts take about a day.
   * @param options.leaseMs How long a crashed worker holds a run before another worker can take it: up to a day,
   *   default 30,000.
   * @example
   * export const welcome = app.job(
   *   'welcome',
   *   { input: z.object({ email: z.string() }), maxAttempts: 5 },
   *   ({ data }) => sendEmail(data.email),
   * )
   * @throws INVALID_NAME; INVALID_INPUT
   */
  job: DeclareJob<Env>
  /**
   * Declares a consumer, which keeps your tables current from a stream, and returns it. Its handler gets batches of
   * events in order, beginning with the oldest stored event. What it writes in `tx` commits together with the
   * consumer's offset: exactly once, however many processes run (C1).
   *
   * An event that keeps failing blocks the consumer, until you fix the code or skip that event. Only `tx` is exactly
   * once, so leave emails and other calls to a job.
   *
   * @example
   * export const report = app.consumer(
   *   'report',
   *   {
   *     on: orders.on('order.placed'),
   *     reset: ({ tx }) => tx.delete(sales),
   *     timeoutMs: 60_000,
   *   },
   *   ({ events, tx }) => tx.insert(sales).values(events.map(({ data }) => data)),
   * )
   * @throws INVALID_NAME; INVALID_INPUT
   */
  consumer: DeclareConsumer<Env>
  /**
   * Declares a limit that several jobs share, in all processes together (Q14). Pass the result as the `limit` of each
   * job. The jobs that wait for it take turns.
   *
   * - Priorities and tenants order the runs of one job. Between jobs, only turns count. If none of a job's workers
   *   claims in its turn, the others pass it 750 ms after they have asked.
   * - A run that calls a job with the same limit frees its slot when its other steps have ended, and waits for one
   *   again after the call.
   * - With a `keyConcurrency` above 1, each job still runs one run of a key at a time, unless it has a
   *   `keyConcurrency` of its own.
   * - So that a job with several limits can't starve, a limit in which it has had its turn keeps one slot or start
   *   for it until the others have room. No slot is kept while it waits for a `{ starts, perMs }`.
   * - Cancelling a running run frees its slot at once, and that of its key when its code has stopped.
   * - `onFailure` needs a slot, but no start of a `{ starts, perMs }`. `onEnd` has no limits.
   * - A deploy that adds, changes or removes a limit applies at once to the runs that wait. Running ones go on,
   *   and count towards a new `concurrency`.
   * - Two apps on one database share a limit of the same name, and the latest deploy sets its values. A serverless
   *   app isn't woken by the other one, and checks again when the other's lease would have ended.
   *
   * @example
   * const openai = app.limit('openai', {
   *   concurrency: 20,
   *   rateLimit: { starts: 500, perMs: 60_000 },
   * })
   * export const summary = app.job('summary', { limit: openai }, () => summarize())
   * @throws INVALID_NAME; INVALID_INPUT
   */
  limit(name: string, options: LimitOptions): SharedLimit
  /**
   * Creates a link to the portal, where a customer manages their webhooks. Returns `{ url, expiresAt }`. The URL is
   * relative if the app doesn't know its own address (`MILLRACE_PUBLIC_URL`).
   *
   * @example
   * const { url } = await app.portalLink('acme', { stream: 'orders' })
   * @throws INVALID_INPUT; INVALID_SETTING without `MILLRACE_ROOT_KEY`
   */
  portalLink(tenant: string, options?: PortalLinkOptions): Promise<PortalLink>
  /**
   * Receives a provider's webhooks at `/in/{name}` below the base path, and returns their stream. The data of an event
   * is the provider's whole body.
   *
   * Only the compiler checks `Events`.
   *
   * Only verified requests start jobs that have this stream in `on` (I4).
   *
   * - If an earlier release has stored an event without its origin, its headers decide.
   * - A publish gets a 400 if its header `source` names one of the stream's sources. Other values are yours to use.
   *
   * @example
   * export const stripe = app.source('stripe', {
   *   provider: 'stripe',
   *   secret: (env) => env.STRIPE_WEBHOOK_SECRET,
   * })
   * @throws INVALID_NAME; INVALID_INPUT
   */
  source<Events extends EventMap = Record<string, unknown>>(
    name: string,
    options: SourceOptions<Env>,
  ): AppStream<Events>
  /**
   * Declares the stream of a table's changes, and returns it. A migration of yours has to watch the table with
   * `millrace.watch_table`.
   *
   * @param table a Drizzle table, which gives the events their field names and types. With other ORMs, use
   *   `app.stream`.
   * @example
   * export const changes = app.table(sales, { columns: ['id', 'total'] })
   * @throws INVALID_NAME; INVALID_INPUT
   */
  table<
    Watched extends TypedTable,
    Name extends keyof Watched['$inferSelect'] & string,
    EventName extends string = Watched['_']['name'],
  >(
    table: Watched,
    options: TableOptions<Name, EventName>,
  ): Omit<AppStream<TableEvents<Watched, Name, EventName>>, 'publish' | 'publishMany'>
  /**
   * The stream `millrace.jobs`, on which Millrace reports jobs that fail for good or stall (J10), and the readers of
   * streams that stall or miss events (U4). Its `on` also selects the alerts about webhooks.
   *
   * - A job's first failure is reported at once; behind a pooler, within a minute. Then its events pause for 1, 5, 25
   *   and from then on 60 minutes. The event after a pause counts all failures during it. After a calm hour, the
   *   pauses start again at one minute.
   * - A stall is reported when it has been seen twice, a minute apart. A started app or a forwarder notices it after
   *   three to four minutes, also for other processes' jobs. A serverless app needs two runs of its cron. Web
   *   processes don't notice it. It is reported once until the job starts a run again, and at most once an hour.
   * - Events belong to no tenant, and are kept for 30 days.
   * - Runs that this stream or `millrace.webhooks` starts are never reported. Neither are their failure hooks, or what
   *   they call, send or publish through the app's jobs and streams: give those an `onFailure`. Millrace can't follow
   *   a chain through `retry`, `app.store`, SQL or another service, but the pauses slow such a circle down.
   * - Without a job or a webhook on the stream, stalls aren't reported, and failures only when there is other work.
   *
   * @example
   * app.job('alert', { on: app.alerts.on('job.failed') }, ({ data }) => page(`${data.job}: ${data.error}`))
   */
  readonly alerts: Alerts
  /**
   * The library beneath the app: webhooks, tenants, locks, transactions and the rest.
   *
   * You can keep or destructure any handle at the top of a module, also in a Worker, and before there are
   * settings: `const { webhooks } = app.store`. Each call finds the current connections. Only the values inside
   * `store.db`, such as `drizzle` and `tables`, need settings: read those in your handlers.
   */
  readonly store: Millrace
  /** Handles a request below the base path. */
  fetch(request: Request): Promise<Response>
  /**
   * Runs jobs and crons, delivers webhooks and cleans up in this process, until `close`. It replaces a copy of the app
   * that this process has started on the same database, so a hot reload leaves no old workers. On Vercel, it starts nothing.
   *
   * It uses two pools of up to ten connections, one for your calls and one for its work, and one connection that
   * listens. It starts with a few, and a pool closes those that have rested for 10 seconds. While idle, it sends
   * no statements.
   *
   * Two apps are copies if they have the same name. Without names, they need a job or a format in common, unless
   * the old one has neither. A replacement is logged, as a warning if some of the old copy's jobs stop, or are
   * replaced outside of development and tests. Other apps run side by side.
   *
   * If the app is started already, the `jobs` of the last call apply. The drains of a serverless app run all jobs.
   *
   * @example
   * await app.start({ jobs: [video, tidy] })
   * @throws INVALID_INPUT; INVALID_SETTING; NOT_MIGRATED; DATABASE_UNAVAILABLE
   */
  start(options: StartOptions | undefined): Promise<void>
  /** The same with all jobs. */
  start(): Promise<void>
  /**
   * Starts nothing new, lets running work finish, and closes the connections. What is still running after `graceMs` is cut
   * off and logged, and runs again later. It resolves at most 1.5 seconds after that. A later call connects again.
   *
   * Jobs, steps, webhooks, calls of `send` and `publish`, the workers of `store` and open transactions share that
   * time. A run with steps stops after its current step, and continues in another process. What is cut off has its
   * `signal` aborted and its transaction rolled back. On Vercel and Cloudflare, this stops no drain.
   *
   * Code that ignores its `signal` can keep the process alive, or a transaction of your own client open, so call
   * `process.exit()` afterwards. Don't await the end of your own pool first, such as `knex.destroy()`: it waits for
   * that transaction.
   *
   * @throws INVALID_INPUT
   */
  close(options: CloseOptions): Promise<void>
  /** The same with 8 seconds of grace. */
  close(): Promise<void>
}

/** The options of `app.close`. */
export interface CloseOptions {
  /** How long running work may take: 0 to 86400000. Default: 8000. */
  graceMs?: number | undefined
}

/** `defineApp` for one JavaScript runtime. */
export function defineAppOn<Env = Variables>(
  platform: Platform,
  parts: Parts,
  options: AppOptions = {},
): App<Env> {
  assertOptions(options)
  const runtime = new Runtime(platform, parts, options)
  if (options.alertFormats !== undefined) declareAlertFormats(runtime.declared, options.alertFormats)
  const app: App<Env> = {
    stream: (name: string, given?: StreamOptions) =>
      (given === undefined ? namedStream(runtime, name) : declareStream(runtime, name, given)) as never,
    job: (name: string, given: object, handler: unknown) =>
      declareJob(runtime, name, given, handler as never) as never,
    consumer: (name, given, handler) => declareConsumer(runtime, name, given as never, handler as never),
    limit: (name, given) => declareLimit(runtime.declared, name, given),
    portalLink: (tenant, given) => portalLink(runtime, tenant, given),
    source: (name, given) => declareSource(runtime, name, given),
    table: (table, given) => declareTable(runtime, table, given) as never,
    alerts: createAlerts(runtime),
    store: lazyStore(runtime),
    fetch: (request) => runtime.fetch(request),
    // As callbacks, these get other arguments, such as a signal's name. With a parameter, Jest would wait for `done`.
    start: async (...[given]: [StartOptions?]) => runtime.start(runtime.choose(given)),
    async close(...[given]: [CloseOptions?]) {
      assertCallbackOptions<CloseOptions>(given, { graceMs: 1 })
      return runtime.close(given?.graceMs)
    },
  }
  refuseUnknown(app, ofApp)
  for (const method of ['stream', 'job', 'consumer', 'source'] as const)
    app[method] = runtime.guard.watch(app[method]) as never
  return Object.defineProperty(app, runtimeKey, { value: runtime })
}

function assertOptions(options: AppOptions): void {
  if (!isObject(options as unknown))
    throw invalidInput('options', 'must be an object, such as `{ databaseUrl }`')
  assertArguments(ofDefineApp, [options])
  const { env, databaseUrl, db, basePath, name, log } = options
  if (env !== undefined && typeof env !== 'function' && !isObject(env))
    throw invalidInput('env', 'must be an object, or a function that returns one')
  if (databaseUrl !== undefined && typeof databaseUrl !== 'string')
    throw invalidInput('databaseUrl', 'must be a string')
  if (db !== undefined && db?.capabilities === undefined)
    throw invalidInput(
      'db',
      'must come from a driver of Millrace, such as `createNodePostgresDb({ drizzle })` from millrace/node-postgres',
    )
  if (db !== undefined && databaseUrl !== undefined)
    throw invalidInput('db', 'cannot be combined with databaseUrl')
  if (
    log !== undefined &&
    [log?.debug, log?.info, log?.warn, log?.error].some((level) => typeof level !== 'function')
  )
    throw invalidInput('log', 'must have the methods debug, info, warn and error')
  if (options.around !== undefined && typeof options.around !== 'function')
    throw invalidInput('around', 'must be a function, such as `(attempt, next) => next()`')
  if (options.authorize !== undefined && typeof options.authorize !== 'function')
    throw invalidInput('authorize', 'must be a function that takes a request, and returns true to allow it')
  if (name !== undefined) assertSharedName('app', name)
  if (basePath !== undefined) assertBasePath(basePath)
}
