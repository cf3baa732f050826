import { isIP, Socket } from 'node:net'
import pg from 'pg'
import { refuseSetting } from '../address/read-address.ts'
import { readCertificates } from '../address/read-certificates.ts'
import { addressTimeout } from '../../../base/ports/node-address-timeout.ts'
import { pgAddressOf } from '../address/pg-address.ts'
import { readDatabaseUrl } from './database-url.ts'
import { makeTlsOptional } from './optional-tls.ts'
import { withPrivateAuthority } from './private-authority.ts'

/** As the `ssl` of a pool, it means what `prefer` means to postgres.js, but only for a private server. */
export const preferredTls: object = { rejectUnauthorized: false }

/** `pg` has no option for its socket's `connect`. A stream of the app's own, or that of workerd, is left alone. */
class Client extends pg.Client {
  constructor(config?: pg.ClientConfig) {
    super(config)
    // Node ignores an authority whose lines end with a carriage return alone, and `pg` has read its file as it is
    const { ca } = Object(this.ssl) as { ca?: unknown }
    if (typeof ca === 'string' && /\r(?!\n)/.test(ca))
      Object.assign(this.ssl, { ca: ca.replace(/\r\n?/g, '\n') })
    if (config?.ssl === preferredTls) makeTlsOptional(this, 'if-not-offered')
    const { stream } = this.connection
    const hasName = isIP(this.host) === 0 && !this.host.startsWith('/')
    if (!hasName || config?.stream !== undefined || !(stream instanceof Socket)) return
    const connect = stream.connect.bind(stream)
    Object.assign(stream, {
      connect: (port: number, host: string) => connect({ port, host, ...addressTimeout() }),
    })
  }
}

/**
 * The client of `pg` for an address, and the text of its server's private authority. An `ssl` option wouldn't do:
 * `pg` drops it if the address has an `sslmode`. An invalid text only fails a connection, with INVALID_SETTING.
 */
export function clientTrusting(
  text: string | null | undefined,
  address: string | undefined,
): new (config?: pg.ClientConfig) => pg.Client {
  if (!address) return Client
  return class extends Client {
    constructor(config?: pg.ClientConfig) {
      const own = text ? withPrivateAuthority(address) : undefined
      super(own === undefined ? config : { ...config, connectionString: own.connectionString })
      if (own !== undefined) {
        const ca = readCertificates(text!, (problem) => refuseSetting('ca', problem))
        Object.assign(this.ssl, { ca }, !own.checksHost && { checkServerIdentity: () => undefined })
        return
      }
      const { connectionString, unencrypted } = pgAddressOf(readDatabaseUrl(address))
      // an app's own pool keeps its settings, and an app may have turned TLS on for all of `pg`
      if (config?.connectionString === connectionString && !pg.defaults.ssl)
        makeTlsOptional(this, unencrypted)
    }
  }
}
