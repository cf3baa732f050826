import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { chown, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { SUPERUSER } from './embedded-url.ts'
import { program } from './installed-postgres.ts'
import { runProgram, type Identity } from './run-program.ts'

/** The data of a Postgres, and what runs it. */
export interface Cluster {
  clusterDir: string
  /** The `bin` folder of Postgres. */
  programs: string
  identity: Identity
}

/** The password of the cluster. The first call creates it, in a file that only its owner can read. */
export async function readOrMakePassword(dataDir: string): Promise<string> {
  const file = join(dataDir, 'password')
  const existing = await readFile(file, 'utf8').catch(() => '')
  if (existing.trim() !== '') return existing.trim()
  const password = randomBytes(24).toString('base64url')
  await writeFile(file, `${password}\n`, { mode: 0o600 })
  return password
}

/**
 * Creates the cluster unless it exists. It is created under another name and then renamed, so that a killed start
 * leaves no half-finished cluster. Call it only while holding the start lock.
 *
 * @throws DATABASE_UNAVAILABLE with the output of `initdb`
 */
export async function ensureCluster(
  { clusterDir, programs, identity }: Cluster,
  password: string,
): Promise<void> {
  if (existsSync(join(clusterDir, 'PG_VERSION'))) return
  const [aside, passwordFile] = [`${clusterDir}.new`, `${clusterDir}.password`]
  for (const path of [aside, passwordFile]) await rm(path, { recursive: true, force: true })
  await mkdir(aside, { mode: 0o700 })
  await writeFile(passwordFile, `${password}\n`, { mode: 0o600, flag: 'wx' })
  for (const path of [aside, passwordFile]) await chown(path, identity.uid ?? -1, identity.gid ?? -1)
  const login = [`--username=${SUPERUSER}`, `--pwfile=${passwordFile}`, '--auth=scram-sha-256']
  // The built-in C.UTF-8 is the same on every system. The one of libc is missing on some, and without any
  // locale the encoding would be SQL_ASCII.
  const locale = ['--encoding=UTF8', '--locale=C', '--locale-provider=builtin', '--builtin-locale=C.UTF-8']
  const { ok, output } = await runProgram(program(programs, 'initdb'), [...login, ...locale, aside], identity)
  await rm(passwordFile)
  if (ok) return rename(aside, clusterDir)
  const reason = /^.*error:.*/m.exec(output)?.[0] ?? output.slice(-500)
  throw new MillraceError(
    'DATABASE_UNAVAILABLE',
    `The embedded Postgres could not be set up: ${reason}. To use another database, set DATABASE_URL.`,
    { details: { dataDir: aside } },
  )
}
