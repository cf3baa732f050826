import { assertEnvironment } from '../../postgres/db/environment.ts'
import { assertMigrated } from '../../postgres/db/migrate/check-migrations.ts'
import { readMigrationFiles } from '../../postgres/db/migrate/node-files.ts'
import type { Resources } from '../host/resources.ts'
import type { ClaimReport } from '../../webhooks/engine/claim/claim-report.ts'
import { awaitDatabase } from './await-database.ts'
import type { GuestCode } from './guest.ts'
import { migrateDatabase } from './open-database.ts'
import { startProcess, type RunningProcess } from './process.ts'
import type { ProcessOptions } from './run-process.ts'

/** Functions that end what was started. */
export type Stops = (() => Promise<void>)[]

/** Ends everything that was started, in reverse order. */
export async function stopAll(stops: Stops): Promise<void> {
  for (const stop of stops.splice(0).toReversed()) await stop()
}

/** The options of {@link startDatabase}. */
export interface DatabaseSetup {
  resources: Resources
  stops: Stops
  signal: AbortSignal
  /** Aborts if the database belongs to another environment and there is nothing else to do (W7). */
  lost: AbortController
  /** Called when the tables exist. Returns the code of an app that the process runs too. */
  join?: (() => Promise<GuestCode | undefined> | undefined) | undefined
}

/**
 * Starts a command's process on a database as soon as that answers. Null: the signal aborted first.
 *
 * @throws NOT_MIGRATED; WRONG_ENVIRONMENT without an API
 */
export async function startDatabase(
  options: ProcessOptions,
  { resources, stops, signal, lost, join }: DatabaseSetup,
): Promise<RunningProcess | null> {
  const { api, deliver, onAttempt, onPush, engine } = options
  const { db, ports } = resources
  if (!(await awaitDatabase(db, ports, signal))) return null
  await prepareTables(resources, options, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error
  })
  if (signal.aborted) return null
  const { deployment, formats = resources.formats } = (await join?.()) ?? {}
  const withCode = { ...resources, formats }
  const running = await startProcess(withCode, {
    deliver,
    onAttempt,
    onPush,
    engine,
    deployment,
    async check() {
      if (api === undefined) await assertEnvironment(db)
    },
    onClaim({ foreignEnvironment }: ClaimReport) {
      if (api === undefined && foreignEnvironment !== null) assertEnvironment(db).catch((e) => lost.abort(e))
    },
  })
  stops.push(running.stop)
  return running
}

/** A command has the migration files, so it also notices changed migrations and missing objects. */
async function prepareTables(
  { db, settings, ports }: Resources,
  { migrate, progress }: ProcessOptions,
  signal: AbortSignal,
): Promise<void> {
  if (migrate !== true) return assertMigrated(db, await readMigrationFiles())
  const { applied } = await migrateDatabase(db, settings, {
    signal,
    onWait: (text) => ports.log.warn({}, text),
    onReview: (text) => ports.log.warn({}, text),
  })
  if (applied.length > 0) progress?.('The tables are up to date.')
}
