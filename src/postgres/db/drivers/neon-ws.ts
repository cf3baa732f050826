import { Client, Pool, type PoolClient } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-serverless'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { batchInTransaction } from '../batch.ts'
import { cutSocket, type ClientInternals } from '../client-internals.ts'
import type { Db, DirectConnection, DrizzlePg } from '../port.ts'
import { createSettingsGuard } from '../settings-guard.ts'
import { assertNeonHost, gatewayAddress, throughGateway, type GatewayAddress } from './gateway-address.ts'
import { useGatewayFor } from './neon-gateway.ts'
import { guardPool } from './pool.ts'
import { directSettings, factsOf, openPool, sourceOf, type PoolOptions } from './pool-options.ts'
import { guardPoolSettings } from './pool-settings.ts'
import { transactionsOn } from './pool-transaction.ts'
import { openSession } from './session.ts'
import { storeClosed } from './store-closed.ts'
import { watchWebSocket, type PingableSocket } from './watch-web-socket.ts'

/** How to connect to a Neon database over WebSocket. */
export interface NeonWsOptions extends PoolOptions<Pool> {
  /** The Postgres schema for Millrace. Default: `millrace`. */
  schema?: string
  /** The environment of this process, which has to match a named database. Default: none, even if `MILLRACE_ENVIRONMENT` is set. */
  environment?: string | null
  /** The maximum number of connections in the pool, at least 1. Default: 10. */
  maxConnections?: number
  /** The name in `pg_stat_activity`, unless the URL contains another one. Default: `millrace`. */
  applicationName?: string
  /**
   * The address of a gateway to an ordinary Postgres, which replaces Neon's proxy. Can be a text, `host:port`.
   * Default: Neon.
   */
  gateway?: GatewayAddress | string | undefined
  /**
   * The WebSocket class. Default: the global one, which can't ping, and can't be closed without an answer.
   * On Node, use db/drivers/neon-ws-node.ts, which includes `ws`.
   */
  webSocket?: unknown
}

const connectMs = 10_000

/**
 * A Neon database over WebSocket, with interactive transactions and LISTEN. It connects with the first call, which
 * fails if a URL is missing or invalid.
 *
 * On Cloudflare Workers, a socket belongs to the request that opened it. A pool that outlives its request makes the
 * next one hang, so create one for each request, and close it at the end:
 *
 * ```ts
 * const db = createNeonWsDb({ url: env.DATABASE_URL, maxConnections: 1 })
 * try { … } finally { ctx.waitUntil(db.close()) }
 * ```
 *
 * At the edge, use db/drivers/neon-http.ts instead if you don't need interactive transactions.
 *
 * @throws INVALID_SETTING if the schema's name or the gateway is invalid; INVALID_INPUT for a single connection instead of a pool
 */
export function createNeonWsDb(options: NeonWsOptions): Db {
  const { schema = defaultSchema, environment = null } = options
  const gateway = gatewayAddress(options.gateway)
  const tables = defineTables(schema)
  const ConfiguredClient = clientClass(options.webSocket, gateway)
  const pool = openPool(options, (url) => {
    const connectionString = throughGateway(url, gateway)
    const made = new Pool({ ...settings(options), connectionString, max: options.maxConnections ?? 10 })
    ;(made as unknown as { Client: typeof Client }).Client = ConfiguredClient
    return made
  })
  const guarded = guardPool<PoolClient>(pool as never)
  guardPoolSettings(pool, createSettingsGuard(schema))
  const base = { tables, schema, environment }
  const transaction = transactionsOn(
    { pool: guarded, toDrizzle: (client) => drizzle({ client }), base },
    options.drizzle,
  )
  return {
    driver: 'neon-ws',
    capabilities: { interactiveTx: true, listen: true, sessionLocks: true },
    ...base,
    drizzle: drizzleOn(pool),
    pool: factsOf(pool),
    transaction,
    batch: (work) => batchInTransaction(transaction, work),
    async connectDirect({ signal } = {}): Promise<DirectConnection> {
      if (guarded.closed) throw storeClosed()
      const { connectionString, ...direct } = directSettings(options)
      const config = {
        ...direct,
        ...settings(options),
        ...(connectionString && { connectionString: throughGateway(connectionString, gateway) }),
      }
      const client = new ConfiguredClient(config)
      const watch = (): (() => void) => watchWebSocket(socketOf(client), () => cutSocket(client))
      return openSession({ client, config, signal, watch, pool: sourceOf(options, pool) })
    },
    close: guarded.close,
  }
}

/**
 * Drizzle recognizes a pool by its class. With a second copy of Neon's package, it would send the statements of a
 * transaction through any connection of the pool.
 */
function drizzleOn(pool: Pool): DrizzlePg {
  const transaction: DrizzlePg['transaction'] = async (work, config) => {
    const client = await pool.connect()
    const onClient: DrizzlePg = drizzle({ client })
    return onClient.transaction(work, config).finally(() => client.release())
  }
  return Object.assign(drizzle({ client: pool }), { transaction })
}

function settings(options: NeonWsOptions) {
  return {
    application_name: options.applicationName ?? 'millrace',
    connectionTimeoutMillis: connectMs,
  }
}

/** Uses Neon's settings per client where possible, so that other clients in the process aren't affected. */
function clientClass(webSocket: unknown, gateway: GatewayAddress | undefined): typeof Client {
  return class extends Client {
    constructor(config?: ConstructorParameters<typeof Client>[0]) {
      super(config ?? {})
      destroyAtOnce(this)
      if (webSocket !== undefined) this.neonConfig.webSocketConstructor = webSocket as never
      if (gateway !== undefined) useGatewayFor(this.neonConfig, gateway)
      // an app that has told the driver to use a proxy of its own has turned TLS off
      else if (this.neonConfig.useSecureWebSocket) assertNeonHost(this.host)
    }
  }
}

/** Time limits end a connection with `destroy`. Neon's waits for the other side to close the WebSocket, which a silent one never does. */
function destroyAtOnce(client: object): void {
  const { connection } = client as ClientInternals
  const { stream } = connection
  const destroy = stream.destroy.bind(stream)
  stream.destroy = () => {
    destroy()
    stream.ws?.terminate?.()
    // the client's `end` only listens after this call
    queueMicrotask(() => connection.emit('end'))
  }
}

function socketOf(client: Client): PingableSocket | null {
  return (client as unknown as { connection: { stream: { ws: PingableSocket | null } } }).connection.stream.ws
}
