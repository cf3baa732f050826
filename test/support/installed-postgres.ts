import { randomBytes } from 'node:crypto'
import { chown, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { program } from '../../src/postgres/embedded/installed-postgres.ts'
import { postgresIdentity } from '../../src/postgres/embedded/postgres-user.ts'
import { runProgram } from '../../src/postgres/embedded/run-program.ts'
import { startServer, type ServerOptions } from '../../src/postgres/embedded/server-process.ts'
import { freePort } from './free-port.ts'
import { suiteSettings } from './global-setup.ts'
import { carelessSettings, makeServerFolder } from './throwaway-postgres.ts'

/** Starts a server whose data is worth nothing, with the programs in this `bin` folder. `url` is the address of its superuser. */
export async function startInstalledPostgres(programs: string): Promise<{
  url: string
  clusterDir: string
  close(): Promise<void>
}> {
  const folder = await makeServerFolder()
  const password = randomBytes(12).toString('hex')
  const options: ServerOptions = {
    clusterDir: join(folder, 'pgdata'),
    logFile: join(folder, 'server.log'),
    programs,
    identity: await postgresIdentity(),
    port: await freePort(),
    // only a superuser may drop a database in which autovacuum is at work
    settings: { ...carelessSettings, ...suiteSettings, autovacuum: 'off' },
  }
  await createCluster(folder, options, password)
  const server = await startServer(options)
  if (server === 'port-taken') throw new Error(`Postgres cannot use port ${options.port}.`)
  return {
    url: `postgres://postgres:${password}@127.0.0.1:${options.port}/postgres`,
    clusterDir: options.clusterDir,
    async close() {
      await server.stop()
      await rm(folder, { recursive: true, force: true })
    },
  }
}

async function createCluster(folder: string, options: ServerOptions, password: string): Promise<void> {
  const { clusterDir, programs, identity } = options
  const passwordFile = join(folder, 'password')
  await writeFile(passwordFile, password)
  for (const path of [folder, passwordFile]) await chown(path, identity.uid ?? -1, identity.gid ?? -1)
  // SCRAM's iterations can't be lowered before Postgres 16, and cost Neon's driver 200 ms for each login
  const login = ['--username=postgres', '--auth=md5', `--pwfile=${passwordFile}`]
  const { code, output } = await runProgram(
    program(programs, 'initdb'),
    [clusterDir, ...login, '--encoding=UTF8', '--locale=C', '--no-sync'],
    { ...identity, timeoutMs: 120_000 },
  )
  if (code !== 0) throw new Error(`initdb failed: ${output}`)
}
