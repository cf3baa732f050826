import pg from 'pg'
import { afterAll, beforeAll, inject } from 'vitest'
import { sessionReset } from '../../src/postgres/gateway/pools.ts'
import { databaseSettings } from './database.ts'

/** Counts what reaches the server, as the server counts it: whatever driver, gateway or pool is in between. */
export interface ServerStatements {
  /** From here on. */
  reset(): Promise<void>
  /** How often each statement was run in the database since, without those inside of functions and the gateway's resets. */
  read(): Promise<{ query: string; calls: number }[]>
  total(): Promise<number>
  /** How many buffers they have read, from memory or from disk. */
  buffers(): Promise<number>
}

const track = 'pg_stat_statements.track'

/** Lets the server count in the databases that this file creates. Call it before the file's other hooks. */
export function trackServerStatements(): void {
  beforeAll(() => void databaseSettings.set(track, 'top'))
  afterAll(() => void databaseSettings.delete(track))
}

/**
 * Statements of one database, by `pg_stat_statements`. Its own questions are asked in another one.
 *
 * @returns undefined where the server has not loaded the extension; that is printed
 */
export async function countServerStatements(databaseUrl: string): Promise<ServerStatements | undefined> {
  const database = new URL(databaseUrl).pathname.slice(1)
  const loaded = await ask<{ loaded: boolean }>(
    `select current_setting('shared_preload_libraries') like '%pg_stat_statements%' as loaded`,
  )
  if (loaded[0]?.loaded !== true) {
    process.stderr.write('nothing is counted at the server: it has not loaded pg_stat_statements\n')
    return undefined
  }
  const tracked = await ask(
    `select from pg_catalog.pg_db_role_setting s join pg_catalog.pg_database d on d.oid = s.setdatabase
     where d.datname = $1 and $2 = any (s.setconfig)`,
    [database, `${track}=top`],
  )
  if (tracked.length === 0) throw new Error('Nothing would be counted: call trackServerStatements() first.')
  // without the lock, one of two files that get here together fails with a duplicate key
  await ask(`select pg_advisory_xact_lock(hashtext('pg_stat_statements'));
    create extension if not exists pg_stat_statements`)
  const read = () =>
    ask<{ query: string; calls: number }>(
      `select s.query, s.calls::integer as calls from pg_stat_statements s
       join pg_catalog.pg_database d on d.oid = s.dbid and d.datname = $1
       where s.toplevel and s.query <> all ($2) order by s.query`,
      [database, sessionReset],
    )
  return {
    async reset() {
      await ask(
        'select pg_stat_statements_reset(0, (select oid from pg_catalog.pg_database where datname = $1), 0)',
        [database],
      )
    },
    read,
    async buffers() {
      const [row] = await ask<{ buffers: number }>(
        `select sum(s.shared_blks_hit + s.shared_blks_read)::integer as buffers from pg_stat_statements s
         join pg_catalog.pg_database d on d.oid = s.dbid and d.datname = $1 where s.toplevel`,
        [database],
      )
      return row!.buffers
    },
    total: async () => (await read()).reduce((sum, { calls }) => sum + calls, 0),
  }
}

async function ask<Row extends object>(text: string, values: unknown[] = []): Promise<Row[]> {
  const admin = new pg.Client({ connectionString: inject('adminUrl') })
  await admin.connect()
  try {
    return (await admin.query<Row>(text, values)).rows
  } finally {
    await admin.end()
  }
}
