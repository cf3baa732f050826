import net, { type LookupFunction, type Socket } from 'node:net'
import tls, { type PeerCertificate, type SecureContext, type TLSSocket } from 'node:tls'
import type { buildConnector } from 'undici'
import { createTlsSessions } from './node-tls-sessions.ts'

export interface ConnectorOptions {
  lookup: LookupFunction
  /** For the name lookup, the connection and the handshake together, in milliseconds. */
  timeout: number
  allowH2: boolean
}

/** For the whole process, because each drain has a sender of its own. */
const sessions = createTlsSessions(() => performance.now())

/**
 * Opens sockets for undici. Its own connector creates a TLS context for each connection, and loses its TLS sessions in
 * every full garbage collection.
 */
export function createConnector({ lookup, timeout, allowH2 }: ConnectorOptions): buildConnector.connector {
  const ALPNProtocols = allowH2 ? ['http/1.1', 'h2'] : ['http/1.1']
  let secureContext: SecureContext | undefined

  function open({ hostname, protocol, port: given, httpSocket }: buildConnector.Options): Socket {
    const host = hostname.startsWith('[') ? hostname.slice(1, -1) : hostname
    if (protocol !== 'https:') return net.connect({ host, port: Number(given || 80), lookup })
    const port = Number(given || 443)
    const servername = net.isIP(host) === 0 ? host : undefined
    const options = { host, port, lookup, servername, ALPNProtocols, socket: httpSocket }
    // given a context, Bun 1.3 accepts a certificate for another name
    if ('bun' in process.versions) return tls.connect(options)
    secureContext ??= tls.createSecureContext()
    const socket = sessions.resume(`${host}:${port}`, (session) =>
      tls.connect({ ...options, secureContext, session }),
    )
    return Object.assign(socket, { getPeerCertificate: ownCertificate })
  }

  return (target, callback) => {
    const socket = open(target).setNoDelay(true).setKeepAlive(true, 60_000)
    const timer = setTimeout(() => socket.destroy(timedOut(timeout)), timeout).unref()
    let isSettled = false
    const settle = (error?: Error): void => {
      if (isSettled) return
      isSettled = true
      clearTimeout(timer)
      if (error === undefined) callback(null, socket)
      else callback(error, null)
    }
    socket
      .once(target.protocol === 'https:' ? 'secureConnect' : 'connect', () => settle())
      .on('error', settle)
  }
}

/**
 * OpenSSL verifies the chain, and then Node checks the host name. For that, Node turns every certificate of the chain into
 * an object, which is slow, but it only reads the first.
 */
function ownCertificate(this: TLSSocket): PeerCertificate {
  return tls.TLSSocket.prototype.getPeerCertificate.call(this, false)
}

function timedOut(timeoutMs: number): Error {
  return Object.assign(new Error(`no connection in ${timeoutMs} ms`), { code: 'ETIMEDOUT' })
}
