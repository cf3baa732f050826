import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Db } from '../port.ts'
import { assertDatabaseUrls } from './database-url.ts'
import type { GatewayAddress } from './gateway-address.ts'

/** The drivers for opening a URL. */
export type DriverName = 'node-postgres' | 'neon-ws' | 'neon-http'

/** The options of {@link openDb}. */
export interface OpenDbOptions {
  /** `DATABASE_URL`. */
  url: string
  /** `DATABASE_URL_UNPOOLED`, for LISTEN and migrations. Default: `url`, or its direct host on Neon. */
  directUrl?: string
  /** `MILLRACE_DATABASE_CA`. Only for node-postgres: Neon's drivers use HTTPS. Default: none. */
  ca?: string | null
  /** `MILLRACE_SCHEMA`. Default `millrace`. */
  schema?: string
  /** `MILLRACE_ENVIRONMENT`. Default none. */
  environment?: string | null
  /**
   * Default: `auto`, which uses node-postgres for every URL, also on Neon, because TCP is the fastest way from
   * Node. `neon-ws` is for networks that only allow HTTPS.
   */
  driver?: DriverName | 'auto'
  /** The maximum number of connections in the pool. Default: 10. */
  maxConnections?: number
  /** Only for node-postgres: idle connections in the pool are closed after this time. Default: 10000. */
  idleMs?: number | undefined
  /** The name in `pg_stat_activity`. Default: `millrace`. */
  applicationName?: string
  /** For the Neon drivers: a gateway to an ordinary Postgres. */
  gateway?: GatewayAddress
}

/**
 * Opens a database on Node. It connects with the first call, and only loads the driver it needs.
 *
 * @throws INVALID_SETTING, with a message of one line that never contains the URL
 */
export async function openDb(options: OpenDbOptions): Promise<Db> {
  const { driver = 'auto', gateway, ca, idleMs, ...rest } = options
  const { url, schema, environment } = options
  assertDatabaseUrls(options)
  switch (driver) {
    case 'auto':
    case 'node-postgres':
      return (await import('./node-postgres.ts')).createNodePostgresDb({ ...rest, ca, idleMs })
    case 'neon-ws':
      return (await import('./neon-ws-node.ts')).createNodeNeonWsDb({ ...rest, gateway })
    case 'neon-http':
      return (await import('./neon-http.ts')).createNeonHttpDb({ url, schema, environment, gateway })
    default:
      throw new MillraceError(
        'INVALID_SETTING',
        `driver "${String(driver)}" must be auto, node-postgres, neon-ws or neon-http`,
      )
  }
}
