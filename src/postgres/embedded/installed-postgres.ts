import { existsSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { runProgram, type Identity } from './run-program.ts'

/** The path of one of the programs in a `bin` folder of Postgres. */
export function program(programs: string, name: 'initdb' | 'pg_ctl' | 'postgres'): string {
  return join(programs, process.platform === 'win32' ? `${name}.exe` : name)
}

/**
 * Finds an installed Postgres of this major version that the user can run, and returns its `bin` folder. Other versions
 * don't count, because they can't open our clusters.
 */
export async function findInstalledPostgres(
  major: string,
  identity: Identity,
  folders = usualFolders(major),
): Promise<string | undefined> {
  const paths = folders.map((folder) => program(folder, 'postgres')).filter((path) => existsSync(path))
  // The other programs are next to the real file, but not always next to a link to it.
  for (const path of new Set(paths.map((link) => realpathSync(link)))) {
    const { output } = await runProgram(path, ['--version'], identity)
    if (output.includes(`(PostgreSQL) ${major}.`)) return dirname(path)
  }
  return undefined
}

/** The folders on PATH, and those where Debian and Homebrew keep each major version. */
function usualFolders(major: string): string[] {
  return [
    ...(process.env.PATH ?? '').split(delimiter),
    `/usr/lib/postgresql/${major}/bin`,
    `/opt/homebrew/opt/postgresql@${major}/bin`,
    `/usr/local/opt/postgresql@${major}/bin`,
  ]
}
