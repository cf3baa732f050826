import { randomBytes } from 'node:crypto'
import { chown, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Cluster } from '../../src/postgres/embedded/cluster.ts'
import { program } from '../../src/postgres/embedded/installed-postgres.ts'
import { postgresIdentity } from '../../src/postgres/embedded/postgres-user.ts'
import { runProgram } from '../../src/postgres/embedded/run-program.ts'
import { startServer, stopServer } from '../../src/postgres/embedded/server-process.ts'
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
  const cluster = { clusterDir: join(folder, 'pgdata'), programs, identity: await postgresIdentity() }
  const port = await freePort()
  // only a superuser may drop a database in which autovacuum is at work
  const settings = { ...carelessSettings, ...suiteSettings, autovacuum: 'off', port }
  await createCluster(folder, cluster, password)
  if ((await startServer(cluster, join(folder, 'server.log'), settings)) === 'port-taken')
    throw new Error(`Postgres cannot use port ${port}.`)
  return {
    url: `postgres://postgres:${password}@127.0.0.1:${port}/postgres`,
    clusterDir: cluster.clusterDir,
    async close() {
      await stopServer(cluster)
      await rm(folder, { recursive: true, force: true })
    },
  }
}

async function createCluster(folder: string, cluster: Cluster, password: string): Promise<void> {
  const { clusterDir, programs, identity } = cluster
  const passwordFile = join(folder, 'password')
  await writeFile(passwordFile, password)
  for (const path of [folder, passwordFile]) await chown(path, identity.uid ?? -1, identity.gid ?? -1)
  // SCRAM's iterations can't be lowered before Postgres 16, and cost Neon's driver 200 ms for each login
  const login = ['--username=postgres', '--auth=md5', `--pwfile=${passwordFile}`]
  const { ok, output } = await runProgram(
    program(programs, 'initdb'),
    [clusterDir, ...login, '--encoding=UTF8', '--locale=C', '--no-sync'],
    identity,
  )
  if (!ok) throw new Error(`initdb failed: ${output}`)
}
