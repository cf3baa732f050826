import { chown, copyFile, mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { postgresIdentity } from '../../../src/postgres/embedded/postgres-user.ts'
import { runProgram, type Identity } from '../../../src/postgres/embedded/run-program.ts'
import { migrateDatabase } from '../../support/migrated.ts'
import { createTcpProxy, type TcpProxy } from '../../support/tcp-proxy.ts'
import { startThrowawayPostgres, type ThrowawayPostgres } from '../../support/throwaway-postgres.ts'

/** A migrated primary and its standby, behind an address that stays. */
export interface ReplicatedPostgres {
  /** Leads to whoever is the primary. */
  url: string
  /** From now on nothing reaches the standby any more. */
  cutReplication(): void
  /** Kills the primary, promotes the standby, and moves the address. */
  failOver(): Promise<void>
  /** The servers themselves, for a switchover in single steps. */
  servers: Record<'primary' | 'standby', ThrowawayPostgres>
  /** Starts the primary again, as a standby that follows nobody. */
  restartAsStandby(): Promise<void>
  close(): Promise<void>
}

/**
 * @param options.synchronous a commit is acknowledged only once the standby has it, too; else the standby may miss the
 *   last ones
 */
export async function startReplicatedPostgres(options: {
  synchronous: boolean
  /** Of postgresql.conf, for both servers. */
  settings?: Record<string, string | number>
}): Promise<ReplicatedPostgres> {
  // the standby reads from there what came after the copy began
  const primary = await startThrowawayPostgres({ wal_keep_size: '1GB', ...options.settings })
  await migrateDatabase(primary.url)
  const link = await createTcpProxy(placeOf(primary.url))
  const standby = await startThrowawayPostgres(options.settings, (folder) =>
    copyCluster(primary, link, folder),
  )
  await waitForStandby(primary.url, options)
  const address = await createTcpProxy(placeOf(primary.url))
  return {
    url: address.through(primary.url),
    cutReplication: () => link.refuse(),
    async failOver() {
      await primary.kill()
      await query(standby.url, 'select pg_catalog.pg_promote()')
      address.leadTo(placeOf(standby.url))
    },
    servers: { primary, standby },
    restartAsStandby: () => primary.crash(() => writeFile(join(primary.clusterDir, 'standby.signal'), '')),
    async close() {
      await address.close()
      await standby.close()
      await link.close()
      await primary.close()
    },
  }
}

export function placeOf(url: string): { host: string; port: number } {
  const { hostname, port } = new URL(url)
  return { host: hostname, port: Number(port) }
}

/** What pg_basebackup does, which the npm package of Postgres doesn't include. */
async function copyCluster(primary: ThrowawayPostgres, link: TcpProxy, folder: string): Promise<void> {
  const identity = await postgresIdentity()
  const copy = join(folder, 'pgdata')
  await mkdir(copy, { mode: 0o700 })
  await own(copy, identity)
  // the same session has to begin and end it
  const session = new pg.Client({ connectionString: primary.url })
  await session.connect()
  await session.query("select pg_catalog.pg_backup_start('standby', true)")
  const copied = await runProgram('cp', ['-a', `${primary.clusterDir}/.`, copy], identity)
  if (!copied.ok) throw new Error(`the cluster could not be copied: ${copied.output}`)
  const { rows } = await session.query<{ labelfile: string }>(
    'select labelfile from pg_catalog.pg_backup_stop()',
  )
  await session.end()

  await copyFile(join(dirname(primary.clusterDir), 'password'), join(folder, 'password'))
  await rm(join(copy, 'postmaster.pid'))
  const wal = join(copy, 'pg_wal')
  for (const entry of await readdir(wal, { withFileTypes: true }))
    if (entry.isFile()) await rm(join(wal, entry.name))
  const { username, password } = new URL(primary.url)
  const from = `host=${link.host} port=${link.port} user=${username} password=${password}`
  const files = {
    backup_label: rows[0]!.labelfile,
    'standby.signal': '',
    'postgresql.auto.conf': `primary_conninfo = '${from}'\n`,
  }
  for (const [name, text] of Object.entries(files)) {
    await writeFile(join(copy, name), text)
    await own(join(copy, name), identity)
  }
}

async function own(path: string, { uid, gid }: Identity): Promise<void> {
  if (uid !== undefined && gid !== undefined) await chown(path, uid, gid)
}

async function waitForStandby(url: string, { synchronous }: { synchronous: boolean }): Promise<void> {
  if (synchronous) {
    await query(url, "alter system set synchronous_standby_names = '*'")
    await query(url, 'select pg_catalog.pg_reload_conf()')
  }
  const wanted = synchronous ? 'sync' : 'async'
  for (const deadline = performance.now() + 60_000; performance.now() < deadline; await delay(50)) {
    const [row] = await query(
      url,
      `select 1 from pg_catalog.pg_stat_replication where sync_state = '${wanted}'`,
    )
    if (row !== undefined) return
  }
  throw new Error('the standby did not attach to the primary')
}

export async function query(url: string, text: string): Promise<object[]> {
  const client = new pg.Client({ connectionString: url })
  await client.connect()
  try {
    return (await client.query<object>(text)).rows
  } finally {
    await client.end()
  }
}
