import type { Extension, Extensions, PGlite } from '@electric-sql/pglite'
import { migrate } from '../../postgres/db/migrate/migrate.ts'
import type { MigrationFile } from '../../postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../postgres/db/migrate/node-files.ts'
import type { Db } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { assertCanImport } from './node-jest.ts'
import { readSavedDatabase, saveDatabase } from './node-saved-database.ts'
import { standInOrigins } from './stand-in-origins.ts'

/** A migrated database in memory, whose clock only moves when it is told to. */
export interface TestDatabase {
  pglite: PGlite
  db: Db
  /** Milliseconds since 1970. Postgres reads it, and you can change it. */
  time: { nowMs: number }
}

const environment = 'test'
/** Each reading takes a microsecond, so that what happens later has a later time. */
const tickMs = 0.001

/** A copy gets an id of its own, from which each `webhook-id` is derived, and its rows date from the test's start. */
const renewCopy = `
  UPDATE millrace.installation SET id = DEFAULT, created_at = DEFAULT;
  UPDATE millrace.streams SET created_at = DEFAULT, shared_keys_until = DEFAULT;
  UPDATE millrace.migrations SET applied_at = DEFAULT`

/** Creating a database takes seconds, so all but a project's first start as a copy of this data directory. */
let migrated: Blob | undefined

export async function openTestDatabase(start: Date, extensions?: Extensions): Promise<TestDatabase> {
  assertCanImport()
  const database = await openMigrated(start, extensions)
  database.time.nowMs = start.getTime()
  return { ...database, db: { ...database.db, hasTestClock: true } }
}

async function openMigrated(start: Date, extensions?: Extensions): Promise<TestDatabase> {
  if (migrated !== undefined) return openCopy(start, migrated, extensions)
  const files = await readMigrationFiles()
  const sources = [...files.flatMap(({ name, sql }) => [name, sql]), standInOrigins]
  const saved = await readSavedDatabase(sources)
  const copy = saved && (await openCopy(start, saved, extensions).catch(() => undefined))
  if (copy !== undefined) {
    migrated = saved
    return copy
  }
  // PGlite dumps into the global File, and can't load that of jsdom 26
  if (!('arrayBuffer' in (globalThis.File ?? Blob).prototype)) return create(start, files, extensions)
  // without the test's extensions: what they write must not reach other tests
  const created = await create(start, files)
  await created.pglite.exec('set wal_recycle = off; checkpoint; reset wal_recycle')
  migrated = await created.pglite.dumpDataDir('none')
  await saveDatabase(sources, migrated)
  if (extensions === undefined) return created
  await created.pglite.close()
  return openCopy(start, migrated, extensions)
}

async function create(start: Date, files: MigrationFile[], extensions?: Extensions): Promise<TestDatabase> {
  const created = await startPglite(start, undefined, extensions)
  await migrate(created.db, { files, environment })
  await created.pglite.exec(standInOrigins)
  return created
}

async function openCopy(start: Date, dataDir: Blob, extensions?: Extensions): Promise<TestDatabase> {
  const copy = await startPglite(start, dataDir, extensions)
  try {
    await copy.pglite.exec(renewCopy)
    return copy
  } catch (error) {
    await copy.pglite.close()
    throw error
  }
}

async function startPglite(start: Date, loadDataDir?: Blob, extensions?: Extensions): Promise<TestDatabase> {
  const { PGlite } = await import('@electric-sql/pglite').catch(explainMissing)
  const { createPgliteDb } = await import('../../postgres/db/drivers/pglite.ts')
  const time = { nowMs: start.getTime() }
  const pglite = new PGlite({
    loadDataDir,
    // with segments of 16 MB, or recycled ones, the WAL would be half of each copy
    initDbStartParams: ['--wal-segsize=1'],
    extensions: { ...extensions, clock: clockOf(() => (time.nowMs += tickMs)) },
  })
  await pglite.waitReady
  return { pglite, db: createPgliteDb({ pglite, environment }), time }
}

interface WasmOptions {
  instantiateWasm(imports: { env: Record<string, unknown> }, done: unknown): unknown
}

/** Postgres in WebAssembly asks its host for the time. This answers for one instance, and leaves `Date` alone. */
function clockOf(now: () => number): Extension {
  return {
    name: 'clock',
    async setup(_pglite, options: WasmOptions) {
      const instantiateWasm: WasmOptions['instantiateWasm'] = (imports, done) => {
        imports.env.emscripten_date_now = Object.assign(now, imports.env.emscripten_date_now)
        return options.instantiateWasm(imports, done)
      }
      return { emscriptenOpts: { ...options, instantiateWasm } }
    },
  }
}

function explainMissing(cause: { code?: string }): never {
  if (!cause.code?.endsWith('MODULE_NOT_FOUND')) throw cause
  throw new MillraceError(
    'INVALID_SETTING',
    'millrace/testing needs PGlite: run `npm install --save-dev @electric-sql/pglite`',
    { cause },
  )
}
