import { entityKind } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/pg-proxy'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import type { DrizzlePg } from '../port.ts'
import { isDrizzle, senderOf, type Send, type Transaction } from './clients.ts'
import { cutAtParameters, withIdRow, withJsonRows } from './statement-text.ts'
import { noteId, wantsId } from './transaction-id.ts'

/** Drizzle's drivers that our own are built on, so that their raw rows are as we expect them. */
const familiarSession = /^(NodePg|Neon|NeonHttp|Pglite|PgRemote)Session$/

const adapters = new WeakMap<Transaction, DrizzlePg>()
const senders = new WeakMap<Transaction, Send>()

/** A transaction of any library as a Drizzle database. */
export function asDrizzle(tx: Transaction): DrizzlePg {
  return isDrizzle(tx) && !wantsId(tx) ? tx : adapterOf(tx)
}

/** Where to send raw statements. Drizzle evens out its drivers only for queries of its builder. */
export function forRawRows(database: DrizzlePg): DrizzlePg {
  return hasFamiliarRows(database) ? database : adapterOf(database)
}

/** Whether a transaction takes a statement with `$1` parameters through Drizzle's `execute`. */
export function isFamiliarDrizzle(tx: Transaction): tx is DrizzlePg {
  return isDrizzle(tx) && hasFamiliarRows(tx)
}

function hasFamiliarRows(database: DrizzlePg): boolean {
  // a caller's own `tx` may have nothing but `execute`
  const session = (database as Partial<DrizzlePg>)._?.session
  return session === undefined || familiarSession.test(Reflect.get(session.constructor, entityKind))
}

/** The same sender for all statements of a transaction, because some take turns in it. */
export function sharedSenderOf(tx: Transaction): Send {
  if (!senders.has(tx)) senders.set(tx, senderOf(tx))
  return senders.get(tx)!
}

function adapterOf(tx: Transaction): DrizzlePg {
  if (!adapters.has(tx)) adapters.set(tx, drizzleOver(tx))
  return adapters.get(tx)!
}

function drizzleOver(tx: Transaction): DrizzlePg {
  const send = sharedSenderOf(tx)
  return drizzle(async (text, values, method) => {
    const wrapped = withJsonRows(text, method === 'all' ? 'arrays' : 'objects')
    const withId = wrapped !== null && wantsId(tx) ? withIdRow(wrapped) : undefined
    const result = await send(cutAtParameters(withId ?? wrapped ?? text, values))
    const rows = wrapped === null ? [] : textsOf(result)
    noteId(tx, withId && rows.pop())
    return { rows: rows.map((row) => JSON.parse(row) as unknown) }
  })
}

/** The one text of each row, from the answer of any client. */
export function textsOf(result: unknown): string[] {
  const rows: unknown = Array.isArray(result) ? result : Object(result).rows
  const texts = Array.isArray(rows) ? Array.from(rows, (row) => Object.values(Object(row))[0]) : undefined
  if (!texts?.every((text) => typeof text === 'string'))
    throw invalidInput('tx', 'must answer a query with its rows, or with `{ rows }`')
  return texts
}
