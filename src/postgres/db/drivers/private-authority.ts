import { isLocalDatabase } from '../address/is-local.ts'
import { pgAddressOf } from '../address/pg-address.ts'
import { readDatabaseUrl } from './database-url.ts'

/** How to connect to a server whose certificate is from a private authority. */
export interface PrivateConnection {
  /** It verifies, and names no file of an authority. */
  connectionString: string
  checksHost: boolean
}

/**
 * Applies an authority that was given as text. It acts like `sslrootcert=PATH`, and replaces that.
 *
 * @returns undefined if the address has no use for it: it turns verification off, asks for the system's authorities, or
 *   is on this computer and says nothing about TLS
 * @throws INVALID_SETTING
 */
export function withPrivateAuthority(address: string | undefined): PrivateConnection | undefined {
  const { connectionString, host, mode: asked } = pgAddressOf(readDatabaseUrl(address))
  const url = new URL(connectionString)
  const query = url.searchParams
  const mode = query.get('sslmode')
  if (/[?&\s]sslrootcert=system\b/i.test(address!)) return undefined
  const optsOut = mode === 'disable' || mode === 'no-verify'
  // PGSSLMODE can't take the authority from a remote database
  if (asked === undefined ? (mode === null || optsOut) && isLocalDatabase(url.href, host) : optsOut)
    return undefined
  query.delete('sslrootcert')
  query.set('sslmode', 'verify-full')
  // these are only left with `uselibpqcompat`
  return { connectionString: url.href, checksHost: !['prefer', 'require', 'verify-ca'].includes(mode!) }
}
