import { once } from 'node:events'
import { chmod, mkdir, readFile, realpath, writeFile } from 'node:fs/promises'
import { createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Log } from '../../base/ports/ports.ts'
import { ensureCluster, readOrMakePassword, type Cluster } from './cluster.ts'
import { embeddedUrl } from './embedded-url.ts'
import { obtainPostgres } from './obtain-postgres.ts'
import { waitForPidLock } from './pid-lock.ts'
import { placeCluster, postgresIdentity } from './postgres-user.ts'
import { livePostmaster } from './postmaster.ts'
import { startServer, stopServer, stopServerBySignal } from './server-process.ts'
import { joinUsers } from './users.ts'

/** How to start the embedded Postgres. */
export interface EmbeddedPostgresOptions {
  /** The folder for the cluster, its password, port and log. It is created if it is missing. */
  dataDir: string
  /** The port on 127.0.0.1. Default: a free one, which is remembered in `dataDir` for the next start. */
  port?: number
  /**
   * Settings of postgresql.conf for this run, such as `max_connections`. A server that is already running keeps its
   * own.
   */
  settings?: Record<string, string | number>
  log: Log
  /** Called with a line of text before Postgres is downloaded. */
  progress?: ((line: string) => void) | undefined
}

/** A real Postgres on 127.0.0.1. */
export interface EmbeddedPostgres {
  /** The connection string, with the superuser's password. */
  url: string
  /** The folder of the cluster itself. */
  clusterDir: string
  /**
   * Whether the server was already running, because another process started it or was killed and left it behind.
   */
  attached: boolean
  /** Stops using the server. The last process to do so stops it, whoever started it. */
  stop(): Promise<void>
}

const LOCK_MS = 180_000
const ANSWER_MS = 60_000

/**
 * Starts an embedded Postgres, or connects to the one that already runs on the folder. It is an ordinary server, with
 * fsync on, many connections, and open to psql. `obtainPostgres` finds its programs.
 *
 * If several processes start on one folder at once, one of them starts the server and the others use it. If you run
 * this as root, the server runs as the system user `postgres`, which is created if it is missing.
 *
 * @throws INVALID_SETTING if there is no Postgres that can run here, or the port is taken
 * @throws DATABASE_UNAVAILABLE if the server doesn't start, with its own message
 */
export async function startEmbeddedPostgres(options: EmbeddedPostgresOptions): Promise<EmbeddedPostgres> {
  await mkdir(options.dataDir, { recursive: true })
  const dataDir = await realpath(options.dataDir)
  return withStartLock(dataDir, () => startLocked({ ...options, dataDir }))
}

/** A stop holds the lock too, so that nobody connects to a server that is being stopped. */
async function withStartLock<Result>(dataDir: string, work: () => Promise<Result>): Promise<Result> {
  const release = await waitForPidLock(join(dataDir, 'start.lock'), LOCK_MS)
  if (release !== undefined) return work().finally(release)
  throw new MillraceError(
    'DATA_FOLDER_IN_USE',
    `Another process has been starting a database in ${dataDir} for ${LOCK_MS / 1000} s.`,
  )
}

async function startLocked(options: EmbeddedPostgresOptions): Promise<EmbeddedPostgres> {
  const { dataDir, log } = options
  const identity = await postgresIdentity()
  const password = await readOrMakePassword(dataDir)
  const clusterDir = await placeCluster(dataDir, password, identity)
  // this can mean a download, which a process that only attaches must not depend on
  let cluster: Cluster | undefined
  const obtain = async (): Promise<Cluster> =>
    (cluster ??= {
      clusterDir,
      identity,
      programs: await obtainPostgres({ ...options, clusterDir, identity }),
    })
  const running = await findServer(clusterDir, password)
  if (running !== undefined)
    log.info({ port: running, dataDir }, 'The embedded Postgres is already running: using it')
  const port = running ?? (await start(await obtain(), password, options))
  const leave = joinUsers(dataDir)
  const stopAsLast = async (): Promise<void> =>
    process.platform === 'win32' ? stopServer(await obtain()) : stopServerBySignal(clusterDir)
  let stopped: Promise<void> | undefined
  return {
    url: embeddedUrl(password, port),
    clusterDir,
    attached: running !== undefined,
    stop: () => (stopped ??= withStartLock(dataDir, async () => (leave() ? stopAsLast() : undefined))),
  }
}

/** The port of the server that runs on the folder. If it is starting or stopping, this waits. */
async function findServer(clusterDir: string, password: string): Promise<number | undefined> {
  const deadline = performance.now() + ANSWER_MS
  let cause: unknown
  while (performance.now() < deadline) {
    const found = await livePostmaster(clusterDir)
    if (found === undefined) return undefined
    cause = await ensureDatabase(password, found.port).catch((error: unknown) => error)
    if (cause === undefined) return found.port
    await delay(50)
  }
  throw new MillraceError(
    'DATABASE_UNAVAILABLE',
    `A Postgres is running on ${clusterDir}, but can't be used: ${String(cause)}`,
    { cause },
  )
}

/** Returns the port. Another process may take a free one before the server binds it, so this tries again. */
async function start(cluster: Cluster, password: string, options: EmbeddedPostgresOptions): Promise<number> {
  const { dataDir, log, port: wanted } = options
  if (cluster.identity.uid !== undefined) sayWhoRuns(log, dataDir, cluster.clusterDir)
  await ensureCluster(cluster, password)
  const portFile = join(dataDir, 'port')
  const saved = Number(await readFile(portFile, 'utf8').catch(() => '0'))
  for (const candidate of wanted === undefined ? [saved, 0, 0, 0] : [wanted]) {
    const port = candidate || (await freePort())
    const outcome = await startServer(cluster, join(dataDir, 'server.log'), { ...options.settings, port })
    if (outcome === 'port-taken') continue
    await writeFile(portFile, `${port}\n`)
    await chmod(portFile, 0o644)
    await ensureDatabase(password, port)
    return port
  }
  throw new MillraceError(
    'INVALID_SETTING',
    `The embedded Postgres cannot use port ${wanted ?? saved}: it is already in use.`,
  )
}

function sayWhoRuns(log: Log, dataDir: string, clusterDir: string): void {
  const where = clusterDir.startsWith(dataDir)
    ? ''
    : ` Its data is in ${clusterDir}, since that user cannot enter ${dataDir}.`
  log.info(
    { clusterDir },
    `Started as root: the embedded Postgres runs as the system user "postgres".${where}`,
  )
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

async function ensureDatabase(password: string, port: number): Promise<void> {
  const connectionString = embeddedUrl(password, port, 'postgres')
  const client = new pg.Client({ connectionString, connectionTimeoutMillis: 10_000 })
  // The connection may be lost while it is idle. Without a listener, that error would end the process.
  client.on('error', () => {})
  try {
    await client.connect()
    const found = await client.query("select 1 from pg_catalog.pg_database where datname = 'millrace'")
    if (found.rowCount === 0) await client.query('create database millrace')
  } finally {
    await client.end()
  }
}
