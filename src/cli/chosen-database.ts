import { resolve } from 'node:path'
import { isLocalDatabase } from '../postgres/db/address/is-local.ts'
import { refuseSetting } from '../postgres/db/address/read-address.ts'
import { savedUrl } from '../postgres/embedded/embedded-url.ts'
import { isMillraceError, MillraceError } from '../base/errors/millrace-error.ts'
import { addressSettings, settingsOfDatabase, withoutFromFiles } from '../runtime/node/env-files.ts'
import { assertOneDatabase, readSettings, type Settings } from '../admin/settings/settings.ts'
import type { Io } from './io.ts'

/**
 * The settings of a command.
 *
 * @throws INVALID_SETTING with the name of the variable, and of the file that it came from
 */
export function settingsIn({ env, sources, unreadable }: Io): Settings {
  return namingFile(sources, () => {
    assertAddressesRead(env, unreadable)
    const settings = readSettings(env)
    return { ...settings, databaseUrl: settings.databaseUrl ?? settings.directUrl }
  })
}

/**
 * For every command, also one that reads no other setting, or that leaves out those of a file.
 *
 * @throws INVALID_SETTING if MILLRACE_DATABASES is set, or begins a line of a file that can't be read
 */
export function assertOneDatabaseIn({ env, sources, unreadable }: Io): void {
  const MILLRACE_DATABASES = env.MILLRACE_DATABASES ?? unreadable?.MILLRACE_DATABASES
  namingFile(sources, () => assertOneDatabase({ MILLRACE_DATABASES }))
}

function namingFile<Result>(sources: Io['sources'], read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (!isMillraceError(error)) throw error
    const { code, message, details } = error
    const file = sources[String(details.setting)]
    throw file === undefined ? error : new MillraceError(code, `${file}: ${message}`, { details })
  }
}

/** A line that can't be read must not leave a command with the embedded database. */
function assertAddressesRead(env: Io['env'], unreadable: Io['unreadable'] = {}): void {
  const hasAddress = addressSettings.some((name) => env[name]?.trim())
  for (const name of addressSettings)
    if (!hasAddress && (env[name] ?? env.DATABASE_URL) === undefined && unreadable[name])
      refuseSetting(name, `can't be read (${unreadable[name]})`)
}

/** Where the address of the database came from, such as `DATABASE_URL in .env.local`. */
export function originOf({ env, sources }: Io): string {
  const [name, ...others] = addressSettings.filter((one) => env[one]?.trim())
  if (name === undefined) return 'DATABASE_URL is not set'
  return [name, ...others.filter((one) => sources[one] !== sources[name])]
    .map((one) => `${one} in ${sources[one] ?? 'the environment'}`)
    .join(', ')
}

/** Whether a file, not the real environment, names the database. */
export function isNamedByFile({ env, sources }: Io): boolean {
  const given = addressSettings.filter((name) => env[name]?.trim())
  return given.length > 0 && sources[given[0]!] !== undefined
}

/** The app's settings can have the address that `dev` has printed. That server only runs if a command starts it. */
export function startingEmbedded(settings: Settings, io: Io): Settings {
  const isEmbedded = settings.databaseUrl === savedUrl(resolve(io.cwd, settings.dataDir))
  return isEmbedded ? { ...settings, databaseUrl: null, directUrl: null } : settings
}

/** `dev` migrates and delivers, so a file can only give it a database on this computer: it may name production. */
export function forDevelopment(io: Io): Io {
  const { DATABASE_URL_UNPOOLED: _, ...env } = io.env
  // a direct address alone is no request to deliver from there
  if (!addressSettings.some((name) => env[name]?.trim())) return { ...io, env }
  if (!isNamedByFile(io) || isOnThisComputer(io)) return io
  io.stderr.write(
    `Ignoring ${originOf(io)}, which isn't a Postgres on this computer. Only if it is for development, set the variable in your shell.\n`,
  )
  return withoutFromFiles(io, settingsOfDatabase)
}

/**
 * A deploy must not pass because it has migrated the database for development.
 *
 * @throws INVALID_SETTING unless the real environment names a database
 */
export function forDeploy(io: Io): Io {
  const real = withoutFromFiles({ ...io, unreadable: {} }, settingsOfDatabase)
  if (settingsIn(real).databaseUrl !== null) return real
  return refuseSetting(
    'DATABASE_URL',
    'is not set: --deploy needs the address of the deployed database in the environment, and takes none from a file',
  )
}

function isOnThisComputer(io: Io): boolean {
  const env = Object.fromEntries(addressSettings.map((name) => [name, io.env[name]]))
  try {
    const { databaseUrl, directUrl } = settingsIn({ ...io, env })
    return [databaseUrl, directUrl].every((url) => url === null || isLocalDatabase(url, io.env.PGHOST))
  } catch (error) {
    if (!isMillraceError(error)) throw error
    io.stderr.write(`${error.message}\n`)
    return false
  }
}
