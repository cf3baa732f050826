import { createFront, type DatabaseApp } from '../databases/front.ts'
import { assertJoined, joinDatabases } from '../databases/join-databases.ts'
import { createDirectory, databaseNamed, homeOf, type Databases } from '../databases/placements.ts'
import { settleMoves } from '../databases/settle-moves.ts'
import { createSharedSettings } from '../databases/shared-settings.ts'
import { MillraceError } from '../errors/millrace-error.ts'
import { createGate } from '../http/auth.ts'
import { sleep } from '../ports/sleep.ts'
import { createSlots } from '../ports/slots.ts'
import type { Sealer } from '../webhooks/sealing/seal.ts'
import { createApiApp, type ApiSetup } from './api-app.ts'
import { createForwarderApp } from './forwarder-app.ts'
import { openDatabases, settingsOf } from './open-databases.ts'
import { migrateDatabase } from './open-database.ts'
import { openSealer } from './open-sealer.ts'
import { recur } from './recurring.ts'
import type { ProcessOptions, StartedProcess, Starting } from './run-process.ts'
import { startDatabase, stopAll, type RunningDatabase, type Stops } from './start-database.ts'
import { createSharedDelivery, type SharedDelivery } from './start-delivery.ts'
import { startNotifier } from './start-notifier.ts'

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
  running: Map<string, RunningDatabase>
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
    for (const db of databases.values()) await migrateDatabase(db, settings)
    await joinDatabases(databases)
  }
  if (deliver) startOthers(fleet, tend)
  const home = await startDatabase(options, { ...partsOf(fleet, homeName), ...starting, shared })
  if (home === null) return null
  running.set(homeName, home)
  if (deliver) starting.stops.push(tend(homeName, home))
  return { ...(options.api ? await createApi(fleet) : createRings(fleet)), database }
}

function partsOf({ options, databases, sealer }: Fleet, name: string) {
  const db = databaseNamed(databases, name)
  const check = () => assertJoined(db, { name, home: db === homeOf(databases)[1] })
  return { db, settings: settingsOf(options.settings, name), sealer, check }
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
type Tend = (name: string, running: RunningDatabase) => () => Promise<void>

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
async function createApi(fleet: Fleet): Promise<Omit<StartedProcess, 'database'>> {
  const { options, databases, running } = fleet
  const { ports, settings, consoleFolder, local } = options
  const [homeName, home] = homeOf(databases)
  const gate = createGate({ db: home, rootKey: settings.rootKey ?? '', ports })
  const states = () =>
    Array.from(databases.keys(), (name) => ({
      ...{ name, home: name === homeName },
      mode: running.get(name)?.notifier.mode ?? null,
    }))
  const setupOf = (name: string): ApiSetup => ({
    ...{ ...partsOf(fleet, name), ports, running: runningOf(fleet, name) },
    more: { gate, home, databases: states },
  })
  const apps = new Map<string, ReturnType<typeof createApiApp>>()
  const appOf = async (name: string, ofHome: DatabaseApp): Promise<DatabaseApp> => {
    if (name === homeName) return ofHome
    await fleet.starts.get(name)
    const one = apps.get(name) ?? createApiApp(setupOf(name))
    apps.set(name, one)
    return one.app
  }
  const directory = createDirectory(databases, ports.clock)
  const site = createApiApp({
    ...{ ...setupOf(homeName), consoleFolder: await consoleFolder, local },
    front: (ofHome) =>
      createFront({
        ...{ databases, directory, ports, gate, allowedOrigins: settings.allowedOrigins },
        tenantClaim: settings.mcp.tenantClaim,
        appOf: (name) => appOf(name, ofHome),
      }),
  })
  return {
    app: site.app,
    close() {
      for (const { close } of [site, ...apps.values()]) close()
    },
  }
}

/** If the process doesn't deliver, it only listens to a database after the first request for it. */
function runningOf(fleet: Fleet, name: string): RunningDatabase {
  const { options, running, stops } = fleet
  const known = running.get(name)
  if (known !== undefined) return known
  if (options.deliver)
    throw new MillraceError('DATABASE_UNAVAILABLE', `the database "${name}" does not respond yet`)
  const { notifier, stop } = startNotifier({ ...partsOf(fleet, name), ports: options.ports })
  stops.push(stop)
  running.set(name, { notifier })
  return { notifier }
}

function createRings(fleet: Fleet): Omit<StartedProcess, 'database'> {
  const { options, databases, running } = fleet
  const [homeName] = homeOf(databases)
  return createForwarderApp({
    ...{ ...partsOf(fleet, homeName), ports: options.ports, running: running.get(homeName)! },
    notifierOf: (name) => running.get(name)?.notifier,
  })
}
