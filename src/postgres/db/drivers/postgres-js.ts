import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { ofCreatePostgresJsDb } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'
import { endsWithin, within } from '../../../base/ports/deadline.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { hasMethod, type PostgresJsClient } from '../adapters/clients.ts'
import { outlivePostgresJs } from '../adapters/outlive-postgres-js.ts'
import { poolWith } from '../adapters/pool-of.ts'
import { batchInTransaction } from '../batch.ts'
import type { Db, DrizzlePg } from '../port.ts'
import { createSettingsGuard, setUsualSettings } from '../settings-guard.ts'
import { drizzleTransaction } from './drizzle-transaction.ts'
import { createNodePostgresDb, type NodePostgresOptions } from './node-postgres.ts'
import { preferredTls } from './pg-client.ts'
import type { PgQuery } from './pg-query.ts'
import { closeMs, statementMs } from './pool.ts'
import { queryLikePg, type Rename } from './postgres-js-client.ts'
import { storeClosed } from './store-closed.ts'

/** What `postgres(url)` returns. */
type GivenPool = PostgresJsClient & { options: object }

/** Which pool of postgres.js to share. It stays open after `close`. */
export interface PostgresJsOptions extends Pick<
  NodePostgresOptions,
  'schema' | 'environment' | 'directUrl' | 'ca'
> {
  /** What `postgres(url)` returns. */
  sql?: GivenPool | undefined
  /** Or your Drizzle database on postgres.js. Transactions use it, so `tx` has your schema, casing and logger. */
  drizzle?: (DrizzlePg & { $client: GivenPool }) | undefined
}

interface Scope extends PostgresJsClient {
  savepoint<T>(work: (inner: Scope) => Promise<T>): Promise<T>
}

interface Pool extends PostgresJsClient {
  begin<T>(mode: string, work: (scope: Scope) => Promise<T>): Promise<T>
  options: Pick<pg.ClientConfig, 'user' | 'database'> & {
    host: string[]
    port: number[]
    pass: pg.ClientConfig['password']
    ssl: string | boolean | object
    transform: { column: { from: Rename }; row: { from: unknown } }
  }
}

/** Runs work unless the store is closed, and lets `close` wait for it. */
type Use = <T>(work: () => Promise<T>) => Promise<T>

/**
 * Any Postgres database, on your app's pool of postgres.js 3 or 4. Only LISTEN and migrations open a connection of
 * their own, to `directUrl` or to the pool's first host.
 *
 * @example
 * createPostgresJsDb({ sql: postgres(process.env.DATABASE_URL) })
 * @throws INVALID_SETTING if the schema's name is invalid; INVALID_INPUT without a pool, or if it transforms whole rows
 */
export function createPostgresJsDb(options: PostgresJsOptions): Db {
  assertArguments(ofCreatePostgresJsDb, [options])
  const { schema = defaultSchema, environment = null } = options
  const pool = poolOf(options)
  const base = { tables: defineTables(schema), schema, environment }
  const running = new Set<Promise<unknown>>()
  let closing: Promise<unknown> | undefined
  const use: Use = async (work) => {
    if (closing !== undefined) throw storeClosed()
    const result = work()
    running.add(result)
    return result.finally(() => running.delete(result))
  }
  const database = drizzleOnPool(pool, schema, use)
  const transaction: Db['transaction'] = (work) =>
    use(() => drizzleTransaction(options.drizzle ?? database, schema, (tx) => work({ ...base, drizzle: tx })))
  return {
    ...base,
    driver: 'postgres-js',
    capabilities: { interactiveTx: true, listen: true, sessionLocks: true },
    drizzle: database,
    pool: { ...poolWith(pool.options), lacksSpare: true },
    transaction,
    batch: (work) => batchInTransaction(transaction, work),
    connectDirect: (given) => use(() => connectorOf(pool, options)(given)),
    async close() {
      await (closing ??= endsWithin(systemClock, closeMs, Promise.allSettled(running)))
    },
  }
}

function poolOf(options: PostgresJsOptions): Pool {
  const field = options.drizzle === undefined ? 'sql' : 'drizzle'
  const pool = (options.drizzle?.$client ?? options.sql) as Pool
  if (!hasMethod(pool, 'unsafe') || pool.options?.transform === undefined)
    throw invalidInput(
      field,
      'must be a pool of postgres.js as `{ sql }`, or a Drizzle database on one as `{ drizzle }`',
    )
  if (pool.options.transform.row.from)
    throw invalidInput(field, 'must not have `transform.row`: use millrace/node-postgres')
  return pool
}

function drizzleOver(query: (config: PgQuery, values: unknown[]) => Promise<object>): DrizzlePg {
  return drizzle({ client: { query } as never })
}

function drizzleOnPool(pool: Pool, schema: string, use: Use): DrizzlePg {
  const guard = createSettingsGuard(schema)
  const rename = pool.options.transform.column.from
  const guarded = (config: PgQuery, values: unknown[]): Promise<object> =>
    guard(config.text, {
      alone: (text) => queryLikePg(pool, rename, { ...config, text }, values),
      inTransaction: (text) =>
        pool.begin('isolation level read committed', async (scope) => {
          await scope.unsafe(setUsualSettings, [])
          return queryLikePg(scope, rename, { ...config, text }, values)
        }),
    })
  const database = drizzleOver((config, values) =>
    use(() => within(systemClock, { ms: statementMs, what: 'a statement' }, guarded(config, values))),
  )
  database.transaction = (work, { isolationLevel, accessMode, deferrable } = {}) => {
    const modes = [
      isolationLevel && `isolation level ${isolationLevel}`,
      accessMode,
      deferrable && 'deferrable',
    ]
    return outlivePostgresJs(
      (lent) => pool.begin(modes.filter(Boolean).join(' '), lent),
      (scope: Scope) => inScope(scope, rename, work),
    )
  }
  return database
}

/** Gives `work` a Drizzle transaction for a transaction or savepoint that postgres.js begins and ends. */
function inScope<T>(scope: Scope, rename: Rename, work: (tx: never) => Promise<T>): Promise<T> {
  const database = drizzleOver(async (config, values) =>
    /^(begin|commit|rollback)$/.test(config.text) ? { rows: [] } : queryLikePg(scope, rename, config, values),
  )
  return database.transaction((tx) => {
    tx.transaction = async (nested) => scope.savepoint((inner) => inScope(inner, rename, nested))
    return work(tx as never)
  })
}

/** With `pg`, because postgres.js replaces a lost session silently, and its locks and channels would be gone. */
function connectorOf({ options }: Pool, { directUrl, ca }: PostgresJsOptions): Db['connectDirect'] {
  if (directUrl !== undefined) return createNodePostgresDb({ url: directUrl, ca }).connectDirect
  const { host, port, user, pass: password, database, ssl: mode } = options
  const connector = (ssl: boolean | object): Db['connectDirect'] =>
    createNodePostgresDb({
      pool: new pg.Pool({ host: host[0], port: port[0], user, password, database, ssl }),
    }).connectDirect
  // what these modes mean to postgres.js
  if (mode === 'prefer') return connector(preferredTls)
  if (mode === 'require' || mode === 'allow') return connector({ rejectUnauthorized: false })
  return connector(typeof mode === 'string' ? mode !== 'disable' : mode)
}
