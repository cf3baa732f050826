// Neon's pool is a fork of pg's, so this adapter fits both. Unlike Drizzle's adapter for `pg`, it doesn't import it.
import { drizzle } from 'drizzle-orm/neon-serverless'
import type { Client, ClientConfig, Pool, PoolClient, QueryConfig } from 'pg'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { refuseSetting } from '../address/read-address.ts'
import { batchInTransaction } from '../batch.ts'
import { connectWatched } from '../pool-watch.ts'
import type { Db, DrizzlePg, Executor } from '../port.ts'
import { createSettingsGuard } from '../settings-guard.ts'
import { translated } from '../run.ts'
import { pgAddressOf } from '../address/pg-address.ts'
import { readDatabaseUrl } from './database-url.ts'
import { assertUncached, bypassCache, isHyperdriveUrl } from './hyperdrive.ts'
import { hasNodeModules, withConnections } from './invocation-scope.ts'
import type { NodePostgresOptions } from './node-postgres.ts'
import { makeTlsOptional } from './optional-tls.ts'
import { guardPool } from './pool.ts'
import { guardPoolSettings } from './pool-settings.ts'
import { transactionsOn } from './pool-transaction.ts'
import { createPoolerCheck } from './pooler-check.ts'
import { withPrivateAuthority } from './private-authority.ts'

type Options = Pick<NodePostgresOptions, 'url' | 'ca' | 'schema' | 'environment' | 'applicationName'>
type Pg = { Client: typeof Client; Pool: typeof Pool }
type Base = Omit<Executor, 'drizzle'>

/** What one invocation has opened. */
interface Connections extends Pick<Db, 'transaction' | 'close'> {
  pool: Pool
}

type Use = <T>(work: (connections: Connections) => Promise<T>) => Promise<T>

/** Many invocations run at once. The second connection lets a statement pass one that is slow or has gone silent. */
const poolSettings = { max: 2, connectionTimeoutMillis: 10_000, idleTimeoutMillis: 10_000 }

const toDrizzle = (client: object): DrizzlePg => drizzle({ client: client as never })

/**
 * Any Postgres from workerd, with `pg`. All invocations can use it, because it keeps no connection itself: see
 * invocation-scope.ts.
 *
 * @throws INVALID_SETTING if the schema's name is invalid
 */
export function createWorkerdPostgresDb(options: Options): Db {
  const { schema = defaultSchema, environment = null } = options
  const base = { tables: defineTables(schema), schema, environment }
  const poolerCheck = createPoolerCheck()
  const use = connectionsFor(options, base, poolerCheck.watch)
  const transaction: Db['transaction'] = (work) => use((connections) => connections.transaction(work))
  return {
    ...base,
    driver: 'node-postgres',
    capabilities: { interactiveTx: true, listen: false, sessionLocks: false, sharedStatements: false },
    drizzle: drizzleOver(use),
    pool: { id: poolSettings, size: poolSettings.max, poolerCheck },
    transaction,
    batch: (work) => batchInTransaction(transaction, work),
    async connectDirect() {
      throw new MillraceError(
        'LISTEN_UNSUPPORTED',
        'a Worker keeps no session, which LISTEN and migrations need',
      )
    },
    async close() {},
  }
}

function drizzleOver(use: Use): DrizzlePg {
  const database = toDrizzle({
    query: (config: QueryConfig, values: unknown[]) => use(({ pool }) => pool.query(config, values)),
  })
  // Drizzle takes the object above for a single connection, and would spread a transaction over several
  database.transaction = (work, config) =>
    use(({ transaction }) =>
      transaction(async ({ drizzle: opened }) => {
        const tx = opened as Parameters<typeof work>[0]
        if (Object.values(config ?? {}).some((value) => value !== undefined)) await tx.setTransaction(config!)
        return work(tx)
      }),
    )
  return database
}

function connectionsFor(
  { url, ca, applicationName = 'millrace' }: Options,
  base: Base,
  onConnect: (client: object) => void,
): Use {
  const isHyperdrive = isHyperdriveUrl(url ?? '')
  const settingsGuard = createSettingsGuard(base.schema)
  let mayBeCached = isHyperdrive
  let pg: Pg | undefined

  function open(): Connections {
    const { connectionString, unencrypted } = pgAddressOf(readDatabaseUrl(url))
    if (ca && !isHyperdrive && withPrivateAuthority(url) !== undefined)
      refuseSetting(
        'MILLRACE_DATABASE_CA',
        "can't be used in a Worker, which only trusts public authorities: use Hyperdrive, and delete the Worker's DATABASE_URL, which overrides it",
      )
    // workerd doesn't tell a socket's IP address, so an address without a mode is only judged by its name
    const Own = unencrypted === 'if-not-offered' ? preferringTls(pg!.Client) : pg!.Client
    const pool = new pg!.Pool({
      ...poolSettings,
      connectionString,
      application_name: applicationName,
      Client: Own,
    })
    pool.on('connect', onConnect)
    if (isHyperdrive) pool.on('connect', bypassCache)
    const connect = pool.connect.bind(pool)
    pool.connect = () => connectWatched<PoolClient>(pool, connect)
    const guarded = guardPool<PoolClient>(pool as never)
    guardPoolSettings(pool, settingsGuard)
    return {
      pool,
      transaction: transactionsOn({ pool: guarded, toDrizzle, base }, undefined),
      close: guarded.close,
    }
  }

  return async (work) => {
    pg ??= await loadPg()
    return withConnections(open, async (connections) => {
      if (mayBeCached) await translated(assertUncached(connections.pool))
      mayBeCached = false
      return work(connections)
    })
  }
}

function preferringTls(Plain: Pg['Client']): new (config?: ClientConfig) => Client {
  return class extends Plain {
    constructor(config?: ClientConfig) {
      super(config)
      makeTlsOptional(this, 'if-not-offered')
    }
  }
}

async function loadPg(): Promise<Pg> {
  if (hasNodeModules) return import('./workerd-pg.ts')
  throw new MillraceError(
    'INVALID_SETTING',
    'DATABASE_URL is not on Neon, so the Worker needs the compatibility flag `nodejs_compat`, and a compatibility date of 2024-09-23 or later',
  )
}
