// Clients are recognized by their shape, so that none of their packages is imported.
import { entityKind, sql } from 'drizzle-orm'
import { invalidInput } from '../../../base/errors/millrace-error.ts'
import { createTurns } from '../../../base/ports/in-turn.ts'
import { sharedByCopies } from '../../../base/ports/shared-by-copies.ts'
import { uncached, uniqueStatement } from '../../../base/ports/uncached.ts'
import { isHttpBatch } from '../batch.ts'
import type { DrizzlePg } from '../port.ts'
import { transactionEnded } from '../transaction-ended.ts'
import type { BatchDatabase } from './http-database.ts'
import { numbered, textCast, type Statement } from './statement-text.ts'

/** A transaction of any other library. A client of `pg` and a transaction of PGlite are one already. */
export interface QueryClient {
  /**
   * Runs a statement with `$1` parameters in the transaction. Resolves to its rows, or to `{ rows }`. An error, or
   * one of its causes, should have the SQLSTATE as `code`.
   *
   * The values are strings, numbers, booleans and nulls. Each row has one text column, whose name doesn't matter.
   */
  query(text: string, values: unknown[]): Promise<unknown>
}

interface PrismaClient {
  $queryRawUnsafe(text: string, ...values: unknown[]): PromiseLike<unknown>
}

interface Prisma8Client {
  raw: { sql(pieces: never, ...values: never[]): { returnsRow(columns: never): { build(): unknown } } }
  query(plan: never): PromiseLike<unknown>
}

interface KyselyClient {
  withoutPlugins(): { executeQuery(query: never): PromiseLike<unknown> }
}

interface KnexClient {
  raw(text: string, values: never[]): PromiseLike<unknown>
  isCompleted?(): boolean
}

/** The `sql` of postgres.js. */
export interface PostgresJsClient {
  unsafe(text: string, values: never[]): PromiseLike<unknown>
  typed(value: never, type: number): unknown
}

/**
 * A transaction of Drizzle, Prisma, Kysely, Knex, TypeORM or postgres.js, a client of `pg` after `begin`, or a
 * {@link QueryClient}.
 */
export type Transaction =
  | DrizzlePg
  | PrismaClient
  | Prisma8Client
  | KyselyClient
  | KnexClient
  | PostgresJsClient
  | QueryClient

/** Sends a statement, and resolves to its rows or to `{ rows }`. */
export type Send = (statement: Statement) => PromiseLike<unknown>

/** The first match counts. */
const senders: [matches: (value: unknown) => boolean, (client: never) => Send][] = [
  [isDrizzle, overDrizzle],
  [isPrisma8, pastCache(overPrisma8)],
  [(value) => hasMethod(value, '$queryRawUnsafe'), pastCache(overPrisma)],
  [(value) => hasMethod(value, 'withoutPlugins'), pastCache(overKysely)],
  [(value) => hasMethod(value, 'createQueryBuilder'), overTypeOrm],
  [isNeonFunction, pastCache(overQuery)],
  [(value) => hasMethod(value, 'query'), overQuery],
  [(value) => hasMethod(value, 'unsafe'), overPostgresJs],
  [(value) => hasMethod(value, 'raw'), overKnex],
]

/** Whether any value has a method. It doesn't use `in`, because clients can be proxies. */
export function hasMethod(value: unknown, name: string): boolean {
  return typeof (value as Record<string, unknown> | null | undefined)?.[name] === 'function'
}

/** The name that Drizzle gives to the class of one of its objects. Empty for all other values. */
export function drizzleKind(value: unknown): string {
  return Object(Object(value).constructor)[entityKind] ?? ''
}

/** Whether a value is a database or a transaction of Drizzle, or a caller's own object that passes on `execute`. */
export function isDrizzle(value: unknown): value is DrizzlePg {
  return hasMethod(value, 'execute') && (drizzleKind(value) !== '' || !hasMethod(value, 'query'))
}

/** Whether a value is a client or a transaction of Prisma 8, which shares no method with earlier versions. */
export function isPrisma8(value: unknown): boolean {
  return hasMethod(value, 'query') && hasMethod(Object(value).raw, 'sql')
}

/** Whether a value is what `neon()` returns, which sends each statement with `fetch`. */
function isNeonFunction(value: unknown): boolean {
  return typeof value === 'function' && hasMethod(value, 'query') && hasMethod(value, 'transaction')
}

/** The name of a client that we know, but don't support. Its methods may pass for those of another. */
export function unsupportedClient(value: unknown): string | undefined {
  if (hasMethod(value, 'execute')) {
    if (hasMethod(value, 'getTransactionContext') && hasMethod(value, 'begin')) return 'MikroORM'
    return drizzleKind(value).includes('Effect') ? "Drizzle's drivers for Effect" : undefined
  }
  if (hasMethod(value, 'getQueryInterface')) return 'Sequelize'
  if (hasMethod(value, 'query')) return undefined
  if (hasMethod(value, 'afterCommit') && hasMethod(Object(value).sequelize, 'getQueryInterface'))
    return 'Sequelize'
  return hasMethod(value, 'beginDistributed') ? 'Bun.sql' : undefined
}

/** Whether a call with this `tx` may be on its way into that database's `batch`. */
export function mayBeBatched(tx: unknown): tx is BatchDatabase {
  if (!hasMethod(tx, 'batch') || !hasMethod(Object(tx)._?.session, 'batch')) return false
  return isTransaction(tx) && !isHttpBatch(tx as object)
}

/** Whether a value can be passed as `tx`. */
export function isTransaction(value: unknown): boolean {
  return senders.some(([matches]) => matches(value)) && unsupportedClient(value) === undefined
}

/** @throws INVALID_INPUT if it can't be passed as `tx` */
export function assertTransaction(tx: unknown): void {
  if (isTransaction(tx)) return
  const client = unsupportedClient(tx)
  throw invalidInput(
    'tx',
    client === undefined
      ? 'must be a transaction of Drizzle, Prisma, Kysely, Knex, TypeORM, pg or postgres.js, or have `query(text, values)`'
      : `is a client of ${client}, which is not supported: wrap it in an object with \`query(text, values)\``,
  )
}

/** Whether this object stands for one transaction only. A client of `pg` serves one after the other. */
export function isSingleUse(tx: Transaction): boolean {
  if (isDrizzle(tx)) return hasMethod(tx, 'setTransaction')
  if (isPrisma8(tx)) return !hasMethod(tx, 'runtime')
  if (hasMethod(tx, '$queryRawUnsafe')) return !hasMethod(tx, '$connect')
  if (hasMethod(tx, 'query')) return false
  return hasMethod(tx, 'savepoint') || Reflect.get(tx, 'isTransaction') === true
}

/** How to send statements in a transaction that {@link isTransaction} has accepted. */
export function senderOf(tx: Transaction): Send {
  const [, over] = senders.find(([matches]) => matches(tx))!
  return over(tx as never)
}

/** Drizzle writes the placeholders, because not all of its drivers use `$1`. */
function overDrizzle(tx: DrizzlePg): Send {
  return ({ pieces, values }) =>
    tx.execute(sql(Object.assign(pieces, { raw: pieces }), ...values.map((value) => sql.param(value))))
}

/** The values of our statements on clients of `pg`, by which hold-end.ts tells them from the app's. */
export const ownValues: WeakSet<object> = sharedByCopies('ownValues', () => new WeakSet<object>())

function overQuery(client: QueryClient): Send {
  const send = async (statement: Statement): Promise<unknown> =>
    client.query(numbered(statement), statement.values)
  if (!hasMethod(client, 'escapeLiteral')) return send
  // a client of `pg` queues statements itself, but warns that it will stop doing so
  const inTurn = createTurns()
  return (statement) => {
    ownValues.add(statement.values)
    return inTurn(() => send(statement))
  }
}

/** Outside of a transaction, a client may send its statements with `fetch`, whose responses Next.js caches. */
function pastCache<Client extends Transaction>(over: (client: Client) => Send): (client: Client) => Send {
  return (client) => {
    const send = over(client)
    if (isSingleUse(client)) return send
    return async ({ pieces, values }) =>
      uncached(() => send({ pieces: [...pieces.slice(0, -1), uniqueStatement(pieces.at(-1)!)], values }))
  }
}

/** Query runners of TypeORM whose statements take turns in a loan. A queue above that would hold up those of a savepoint. */
export const lentRunners = new WeakSet<object>()

/** An entity manager of TypeORM. */
function overTypeOrm(tx: QueryClient & { queryRunner?: { isReleased: boolean } }): Send {
  const send = overQuery(tx)
  // it passes all statements to its client of `pg` at once, which warns of that
  const inTurn = createTurns()
  async function sendNow(statement: Statement): Promise<unknown> {
    if (tx.queryRunner?.isReleased) throw transactionEnded()
    return send(statement)
  }
  return (statement) =>
    lentRunners.has(tx.queryRunner!) ? sendNow(statement) : inTurn(() => sendNow(statement))
}

function overKysely(tx: KyselyClient): Send {
  return (statement) => {
    const text = numbered(statement)
    // what `CompiledQuery.raw` returns
    return tx.withoutPlugins().executeQuery({
      sql: text,
      parameters: statement.values,
      query: { kind: 'RawNode', sqlFragments: [text], parameters: [] },
      queryId: { queryId: crypto.randomUUID() },
    } as never)
  }
}

function overKnex(tx: KnexClient): Send {
  return async ({ pieces, values }) => {
    if (tx.isCompleted?.()) throw transactionEnded()
    try {
      return await tx.raw(pieces.map((piece) => piece.replaceAll('?', '\\?')).join('?'), values as never[])
    } catch (error) {
      // Knex puts the statement before the message, at times with values
      const { message, code, table, constraint } = error as Error & Record<string, unknown>
      throw Object.assign(new Error(message.split(`${pieces.at(-1)} - `).at(-1)), { code, table, constraint })
    }
  }
}

const textType = 25

/** If it is told the types, postgres.js 4 saves the round trip that asks for them. */
export function overPostgresJs(client: PostgresJsClient): Send {
  return (statement) => {
    const typed = statement.values.map((value, at) =>
      statement.pieces[at + 1]!.startsWith(textCast) ? client.typed(value as never, textType) : value,
    )
    return client.unsafe(numbered(statement), typed as never[])
  }
}

function overPrisma(tx: PrismaClient): Send {
  return async (statement) => {
    try {
      return await tx.$queryRawUnsafe(numbered(statement), ...statement.values)
    } catch (error) {
      throw fromPrisma(error as PrismaError)
    }
  }
}

function overPrisma8(tx: Prisma8Client): Send {
  return async ({ pieces, values }) => {
    // it takes no null as a parameter
    const texts = [pieces[0]!]
    for (const [at, value] of values.entries())
      texts.push(value === null ? `${texts.pop()}null${pieces[at + 1]}` : pieces[at + 1]!)
    const statement = tx.raw.sql(texts as never, ...(values.filter((value) => value !== null) as never[]))
    try {
      // the column of `withJsonRows`
      return await tx.query(statement.returnsRow({ row: 'pg/text@1' } as never).build() as never)
    } catch (error) {
      throw Object(error).code === 'RUNTIME.TRANSACTION_CLOSED' ? transactionEnded() : error
    }
  }
}

interface PrismaError extends Error {
  code?: string
  meta?: {
    code?: string
    message?: string
    driverAdapterError?: { cause?: { originalCode?: string; originalMessage?: string } }
  }
}

/** Prisma's own codes look like SQLSTATEs. The real one is in `meta`. */
function fromPrisma({ code, meta, message }: PrismaError): Error {
  if (code === 'P2028') return transactionEnded()
  const { originalCode = meta?.code, originalMessage = meta?.message } = meta?.driverAdapterError?.cause ?? {}
  return Object.assign(new Error(originalMessage ?? message.trim()), {
    code: originalCode ?? (code === 'P2034' ? '40001' : undefined),
  })
}
