import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import pg from 'pg'
import { inject } from 'vitest'
import { copyDatabase, createTestDatabase, type TestDatabase } from '../../../support/database.ts'
import { isInstalled } from '../../../support/installed.ts'

const run = promisify(execFile)

/** A way to come by a copy of a database, as its users do. */
export type Copy = (url: string) => Promise<TestDatabase>

/** The ways there are on this machine; says why where the second is not one. */
export async function waysToCopy(): Promise<[string, Copy][]> {
  return [
    ['a branch (CREATE DATABASE … TEMPLATE)', copyDatabase],
    ...((await canDump()) ? [['a restored pg_dump', dumpAndRestore] satisfies [string, Copy]] : []),
  ]
}

export async function canDump(): Promise<boolean> {
  const server = await serverVersion()
  return isInstalled(`pg_dump ${server} or newer`, (await dumpVersion()) >= server)
}

async function serverVersion(): Promise<number> {
  const admin = new pg.Client({ connectionString: inject('adminUrl') })
  await admin.connect()
  const { rows } = await admin
    .query<{ version: string }>('show server_version_num')
    .then(({ rows }) => ({ rows: rows.map((row) => ({ version: (row as never)['server_version_num'] })) }))
  await admin.end()
  return Math.floor(Number(rows[0]?.version) / 10_000)
}

/** 0: there is no pg_dump. */
function dumpVersion(): Promise<number> {
  return run('pg_dump', ['--version']).then(
    ({ stdout }) => Number(/(\d+)/.exec(stdout)?.[1]),
    () => 0,
  )
}

export async function dumpAndRestore(url: string): Promise<TestDatabase> {
  const { stdout } = await run('pg_dump', ['--inserts', '--no-owner', url], { maxBuffer: 64 * 1024 * 1024 })
  const copy = await createTestDatabase()
  const client = new pg.Client({ connectionString: copy.url })
  await client.connect()
  // psql's own commands are not SQL, and servers before 17 lack that setting
  await client.query(stdout.replaceAll(/^(\\|SET transaction_timeout).*$/gm, ''))
  await client.end()
  return copy
}
