import type { ExecutionContext } from 'hono'
import { createFront } from '../databases/front.ts'
import { createDirectory, homeOf, type Databases } from '../databases/placements.ts'
import { settleMoves } from '../databases/settle-moves.ts'
import { createSharedSettings } from '../databases/shared-settings.ts'
import type { Db } from '../db/port.ts'
import { nothingDone, reportOf, type CronReport, type DrainReport } from '../drains/report.ts'
import { createGate } from '../http/auth.ts'
import type { AppOptions, NewWork } from '../http/context.ts'
import { within } from '../ports/deadline.ts'
import type { Ports } from '../ports/ports.ts'
import { doorbellFor } from '../settings/named-databases.ts'
import { readSettings, required, type Environment } from '../settings/settings.ts'
import { deliverWritten } from './after-write.ts'
import type { Edge } from './create-edge.ts'
import { isOwnRing } from './own-doorbell.ts'
import { onceFor, type EdgeOptions } from './parts.ts'
import { runDrain, withLimits, type WakeParts } from './run-drain.ts'
import { runWakes } from './run-wakes.ts'
import { spreadShared } from './spread-shared.ts'
import { sendTimer } from './timers.ts'
import { readWakes, runNow, wakeQueueOf, type Wake, type Wakes } from './wake-queue.ts'

/** What the apps of several databases share. Absent if there is only one. */
export type SharedOptions = Pick<AppOptions, 'gate' | 'home' | 'databases' | 'onNewWork'>

/** With fewer requests, a run on one database gets nothing done. */
const leastRequests = 20
/** For the data that all databases share, and for moves that were interrupted. */
const requestsForTending = 5
/** To find the database of a tenant. */
const requestsForRouting = 3
const turnMs = 60_000

/** The databases of an environment: each gets its own environment, as if it were the only one. */
interface Fleet {
  databases: Databases
  sites: ReadonlyMap<string, WakeParts>
  /** What one invocation may use. */
  requests: number
  fetch: Edge['fetch']
  /** How many databases one invocation can handle. */
  atOnce: number
  /** Their runs share the time, because one run uses all connections. Otherwise, they run side by side. */
  inTurn: boolean
}

/** The options of {@link overDatabases}. */
export interface OverDatabases {
  /** An edge for a single database. */
  one: Edge
  ports: Ports
  options: EdgeOptions
  /** Returns the database of an environment. */
  dbOf: (env: Environment) => Promise<Db>
  partsOf: (env: Environment) => Promise<WakeParts>
  /** Sets what the app of an environment shares. */
  share: (env: Environment, name: string, options: SharedOptions) => void
}

/**
 * One edge for several databases (MILLRACE_DATABASES). Each request goes to one of them. A run handles as many as
 * its requests allow, in turns.
 */
export function overDatabases(given: OverDatabases): Edge {
  const { one, ports } = given
  const fleetOf = onceFor((env) => openFleet(given, env))
  return {
    fetch: async (request, env, invocation) => (await fleetOf(env)).fetch(request, env, invocation),
    deliver: one.deliver,
    drainAll: async (env, budgetMs) => drainInTurns(await fleetOf(env), ports, budgetMs),
    drainWakes: async (env, bodies, budgetMs) => drainWoken(await fleetOf(env), ports, bodies, budgetMs),
  }
}

async function openFleet(given: OverDatabases, env: Environment): Promise<Fleet> {
  const { one, ports, options, dbOf, partsOf, share } = given
  const { databases: named, rootKey, allowedOrigins, mcp } = readSettings(env)
  const envs = new Map(named.map((database) => [database.name, envFor(env, database)]))
  const databases = new Map<string, Db>()
  for (const [name, own] of envs) databases.set(name, await dbOf(own))
  const [homeName, home] = homeOf(databases)
  const gate = createGate({ db: home, rootKey: required(rootKey, 'MILLRACE_ROOT_KEY'), ports })
  const states = () => named.map(({ name }) => ({ name, home: name === homeName, mode: null }))
  const sites = new Map<string, WakeParts>()
  /** Their drains start once the change is copied. */
  const sharedChanges = new WeakSet<Request>()
  for (const [name, own] of envs) {
    const onNewWork = ({ streamIds, context }: NewWork): void => {
      if (sharedChanges.has(context.req.raw)) return
      const site = withLimits(sites.get(name)!, { requests: requests - requestsForRouting })
      context.executionCtx.waitUntil(deliverWritten(site, { streamIds }))
    }
    share(own, name, { gate, home, databases: states, onNewWork })
    sites.set(name, await partsOf(own))
  }
  const { requests, connections } = sites.get(homeName)!.limits
  const front = createFront({
    ...{ databases, directory: createDirectory(databases, ports.clock), ports, gate, allowedOrigins },
    basePath: options.basePath ?? '',
    tenantClaim: mcp.tenantClaim,
    appOf: (name) => ({ fetch: (request, _env, context) => one.fetch(request, envs.get(name)!, context!) }),
    sharedApp: {
      async fetch(request, _env, context) {
        sharedChanges.add(request)
        const answer = await one.fetch(request, envs.get(homeName)!, context!)
        if (answer.ok) context!.waitUntil(spreadShared(databases, sites))
        return answer
      },
    },
  })
  const fetch: Edge['fetch'] = async (request, _env, invocation) => {
    if (!isOwnRing(request, options.basePath ?? ''))
      return front.fetch(request, env, invocation as ExecutionContext)
    const rung = envs.get(new URL(request.url).searchParams.get('database') ?? homeName)
    return one.fetch(request, rung ?? envs.get(homeName)!, invocation)
  }
  const fitting = Math.floor(requests / (leastRequests + requestsForTending))
  const atOnce = Math.max(1, Math.min(named.length, fitting))
  return { databases, sites, requests, fetch, atOnce, inTurn: connections < Infinity }
}

async function drainInTurns(fleet: Fleet, ports: Ports, budgetMs: number): Promise<CronReport> {
  const { databases, sites, atOnce, inTurn } = fleet
  const { clock } = ports
  const shared = createSharedSettings(databases)
  const names = [...sites.keys()]
  const first = Math.floor(clock.date().getTime() / turnMs) * atOnce
  const turn = Array.from({ length: atOnce }, (_, at) => names[(first + at) % names.length]!)
  const requests = Math.floor(fleet.requests / atOnce) - requestsForTending
  const ms = Math.floor(inTurn ? budgetMs / atOnce : budgetMs)
  const reports = await eachApart(ports, turn, inTurn, async (name) => {
    const endAt = clock.now() + ms
    const tended = shared.copyTo(name).then(() => settleMoves(databases, name))
    await within(clock, { ms, what: 'copying shared settings and ending moves' }, tended)
    const site = withLimits(sites.get(name)!, { requests })
    return runDrain(site, { cause: 'cron', streams: 'all', budgetMs: endAt - clock.now() })
  })
  return reports.reduce((sum, report) => ({
    ...together(sum, report),
    fired: sum.fired + report.fired,
    swept: sum.swept + report.swept,
    removed: sum.removed + report.removed,
  }))
}

async function drainWoken(
  fleet: Fleet,
  ports: Ports,
  bodies: readonly unknown[],
  budgetMs: number,
): Promise<DrainReport> {
  if (bodies.length === 0) return reportOf(nothingDone)
  const { databases, sites, atOnce, inTurn } = fleet
  const { clock } = ports
  const endAt = clock.now() + budgetMs
  const [homeName] = homeOf(databases)
  const databaseOf = (body: unknown): string => {
    const { database = homeName } = (body ?? {}) as { database?: string }
    return sites.has(database) ? database : homeName
  }
  const wakesOf = (name: string): Wakes => readWakes(bodies.filter((body) => databaseOf(body) === name))
  const names = [...new Set(bodies.map(databaseOf))]
  const turn = names.splice(0, inTurn ? 1 : atOnce)
  // another invocation has its own requests, and all of its time for long attempts
  for (const name of names)
    await within(
      clock,
      { ms: endAt - clock.now(), what: 'sending a wake' },
      sendAgain(sites.get(name)!, wakesOf(name)),
    )
  const requests = Math.floor((fleet.requests - 2 * names.length) / turn.length)
  const reports = await eachApart(ports, turn, false, (name) =>
    runWakes(withLimits(sites.get(name)!, { requests }), wakesOf(name), endAt - clock.now()),
  )
  return reports.reduce(together)
}

function together(one: DrainReport, other: DrainReport): DrainReport {
  const nextDueInMs = Math.min(one.nextDueInMs ?? Infinity, other.nextDueInMs ?? Infinity)
  return {
    webhooks: one.webhooks + other.webhooks,
    cut: one.cut || other.cut,
    nextDueInMs: nextDueInMs === Infinity ? null : nextDueInMs,
    foreignEnvironment: one.foreignEnvironment ?? other.foreignEnvironment,
  }
}

/** Sends the wakes of a database again, in at most two messages. */
async function sendAgain({ queue, ports: { clock } }: WakeParts, wakes: Wakes): Promise<void> {
  if (queue === undefined) return
  await sendTimer({ queue, clock }, wakes.timers, wakes.failures)
  if (wakes.all || wakes.streamIds.length > 0) await queue.send(runNow(clock))
}

/** A database that can't be reached doesn't hold up the others. @throws the last error if none succeeds */
async function eachApart<Report>(
  { log }: Ports,
  names: Iterable<string>,
  inTurn: boolean,
  run: (name: string) => Promise<Report>,
): Promise<[Report, ...Report[]]> {
  const reports: Report[] = []
  let failure: unknown
  async function runOne(name: string): Promise<void> {
    try {
      reports.push(await run(name))
    } catch (error) {
      failure = error
      log.warn({ database: name, err: error }, 'Could not process a database; the next run retries it')
    }
  }
  if (inTurn) for (const name of names) await runOne(name)
  else await Promise.all([...names].map(runOne))
  const [first, ...rest] = reports
  if (first === undefined) throw failure
  return [first, ...rest]
}

/** The environment for an app with only this database. Its wakes contain the database's name. */
function envFor(env: Environment, { name, url }: { name: string; url: string }): Environment {
  const queue = wakeQueueOf(env)
  const { MILLRACE_DOORBELL_URL: doorbell } = env
  return {
    ...env,
    ...{ MILLRACE_DATABASES: '', DATABASE_URL: url, DATABASE_URL_UNPOOLED: '' },
    ...(typeof doorbell === 'string' &&
      doorbell !== '' && { MILLRACE_DOORBELL_URL: doorbellFor(doorbell, name) }),
    ...(queue && {
      MILLRACE_QUEUE: {
        ...(queue.maxDelaySeconds && { maxDelaySeconds: queue.maxDelaySeconds }),
        send: (body: Wake, options?: { delaySeconds?: number }) =>
          queue.send({ ...body, database: name }, options),
      },
    }),
  }
}
