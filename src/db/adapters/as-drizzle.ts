import { entityKind } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/pg-proxy'
import { invalidInput } from '../../errors/millrace-error.ts'
import type { DrizzlePg } from '../port.ts'
import { hasMethod, senderOf, type Send, type Transaction } from './clients.ts'
import { cutAtParameters, withJsonRows } from './statement-text.ts'

/** Drizzle's drivers that our own are built on, so that their raw rows are as we expect them. */
const familiarSession = /^(NodePg|Neon|NeonHttp|Pglite|PgRemote)Session$/

const adapters = new WeakMap<Transaction, DrizzlePg>()

/** A transaction of any library as a Drizzle database. */
export function asDrizzle(tx: Transaction): DrizzlePg {
  return hasMethod(tx, 'execute') ? (tx as DrizzlePg) : adapterOf(tx)
}

/** Where to send raw statements. Drizzle evens out its drivers only for queries of its builder. */
export function forRawRows(database: DrizzlePg): DrizzlePg {
  // a caller's own `tx` may have nothing but `execute`
  const session = (database as Partial<DrizzlePg>)._?.session
  const isFamiliar =
    session === undefined || familiarSession.test(Reflect.get(session.constructor, entityKind))
  return isFamiliar ? database : adapterOf(database)
}

function adapterOf(tx: Transaction): DrizzlePg {
  if (!adapters.has(tx)) adapters.set(tx, drizzleOver(senderOf(tx)))
  return adapters.get(tx)!
}

function drizzleOver(send: Send): DrizzlePg {
  return drizzle(async (text, values, method) => {
    const wrapped = withJsonRows(text, method === 'all' ? 'arrays' : 'objects')
    const result = await send(cutAtParameters(wrapped ?? text, values))
    return { rows: wrapped === null ? [] : parseRows(result) }
  })
}

function parseRows(result: unknown): unknown[] {
  const rows: unknown = Array.isArray(result) ? result : Object(result).rows
  const texts = Array.isArray(rows) ? Array.from(rows, (row) => Object.values(Object(row))[0]) : undefined
  if (!texts?.every((text) => typeof text === 'string'))
    throw invalidInput('tx', 'must answer a query with its rows, or with `{ rows }`')
  return texts.map((text) => JSON.parse(text) as unknown)
}
