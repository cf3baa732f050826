import { join, resolve } from 'node:path'
import { placeOf } from '../../postgres/db/address/read-address.ts'
import { readDatabaseUrl } from '../../postgres/db/drivers/database-url.ts'
import { createNodePostgresDb } from '../../postgres/db/drivers/node-postgres.ts'
import { openDb } from '../../postgres/db/drivers/open.ts'
import { migrate, type Migrated, type MigrateOptions } from '../../postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../postgres/db/migrate/node-files.ts'
import type { Db } from '../../postgres/db/port.ts'
import { startEmbeddedPostgres, type EmbeddedPostgres } from '../../postgres/embedded/embedded-postgres.ts'
import { lockPgliteFolder } from '../../postgres/embedded/pglite-lock.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { ofMigrateDatabase, ofOpenDatabase } from '../../base/errors/known-options.ts'
import { assertArguments } from '../../base/errors/unknown-options.ts'
import type { Log } from '../../base/ports/ports.ts'
import type { Settings } from '../../admin/settings/settings.ts'

/** An open database. */
export interface OpenedDatabase {
  db: Db
  /** For display, such as `embedded Postgres in .millrace`. */
  description: string
  /** The connection string of the embedded server, for `psql` and similar tools. */
  url?: string
  /** Closes the pool, and stops the embedded server if this process started it. */
  close(): Promise<void>
}

/** The options of {@link openDatabase}, in addition to the settings. */
interface OpenOptions {
  log: Log
  applicationName: string
  /** Called with one line before slow steps. */
  progress?: (line: string) => void
}

/** Opens the database from the settings: DATABASE_URL, or the embedded one. */
export function openDatabase(settings: Settings, options: OpenOptions): Promise<OpenedDatabase> {
  assertArguments(ofOpenDatabase, [settings, options])
  if (settings.databaseUrl !== null) return openByUrl(settings, settings.databaseUrl, options)
  return settings.embedded === 'pglite' ? openPglite(settings) : openEmbedded(settings, options)
}

/** Migrates the tables to this version. Several processes can do this at the same time. */
export async function migrateDatabase(
  db: Db,
  settings: Settings,
  options: Pick<MigrateOptions, 'signal' | 'onWait' | 'onReview'> = {},
): Promise<Migrated> {
  assertArguments(ofMigrateDatabase, [db, settings, options])
  const environment = settings.newDatabaseEnvironment
  return migrate(db, { ...options, files: await readMigrationFiles(), environment })
}

async function openByUrl(settings: Settings, url: string, options: OpenOptions): Promise<OpenedDatabase> {
  const { schema, directUrl, environment } = settings
  const db = await openDb({
    url,
    directUrl: directUrl ?? undefined,
    ca: settings.databaseCa,
    schema,
    environment,
    applicationName: options.applicationName,
  })
  return { db, description: describeAddress(url), close: () => db.close() }
}

/** An address for display, without its user and password. */
export function describeAddress(url: string): string {
  const { host, port, path } = placeOf(readDatabaseUrl(url))
  return `Postgres at ${host}${port === '' ? '' : `:${port}`}${path}`
}

async function openEmbedded(settings: Settings, options: OpenOptions): Promise<OpenedDatabase> {
  options.progress?.(
    `Starting the embedded Postgres in ${settings.dataDir} (the first time takes a few seconds) …`,
  )
  const server = await startEmbeddedPostgres({
    dataDir: settings.dataDir,
    ...{ log: options.log, progress: options.progress },
  }).catch(explainFolder)
  const db = createNodePostgresDb({
    url: server.url,
    schema: settings.schema,
    environment: settings.environment,
    applicationName: options.applicationName,
  })
  return {
    db,
    description: describeServer(settings.dataDir, server),
    url: server.url,
    async close() {
      await db.close()
      await server.stop()
    },
  }
}

/** When started as root, the data can be in another folder, which the database's user can access. */
function describeServer(dataDir: string, { clusterDir, attached }: EmbeddedPostgres): string {
  const place = clusterDir.startsWith(resolve(dataDir)) ? dataDir : clusterDir
  return `embedded Postgres in ${place}${attached ? ' (was running already)' : ''}`
}

const folderProblems: Record<string, string> = {
  EACCES: 'this user may not write there',
  EPERM: 'this user may not write there',
  EROFS: 'it is on a read-only file system',
  ENOTDIR: 'it, or what it lies in, is not a folder',
  EEXIST: 'it is not a folder',
  ENOENT: 'what it lies in does not exist',
  ENOSPC: 'the disk is full',
}

/**
 * If the folder can't be used, the user has to change a setting, so show a message instead of a stack trace.
 */
export function explainFolder(error: unknown): never {
  const { code, path } = error as { code?: unknown; path?: unknown }
  const problem = typeof code === 'string' ? folderProblems[code] : undefined
  if (problem === undefined || isMillraceError(error)) throw error
  const where = typeof path === 'string' ? ` (${path})` : ''
  throw new MillraceError(
    'INVALID_SETTING',
    `the data folder cannot be used: ${problem}${where}; set MILLRACE_DATA_DIR`,
    {
      details: { setting: 'MILLRACE_DATA_DIR' },
      cause: error,
    },
  )
}

async function openPglite(settings: Settings): Promise<OpenedDatabase> {
  const folder = join(settings.dataDir, 'pglite')
  const { createPgliteDb } = await loadPgliteDriver()
  const lock = await lockPgliteFolder(folder)
  const { schema, environment } = settings
  const db = createPgliteDb({ dataDir: folder, schema, environment })
  return {
    db,
    description: `PGlite in ${folder}`,
    async close() {
      await db.close()
      lock.release()
    },
  }
}

/** Loaded on demand, because the package is optional. */
function loadPgliteDriver() {
  return import('../../postgres/db/drivers/pglite.ts').catch((cause: NodeJS.ErrnoException) => {
    if (cause.code !== 'ERR_MODULE_NOT_FOUND') throw cause
    throw new MillraceError(
      'INVALID_SETTING',
      'the package "@electric-sql/pglite" is not installed. Run `npm install @electric-sql/pglite`, or unset MILLRACE_EMBEDDED.',
      { details: { setting: 'MILLRACE_EMBEDDED' }, cause },
    )
  })
}
