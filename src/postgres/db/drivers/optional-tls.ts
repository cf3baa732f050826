// `pg` either insists on TLS or never asks for it, and decides before it knows the server's IP address. So this takes over the
// start of its connection, through fields that it doesn't document.
import { isPrivateHost } from '../address/is-private.ts'
import type { PgAddress } from '../address/pg-address.ts'

type OnData = (data: Uint8Array) => void

interface Stream {
  /** Only sockets of Node have it. */
  remoteAddress?: string
  /** Only sockets of workerd have it. After the server's first answer, they stop reading until this is called. */
  _listen?(): Promise<void>
  once(event: 'connect' | 'data', listener: OnData): unknown
  listeners(event: 'data'): OnData[]
  removeAllListeners(event: 'data'): unknown
  emit(event: 'error', error: unknown): unknown
}

interface Client {
  host: string
  ssl: unknown
  sslNegotiation: string
  connection: {
    stream: Stream
    ssl: unknown
    attachListeners(stream: Stream): void
    emit(event: 'sslconnect'): unknown
  }
}

/** The answer of a server that offers no TLS: `N`. The session can go on unencrypted, on the same socket. */
const notOffered = 0x4e

/**
 * Lets a client of `pg` do without TLS if its server is private, by its name or by the IP address that it has reached. A failed
 * handshake or a wrong certificate never leads to that. Call it before the client connects.
 */
export function makeTlsOptional(given: object, unencrypted: PgAddress['unencrypted']): void {
  const client = given as Client
  if (unencrypted === 'never' || client.sslNegotiation === 'direct') return
  const { connection } = client
  const { stream } = connection
  function skipTls(): void {
    client.ssl = connection.ssl = false
    connection.attachListeners(stream)
  }
  // before the listener of `pg`, which asks the server for TLS
  stream.once('connect', () => {
    if (!isPrivateHost(client.host) && !isPrivateHost(stream.remoteAddress ?? '')) return
    const [startTls] = stream.listeners('data')
    stream.removeAllListeners('data')
    if (unencrypted === 'always') return skipTls()
    stream.once('data', (answer) => {
      if (answer.length !== 1 || answer[0] !== notOffered) return startTls!(answer)
      skipTls()
      stream._listen?.().catch((error: unknown) => stream.emit('error', error))
      // makes the client log in
      connection.emit('sslconnect')
    })
  })
}
