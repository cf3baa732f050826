import { withPrivateAuthority } from '../../postgres/db/drivers/private-authority.ts'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { aborted } from '../../base/ports/sleep.ts'
import { defaultGraceMs } from '../../base/ports/stop-order.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import { loadSender } from '../../webhooks/sending/node-lazy-sender.ts'
import { createApiApp, type ProcessApp } from './api-app.ts'
import { createForwarderApp } from './forwarder-app.ts'
import type { Guest } from './guest.ts'
import { openDatabase } from './open-database.ts'
import { openSealer } from './open-sealer.ts'
import { processResources } from './process.ts'
import { startDatabase, stopAll, type DatabaseSetup } from './start-database.ts'
import type { DeliverySetup } from './start-delivery.ts'
import { startHttp, type Address, type RunningHttp } from './start-http.ts'
import { createStartingApp } from './starting-app.ts'

/** The options of {@link runProcess}. */
export interface ProcessOptions extends Pick<DeliverySetup, 'onAttempt' | 'onPush' | 'engine'> {
  /** The name in `pg_stat_activity`. */
  name: string
  settings: Settings
  ports: Ports
  /**
   * The address of the HTTP API. Default: no API; health checks, metrics and the doorbell use the address from the
   * settings.
   */
  api?: Address
  /** The folder with the built console, which is served at the API's address; null, the default: none. */
  consoleFolder?: Promise<string | null>
  /** For development: see {@link ApiSetup}. */
  local?: boolean
  /** Only joins a process on the embedded Postgres. */
  guest?: Guest | undefined
  /** Also deliver webhooks, fire schedules and sweep queues. */
  deliver: boolean
  /** Create missing tables. Default: fail if tables are missing. */
  migrate?: boolean
  /** Called with one line before slow steps. */
  progress?: (line: string) => void
  /** Called when everything is running. */
  onReady?: (running: { port: number | null; database: string; databaseUrl?: string | undefined }) => void
}

/** The state of a process after its database has answered. */
interface StartedProcess extends ProcessApp {
  /** For display: where the data is. */
  database: string
  /** The connection string of an embedded Postgres. */
  databaseUrl?: string | undefined
}

/** Collects what was started, and how to end it. */
type Starting = Pick<DatabaseSetup, 'stops' | 'signal' | 'lost'>

/**
 * Runs Millrace until the signal aborts: the API, delivery, or both. It responds to health checks from the start,
 * and waits if the database is down.
 *
 * @throws INVALID_SETTING, also if the port is in use; NOT_MIGRATED; WRONG_ENVIRONMENT if there is no API,
 *   immediately or when another environment adopts the database, because then there is nothing left to do (W7)
 */
export async function runProcess(options: ProcessOptions, signal: AbortSignal): Promise<void> {
  const { settings, ports, api, deliver } = options
  await loadSender()
  const address = api ?? doorbellAddress(settings)
  let { app, close } = createStartingApp(ports)
  const http = address && (await startHttp({ fetch: (...request) => app.fetch(...request) }, address))
  const starting: Starting = { stops: [], signal, lost: new AbortController() }
  try {
    const started = await start(options, starting)
    if (started === null) return
    ;({ app, close } = started)
    const { database, databaseUrl } = started
    const port = http?.port ?? null
    if (options.local === true) await addGateway(http, databaseUrl ?? settings.databaseUrl, settings, ports)
    ports.log.info({ port, database, delivers: deliver }, api ? 'Serving' : 'Delivering')
    options.onReady?.({ port, database, databaseUrl })
    await aborted(AbortSignal.any([signal, starting.lost.signal]))
    starting.lost.signal.throwIfAborted()
    ports.log.info({ signal: String(signal.reason) }, 'Stopping')
  } finally {
    // first, so that streams and long polls end cleanly
    close()
    await http?.stop({ withinMs: defaultGraceMs })
    await stopAll(starting.stops)
  }
}

async function start(options: ProcessOptions, starting: Starting): Promise<StartedProcess | null> {
  const { settings, ports, api, name: applicationName, progress, consoleFolder, local, guest } = options
  const opened = await openDatabase(settings, { log: ports.log, applicationName, progress })
  starting.stops.push(opened.close)
  const { db, description: database, url: databaseUrl } = opened
  const resources = processResources({ db, settings, ports, sealer: await openSealer(settings, ports.log) })
  const join =
    databaseUrl === undefined ? undefined : () => guest?.join(resources, databaseUrl, starting.stops)
  const running = await startDatabase(options, { resources, join, ...starting })
  if (running === null) return null
  const { app, close } = api
    ? await createApiApp(resources, running, { consoleFolder: await consoleFolder, local })
    : createForwarderApp(resources, running)
  return { app: guest?.around(app) ?? app, close, database, databaseUrl }
}

/** Lets an app with Neon's driver use the database of a development server. */
async function addGateway(
  http: RunningHttp | null,
  url: string | null,
  { databaseCa }: Settings,
  { log }: Ports,
): Promise<void> {
  // PGlite has no address
  if (http === null || url === null) return
  // the gateway doesn't encrypt
  if (databaseCa && withPrivateAuthority(url) !== undefined) return
  const { createGatewayRoutes } = await import('../../postgres/gateway/neon-gateway.ts')
  try {
    http.addGateway(createGatewayRoutes({ connectionString: url, log }))
  } catch (error) {
    // a database that requires TLS gets no gateway: it is Neon's own, or Neon's driver can't use it
    if (!isMillraceError(error)) throw error
  }
}

function doorbellAddress({ doorbell: { port, host } }: Settings): Address | null {
  return port === null ? null : { port, hostname: host, setting: 'MILLRACE_DOORBELL_PORT' }
}
