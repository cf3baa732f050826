import type * as PgCore from 'drizzle-orm/pg-core'
import { asDrizzle } from './adapters/as-drizzle.ts'
import { assertTransaction, type Transaction } from './adapters/clients.ts'
import { assertJoined } from './open-transaction.ts'
import type { Tables } from '../schema/tables.ts'

/** Any instance of a class of Drizzle. Version 1 has other names and type parameters for them than version 0. */
export type DrizzleClass<Name extends string> =
  typeof PgCore extends Record<`PgAsync${Name}`, { prototype: infer Instance }>
    ? Instance
    : typeof PgCore extends Record<`Pg${Name}`, { prototype: infer Instance }>
      ? Instance
      : never

/** Any Drizzle Postgres database or transaction, with any driver. */
export type DrizzlePg = DrizzleClass<'Database'>

/** The features of a connection. The contract tests use these to skip tests, never the driver's name. */
export interface Capabilities {
  /** Supports transactions in which a statement can depend on the answer to the previous one. Not over HTTP. */
  interactiveTx: boolean
  /** Has dedicated sessions that can LISTEN. */
  listen: boolean
  /** Supports session-level advisory locks. Not over HTTP, or through a pooler in transaction mode. */
  sessionLocks: boolean
  /** Concurrent calls can share a statement. Not on Workers. Default: the same as `interactiveTx`. */
  sharedStatements?: boolean
}

/** Runs statements: a database, or one of its transactions. */
export interface Executor {
  readonly drizzle: DrizzlePg
  readonly tables: Tables
  /** The Postgres schema of Millrace. */
  readonly schema: string
  /**
   * The environment of this process; null: none. If the database belongs to another one, no work is handed out: see
   * environment.ts.
   */
  readonly environment: string | null
}

/**
 * Creates the writes of a batch with `{ tx }`, or as queries of `tx` itself, and returns them without awaiting any.
 * It is called again if event types change before the batch is stored.
 */
export type BatchWork<Items extends readonly unknown[]> = (tx: DrizzlePg) => readonly [...Items]

/** The results of a batch's writes, in the same order. */
export type BatchResults<Items extends readonly unknown[]> = { [Place in keyof Items]: Awaited<Items[Place]> }

/** @internal What steps have to know of a pool, to take turns on it. */
export interface PoolFacts {
  /** The same object for all who use the pool. */
  id: object
  size: number
  /** While a transaction is open, no other statement can run. */
  hasOneSession?: boolean
  /** The app can fill it, and its driver can't move a statement that waits to another connection. */
  lacksSpare?: boolean
  /** Absent: the driver can't tell. */
  poolerCheck?: PoolerCheck
}

/** @internal Finds out whether a pooler holds the connections to Postgres, without a statement of its own. */
export interface PoolerCheck {
  /** False until an answer has shown otherwise. */
  isPooled: boolean
  /** @param backendId the `pg_backend_pid()` in an answer that has just arrived */
  saw(backendId: number): void
}

/** The database as the rest of the code uses it. One per process, created by one of the files in db/drivers. */
export interface Db extends Executor {
  /** For messages: `node-postgres`, `postgres-js`, `neon-http`, `neon-ws` or `pglite`. */
  readonly driver: string
  readonly capabilities: Capabilities
  /** @internal For `millrace/testing`: its time isn't the real one, so nothing is signed with it. */
  readonly hasTestClock?: boolean
  /** @internal Only over HTTP. A function, so that a log of this object has no password. */
  readonly httpAddress?: () => {
    url?: string | undefined
    gateway?: { host: string; port: number } | undefined
  }
  /** @internal Only over HTTP. Gives a transaction on another connection the settings of the caller's Drizzle. */
  readonly styled?: (tx: DrizzlePg) => DrizzlePg
  /** @internal The name of the process or drain whose attempts go through this object (O1). */
  readonly worker?: string | undefined
  /** @internal Absent over HTTP. */
  readonly pool?: PoolFacts | undefined
  /**
   * Runs `work` in a transaction. It commits when the promise resolves, and rolls back when it rejects.
   *
   * @throws TRANSACTION_UNSUPPORTED without `interactiveTx`
   */
  transaction<T>(work: (tx: Executor) => Promise<T>): Promise<T>
  /**
   * Commits several writes together, all or none. With neon-http, this is one round trip, and with all other
   * drivers a transaction. Writes can't depend on each other's results, and their order isn't guaranteed, except
   * for queries of `tx` itself. A write also rejects if only its answer shows that it failed, for example because a
   * stream doesn't exist. With neon-http, the batch has already committed by then, and with other drivers it rolls
   * back.
   *
   * @throws TRANSACTION_UNSUPPORTED for writes that need several statements, such as trim; INVALID_INPUT for a call
   *   without `{ tx }`, which would commit on its own
   */
  batch<Items extends readonly unknown[]>(work: BatchWork<Items>): Promise<BatchResults<Items>>
  /**
   * Opens a dedicated session without a pool, for LISTEN and migrations. On Neon, it uses the direct (unpooled)
   * host.
   *
   * @throws LISTEN_UNSUPPORTED without `listen`; DATABASE_UNAVAILABLE
   */
  connectDirect(options?: { signal?: AbortSignal }): Promise<DirectConnection>
  /** Closes the pool. Later calls fail with STORE_CLOSED. */
  close(): Promise<void>
}

/** The `close` of a database as an app calls it. Drivers without a pool of their own ignore the limit. */
export type CloseWithin = (limit?: CloseLimit) => Promise<void>

/** How long a pool of Millrace's own waits for connections that are in use. Default: 5 seconds. */
export interface CloseLimit {
  withinMs: number
  onCut(connections: number): void
}

/** A dedicated session. Parameters and results are text. */
export interface DirectConnection {
  /**
   * Runs one statement with `$1` parameters. Rows are returned as the driver decodes them, so use casts in the SQL.
   */
  query(text: string, parameters?: (string | null)[]): Promise<Record<string, unknown>[]>
  /** Runs a script of several statements, without parameters. */
  execute(script: string): Promise<void>
  onNotification(listener: (channel: string, payload: string) => void): void
  /** Called once when the session has ended, for whatever reason. */
  onClose(listener: (error?: Error) => void): void
  /** Ends the session. Resolves within a limited time, even if the connection is dead. */
  close(): Promise<void>
}

/** Makes a call part of your own transaction. */
export interface TxOption {
  /**
   * A transaction on the same database: of Drizzle, Prisma, Kysely, Knex or postgres.js, a client of `pg` after
   * `begin`, or any object with `query(text, values)`. `false`: the call is meant to commit on its own, although it is made
   * inside a transaction.
   */
  tx?: Transaction | false
}

/**
 * Returns the executor for a call: the caller's transaction, if there is one, or the database.
 *
 * @throws INVALID_INPUT for a call without `tx` inside a batch or a transaction
 */
export function executorFor(db: Executor, options: TxOption | undefined): Executor {
  if (!options?.tx) {
    assertJoined(db.drizzle, options)
    return db
  }
  assertTransaction(options.tx)
  const { tables, schema, environment } = db
  return { drizzle: asDrizzle(options.tx), tables, schema, environment }
}

/** Any Drizzle transaction. With `query` and `$client` left open, programs can cast it to their own database's type. */
// oxlint-disable-next-line typescript/no-explicit-any -- the caller's own schema is none of our business
export type StoreTransaction = DrizzleClass<'Transaction'> & { query: any; $client?: unknown }
