import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { poolWith } from '../adapters/pool-of.ts'
import { hasCallsBeside } from '../open-transaction.ts'
import { connectWatched } from '../pool-watch.ts'
import type { DrizzlePg, PoolFacts } from '../port.ts'
import { assertDatabaseUrls, connectionStringOf } from './database-url.ts'
import { directNeonHost, directNeonUrl } from './neon-url.ts'
import type { Pool, PooledClient } from './pool.ts'
import { connectWithSpare } from './spare-pool.ts'

/** The source of a driver's connections: a URL, or your own pool, which stays open after `close`. */
export interface PoolOptions<OwnPool> {
  /**
   * The connection string, `postgres://…`. It can be the address of a pooler. Without it, the first call fails with
   * INVALID_SETTING.
   */
  url?: string | undefined
  /**
   * The direct connection string, for LISTEN and migrations. Default: the same address as `url` or the pool, or the
   * direct host on Neon.
   */
  directUrl?: string | undefined
  /** Your own pool, to share its connections. */
  pool?: OwnPool | undefined
  /** Your own Drizzle database with a pool. Transactions use it, so `tx` has your schema, casing and logger. */
  drizzle?: (DrizzlePg & { $client: OwnPool }) | undefined
}

/**
 * Returns the caller's pool, or a new one. A URL is only checked with the first connection, so that modules that
 * create a store also load without any settings, for example during a build.
 *
 * @param create creates a pool for a URL; `prepare` gets each connection before its first use here
 * @throws INVALID_INPUT for a single connection instead of a pool
 */
export function openPool<OwnPool extends object, Client extends PooledClient>(
  options: PoolOptions<OwnPool>,
  create: (url: string) => OwnPool,
  prepare: (client: Client) => void = ignore,
): OwnPool {
  const given = givenPool(options)
  if (given !== undefined) return viewOf(given, prepare)
  const made = create(usableUrl(options.url))
  const pool = made as unknown as Pool<Client>
  pool.on('connect', prepare)
  const connect = pool.connect.bind(pool)
  let checked = false
  pool.connect = async () => {
    if (!checked) assertDatabaseUrls(options)
    checked = true
    return connectWatched<Client>(pool, connect)
  }
  if (!factsOf(pool).hasOneSession) {
    const connectBeside = connectWithSpare<Client>(pool)
    const connectUsually = pool.connect.bind(pool) as () => Promise<Client>
    // transactions that fill the pool would each wait for their call with `{ tx: false }`
    pool.connectForStatement = () => (hasCallsBeside() ? connectBeside() : connectUsually())
  }
  return made
}

/** @param pool from {@link openPool} */
export function factsOf(pool: object): PoolFacts {
  const { options, connectForStatement } = pool as Pool<PooledClient> & { options: object }
  const facts = poolWith(options)
  return { ...facts, hasOneSession: facts.size === 1 && connectForStatement === undefined }
}

/** The pool that has the connections. @param pool from {@link openPool} */
export function sourceOf<OwnPool extends object>(options: PoolOptions<OwnPool>, pool: OwnPool): OwnPool {
  return givenPool(options) ?? pool
}

/** Empty if it is invalid, which the first connection reports. */
function usableUrl(url: string | undefined): string {
  try {
    return connectionStringOf(url)
  } catch {
    return ''
  }
}

/**
 * The options of a pool that say where to connect, and as whom. A session of ours takes no others: they are about the
 * app's queries. The server's `options` can name a role, or an endpoint of Neon.
 */
const connectionOptions = [
  'connectionString',
  'host',
  'port',
  'database',
  'stream',
  'ssl',
  'sslnegotiation',
  'user',
  'password',
  'enableChannelBinding',
  'scramMaxIterations',
  'options',
]

/**
 * How to connect without the pool.
 *
 * @throws INVALID_SETTING
 */
export function directSettings<OwnPool extends object>(options: PoolOptions<OwnPool>): ConnectionSettings {
  const { url, directUrl } = options
  const given = givenPool(options)
  if (given === undefined || directUrl !== undefined) {
    assertDatabaseUrls({ url: url ?? directUrl, directUrl })
    return {
      connectionString:
        directUrl === undefined ? directNeonUrl(connectionStringOf(url)) : connectionStringOf(directUrl),
    }
  }
  const { options: settings } = given as { options: ConnectionSettings & Record<string, unknown> }
  const { connectionString, host } = settings
  return {
    ...Object.fromEntries(connectionOptions.map((name) => [name, settings[name]])),
    ...(connectionString === undefined ? {} : { connectionString: directNeonUrl(connectionString) }),
    ...(host === undefined ? {} : { host: directNeonHost(host) }),
  }
}

interface ConnectionSettings {
  connectionString?: string
  host?: string
}

function givenPool<OwnPool extends object>(options: PoolOptions<OwnPool>): OwnPool | undefined {
  if (typeof options === 'string') throw invalidInput('options', 'must be an object: pass `{ url }`')
  const { pool, drizzle } = options
  if (drizzle !== undefined && drizzle.$client === undefined)
    throw invalidInput('drizzle', 'must be a Drizzle database: pass a pool as `{ pool }`')
  const given = pool ?? drizzle?.$client
  if (given === undefined || 'totalCount' in given) return given
  throw invalidInput(
    pool === undefined ? 'drizzle' : 'pool',
    'must have a Pool: one connection cannot serve several calls at once',
  )
}

/** The pools of apps and their connections, once we have added to them. Any number of stores can share one. */
const adopted = new WeakSet<object>()

/** A view of the pool, so that the driver's changes, and closing it, don't affect the original. */
function viewOf<OwnPool extends object, Client extends PooledClient>(
  given: OwnPool,
  prepare: (client: Client) => void,
): OwnPool {
  const pool = given as unknown as Pool<Client>
  const connectAlone = connectWithSpare<Client>(given)
  // without a listener, the loss of an idle connection would end the process
  if (!adopted.has(pool)) pool.on('error', ignore)
  adopted.add(pool)
  const prepared = (client: Client): Client => {
    if (!adopted.has(client)) {
      adopted.add(client)
      // the caller of the query gets the error; without a listener, it would also end the process
      client.on('error', ignore)
      prepare(client)
    }
    return withTextResults(client)
  }
  return Object.create(given, {
    connect: {
      value: async () => prepared(await connectWatched<Client>(pool, () => pool.connect())),
      writable: true,
    },
    connectForStatement: { value: async () => prepared(await connectAlone()) },
    on: { value: ignore },
    end: { value: async () => {} },
  }) as OwnPool
}

/** Turns a pool's `binary` off until the client is released. Its parsers know few types in that format. */
function withTextResults<Client extends PooledClient & { binary?: boolean }>(client: Client): Client {
  if (!client.binary) return client
  const release = client.release.bind(client)
  client.binary = false
  client.release = (destroy) => {
    client.binary = true
    release(destroy)
  }
  return client
}

function ignore(): void {}
