import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { ofMigrate } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'
import type { Db, Executor } from '../port.ts'
import { quotedText } from '../sql-text.ts'
import { openFunctions, type OpenFunction } from '../grants/excess-grants.ts'
import { extendGrants, grantedRoles, ifItExists, type GrantedRole } from '../grants/extend-grants.ts'
import { grantStatements } from '../grants/grant-statements.ts'
import { heldGrants, type HeldGrant } from '../grants/held-grants.ts'
import { appliedByDrizzle, viewStatement } from './after-drizzle-kit.ts'
import { apply, runLocked, type Migrator, type Step } from './apply.ts'
import { assertCitusPlacement, guardCitusCommits } from './citus-commits.ts'
import { isSchemaProvided, withoutCreateSchema } from './create-schema.ts'
import { bridgeFromFormat1 } from './format-1/bridge.ts'
import { nameKeyStreams } from './key-streams.ts'
import { followsLoss } from './lost-data.ts'
import { recordOf, sqlFor, type MigrationFile } from './migration-file.ts'
import { assertComplete, droppedBy, isView } from './objects.ts'
import { olderProcessesText, separatedProcessesText } from './older-processes.ts'
import { assertCompatible } from './plan.ts'
import { readApplied, readState, stateAfter, type CheckedMigrations } from './read-state.ts'
import { reviewedAfter, reviewUpgrade } from './review/review.ts'
import { reviewSeparation } from './review/separation.ts'
import { isSchemaOnly, rebuildSchemaOnly } from './schema-only.ts'
import {
  guardSeparation,
  losesTenants,
  readJoined,
  separatesDatabases,
  separationRefusal,
} from './several-databases.ts'
import { assertNoOldSourceTypes } from './source-types.ts'
import { locksOf } from './table-locks.ts'
import { watchedLocks } from './watched-locks.ts'

/** The options of {@link migrate}. */
export interface MigrateOptions {
  /** The migrations of this version, in order; see db/migrate/node-files.ts. */
  files: readonly MigrationFile[]
  /** Only return what would be applied. Default: false. */
  dryRun?: boolean
  /** The name of the environment, if this call creates the installation row. Default: none. */
  environment?: string | null
  /** Grant this role what it needs to run Millrace: see `grantStatements`. Default: none. */
  grantTo?: string
  /** Confirms that a database which was one of several becomes an installation of its own, which revokes the API keys of tenants that live elsewhere, and ends their agents' subscriptions. Default: false. */
  confirmed?: boolean
  /** Ends the call with ABORTED. A migration that the database has begun is applied completely or not at all. */
  signal?: AbortSignal | undefined
  /** @internal Gets a line that says which session it waits for. */
  onWait?: ((text: string) => void) | undefined
  /** @internal Gets a line for each stored thing that will behave differently, before the migration that changes it. */
  onReview?: ((text: string) => void) | undefined
}

/** The result of {@link migrate}. */
export interface Migrated {
  /** Migrations applied by this call, in order. In a dry run: those that would be. */
  applied: string[]
  /** Migrations that were already applied. */
  already: string[]
  /** The GRANTs that were run. In a dry run: those that would be. Absent without `grantTo`. */
  grants?: string[]
  /** Only present if the schema had format 1. */
  fromFormat?: 1
  /** The roles that had grants before this upgrade. Absent if there are none, or nothing is upgraded. */
  roles?: GrantedRole[]
  /**
   * The REVOKEs that took back what a restore or default privileges had given. In a dry run: those that would. Absent if
   * there are none.
   */
  revokes?: string[]
  /** @internal What was repaired, in words. In a dry run: what would be. Absent if there is nothing. */
  repairs?: string[]
  /** @internal In a dry run: why the migration would be refused. */
  refusal?: string
}

/**
 * Creates the tables, or updates them to this version. Any number of processes can call it at the same time, also
 * through a pooler. Each file is applied once, in its own transaction. Afterwards, there is exactly one `installation` row. It deletes no data,
 * except the API keys and subscriptions that `confirmed` ends.
 *
 * It gives way to the app's transactions, and doesn't queue up for a table behind a long one, such as a backup.
 *
 * Roles keep their grants, and those that run Millrace or publish get what the new version needs. A schema in format 1
 * is converted in a single transaction: stop the processes of that version first. In a schema-only copy, the empty
 * tables are created again. Functions that run as their owner are closed to roles that only got them from a restore
 * without privileges, or from default privileges. Migrations that Drizzle's migrator has applied are recorded, and a
 * dropped view is created again.
 *
 * If a newer version has migrated the database, and is compatible with this one, nothing is changed.
 *
 * @throws MIGRATION_CHANGED; NOT_MIGRATED if this version isn't compatible with the database, or something else was
 *   dropped since; TRANSACTION_UNSUPPORTED if the driver has no sessions; DATABASE_BUSY if another transaction
 *   holds a table for about a minute, or a process runs that is too old for the new tables; CONFLICT if the database
 *   was one of several, during a tenant's move or without `confirmed`, or if a source has event types that are gone; ABORTED
 */
export async function migrate(db: Db, options: MigrateOptions): Promise<Migrated> {
  assertArguments(ofMigrate, [db, options])
  const grants = options.grantTo === undefined ? undefined : grantStatements(options.grantTo, db.schema)
  if (!db.capabilities.sessionLocks) {
    throw new MillraceError(
      'TRANSACTION_UNSUPPORTED',
      `migrations need a session, which ${db.driver} does not have: use node-postgres or neon-ws`,
    )
  }
  const { signal, onWait } = options
  return inTurn(db, async () => {
    const connection = await db.connectDirect({ signal })
    const cut = (): void => void connection.close()
    signal?.addEventListener('abort', cut)
    try {
      return await runUntilDone(
        db,
        { connection, schema: db.schema, recorded: 0, onWait, signal },
        { ...options, grants },
      )
    } catch (error) {
      if (signal?.aborted !== true) throw error
      throw new MillraceError('ABORTED', 'the migration was interrupted: migrate again', { cause: error })
    } finally {
      signal?.removeEventListener('abort', cut)
      await connection.close()
    }
  })
}

const turns = new WeakMap<Db, Promise<unknown>>()

/**
 * Calls within a process wait for each other here, so that one does all the work.
 */
async function inTurn<T>(db: Db, work: () => Promise<T>): Promise<T> {
  const mine = (turns.get(db) ?? Promise.resolve()).then(work, work)
  turns.set(db, mine)
  return mine
}

type RunOptions = MigrateOptions & Pick<Migrated, 'grants'>

/** Starts again whenever another process has been faster, because its plan is outdated then. */
async function runUntilDone(db: Executor, migrator: Migrator, options: RunOptions): Promise<Migrated> {
  const count = async (): Promise<number> =>
    (await readApplied((text) => migrator.connection.query(text), db.schema)).length
  const applied: string[] = []
  for (;;) {
    migrator.recorded = await count()
    try {
      const result = await run(db, migrator, options, applied)
      if (options.dryRun === true) return result
      return { ...result, applied, already: result.already.filter((name) => !applied.includes(name)) }
    } catch (error) {
      if ((await count().catch(() => migrator.recorded)) === migrator.recorded) throw error
    }
  }
}

/** @param applied gets the name of each migration that it applies */
async function run(
  db: Executor,
  migrator: Migrator,
  options: RunOptions,
  applied: string[],
): Promise<Migrated> {
  const { connection, schema } = migrator
  const { files, grants, confirmed = false } = options
  const found = await inspect(db, migrator, files)
  const { missing, already, format, schemaOnly } = found
  if (missing.length > 0) await assertNoOldSourceTypes(migrator, missing)
  if (missing.length > 0) await assertCitusPlacement(db)
  const pending = files.filter(({ name }) => missing.includes(name))
  const joined = already.length > 0 && pending.some(separatesDatabases) ? await readJoined(migrator) : null
  const older = missing.length > 0 && already.length > 0 ? await olderProcessesText(migrator) : null
  const conflict = separationRefusal(joined, confirmed)
  const separates = conflict === null && losesTenants(joined)
  const busy = older ?? (separates ? await separatedProcessesText(migrator) : null)
  const refusal = busy ?? conflict
  if (refusal !== null && options.dryRun !== true)
    throw new MillraceError(busy === null ? 'CONFLICT' : 'DATABASE_BUSY', refusal, { details: { schema } })
  const repairs = repairsOf(found)
  const upgrades = format === 1 || schemaOnly || (missing.length > 0 && already.length > 0)
  const held = upgrades || repairs.length > 0 ? await heldGrants(db) : []
  const before = { grants: held, routines: upgrades ? await lastingRoutines(migrator, pending) : [] }
  const roles = grantedRoles(held)
  const result: Migrated = {
    applied: missing,
    already,
    ...(grants && { grants }),
    ...(format && { fromFormat: format }),
    ...(roles.length > 0 && { roles }),
    ...(repairs.length > 0 && { repairs }),
    ...(refusal !== null && { refusal }),
  }
  const rebuild = schemaOnly ? await rebuildSchemaOnly(connection, files, { schema, grants: held }) : null
  const reviewed = files.find(({ name }) => name > reviewedAfter)?.name
  async function review(next: readonly MigrationFile[]): Promise<void> {
    if (options.onReview === undefined || !upgrades) return
    const lines = next.some(({ name }) => name === reviewed) ? await reviewUpgrade(migrator) : []
    if (losesTenants(joined) && next.some(separatesDatabases))
      lines.push(...(await reviewUpgrade(migrator, { 'tenants in other databases': reviewSeparation })))
    for (const line of lines) options.onReview(line)
  }
  if (options.dryRun === true || format === 1) await review(pending)
  if (options.dryRun === true) return { ...result, ...revokesOf(await openFunctions(db, files)) }
  if (repairs.length > 0) await repair(migrator, found, options, held)
  async function applyStep(step: Omit<Step, 'locks'>, names: string[], recorded: number): Promise<void> {
    await apply(migrator, { ...step, locks: upgrades ? locksOf(step.statements.join('\n;\n')) : [] })
    applied.push(...names)
    migrator.recorded = recorded
  }
  const applyAll = (name: string, statements: string[]): Promise<void> =>
    applyStep(
      { name, statements: [...statements, ...extendGrants(before, schema, files, files)] },
      missing,
      files.length,
    )
  if (format === 1) await applyAll('from format 1', await bridgeFromFormat1(files, schema, held))
  else if (rebuild !== null) await applyAll('of a schema-only copy', rebuild)
  else
    for (const file of pending) {
      await review([file])
      const { name, statements } = await fileStep(file, migrator, extendGrants(before, schema, [file], files))
      const guards = upgrades && separatesDatabases(file) ? guardSeparation(schema, joined, confirmed) : []
      await applyStep({ name, statements: [...guards, ...statements] }, [name], migrator.recorded + 1)
    }
  await guardCitusCommits(db, migrator)
  const closing = revokesOf(await openFunctions(db, files))
  const statements = [
    ...(closing.revokes ?? []),
    ensureInstallation(schema, options.environment ?? null),
    ifItExists(ensureAncestry(schema, missing.length > 0 && (await followsLoss(db)))),
    // the tables may have been moved here without their sequence
    `select "${schema}"."continue_offsets"(true)::text`,
    // a newer version may have dropped a table
    ...(grants ?? []).map(ifItExists),
    // after the grants, because the new triggers need them
    ifItExists(`PERFORM "${schema}"."renew_watches"()`),
    // if the tables were dropped under a running app, it has to store its declarations again
    ...(missing.length > 0 ? [`select pg_catalog.pg_notify(${quotedText(`${schema}.wake`)}, 't')`] : []),
  ]
  await runLocked(migrator, { statements, locks: await watchedLocks(connection, schema) })
  await nameKeyStreams(db, options.onReview)
  return { ...result, ...closing }
}

interface Found extends CheckedMigrations {
  schemaOnly: boolean
  /** Those of `already` that only Drizzle's migrator has recorded. */
  unrecorded: MigrationFile[]
}

/** @throws unless this version can migrate the schema. So it only lacks views. */
async function inspect(
  db: Executor,
  { connection, schema }: Migrator,
  files: readonly MigrationFile[],
): Promise<Found> {
  const recorded = await readState(db, files, (text) => connection.query(text))
  assertCompatible(recorded, schema)
  const lacksRecord =
    recorded.format !== 1 && recorded.already.length === 0 && (await isSchemaOnly(connection, schema))
  const unrecorded = lacksRecord ? await appliedByDrizzle(connection, files, schema) : []
  const state = unrecorded.length > 0 ? await stateAfter(db, files, unrecorded.length) : recorded
  if (!state.lacking.every(isView)) assertComplete(state.lacking, schema)
  return { ...state, unrecorded, schemaOnly: lacksRecord && unrecorded.length === 0 }
}

function repairsOf({ unrecorded, lacking }: Found): string[] {
  return [
    ...(unrecorded.length > 0
      ? [`the record of ${unrecorded.length} migrations that drizzle-kit has applied`]
      : []),
    ...lacking.map(
      (view) => `the ${view}, which was dropped: roles with custom grants need SELECT on it again`,
    ),
  ]
}

/** Leaves the schema as if `migrate` had applied the migrations that it has. */
async function repair(
  migrator: Migrator,
  { already, unrecorded, lacking }: Found,
  { files, environment = null }: MigrateOptions,
  held: HeldGrant[],
): Promise<void> {
  const { schema } = migrator
  const applied = files.filter(({ name }) => already.includes(name))
  const statements = [
    ...(await Promise.all(unrecorded.map((file) => recordOf(file, schema)))),
    // now, or a table that is watched already would look like a sign of lost data
    ...(unrecorded.length > 0 ? [ensureInstallation(schema, environment)] : []),
    `DROP TABLE IF EXISTS "${schema}"."__drizzle_migrations"`,
    ...lacking.map((view) => viewStatement(view, applied, schema)),
    ...extendGrants({ grants: held, routines: [] }, schema, [], files),
  ]
  await apply(migrator, { name: 'after drizzle-kit', statements, locks: [] })
  migrator.recorded += unrecorded.length
}

function revokesOf(open: readonly OpenFunction[]): Pick<Migrated, 'revokes'> {
  const revokes = open.flatMap(({ revoke }) => revoke ?? [])
  return revokes.length > 0 ? { revokes } : {}
}

async function fileStep(
  file: MigrationFile,
  migrator: Migrator,
  grants: string[],
): Promise<Omit<Step, 'locks'>> {
  const { connection, schema, recorded } = migrator
  const whole = sqlFor(file, schema)
  const text =
    recorded === 0 && (await isSchemaProvided(connection, schema)) ? withoutCreateSchema(whole) : whole
  return { name: file.name, statements: [text, await recordOf(file, schema), ...grants] }
}

/** The schema's routines that none of the pending migrations drops. */
async function lastingRoutines(
  { connection, schema }: Migrator,
  pending: readonly MigrationFile[],
): Promise<string[]> {
  const rows = await connection.query(
    `select p.proname::text as name from pg_catalog.pg_proc p where p.pronamespace = '"${schema}"'::regnamespace::oid`,
  )
  const dropped = droppedBy(pending)
  return rows.map(({ name }) => String(name)).filter((name) => !dropped.includes(name))
}

/** After an incomplete restore, the table may lack its primary key. */
function ensureInstallation(schema: string, environment: string | null): string {
  return `insert into "${schema}"."installation" (environment, database_identity, server_history)
    select ${environment === null ? 'null' : quotedText(environment)}, "${schema}"."database_identity"(), "${schema}"."server_history"()
    where not exists (select from "${schema}"."installation")
    on conflict do nothing`
}

/** @param wasUsed counts if this transaction has created the installation */
function ensureAncestry(schema: string, wasUsed: boolean): string {
  return `insert into "${schema}"."ancestry" (installation_id, database_identity, follows_loss)
    select i.id, coalesce(i.database_identity, "${schema}"."database_identity"()), i.created_at >= now() and ${wasUsed}
    from "${schema}"."installation" i
    on conflict do nothing`
}
