import { rightsFindings } from '../admin/findings/table-findings.ts'
import { listWatchedTables } from '../events/table-changes/watched-tables.ts'
import { isTakenByPreview, readOwner } from '../postgres/db/environment.ts'
import type { GrantedRole } from '../postgres/db/grants/extend-grants.ts'
import { findCitusProblem } from '../postgres/db/migrate/citus-state.ts'
import { connectedProcesses } from '../postgres/db/migrate/format-1/sessions.ts'
import { findLostData, findLostSchema } from '../postgres/db/migrate/lost-data.ts'
import { migrate, type Migrated } from '../postgres/db/migrate/migrate.ts'
import type { MigrationFile } from '../postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../postgres/db/migrate/node-files.ts'
import { objectsOf } from '../postgres/db/migrate/objects.ts'
import type { Db } from '../postgres/db/port.ts'
import { isMillraceError, MillraceError } from '../base/errors/millrace-error.ts'
import { silentLog } from '../base/ports/system-ports.ts'
import type { Settings } from '../admin/settings/settings.ts'
import { openDatabase, type OpenedDatabase } from '../runtime/node/open-database.ts'
import { checkCertificateFiles } from './certificate-files.ts'
import { forDeploy } from './chosen-database.ts'
import { hasDrizzle } from './has-drizzle.ts'
import type { Io } from './io.ts'
import { findOtherDatabase, type OtherDatabase } from './other-database.ts'
import { printable } from './printable.ts'
import { createStyle } from './style.ts'
import { withDatabase } from './with-database.ts'
import { assertSomebodySends } from './worker-sending.ts'

/** What {@link runMigrate} takes. */
export interface MigrateFlags {
  dryRun: boolean
  /** Only the real environment may name the database. */
  deploy: boolean
  /** The role to grant what running Millrace needs. */
  role: string | undefined
  /** Confirms that a database which was one of several becomes an installation of its own. */
  yes: boolean
}

/** Migrates the tables to this version, or says what it would do. */
export async function runMigrate(given: Io, { dryRun, deploy, role, yes }: MigrateFlags): Promise<void> {
  const io = deploy ? forDeploy(given) : given
  if (deploy) checkCertificateFiles(io)
  await withDatabaseToMigrate(io, async ({ db, description }, settings) => {
    if (deploy) await assertSomebodySends(io, db)
    const files = await readMigrationFiles()
    const { newDatabaseEnvironment: environment } = settings
    const style = createStyle(io.stdout, io.env)
    const warn = (text: string | null): void => {
      if (text !== null) io.stdout.write(`${style.yellow('warning')} ${text}\n`)
    }
    const done = await migrate(db, {
      ...{ files, dryRun, environment, signal: io.signal, ...(role && { grantTo: role }) },
      confirmed: yes,
      onWait: (text) => io.stderr.write(`${printable(text)}\n`),
      onReview: (text) => printReview(io, text),
    }).catch(async (error: unknown) => {
      // Postgres doesn't know why a statement fails on half a schema
      if (isMillraceError(error) && error.code === 'DATABASE_ERROR')
        warn(await findLostData(db).catch(() => null))
      throw error
    })
    const ok = dryRun ? '' : `${style.green('✓')} `
    if (done.fromFormat === 1)
      io.stdout.write(
        dryRun
          ? `${style.yellow('would convert')} format 1, in one transaction with all migrations: stop its processes first\n`
          : `${style.green('converted')} format 1\n`,
      )
    for (const repair of done.repairs ?? [])
      io.stdout.write(`${dryRun ? style.yellow('would restore') : style.green('restored')} ${repair}\n`)
    if (dryRun)
      for (const [verb, what] of planOf(done, files))
        io.stdout.write(`${style.yellow(`would ${verb}`)} ${verb === 'revoke' ? printable(what) : what}\n`)
    else for (const name of done.applied) io.stdout.write(`${style.green('applied')} ${name}\n`)
    const { applied, already, grants } = done
    io.stdout.write(
      applied.length === 0
        ? `${style.green('✓')} schema ${db.schema} is up to date (${already.length} migrations): ${description}\n`
        : `${ok}${applied.length} of ${files.length} migrations ${dryRun ? 'are missing in' : 'were applied to'} schema ${db.schema}: ${description}\n`,
    )
    // after drizzle-kit, a repair names the database
    if (!dryRun && (already.length === 0 || done.repairs !== undefined)) {
      const owner = await readOwner(db).catch(() => null)
      if (owner?.environment)
        io.stdout.write(`${ok}the database is named "${printable(owner.environment)}"\n`)
    }
    if (done.revokes !== undefined && !dryRun)
      io.stdout.write(
        `${ok}revoked ${done.revokes.length} privileges on functions that run as their owner, which a restore or default privileges had given. A role that needs them gets them with \`millrace grants --role ROLE\`\n`,
      )
    for (const granted of done.roles ?? [])
      if (granted.name !== role) io.stdout.write(`${printable(roleText(granted))}\n`)
    if (grants !== undefined && !dryRun) io.stdout.write(`${ok}${role} has all grants that Millrace needs\n`)
    if (done.fromFormat === 1) conversionWarnings(await connectedProcesses(db)).forEach(warn)
    if (done.refusal !== undefined) warn(printable(done.refusal))
    warn(await lossOf(db, done, dryRun))
    warn(await findCitusProblem(db))
    if (!dryRun) (await watchesLeft(db)).forEach(warn)
    if (deploy && !dryRun) await checkOwner(io, db)
  })
  if (!hasDrizzle())
    io.stdout.write(
      `${createStyle(io.stdout, io.env).yellow('warning')} drizzle-orm is not installed, so an app that imports Millrace can't start: add it to the app's dependencies\n`,
    )
}

/** `migrate` uses both addresses. If they led to two databases, it would compare the migrations of one with the tables of the other. */
function withDatabaseToMigrate(
  io: Io,
  work: (opened: OpenedDatabase, settings: Settings) => Promise<void>,
): Promise<void> {
  const applicationName = 'millrace migrate'
  return withDatabase(io, applicationName, async (opened, settings) => {
    const other = await findOtherDatabase(opened.db, settings, io.signal)
    if (other === null) return work(opened, settings)
    assertMayBeMeant(other, io)
    io.stdout.write(`${createStyle(io.stdout, io.env).yellow('warning')} ${other.problem}\n`)
    const ofDirect = { ...settings, databaseUrl: settings.directUrl }
    const direct = await openDatabase(ofDirect, { log: silentLog, applicationName })
    const description = `${other.description} (DATABASE_URL_UNPOOLED)`
    await work({ ...direct, description }, ofDirect).finally(() => direct.close())
  })
}

/**
 * A script may choose its database with the direct address alone: to upgrade it, or to override a file. But beside a
 * DATABASE_URL without tables, a direct address with tables is a leftover, unless it overrides a file.
 */
function assertMayBeMeant({ isMigrated, isPooledMigrated, problem }: OtherDatabase, { sources }: Io): void {
  const isFromElsewhere = sources.DATABASE_URL !== sources.DATABASE_URL_UNPOOLED
  const overridesFile = isFromElsewhere && sources.DATABASE_URL !== undefined
  if (isMigrated ? isPooledMigrated || overridesFile : isFromElsewhere) return
  throw new MillraceError('INVALID_SETTING', problem, { details: { setting: 'DATABASE_URL_UNPOOLED' } })
}

/** It is only a warning, because scripts reset Millrace, or fill staging without it, on purpose. */
async function lossOf(db: Db, { applied, already }: Migrated, dryRun: boolean): Promise<string | null> {
  // a role with custom grants may not read all that this needs
  if (!dryRun || applied.length === 0) return findLostData(db).catch(() => null)
  return already.length === 0 ? findLostSchema(db) : null
}

/** The watched tables whose triggers `migrate` could not bring up to date, or hand to their owners. */
async function watchesLeft(db: Db): Promise<string[]> {
  const all = await listWatchedTables(db).catch((error: unknown) => {
    // a role with custom grants may not read all that this needs
    if (isMillraceError(error) && error.details.sqlState === '42501') return []
    throw error
  })
  return all.flatMap((watched) => rightsFindings(watched, db.schema)).map(({ text }) => printable(text))
}

/** A deploy that will run nothing says so. It fails if its database was moved or copied under its name, or a preview has named production's. */
async function checkOwner(io: Io, db: Db): Promise<void> {
  const { environment, problem, isElsewhere } = await readOwner(db)
  if (problem === null) return
  const details = { database: environment, process: db.environment }
  if (isElsewhere || isTakenByPreview(details))
    throw new MillraceError('WRONG_ENVIRONMENT', problem, { details })
  io.stdout.write(`${createStyle(io.stdout, io.env).yellow('warning')} ${printable(problem)}\n`)
}

function conversionWarnings(connected: readonly string[]): string[] {
  const copy =
    "format 1 can't tell a copy from the original. If this is a copy, run `millrace adopt --again` after the conversion and before you start anything, or it sends real webhooks"
  if (connected.length === 0) return [copy]
  const names = connected.map((name) => `"${name}"`).join(', ')
  return [
    copy,
    `still connected to this database: ${names}. Stop every process of the first release that uses this schema: after the conversion it can't work, even if it reports that it is ready`,
  ]
}

function roleText({ name, kind }: GrantedRole): string {
  return kind === 'custom'
    ? `role ${name} keeps its custom grants, and gets none on new tables: if it runs Millrace, see \`millrace grants --help\``
    : `role ${name} keeps its grants, and gets those that this version needs to ${kind === 'runtime' ? 'run' : 'publish'}`
}

function printReview(io: Io, text: string): void {
  io.stdout.write(`${createStyle(io.stdout, io.env).yellow('review')} ${printable(text)}\n`)
}

type Step = ['apply' | 'revoke' | 'grant', string]

/** Each migration with what it creates below it, then each revoke and grant. */
function planOf({ applied, revokes = [], grants = [] }: Migrated, files: readonly MigrationFile[]): Step[] {
  const made = (name: string): string => {
    const objects = objectsOf(files.filter((file) => file.name === name))
    const kinds = new Set(objects.map(({ kind }) => kind))
    const ofKind = (kind: string): string[] =>
      objects.filter((object) => object.kind === kind).map((object) => object.name)
    return Array.from(kinds, (kind) => `\n  ${kind} ${ofKind(kind).join(', ')}`).join('')
  }
  return [
    ...applied.map((name): Step => ['apply', `${name}${made(name)}`]),
    ...revokes.map((statement): Step => ['revoke', statement.replace(/^REVOKE /, '')]),
    ...grants.map((statement): Step => ['grant', statement.replace(/^GRANT /, '')]),
  ]
}
