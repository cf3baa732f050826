// Neither `pg` nor Neon's fork of it documents these fields, and neither has another way to reach a connection that is
// in use, or that is still connecting.
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { readOnlyState } from './translate-error.ts'

/** A client of `pg` or Neon. */
export interface ClientInternals {
  /** The process id of its backend, as reported by the server or a pooler. */
  processID?: number | null
  /** False while a statement has no answer. */
  readyForQuery?: boolean
  /** False once the connection is lost. */
  _queryable: boolean
  _connecting: boolean
  _poolUseCount?: number
  /** Its options, together with those of its address and the driver's defaults. */
  connectionParameters: Record<string, unknown>
  connection: {
    stream: {
      writableLength?: number
      /** Only sockets of Node have these two. */
      bytesRead?: number
      isPaused?(): boolean
      ws?: { terminate?(): void } | null
      on(event: 'data', listener: () => void): unknown
      destroy(): void
    }
    on(event: string, listener: (message: Record<string, unknown>) => void): unknown
    emit(event: 'error' | 'end', error?: Error): unknown
    sync(): void
  }
  connect(): Promise<unknown>
  query(statement: string | object): Promise<{ rows: unknown[] }>
  end(): Promise<void>
  on(event: 'error' | 'end', listener: () => void): unknown
}

/** A pool of `pg` or Neon. */
export interface PoolInternals {
  options: { connectionTimeoutMillis?: number }
  Client: new (options: object) => ClientInternals
  _clients: ClientInternals[]
  _idle: { client: ClientInternals }[]
  _remove(client: ClientInternals): void
  /** Serves the next caller who waits for a connection. */
  _pulseQueue(): void
  prependListener(event: 'error', listener: () => void): unknown
  prependListener(event: 'acquire', listener: (client: ClientInternals) => void): unknown
}

/** Whether a value is a pool with the fields that we know. */
export function isKnownPool(value: unknown): value is PoolInternals {
  const {
    _clients: clients,
    _idle: idle,
    _remove: remove,
    _pulseQueue: pulse,
  } = Object(value) as PoolInternals
  return Array.isArray(clients) && Array.isArray(idle) && remove !== undefined && pulse !== undefined
}

/** Lets a single client be watched like a pool. @param options what it was created with */
export function poolOfOne(client: object, options: object): PoolInternals {
  return {
    options,
    Client: client.constructor as PoolInternals['Client'],
    _clients: [client as ClientInternals],
    _idle: [],
    _remove() {},
    _pulseQueue() {},
    prependListener() {},
  }
}

/** Cuts a client's socket immediately. Closing a WebSocket waits for the other side's answer; `terminate` doesn't. */
export function cutSocket(client: object): void {
  const { stream } = (client as ClientInternals).connection
  if (stream.ws?.terminate === undefined) stream.destroy()
  else stream.ws.terminate()
}

const timeLimits = [
  'query_timeout',
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
]

/** Removes the time limits that a client has from its address or the driver's defaults. Call it before it connects. */
export function dropTimeLimits(client: object): void {
  for (const name of timeLimits) (client as ClientInternals).connectionParameters[name] = false
}

/** Whether the server is still working on a statement of a client, even if the client has given up on it. */
export function isBusy(client: object): boolean {
  return (client as Partial<ClientInternals>).readyForQuery === false
}

/**
 * Closes the connection of a transaction of Drizzle if it is still busy when Drizzle releases it. That happens when
 * `query_timeout` has ended a statement and then its ROLLBACK, which was never sent. The pool's next queries would run
 * inside that transaction.
 *
 * @param pool from which Drizzle has taken the connection. Any other client is left alone
 */
export function dropIfLeftOpen(pool: unknown, tx: unknown): void {
  const client = Object(tx).session?.client as ClientInternals & { release(destroy?: unknown): void }
  if (!isKnownPool(pool) || !pool._clients.includes(client)) return
  const { release } = client
  client.release = (destroy) => release(destroy || isBusy(client))
}

/** Fails a client's statements with DATABASE_UNAVAILABLE, and cuts its socket. */
export function abandon(client: ClientInternals, reason: string): void {
  client.connection.emit('error', new MillraceError('DATABASE_UNAVAILABLE', reason))
  cutSocket(client)
  // a standard WebSocket doesn't close without an answer
  client.connection.emit('end')
}

/** Calls `listener` when the server refuses a write, or reports with an answer that it is read-only. */
export function onReadOnly({ connection }: ClientInternals, listener: () => void): void {
  connection.on('errorMessage', ({ code }) => code === readOnlyState && listener())
  connection.on('parameterStatus', ({ parameterName: name, parameterValue: value }) => {
    if (value === 'on' && (name === 'default_transaction_read_only' || name === 'in_hot_standby')) listener()
  })
}
