import { neon, neonConfig, types, type NeonQueryFunction } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import type { Db, DrizzlePg } from '../port.ts'
import type { GatewayAddress } from './gateway-address.ts'
import type { NeonClient } from './neon-client.ts'
import { openNeonHttp } from './neon-http-db.ts'
import { ofCreateNeonHttpDb } from '../../../base/errors/known-options.ts'
import { assertArguments } from '../../../base/errors/unknown-options.ts'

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
  assertArguments(ofCreateNeonHttpDb, [options])
  return openNeonHttp({ neon, neonConfig, types, drizzle }, options)
}
