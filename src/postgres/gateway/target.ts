import type { NetConnectOpts } from 'node:net'
import pg from 'pg'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { isLocalDatabase } from '../db/address/is-local.ts'
import { pgAddressOf } from '../db/address/pg-address.ts'
import { readAddress, refuseSetting } from '../db/address/read-address.ts'

/** The Postgres that a gateway connects to. */
export interface Target {
  /** A host name, an address, or the folder of a Unix socket. */
  host: string
  port: number
  socket: NetConnectOpts
}

/**
 * Reads host and port from a connection string like `pg` does.
 *
 * @throws INVALID_SETTING if it is missing, or requires TLS, as a public host does, since the gateway doesn't encrypt
 */
export function readTarget(connectionString: string | undefined): Target {
  if (!connectionString) {
    throw new MillraceError('INVALID_SETTING', 'The Neon gateway needs a connection string for Postgres.')
  }
  const address = pgAddressOf(
    readAddress(connectionString, (problem) => refuseSetting('connectionString', problem)),
  )
  const { host, port, ssl } = new pg.Client({ connectionString: address.connectionString })
  const isOptional =
    address.unencrypted === 'if-not-offered' && isLocalDatabase(address.connectionString, host)
  if (ssl && !isOptional) {
    throw new MillraceError(
      'INVALID_SETTING',
      'The Neon gateway cannot connect to Postgres with TLS. Use it with a local Postgres. Only if you trust the whole network in between, set sslmode=disable in the address.',
    )
  }
  const socket = host.startsWith('/') ? { path: `${host}/.s.PGSQL.${port}` } : { host, port }
  return { host, port, socket }
}
