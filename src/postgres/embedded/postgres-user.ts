import { createHash } from 'node:crypto'
import { chmod, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { runProgram, type Identity } from './run-program.ts'

/**
 * For data and programs in places that the Postgres user can't reach. Not below /var/tmp, where old files are
 * deleted and anybody could create the folder first. Only root needs it, so it is always writable.
 */
const REACHABLE_PLACE = '/var/lib/millrace'

/**
 * Postgres refuses to run as root, so this returns the system user to run it as, and creates it if it is missing.
 * If this process is not root, returns nothing.
 *
 * @throws INVALID_SETTING if the user is missing and can't be created
 */
export async function postgresIdentity(): Promise<Identity> {
  if (process.getuid?.() !== 0) return {}
  const script = 'id postgres || { useradd --system --user-group --shell /bin/sh postgres; id postgres; }'
  const { output } = await runProgram('/bin/sh', ['-c', script])
  const ids = /^uid=(\d+).*? gid=(\d+)/m.exec(output)
  if (ids !== null) return { uid: Number(ids[1]), gid: Number(ids[2]) }
  throw new MillraceError(
    'INVALID_SETTING',
    `Postgres cannot run as root, and the system user "postgres" could not be created (${output}). Start Millrace as another user, or set DATABASE_URL.`,
  )
}

/**
 * The folder for the cluster of `dataDir`: inside it if the Postgres user can get there, otherwise in a place that
 * the user can reach.
 *
 * @param seed a secret kept in `dataDir`, so that deleting `dataDir` means a new cluster here, too
 */
export async function placeCluster(dataDir: string, seed: string, identity: Identity): Promise<string> {
  if (identity.uid === undefined || (await runProgram('/bin/sh', ['-c', 'cd "$0"', dataDir], identity)).ok)
    return join(dataDir, 'pgdata')
  const name = createHash('sha256').update(`${dataDir}\n${seed}`).digest('hex').slice(0, 12)
  return join(await makeReachable(name), 'pgdata')
}

/**
 * Creates the reachable place, and a folder in it. The modes are set separately, because a umask of 077 would
 * restrict them.
 */
export async function makeReachable(name = ''): Promise<string> {
  const folder = join(REACHABLE_PLACE, name)
  await mkdir(folder, { recursive: true })
  await chmod(REACHABLE_PLACE, 0o755)
  await chmod(folder, 0o755)
  return folder
}
