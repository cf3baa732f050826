import { readdirSync, readFileSync } from 'node:fs'
import { basename, isAbsolute, join } from 'node:path'
import { refuseSetting } from '../postgres/db/address/read-address.ts'
import { connectionStringOf } from '../postgres/db/drivers/database-url.ts'
import { isNeonHost } from '../postgres/db/drivers/neon-url.ts'
import { withPrivateAuthority } from '../postgres/db/drivers/private-authority.ts'
import { settingsIn } from './chosen-database.ts'
import type { Io } from './io.ts'
import { printable } from './printable.ts'
import { createStyle } from './style.ts'

/** How a project tells the builders of Next.js, Vercel and Netlify to add files to its functions. */
const addsFiles = /outputFileTracingIncludes|includeFiles|included_files|includedFiles/

/**
 * A build has all files of the project, but a function only gets those that its code names. So an address with a
 * certificate's file can work for the migration, and fail in every request. If the project may ship the file, this warns.
 *
 * @throws INVALID_SETTING if nothing in the project can bring the file into a function
 */
export function checkCertificateFiles(io: Io): void {
  const platform = io.env.VERCEL ? 'Vercel' : io.env.NETLIFY === 'true' ? 'Netlify' : undefined
  if (platform === undefined) return
  const { databaseUrl, databaseCa } = settingsIn(io)
  for (const [name, path] of filesOf(databaseUrl!, databaseCa)) {
    const advice =
      name === 'sslrootcert'
        ? "put the file's text into MILLRACE_DATABASE_CA, for builds and functions"
        : `add it with ${platform === 'Vercel' ? '`includeFiles` or `outputFileTracingIncludes`' : '`included_files`'}`
    const named = `names a file (${name}=${path}) that`
    const isOfSystem = isAbsolute(path) && !path.startsWith(io.cwd)
    if (!isOfSystem && !mayShip(io.cwd, basename(path)))
      refuseSetting(
        'DATABASE_URL',
        `${named} ${platform} won't put into your functions, so they couldn't connect: ${advice}`,
      )
    const warning = `DATABASE_URL ${named} your functions need, too. If they don't have it, ${advice}`
    io.stdout.write(`${createStyle(io.stdout, io.env).yellow('warning')} ${printable(warning)}\n`)
  }
}

/** The files that a function reads to connect. */
function filesOf(address: string, ca: string | null): [parameter: string, path: string][] {
  const replaced = ca === null ? undefined : withPrivateAuthority(address)
  const { hostname, searchParams } = new URL(replaced?.connectionString ?? connectionStringOf(address))
  // functions reach Neon over HTTP
  if (isNeonHost(hostname)) return []
  return Array.from(searchParams).filter(
    ([name, path]) => /^ssl(rootcert|cert|key)$/.test(name) && path !== '',
  )
}

/** Whether the code or the configuration in a folder names the file, or adds any files to functions. */
function mayShip(folder: string, file: string): boolean {
  return readdirSync(folder, { withFileTypes: true }).some((entry) => {
    if (entry.name.startsWith('.') || entry.name === 'node_modules') return false
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return mayShip(path, file)
    if (!entry.isFile() || !/\.([cm]?[jt]sx?|json|toml)$/.test(entry.name)) return false
    const text = readFileSync(path, 'utf8')
    return text.includes(file) || addsFiles.test(text)
  })
}
