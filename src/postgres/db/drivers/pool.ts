import { endsWithin } from '../../../base/ports/deadline.ts'
import { systemClock } from '../../../base/ports/system-ports.ts'
import { cutSocket } from '../client-internals.ts'
import type { CloseLimit } from '../port.ts'
import { lockNotAvailable } from '../translate-error.ts'
import { storeClosed } from './store-closed.ts'

/** What the pooled clients of `pg` and Neon have in common. */
export interface PooledClient {
  release(destroy?: boolean): void
  on(event: 'error' | 'end', listener: (error: Error) => void): unknown
}

type ConnectCallback<Client> = (error: unknown, client?: Client, release?: unknown) => void

/** What the pools of `pg` and Neon have in common. */
export interface Pool<Client extends PooledClient> {
  connect(callback?: ConnectCallback<Client>): unknown
  /** Another way for single statements, which may take a spare connection. */
  connectForStatement?: () => Promise<Client>
  readonly totalCount?: number
  end(): Promise<void>
  on(event: 'error', listener: (error: Error) => void): unknown
  on(event: 'connect', listener: (client: Client) => void): unknown
}

/** A pool that closes within a limited time. */
export interface GuardedPool<Client> {
  /** @throws STORE_CLOSED after `close` */
  acquire(): Promise<Client>
  readonly closed: boolean
  /** `close` has cut connections that didn't end in time. */
  readonly cut: boolean
  close(limit?: CloseLimit): Promise<void>
}

/** How long running statements have to finish before their sockets are cut. */
export const closeMs = 5000
/**
 * The time limit for a statement outside a transaction. Ours take far less. On a dead connection, a statement would
 * otherwise wait for 15 minutes and occupy a place in the pool.
 */
export const statementMs = 60_000

/**
 * Makes a pool robust: lost connections never end the process, calls after `close` (or still waiting for a
 * connection) fail with STORE_CLOSED, `close` takes at most 5 seconds, and a single statement 60. It replaces the
 * pool's own `connect`, so that this also applies to Drizzle's calls.
 *
 * @param answerMs the time limit for a single statement
 */
export function guardPool<Client extends PooledClient>(
  pool: Pool<Client>,
  answerMs: number = statementMs,
): GuardedPool<Client> {
  const connect = pool.connect.bind(pool) as () => Promise<Client>
  const waiting = new Set<(error: Error) => void>()
  const sessions = trackSessions(pool)
  let closing: Promise<void> | undefined
  let cut = false

  function acquire(open: () => Promise<Client> = connect): Promise<Client> {
    if (closing !== undefined) return Promise.reject(storeClosed())
    return new Promise((resolve, reject) => {
      waiting.add(reject)
      open().then(
        (client) => (waiting.delete(reject) ? resolve(client) : client.release()),
        (error) => {
          waiting.delete(reject)
          reject(error)
        },
      )
    })
  }
  pool.connect = (callback) => {
    if (callback === undefined) return acquire()
    // only `query` calls it this way, for a single statement
    acquire(pool.connectForStatement).then((client) => {
      boundUse(client, answerMs)
      callback(undefined, client, client.release)
    }, callback)
    return undefined
  }

  async function close(limit: Partial<CloseLimit> | undefined): Promise<void> {
    for (const reject of waiting) reject(storeClosed())
    waiting.clear()
    await endsWithin(
      systemClock,
      limit?.withinMs ?? closeMs,
      pool.end().then(() => sessions.gone()),
    )
    cut = true
    // idle ones have left the count
    if (pool.totalCount) limit?.onCut?.(pool.totalCount)
    for (const client of sessions.open) cutSocket(client)
  }
  return {
    acquire,
    get closed() {
      return closing !== undefined
    },
    get cut() {
      return cut
    },
    // `closing` is set before `close` runs, so that nothing is acquired in the meantime
    close: (limit = undefined) => (closing ??= Promise.resolve().then(() => close(limit))),
  }
}

/**
 * Ends a client that isn't released in time. Whoever waits for its query gets an error that the connection is gone.
 */
function boundUse(client: PooledClient, answerMs: number): void {
  const timer = setTimeout(() => cutSocket(client), answerMs)
  const release = client.release.bind(client)
  client.release = (destroyed) => {
    clearTimeout(timer)
    // `query` passes its error. A call that waits for a lock tries again, and must not cost a connection each time.
    release(Object(destroyed).code === lockNotAvailable ? false : destroyed)
  }
}

/** A pool's `end` resolves before its sessions have ended. This tells when they have. */
function trackSessions<Client extends PooledClient>(pool: Pool<Client>) {
  const open = new Set<Client>()
  let whenGone: (() => void) | undefined
  function forget(client: Client): void {
    open.delete(client)
    if (open.size === 0) whenGone?.()
  }
  pool.on('error', ignore)
  pool.on('connect', (client) => {
    open.add(client)
    // Neon's pool reports a removal before the socket has closed, or never
    client.on('end', () => forget(client))
    // the pool doesn't listen for errors while a client is in use, and an unhandled error would end the process;
    // the caller of the query gets it anyway
    client.on('error', ignore)
  })
  return {
    open,
    gone: (): Promise<void> =>
      open.size === 0 ? Promise.resolve() : new Promise((resolve) => (whenGone = resolve)),
  }
}

function ignore(): void {}
