import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { createNodePostgresDb } from '../../src/postgres/db/drivers/node-postgres.ts'
import { migrate } from '../../src/postgres/db/migrate/migrate.ts'
import { readMigrationFiles } from '../../src/postgres/db/migrate/node-files.ts'
import type { Db } from '../../src/postgres/db/port.ts'
import { startEmbeddedPostgres } from '../../src/postgres/embedded/embedded-postgres.ts'
import { sessionReset } from '../../src/postgres/gateway/pools.ts'
import { silentLog } from '../../src/base/ports/system-ports.ts'
import { startReceiver, type Receiver } from './receiver-process.ts'

/** SQLSTATE. */
const objectInUse = '55006'

/** A fresh Postgres (the same as in tests, but with fsync on) and a receiver in a process of its own. */
export interface Lab {
  receiver: Receiver
  /** The version and the build, such as `18.6 on x86_64-conda-linux-gnu`. Builds differ in speed. */
  postgresVersion: string
  /** A database of its own for each part, so that none leaves work for another's autovacuum. */
  openBase(name: string, options?: BaseOptions): Promise<Base>
  /** Sets `full_page_writes` for the whole server. It is on at first. */
  setPageImages(isOn: boolean): Promise<void>
  close(): Promise<void>
}

/** How to open a database. */
export interface BaseOptions {
  /** The most connections of Millrace's pool. Default 20. */
  maxConnections?: number
  /** Without Millrace's tables. */
  isEmpty?: boolean
}

/** A database with Millrace in it. */
export interface Base {
  url: string
  db: Db
  /** The same driver, without anything around it. */
  pool: pg.Pool
  /** Statements that clients have sent since the last call, as pg_stat_statements counts them. */
  countStatements(): Promise<number>
  /** Closes everything and drops the database. */
  close(): Promise<void>
}

export async function openLab(): Promise<Lab> {
  const dataDir = await mkdtemp(join(tmpdir(), 'millrace-bench-'))
  return openIn(dataDir).catch(async (error: unknown) => {
    await rm(dataDir, { recursive: true, force: true })
    throw error
  })
}

async function openIn(dataDir: string): Promise<Lab> {
  const server = await startEmbeddedPostgres({
    dataDir,
    log: silentLog,
    // the tools of a case take turns, and keep their pools meanwhile
    settings: { shared_preload_libraries: 'pg_stat_statements', max_connections: 200 },
  })
  // a pool, so that databases can be opened at the same time
  const admin = new pg.Pool({ connectionString: server.url, max: 1, idleTimeoutMillis: 0 })
  admin.on('error', lost)
  await admin.query('create extension pg_stat_statements')
  const { rows } = await admin.query<{ build: string }>(
    `select substring(version() from 'PostgreSQL (.*?),') as build`,
  )
  const receiver = await startReceiver()
  return {
    receiver,
    postgresVersion: rows[0]!.build,
    openBase: (name, options) => openBase(admin, server.url, name, options),
    async setPageImages(isOn) {
      await admin.query(`alter system set full_page_writes = ${isOn}`)
      await admin.query('select pg_reload_conf()')
    },
    async close() {
      receiver.stop()
      await admin.end().catch(lost)
      await server.stop()
      // started as root, the server keeps its data where its own user can enter
      for (const folder of [dirname(server.clusterDir), dataDir])
        await rm(folder, { recursive: true, force: true })
    },
  }
}

/** A connection that is lost while it is idle: whoever uses it next hears of it. */
function lost(): void {}

async function openBase(
  admin: pg.Pool,
  serverUrl: string,
  name: string,
  { maxConnections = 20, isEmpty = false }: BaseOptions = {},
): Promise<Base> {
  await admin.query(`create database ${pg.escapeIdentifier(name)}`)
  const address = new URL(serverUrl)
  address.pathname = `/${name}`
  const url = address.href
  const db = createNodePostgresDb({ url, maxConnections })
  if (!isEmpty) await migrate(db, { files: await readMigrationFiles() })
  const pool = new pg.Pool({ connectionString: url, max: maxConnections })
  pool.on('error', lost)
  return {
    url,
    db,
    pool,
    countStatements: () => countStatements(admin, name),
    async close() {
      await db.close()
      await pool.end()
      await dropBase(admin, name)
    },
  }
}

/**
 * Not by force: sessions that are just ending would take that for an error. What still has one after a while stays
 * until the server goes.
 */
async function dropBase(admin: pg.Pool, name: string): Promise<void> {
  for (let tries = 0; tries < 50; tries++) {
    const gone = await admin.query(`drop database ${pg.escapeIdentifier(name)}`).then(
      () => true,
      (error: { code?: string }) => {
        if (error.code !== objectInUse) throw error
        return false
      },
    )
    if (gone) return
    await delay(100)
  }
}

/** Counted at the server, for one database; only what clients send, not what functions run inside, or the gateway's resets. */
async function countStatements(admin: pg.Pool, name: string): Promise<number> {
  const { rows } = await admin.query<{ sum: string }>(
    `select coalesce(sum(s.calls), 0)::text as sum from pg_stat_statements s
       join pg_database d on d.oid = s.dbid where d.datname = $1 and s.toplevel and s.query <> all ($2)`,
    [name, sessionReset],
  )
  await admin.query('select pg_stat_statements_reset()')
  return Number(rows[0]?.sum)
}
