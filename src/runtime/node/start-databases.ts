import { nameKeyStreams } from '../../postgres/db/migrate/key-streams.ts'
import type { DatabaseApp } from '../../server/databases/front.ts'
import { assertJoined, joinDatabases } from '../../server/databases/join-databases.ts'
import { databaseNamed, homeOf, type Databases } from '../../server/databases/placements.ts'
import { settleMoves } from '../../server/databases/settle-moves.ts'
import { createSharedSettings } from '../../server/databases/shared-settings.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { routeDatabases } from '../host/databases.ts'
import type { Resources } from '../host/resources.ts'
import { sleep } from '../../base/ports/sleep.ts'
import { createSlots } from '../../base/ports/slots.ts'
import type { Sealer } from '../../webhooks/sealing/seal.ts'
import { createApiApp, type ApiSetup, type ProcessApp } from './api-app.ts'
import { createForwarderApp } from './forwarder-app.ts'
import { openDatabases, settingsOf } from './open-databases.ts'
import { migrateDatabase } from './open-database.ts'
import { openSealer } from './open-sealer.ts'
import { processResources, startListener, type RunningProcess } from './process.ts'
import { recur } from './recurring.ts'
import type { ProcessOptions, StartedProcess, Starting } from './run-process.ts'
import { startDatabase, stopAll, type DatabaseSetup, type Stops } from './start-database.ts'
import { createSharedDelivery, type SharedDelivery } from './start-delivery.ts'

/**
 * How many databases are started at the same time. The next one starts when one of them sleeps, or after a while.
 */
const startsAtOnce = 8
const promptMs = 5_000
/** The pause before trying again if a database can't be used. */
const retryMs = 60_000

/** The state that the parts of such a process share. */
interface Fleet extends Starting {
  options: ProcessOptions
  databases: Databases
  sealer: Sealer | null
  /** The running parts of each database. */
  running: Map<string, RunningProcess>
  /** For each database whose start has begun: resolves when it runs, or after `promptMs`. */
  starts: Map<string, Promise<void>>
  shared: SharedDelivery | undefined
}

/**
 * Starts several databases. Each one sleeps separately, and one that can't be reached doesn't hold up the others.
 * Only the API needs the home database to start.
 */
export async function startDatabases(
  { migrate, ...options }: ProcessOptions,
  starting: Starting,
): Promise<StartedProcess | null> {
  const { settings, ports, deliver } = options
  const opened = await openDatabases(settings, { log: ports.log, applicationName: options.name })
  starting.stops.push(opened.close)
  const { databases, description: database } = opened
  const running: Fleet['running'] = new Map()
  const shared = deliver
    ? createSharedDelivery(options, () =>
        Array.from(running, ([name, { notifier }]) => ({
          ...{ name, db: databases.get(name)! },
          mode: () => notifier.mode,
        })),
      )
    : undefined
  if (shared !== undefined) starting.stops.push(() => shared.sender.close())
  const sealer = await openSealer(settings, ports.log)
  const fleet: Fleet = { ...starting, options, databases, sealer, running, starts: new Map(), shared }
  const tend = createTending(fleet)
  const [homeName] = homeOf(databases)
  if (migrate === true) {
    const onReview = (text: string): void => ports.log.warn({}, text)
    for (const db of databases.values())
      await migrateDatabase(db, settings, {
        signal: starting.signal,
        onWait: (text) => ports.log.warn({}, text),
        onReview,
      })
    await joinDatabases(databases)
    await nameKeyStreams(homeOf(databases)[1], { others: databases, onReview })
  }
  if (deliver) startOthers(fleet, tend)
  const home = await startDatabase(options, { ...partsOf(fleet, homeName), ...starting, shared })
  if (home === null) return null
  running.set(homeName, home)
  if (deliver) starting.stops.push(tend(homeName, home))
  const site = options.api
    ? await createFleetApi(fleet)
    : createForwarderApp(resourcesOf(fleet, homeName), home, (name) => running.get(name))
  return { ...site, database }
}

function resourcesOf({ options: { settings, ports }, databases, sealer }: Fleet, name: string): Resources {
  return processResources({
    db: databaseNamed(databases, name),
    settings: settingsOf(settings, name),
    ports,
    sealer,
  })
}

function partsOf(fleet: Fleet, name: string): Pick<DatabaseSetup, 'resources' | 'check'> {
  const resources = resourcesOf(fleet, name)
  return {
    resources,
    check: () => assertJoined(resources.db, { name, home: name === homeOf(fleet.databases)[0] }),
  }
}

/** Starts all databases except the home database, without waiting for them. */
function startOthers(fleet: Fleet, tend: Tend): void {
  const { options, databases, running, starts, shared, signal, stops } = fleet
  const { clock, log } = options.ports
  const slots = createSlots(startsAtOnce)
  async function keepStarting(name: string, mine: Stops): Promise<void> {
    while (!signal.aborted && !running.has(name)) {
      try {
        const setup = { ...partsOf(fleet, name), stops: mine, signal, lost: new AbortController(), shared }
        const one = await startDatabase(options, setup)
        if (one === null) return
        running.set(name, one)
        mine.push(tend(name, one))
      } catch (error) {
        await stopAll(mine)
        log.error({ database: name, err: error }, 'A database is not available; retrying in a minute')
        await sleep(clock, retryMs, signal)
      }
    }
  }
  const [, ...others] = databases.keys()
  const started = others.map((name) => {
    const mine: Stops = []
    let working: Promise<void> | undefined
    const begun = slots(async () => {
      working = keepStarting(name, mine)
      const asleep = working.then(() => running.get(name)?.notifier.waitFor('sleeping')).catch(() => {})
      const late = sleep(clock, promptMs, signal)
      starts.set(name, Promise.race([working, late]))
      await Promise.race([asleep, late])
    })
    return async () => {
      await begun
      await working
      await stopAll(mine)
    }
  })
  stops.push(async () => void (await Promise.all(started.map((stop) => stop()))))
}

/** Takes care of a database as part of the installation. Returns a function that waits for its end. */
type Tend = (name: string, running: RunningProcess) => () => Promise<void>

function createTending({ options, databases, running, signal }: Fleet): Tend {
  const { ports, settings } = options
  const [homeName] = homeOf(databases)
  const shared = createSharedSettings(databases)
  async function copyShared(name: string): Promise<void> {
    if (name !== homeName) return shared.copyTo(name)
    if (!(await shared.refresh())) return
    // databases that sleep check this when they wake up
    for (const [other, { notifier }] of running)
      if (other !== homeName && notifier.mode !== 'sleeping') notifier.ring('wwh_shared')
  }
  return (name, { notifier }) => {
    const tending = recur({
      ...{ name: `the installation's database ${name}`, notifier, ports, poll: settings.poll, signal },
      concerns: (subject) => subject.startsWith('w'),
      restMs: 1_000,
      async run() {
        await copyShared(name)
        return { nextDueInMs: await settleMoves(databases, name), active: false }
      },
    })
    return () => tending
  }
}

/** One API for all databases, at the address of the home database's API. */
async function createFleetApi(fleet: Fleet): Promise<ProcessApp> {
  const { options, databases, running } = fleet
  const { ports, settings, consoleFolder, local } = options
  const [homeName] = homeOf(databases)
  const modeOf = (name: string): string | null => running.get(name)?.notifier.mode ?? null
  const { shared, front } = routeDatabases({ databases, settings, ports, modeOf })
  const apps = new Map<string, Promise<ProcessApp>>()
  function serve(name: string, setup?: ApiSetup): Promise<ProcessApp> {
    const app =
      apps.get(name) ?? createApiApp(resourcesOf(fleet, name), runningOf(fleet, name), { ...setup, shared })
    apps.set(name, app)
    return app
  }
  async function appOf(name: string): Promise<DatabaseApp> {
    await fleet.starts.get(name)
    return (await serve(name)).app
  }
  const { app } = await serve(homeName, {
    ...{ consoleFolder: await consoleFolder, local },
    front: (ofHome) => front({ appOf: (name) => (name === homeName ? ofHome : appOf(name)) }),
  })
  return { app, close: () => apps.forEach((one) => void one.then(({ close }) => close())) }
}

/** If the process doesn't deliver, it only listens to a database after the first request for it. */
function runningOf(fleet: Fleet, name: string): RunningProcess {
  const { options, running, stops } = fleet
  const known = running.get(name)
  if (known !== undefined) return known
  if (options.deliver)
    throw new MillraceError('DATABASE_UNAVAILABLE', `the database "${name}" does not respond yet`)
  const listener = startListener(resourcesOf(fleet, name))
  stops.push(listener.stop)
  running.set(name, listener)
  return listener
}
