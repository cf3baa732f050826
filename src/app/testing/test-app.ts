// The entry point of `millrace/testing`.
import type { Extensions, PGlite } from '@electric-sql/pglite'
import { storeClosed } from '../../postgres/db/drivers/store-closed.ts'
import type { DrainReport } from '../../runtime/drains/report.ts'
import { isOnCloudflare } from '../../runtime/edge/limits.ts'
import { assertInteger } from '../../base/errors/assert.ts'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { ofTested, ofTestApp } from '../../base/errors/known-options.ts'
import { refuseUnknown, assertArguments } from '../../base/errors/unknown-options.ts'
import { randomHex } from '../../admin/keys/api-key.ts'
import type { PlainStore } from '../../store.ts'
import { createTurns } from '../../base/ports/in-turn.ts'
import type { Log } from '../../base/ports/ports.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import type { EventMap, ReadEventOf, StreamHandle } from '../../events/streams/stream-handle.ts'
import type { App } from '../entries/define-app.ts'
import { runtimeOf, type Runtime } from '../lifecycle/runtime.ts'
import type { StandIn } from '../lifecycle/wiring.ts'
import { captureWebhooks, type DeliveredWebhook, type Respond } from './capture-webhooks.ts'
import { serveDatabase, type TestServer } from './node-test-server.ts'
import { readRuns, type TestedJob } from './read-runs.ts'
import { openTestDatabase, type TestDatabase } from './test-database.ts'

export type { CapturedWebhook, DeliveredWebhook } from './capture-webhooks.ts'

/** The options of {@link testApp}. */
export interface TestOptions {
  /** Where the database's clock starts. Default: the present. */
  now?: Date
  /** Variables and bindings, in addition to those of the process, whose `DATABASE_URL` and `MILLRACE_…` are ignored. */
  env?: Environment
  /**
   * Answers for webhook endpoints. Default: 200.
   *
   * Return a status or a `Response` for each webhook. Throwing counts as a failed connection.
   */
  respond?: Respond
  /** Default: the app's. */
  log?: Log
  /** PGlite's extensions, for your own tables. */
  extensions?: Extensions
}

/** An app in a test. Nothing runs, and no time passes, until you say so. */
export interface TestApp {
  /** The database, for your own tables: `drizzle({ client: test.pglite })`. */
  readonly pglite: PGlite
  /**
   * Returns an address at which any client or ORM can reach the database. They share its one session.
   *
   * Use `set local`, not `set`. Avoid `pg_sleep`, because the clock stands still. `LISTEN` and `COPY FROM STDIN` don't
   * work through the address.
   *
   * @param port default: a free one. With a fixed one, a client that lasts longer than a test follows into the next
   * @throws CONFLICT if the port is taken
   */
  listen(port?: number): Promise<string>
  /** The root key, for `app.fetch`. */
  readonly key: string
  /** The time of the database. */
  now(): Date
  /** Runs the jobs and delivers the webhooks that are due, and those that they cause. `job.result` does that too. */
  runUntilIdle(): Promise<void>
  /**
   * Moves the database's clock, and runs each sleep, retry and cron on the way at its own time. `Date` doesn't move.
   *
   * Skipping days is slow if a cron fires every minute.
   */
  advance(ms: number): Promise<void>
  /** The events of a stream, oldest first. */
  published<Event>(stream: { search(): Promise<{ events: Event[] }> }): Promise<Event[]>
  /** The events of all streams except Millrace's own, oldest first. */
  published(): Promise<(ReadEventOf<EventMap> & { stream: string })[]>
  /**
   * The runs of a job as its `get` returns them, oldest first. Also those that events, schedules and steps have started.
   *
   * That includes the runs of `onFailure`.
   */
  runs<Run>(job: TestedJob<Run>): Promise<Run[]>
  /** Every attempt to deliver a webhook, oldest first. */
  delivered(): DeliveredWebhook[]
  /** Deletes the database, and gives the app its own settings back. */
  close(): Promise<void>
}

/** Of each drain, in real time: longer than any test. */
const budgetMs = 3_600_000

/**
 * Moves your app to an empty database in memory, until `close`. Webhooks are captured instead of sent.
 *
 * @example
 * const test = await testApp(app)
 * const { id } = await welcome.send(user)
 * await test.advance(3 * 86_400_000)
 * expect(await welcome.get(id)).toMatchObject({ state: 'succeeded' })
 * @throws INVALID_INPUT; CONFLICT if the app is started, or in another test; INVALID_SETTING without PGlite, in workerd,
 *   or in Jest without `--experimental-vm-modules`
 */
export async function testApp(app: App<unknown>, options: TestOptions = {}): Promise<TestApp> {
  if (isOnCloudflare()) throw needsNode()
  const runtime = runtimeOf(app)
  assertArguments(ofTestApp, [app, options])
  const { now = runtime.ports.clock.date() } = options
  if (!Number.isFinite(now?.getTime?.())) throw invalidInput('now', 'must be a valid Date')
  const database = await openTestDatabase(now, options.extensions)
  const delivered: DeliveredWebhook[] = []
  const standIn = standInOf(runtime, database, options, delivered)
  const servers = new Map<number, Promise<TestServer>>()
  let giveBack: (() => Promise<void>) | undefined
  let closed: Promise<void> | undefined
  const inTurn = createTurns()
  // it waits for its turn: a handler that is still running must not get the app's real database
  const close = (): Promise<void> =>
    (closed ??= inTurn(async () => giveBack?.())
      .finally(() =>
        Promise.allSettled(Array.from(servers.values(), async (server) => (await server).close())),
      )
      .finally(() => database.db.close())
      .finally(() => database.pglite.close()))
  try {
    giveBack = runtime.standIn({ ...standIn, runDue: () => advance(0) })
    await runtime.ready()
  } catch (error) {
    await close()
    throw error
  }
  const { store } = runtime.connect()
  const drain: Drain = () =>
    closed === undefined ? runtime.drainAll(budgetMs) : Promise.reject(storeClosed())
  const advance = (ms: number): Promise<void> => inTurn(() => runFor(ms, drain, database))
  const tested: TestApp = {
    ...{ pglite: database.pglite, key: String(standIn.env.MILLRACE_ROOT_KEY), advance, close },
    async listen(port = 0) {
      assertInteger(port, 'port', 0, 65_535)
      if (closed !== undefined) throw storeClosed()
      if (!servers.has(port))
        servers.set(port, serveDatabase({ pglite: database.pglite, ports: standIn.ports }, port))
      return (await servers.get(port)!).url
    },
    now: () => new Date(database.time.nowMs),
    runUntilIdle: () => advance(0),
    published: (stream?: object) =>
      (stream === undefined ? readStreams(store) : readAll(stream as Readable)) as never,
    runs: (job) => readRuns(store.db, job),
    delivered: () => [...delivered],
  }
  return refuseUnknown(tested, ofTested)
}

function needsNode(): MillraceError {
  return new MillraceError(
    'INVALID_SETTING',
    "testApp needs Node, but this test runs in workerd. Run it in a Vitest project without Cloudflare's plugin: see docs/webhooks/test.md",
  )
}

function standInOf(
  { ports }: Runtime,
  { db }: TestDatabase,
  options: TestOptions,
  delivered: DeliveredWebhook[],
): Omit<StandIn, 'runDue'> {
  const own = Object.entries(process.env).filter(([name]) => !/^(?:MILLRACE_|DATABASE_URL)/.test(name))
  const keys = { MILLRACE_ROOT_KEY: randomHex(24), MILLRACE_ENCRYPTION_KEY: randomHex(24) }
  const sender = captureWebhooks(delivered, options.respond)
  return {
    db,
    env: { ...Object.fromEntries(own), ...keys, ...options.env },
    limits: { isTimeStopped: true },
    ports: { ...ports, log: options.log ?? ports.log },
    openSender: () => sender,
    // nothing runs until the test says so
    dispatcher: { wake() {}, isNeeded: () => false },
  }
}

type Drain = () => Promise<DrainReport>

async function runFor(ms: number, drain: Drain, { time }: TestDatabase): Promise<void> {
  assertInteger(ms, 'ms', 0)
  for (let leftMs = ms; ;) {
    const { cut, nextDueInMs } = await drain()
    if (cut) continue
    if (leftMs === 0) return
    const stepMs = Math.min(leftMs, Math.max(1, nextDueInMs ?? Infinity))
    time.nowMs += stepMs
    leftMs -= stepMs
  }
}

type Readable = Pick<StreamHandle<EventMap>, 'read'>

async function readAll(stream: Readable): Promise<ReadEventOf<EventMap>[]> {
  if (typeof stream?.read !== 'function') throw invalidInput('stream', 'must be what app.stream returns')
  const all: ReadEventOf<EventMap>[] = []
  for (let page = { next: 0, more: true }; page.more;) {
    const { events, ...rest } = await stream.read({ after: page.next, limit: 1000 })
    all.push(...events)
    page = rest
  }
  return all
}

async function readStreams(store: PlainStore): Promise<ReadEventOf<EventMap>[]> {
  const { drizzle, tables } = store.db
  const streams = await drizzle.select({ stream: tables.streams.name }).from(tables.streams)
  const pages = streams
    .filter(({ stream }) => !stream.startsWith('millrace.'))
    .map(async ({ stream }) => (await readAll(store.stream(stream))).map((event) => ({ ...event, stream })))
  return (await Promise.all(pages)).flat().sort((one, other) => one.publishedUs - other.publishedUs)
}
