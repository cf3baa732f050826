import { types, type NeonQueryFunction } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import { defaultSchema, defineTables } from '../../schema/tables.ts'
import { inStyleOf, type BatchDatabase } from '../adapters/http-database.ts'
import type { Db, DrizzlePg } from '../port.ts'
import { createSettingsGuard, type SettingsGuard } from '../settings-guard.ts'
import { gatewayAddress, type GatewayAddress } from './gateway-address.ts'
import { lazyNeonClient, type NeonClient } from './neon-client.ts'
import { useGatewayForHttp } from './neon-gateway.ts'
import { sendBatch } from './neon-http-batch.ts'
import { guardedQuery } from './neon-settings.ts'
import { storeClosed } from './store-closed.ts'

/** How to connect to a Neon database over HTTP. */
export interface NeonHttpOptions extends NeonFetchOptions {
  /** Your own Drizzle database with `neon()`, to use instead of `url`. The `tx` of batches and transactions has its schema, casing and logger. */
  drizzle?: DrizzlePg & { $client: NeonClient | NeonQueryFunction<false, false> }
}

/** How to connect to a Neon database with `fetch`. */
export interface NeonFetchOptions {
  /** The connection string, `postgres://…`. Without one, the first call fails with INVALID_SETTING. */
  url?: string | undefined
  /** The Postgres schema for Millrace. Default: `millrace`. */
  schema?: string
  /** The environment of this process, which has to match a named database. Default: none, even if `MILLRACE_ENVIRONMENT` is set. */
  environment?: string | null
  /**
   * The address of a gateway to an ordinary Postgres, which replaces Neon's proxy. Can be a text, `host:port`.
   * Default: Neon.
   */
  gateway?: GatewayAddress | string | undefined
}

/**
 * A Neon database over HTTP. Each statement is one request, and there are no open connections, so you can keep it
 * for as long as you like on any edge platform. It has no interactive transactions and no LISTEN.
 *
 * If the URL is missing or invalid, the first call fails.
 *
 * It refuses an ordinary Postgres address before it sends anything.
 *
 * @throws INVALID_SETTING if the schema's name or the gateway is invalid
 */
export function createNeonHttpDb(options: NeonHttpOptions): Db {
  const { url, schema = defaultSchema, environment = null } = options
  const gateway = gatewayAddress(options.gateway)
  const tables = defineTables(schema)
  const state = { closed: false }
  const own = options.drizzle?.$client as NeonClient | undefined
  if (gateway !== undefined) useGatewayForHttp(gateway)
  const client = guard(
    own === undefined ? lazyNeonClient(url, gateway) : () => own,
    state,
    createSettingsGuard(schema),
  )
  const styled = (tx: DrizzlePg): DrizzlePg =>
    options.drizzle === undefined ? tx : inStyleOf(options.drizzle as DrizzlePg as BatchDatabase, tx)
  return {
    driver: 'neon-http',
    capabilities: { interactiveTx: false, listen: false, sessionLocks: false },
    drizzle: keepingTypeParsers(() => drizzle({ client })),
    tables,
    schema,
    environment,
    httpAddress: () => ({ url, gateway }),
    styled,
    async transaction() {
      throw new MillraceError(
        'TRANSACTION_UNSUPPORTED',
        'neon-http has no interactive transactions: use batch, or neon-ws or node-postgres',
      )
    },
    batch: (work) =>
      sendBatch(
        { ...client, schema } as never,
        (recorder) => styled(keepingTypeParsers(() => drizzle({ client: recorder as never }))),
        work,
      ),
    async connectDirect() {
      throw new MillraceError(
        'LISTEN_UNSUPPORTED',
        'neon-http has no sessions: use neon-ws or node-postgres for LISTEN and migrations',
      )
    },
    async close() {
      state.closed = true
    },
  }
}

/** Rejects calls after `close`, and returns dates as text for this client only. */
function guard(client: () => NeonClient, state: { closed: boolean }, settings: SettingsGuard): NeonClient {
  function open(): NeonClient {
    if (state.closed) throw storeClosed()
    return client()
  }
  return {
    query: (text: string, values: unknown[] = [], config?: object) =>
      guardedQuery(open(), settings, { text, values, options: { ...config, types: datesAsText as never } }),
    transaction: (queries: never, config?: object) =>
      open().transaction(queries, { ...config, types: datesAsText } as never),
  } as unknown as NeonClient
}

/** The types that Drizzle parses itself: dates, times and intervals, and arrays of them. */
const textIds = [1184, 1114, 1082, 1186, 1231, 1115, 1185, 1187, 1182]

const datesAsText = {
  getTypeParser: (id: number, format?: 'text' | 'binary') =>
    textIds.includes(id) ? (value: string) => value : types.getTypeParser(id, format as never),
}

/**
 * Drizzle's neon-http replaces Neon's type parsers for the whole process, so others who use the driver would get
 * dates as text. This restores them, and `guard` sets them for our client only.
 */
function keepingTypeParsers<T>(make: () => T): T {
  const before = textIds.map((id) => [id, types.getTypeParser(id)] as const)
  try {
    return make()
  } finally {
    for (const [id, parser] of before) types.setTypeParser(id, parser as never)
  }
}
