import type { DrizzlePg } from '../port.ts'
import { drizzleKind } from './clients.ts'
import { scopeOf } from './lend.ts'
import { gateSavepoints } from './through-loan.ts'
import { noteUnsentWrites } from './unsent-writes.ts'

/** What we use of a session of Drizzle that has `batch`. */
export interface BatchSession {
  schema?: object
  logger?: object
  cache?: object
  batch(items: readonly unknown[], options?: object): Promise<unknown[]>
}

/** A database of Drizzle that has `batch`. */
export type BatchDatabase = DrizzlePg & { _: { session: BatchSession } }

/** Whether a value is a database of Drizzle over HTTP, which has batches but no transactions. */
export function isHttpDatabase(value: unknown): value is BatchDatabase {
  return /^(NeonHttp|PostgresNeonHttp|PostgresHttp)Session$/.test(drizzleKind(Object(value)._?.session))
}

type Maker = new (dialect: object, session: object, schema: object | undefined) => DrizzlePg

/** Returns one of our transactions or batches with the schema, casing, logger and cache of the caller's database. */
export function inStyleOf(db: BatchDatabase, tx: DrizzlePg): DrizzlePg {
  const { schema, logger, cache } = db._.session
  // version 1 has them in the place of `schema`
  const { relations } = db._ as { relations?: object }
  const { session } = tx._
  // in version 1, a dialect has no casing, but the decoders of its driver
  const isPortable = relations === undefined || drizzleKind(db) === drizzleKind(tx)
  const dialect: object = Reflect.get(isPortable ? db : tx, 'dialect')
  const styled = Object.assign(Object.create(session), { logger }, cache && { cache })
  const made = new (tx.constructor as Maker)(dialect, styled, relations ?? schema)
  // the wakes of a transaction are collected by this
  Object.assign(made._, { session })
  const scope = scopeOf(tx)
  return scope === undefined ? made : noteUnsentWrites(gateSavepoints(made, scope), scope)
}
