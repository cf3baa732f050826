// with its path, because Bun replaces plain 'undici' with a module that can't connect
import { Client } from 'undici/index.js'
import { createLinkedList, type Link } from './linked-list.ts'

export interface Connection {
  readonly origin: string
  readonly client: Client
  /** Its socket was kept open after an answer, so the receiver may have closed it since. */
  keptAlive: boolean
  /** Its position among the idle connections; null: it is in use. */
  idle: Link<Connection> | null
}

/** A pool of connections to any number of origins, each used by one request at a time. */
export interface Connections {
  /** The idle connection that was used last, or a new one. */
  take(origin: string): Connection
  /** A new connection. */
  open(origin: string): Connection
  /** Returns a connection after an answer, for the next request. */
  giveBack(connection: Connection): void
  /** Ends a connection whose request has failed. */
  discard(connection: Connection): void
  /** Ends them all. */
  destroy(): Promise<void>
}

/** Shared, because a stack trace for each closed connection costs measurable time. */
const closed = new Error('the connection is no longer needed')

/**
 * Replaces undici's Agent and its pools, which search all connections for a free one, and learn that one is free a turn
 * of the event loop late, when its idle timers are set already or another one was opened. Here the end of a request
 * returns its connection at once.
 *
 * @param maxIdle beyond this number, the connection that has been idle the longest is closed
 */
export function createConnections(options: Client.Options, maxIdle: () => number): Connections {
  /** `idle`: the one that was used last comes last. `count` includes those in use. */
  const origins = new Map<string, { idle: Connection[]; count: number }>()
  const all = new Set<Connection>()
  const idle = createLinkedList<Connection>()

  function discard(connection: Connection): void {
    if (!all.delete(connection)) return
    const origin = origins.get(connection.origin)!
    if (--origin.count === 0) origins.delete(connection.origin)
    if (connection.idle !== null) {
      idle.remove(connection.idle)
      origin.idle.splice(origin.idle.indexOf(connection), 1)
    }
    // undici may be in the middle of its own bookkeeping
    queueMicrotask(() => connection.client.destroy(closed, () => {}))
  }

  function open(name: string): Connection {
    const connection: Connection = {
      origin: name,
      client: new Client(name, options),
      keptAlive: false,
      idle: null,
    }
    connection.client.on('disconnect', () => {
      // a connection in use opens another socket for what it still has to send
      connection.keptAlive = false
      if (connection.idle !== null) discard(connection)
    })
    const origin = origins.get(name) ?? { idle: [], count: 0 }
    if (origin.count++ === 0) origins.set(name, origin)
    all.add(connection)
    return connection
  }

  return {
    open,
    discard,
    take(name) {
      const connection = origins.get(name)?.idle.pop() ?? open(name)
      if (connection.idle !== null) idle.remove(connection.idle)
      connection.idle = null
      return connection
    },
    giveBack(connection) {
      connection.keptAlive = true
      connection.idle = idle.add(connection)
      origins.get(connection.origin)!.idle.push(connection)
      while (idle.size > maxIdle()) discard(idle.first!.value)
    },
    async destroy() {
      await Promise.all([...all].map(({ client }) => client.destroy(closed)))
    },
  }
}
