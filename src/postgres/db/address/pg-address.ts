import { isPrivateHost } from './is-private.ts'
import { placeOf } from './read-address.ts'

/** An address as `pg` needs it. */
export interface PgAddress {
  /** It spells TLS out, so any client of `pg` is safe with it. */
  connectionString: string
  host: string
  /** The `sslmode` that the address asks for; undefined: none. */
  mode: string | undefined
  /** When a server on a private network may do without the TLS of `connectionString`: see `makeTlsOptional`. */
  unencrypted: 'never' | 'always' | 'if-not-offered'
}

/**
 * Decides on TLS for a result of `readAddress`. Without a mode, only a private host gets none. Every mode that
 * encrypts also verifies, unless the address opts out. `pg` 8 does the same, but prints a warning, and `pg` 9 is going to stop verifying.
 */
export function pgAddressOf(address: string): PgAddress {
  // `pg` reads these for whatever the address leaves out
  const { PGHOST, PGSSLMODE } = globalThis.process?.env ?? {}
  const host = placeOf(address).host || PGHOST || 'localhost'
  const url = new URL(address)
  const query = url.searchParams
  // `pg` would ignore `sslMode`, and connect unencrypted
  const tls = Array.from(query).filter(([name]) => /^ssl([-_]?mode|rootcert)?$/i.test(name))
  for (const [name] of tls) query.delete(name)
  const { ssl, sslmode, sslrootcert } = Object.fromEntries(
    tls.map(([name, value]) => [name.toLowerCase().replace(/[-_]/, ''), value]),
  )
  if (sslrootcert && sslrootcert !== 'system') query.set('sslrootcert', sslrootcert)
  const hasFiles = Boolean(sslrootcert) || query.has('sslcert')
  const needsTls = hasFiles || Boolean(query.get('sslkey')) || query.get('sslnegotiation') === 'direct'
  const asked = sslrootcert === 'system' ? 'verify-full' : sslmode || (hasFiles ? 'verify-full' : ssl)
  const mode = asked?.toLowerCase() || (needsTls ? 'verify-full' : undefined)
  const used = mode ?? (PGSSLMODE || undefined)
  if (used === undefined && isPrivateHost(host))
    return { connectionString: tls.length === 0 ? address : url.href, host, mode, unencrypted: 'never' }
  const likeLibpq = mode !== undefined && query.get('uselibpqcompat') === 'true'
  // with an authority, libpq's `prefer` checks the certificate, and that of `pg` doesn't
  const strict = likeLibpq && used === 'prefer' && sslrootcert ? 'verify-ca' : used
  query.set('sslmode', modeOf(strict ?? 'verify-full', likeLibpq))
  const isOptional = (used === 'prefer' || used === 'allow') && !needsTls
  const unencrypted = used === undefined ? 'always' : isOptional ? 'if-not-offered' : 'never'
  return { connectionString: url.href, host, mode, unencrypted }
}

function modeOf(given: string, likeLibpq: boolean): string {
  if (['disable', 'false', '0'].includes(given)) return 'disable'
  return given === 'no-verify' || likeLibpq ? given : 'verify-full'
}
