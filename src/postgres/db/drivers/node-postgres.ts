import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { batchInTransaction } from '../batch.ts'
import type { Db, DirectConnection } from '../port.ts'
import { createSettingsGuard } from '../settings-guard.ts'
import { directNeonUrl } from './neon-url.ts'
import { clientTrusting } from './pg-client.ts'
import { guardPool } from './pool.ts'
import { directSettings, factsOf, openPool, sourceOf, type PoolOptions } from './pool-options.ts'
import { guardPoolSettings } from './pool-settings.ts'
import { transactionsOn } from './pool-transaction.ts'
import { poolerCheckOf } from './pooler-check.ts'
import { prepareFixed } from './prepare-fixed.ts'
import { openSession } from './session.ts'
import { storeClosed } from './store-closed.ts'
import { ofCreateNodePostgresDb } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'

/** How to connect to Postgres with `pg`: with a `url`, or with your own connections. */
export interface NodePostgresOptions extends PoolOptions<pg.Pool> {
  /**
   * The certificate of a private authority as text, such as that of Supabase or RDS, for `url` and `directUrl`. Default:
   * none, even if `MILLRACE_DATABASE_CA` is set.
   */
  ca?: string | null | undefined
  /** The Postgres schema for Millrace. Default: `millrace`. */
  schema?: string
  /** The environment of this process, which has to match a named database. Default: none, even if `MILLRACE_ENVIRONMENT` is set. */
  environment?: string | null
  /** The maximum number of connections in the pool, at least 1. Default: 10. */
  maxConnections?: number
  /** Idle connections in the pool are closed after this time. Default: 10000. */
  idleMs?: number | undefined
  /** Idle connections don't keep the process alive. Default: false. */
  allowExitOnIdle?: boolean | undefined
  /** The name in `pg_stat_activity`, unless the URL contains another one. Default: `millrace`. */
  applicationName?: string
}

/** The database counts as unreachable if it doesn't accept a connection within this time. */
const connectMs = 10_000
/**
 * After this much silence, the kernel probes the connection. Node (libuv) sends ten probes, one per second, so a
 * half-open socket is detected after 20 s. This only works for idle connections: while sent bytes are
 * unacknowledged, the kernel retransmits instead, and Node can't set TCP_USER_TIMEOUT. So code that has to notice a
 * lost connection needs its own time limit for statements.
 */
const keepAliveMs = 10_000
/** A statement that checks the session's settings can't stay prepared, so only one in a hundred does. */
const uncheckedRun = 99

/**
 * Any Postgres database, from Node. It connects with the first call, which fails if a URL is missing or invalid.
 *
 * @example
 * createNodePostgresDb({ url: process.env.DATABASE_URL })
 * createNodePostgresDb({ drizzle: drizzle({ client: pool }) })
 * @throws INVALID_SETTING if the schema's name is invalid; INVALID_INPUT for a single connection instead of a pool
 */
export function createNodePostgresDb(options: NodePostgresOptions): Db {
  assertArguments(ofCreateNodePostgresDb, [options])
  const { schema = defaultSchema, environment = null, applicationName = 'millrace' } = options
  const tables = defineTables(schema)
  const shared = {
    application_name: applicationName,
    connectionTimeoutMillis: connectMs,
    keepAlive: true,
    keepAliveInitialDelayMillis: keepAliveMs,
  }
  const pool = openPool<pg.Pool, pg.PoolClient>(
    options,
    (url) =>
      new pg.Pool({
        ...shared,
        connectionString: url,
        Client: clientTrusting(options.ca, options.url),
        max: options.maxConnections ?? 10,
        idleTimeoutMillis: options.idleMs ?? 10_000,
        allowExitOnIdle: options.allowExitOnIdle,
      }),
    (client) => {
      prepareFixed(client)
      poolerCheck.watch(client)
    },
  )
  const poolerCheck = poolerCheckOf(sourceOf(options, pool))
  const guarded = guardPool<pg.PoolClient>(pool as never)
  guardPoolSettings(pool, createSettingsGuard(schema, uncheckedRun))
  const base = { tables, schema, environment }
  const transaction = transactionsOn(
    { pool: guarded, toDrizzle: (client) => drizzle({ client }), base },
    options.drizzle,
  )
  return {
    driver: 'node-postgres',
    capabilities: { interactiveTx: true, listen: true, sessionLocks: true },
    ...base,
    drizzle: drizzle({ client: pool }),
    pool: { ...factsOf(pool), poolerCheck },
    transaction,
    batch: (work) => batchInTransaction(transaction, work),
    async connectDirect({ signal } = {}): Promise<DirectConnection> {
      if (guarded.closed) throw storeClosed()
      const Client = clientTrusting(
        options.ca,
        options.directUrl ?? (options.url && directNeonUrl(options.url)),
      )
      const config = { ...directSettings(options), ...shared }
      const client = new Client(config)
      return openSession({ client, config, signal, pool: sourceOf(options, pool) })
    },
    close: guarded.close,
  }
}
