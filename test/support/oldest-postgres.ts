import pg from 'pg'
import type { TestProject } from 'vitest/node'
import { findInstalledPostgres } from '../../src/postgres/embedded/installed-postgres.ts'
import { postgresIdentity } from '../../src/postgres/embedded/postgres-user.ts'
import { provideServer } from './global-setup.ts'
import { startInstalledPostgres } from './installed-postgres.ts'

/** The `bin` folder of Postgres 14, the oldest version that Millrace supports. */
export async function findOldestPostgres(): Promise<string | undefined> {
  return findInstalledPostgres('14', await postgresIdentity())
}

/** Starts a Postgres 14 whose data is worth nothing. */
export async function startOldestPostgres(): ReturnType<typeof startInstalledPostgres> {
  return startInstalledPostgres((await findOldestPostgres())!)
}

/** A global setup that gives the tests Postgres 14, and a role like that of a managed service: it is no superuser. */
export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const server = await startOldestPostgres()
  const url = new URL(server.url)
  const superuser = new pg.Client(server.url)
  await superuser.connect()
  await superuser.query(`create role app login nosuperuser createdb createrole password '${url.password}'`)
  await superuser.end()
  url.username = 'app'
  provideServer(project, url.href)
  return server.close
}
