import type { TLSSocket } from 'node:tls'
import { lru } from 'tiny-lru'

/** TLS sessions by host and port. A connection that resumes one doesn't have to check the certificates again. */
export interface TlsSessions {
  /** Calls `connect` with the peer's last session, and keeps the next one. */
  resume(peer: string, connect: (session: Buffer | undefined) => TLSSocket): TLSSocket
}

/** Each takes about 2 KB. */
const maxSessions = 4_096
/** One session leads to the next, so without a limit an expired certificate would never be noticed. */
const checkAgainMs = 600_000

export function createTlsSessions(nowMs: () => number): TlsSessions {
  /** As text, because buffers that outlive their connections fragment the memory that these free. */
  const sessions = lru<{ session: string; checkedAt: number }>(maxSessions)
  return {
    resume(peer, connect) {
      const last = sessions.get(peer)
      const offered = last !== undefined && nowMs() - last.checkedAt < checkAgainMs ? last : undefined
      const socket = connect(offered && Buffer.from(offered.session, 'latin1'))
      // if the handshake fails or hangs because of the session, the next one goes without
      sessions.delete(peer)
      let checkedAt = nowMs()
      const keep = (session: string): void => {
        if (socket.authorized) sessions.set(peer, { session, checkedAt })
      }
      socket.once('session', (session) => keep(session.toString('latin1')))
      return socket.once('secureConnect', () => {
        if (offered === undefined || !socket.isSessionReused()) return
        checkedAt = offered.checkedAt
        // with TLS 1.2, there may be no new one
        keep(offered.session)
      })
    },
  }
}
